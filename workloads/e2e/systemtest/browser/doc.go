// Package browser tests the web console in headless Chromium against real processes.
// Run it with `make monitoring`.
package browser
