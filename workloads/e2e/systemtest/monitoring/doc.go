// Package monitoring tests the metrics, the alerting rules and the dashboard against a
// real Prometheus. Run it with `make monitoring`.
package monitoring
