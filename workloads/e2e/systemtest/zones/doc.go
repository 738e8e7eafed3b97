// Package zones compares a simulated zone outage with the same outage of real processes.
package zones
