// Package server groups the production host, which runs the deterministic core with goroutines, sockets, TLS, HTTP
// and configuration files. Package standalone assembles it.
package server
