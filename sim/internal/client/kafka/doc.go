// Package kafka is the client library of the simulator: connections, metadata, routing and
// fetch sessions. It sends real frames in versions that vary by connection, and checks
// every response against the protocol. Nothing blocks; results arrive through callbacks.
//
// A Cluster is one client's view of the brokers, and has a Session (a connection) to each. Nodes are numbered from
// 0, which is the node id minus 1. A violation is a response that breaks the protocol, and reporting one fails the
// run.
package kafka
