// Package kafka is the client library of the simulator: connections, metadata, routing and
// fetch sessions. It sends real frames in versions that vary by connection, and checks
// every response against the protocol. Nothing blocks; results arrive through callbacks.
package kafka
