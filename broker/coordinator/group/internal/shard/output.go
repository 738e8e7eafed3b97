package shard

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Output collects the effects of a call. The caller must not send a reply until every record
// produced before it, in this Output or an earlier one, has committed.
type Output struct {
	Records    []Record
	Replies    []wire.Reply
	LogEntries []LogEntry
	// Transactional batches follow Records, and are replayed by ReplayTransactional.
	Transactional []TxnRecords

	calls     []Call
	followUps []Operation // run in order, each after the records before it have been replayed
	onCommit  []Operation // run once Records have committed
}

// LogEntry is a log message.
type LogEntry = component.LogEntry

func (o *Output) Reply(c wire.Caller, body wire.Body) {
	o.Replies = append(o.Replies, wire.Reply{Caller: c, Response: wire.Response{Body: body}})
}

// Operation is a callback that runs like a method of the shard, with an Output of its own. It never runs after
// the shard has been unloaded.
type Operation func(at EventTime, out *Output)

// Fire makes an operation a timer. It runs as a follow-up, and so sees the records of earlier timers.
func (op Operation) Fire(_ EventTime, out *Output) { out.FollowUp(op) }

// Call is a request to a broker, which may be this one. It is sent at once, and not retried.
type Call struct {
	To      metadata.NodeID
	Request kmsg.Request
	// Done receives either the response or an error.
	Done func(resp kmsg.Response, err error, at EventTime, out *Output)
}

// AfterReplay runs op once the records in o have been replayed.
func (o *Output) AfterReplay(op Operation, at EventTime) {
	if len(o.Records) == 0 {
		op(at, o)
	} else {
		o.followUps = append(o.followUps, op)
	}
}

// AfterCommit runs op once the records in o have committed. There must be at least one.
func (o *Output) AfterCommit(op Operation) { o.onCommit = append(o.onCommit, op) }

// FollowUp runs op as a separate operation, once the records before it have been replayed.
func (o *Output) FollowUp(op Operation) { o.followUps = append(o.followUps, op) }

// FollowUps returns the operations that are to run once the records in o have been replayed.
func (o *Output) FollowUps() []Operation { return o.followUps }

// Call sends a request to a broker.
func (o *Output) Call(to metadata.NodeID, request kmsg.Request, done func(kmsg.Response, error, EventTime, *Output)) {
	o.calls = append(o.calls, Call{to, request, done})
}

// Calls returns the requests to send.
func (o *Output) Calls() []Call { return o.calls }
