// Package chaos groups the fault harness of pawl chaos and pawltest, which injects faults into real brokers.
package chaos
