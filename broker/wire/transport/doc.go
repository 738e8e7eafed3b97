// Package transport has the state machines of a node's connections. A [Server]
// and its [Conn]s handle inbound requests: framing, SASL, the peer handshake,
// admission control, response order and timeouts. A [Link] handles outbound
// requests to one peer. They do no I/O and read no clock, so the TCP host, the
// simulator and the adapter for Maelstrom, Jepsen's test bench, all run them. Such
// a caller is called the host. A peer is another node of the cluster.
//
// A host that is handed bytes calls Feed and then Next until it returns nothing.
// A host that reads from sockets instead does what Need asks for, so that frames
// are read in place and decoded in parallel.
//
// # Concurrency
//
// A concurrent host guards a Server with all its Conns by one mutex, and each
// Link by another. Each Conn and Link has one reader goroutine. Only the reader
// calls Step, Expire and Disconnect, and it calls Need, Buffer, Filled, Decode,
// IsProduce and Conn.Deadline without the mutex. No other method touches a
// payload.
package transport
