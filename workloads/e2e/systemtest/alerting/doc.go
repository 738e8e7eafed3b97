// Package alerting tests health checks and alerts with real processes.
package alerting
