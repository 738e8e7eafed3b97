// Package wiring is the contract between a node and its components.
//
// A state machine only fills an Output. Its component carries that output out through a Node, and gets the node's events
// through Hooks. A feature keeps its component in its own folder, in a package such as sharenode.
package wiring

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Hooks are the events that a component takes. Any may be nil.
type Hooks struct {
	// NextWake, Wake and Flush run from the end of recovery until the node closes its directories.
	NextWake func() clock.Instant // when Wake is due, or clock.Never
	Wake     func(now clock.Instant)
	Flush    func() (busy bool) // drains the state machine's output, and reports whether there was any

	// HasWork reports whether Flush is due. A Produce request or a successful append leads to a Flush only if some
	// HasWork is true, so a component that gets work from those, as through Table.LogChanged, must set it.
	HasWork func() bool

	ConnClosed func(conn uint64)    // runs in every phase
	Response   func(Response)       // takes the result of the component's Node.Call
	Start      func()               // runs once, when the local replicas are open
	Apply      func(metadata.Delta) // runs for each later change; Node.Image may be newer
	SetLease   func(until clock.Instant)
	// Sample adds to a sample that the partition table has filled in.
	Sample func(*telemetry.Sample, telemetry.Detail)
}

// Node is what a component sees of its node.
type Node struct {
	ID     metadata.NodeID
	Config *metadata.BrokerConfig // the static settings, to which the dynamic ones are applied before Hooks.Start
	Table  *partition.Table
	Output *partition.Output // the table's output, and the responses and log lines of all components
	// Handlers has the components' handlers of the route api.Node.
	Handlers *api.Registry[func(Request)]

	Now         func() clock.Instant
	Wall        func() record.Timestamp
	EventTime   func() partition.EventTime
	Image       func() metadata.Image
	BrokerEpoch func() metadata.BrokerEpoch

	Submit func(job.Job)
	// Call sends a request to a node, which may be this one. Another node gets only its Body.
	Call func(to metadata.NodeID, seq uint64, r wire.Request)
	// SendOneWay sends a request that has no response to another node. A request to this node is dropped.
	SendOneWay func(to metadata.NodeID, req kmsg.Request)
	// CallController sends a request to the active controller, perhaps more than once. done is called later with the
	// response, or with nil if there was none.
	CallController func(req kmsg.Request, done func(kmsg.Response))
	// Retry admits and dispatches a request again.
	Retry func(Request)
}

// Request is a request that awaits its response.
type Request struct {
	Caller wire.Caller
	*wire.Request
}

// Response is the result of Node.Call. Body is nil if the call failed.
type Response struct {
	From metadata.NodeID
	Seq  uint64
	Body any
	Err  error
}

// Message returns Body if it is a kmsg.Response, and otherwise nil.
func (r Response) Message() kmsg.Response {
	resp, _ := r.Body.(kmsg.Response)
	return resp
}

// Reply queues a response.
func (n *Node) Reply(to wire.Caller, body wire.Body) {
	n.Output.Replies = append(n.Output.Replies, wire.Reply{Caller: to, Response: wire.Response{Body: body}})
}

// Fail responds to a whole request with an error.
func (n *Node) Fail(r Request, err error) { n.Reply(r.Caller, wire.ErrorResponse(r.Body, err)) }

// Reject closes the connection of a request, so that the client reconnects here or
// elsewhere. A forwarded request is retried at the next controller instead.
func (n *Node) Reject(r Request) {
	resp := wire.Response{Close: true}
	if r.Forwarded {
		resp = wire.Response{Err: metadata.ErrNotController}
	}
	n.Output.Replies = append(n.Output.Replies, wire.Reply{Caller: r.Caller, Response: resp})
}

// Log queues a log message behind those that the components have already produced.
func (n *Node) Log(level slog.Level, text string, attrs ...slog.Attr) {
	n.Output.LogEntries = append(n.Output.LogEntries, partition.LogEntry{Level: level, Text: text, Attrs: attrs})
}

// Duration returns a setting whose unit is milliseconds.
func (n *Node) Duration(name string) time.Duration {
	return time.Duration(n.Config.Int(name)) * time.Millisecond
}
