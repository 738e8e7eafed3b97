package shard

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Out collects the effects of a call. The caller must not send a reply until every record
// produced before it, in this Out or an earlier one, has committed.
type Out struct {
	Records []Record
	Replies []wire.Reply
	Lines   []Line
	// Transactional batches follow Records, and are replayed by ReplayTransactional.
	Transactional []TxnRecords

	calls     []Call
	followUps []Operation // run in order, each after the records before it have been replayed
	onCommit  []Operation // run once Records have committed
}

// Line is a log message.
type Line = component.Line

func (o *Out) Reply(c wire.Caller, body wire.Body) {
	o.Replies = append(o.Replies, wire.Reply{Caller: c, Response: wire.Response{Body: body}})
}

// Operation is a callback that runs like a method of the shard, with an Out of its own. It never runs after
// the shard has been unloaded.
type Operation func(at Moment, out *Out)

// Fire makes an operation a timer. It runs as a follow-up, and so sees the records of earlier timers.
func (op Operation) Fire(_ Moment, out *Out) { out.FollowUp(op) }

// Call is a request to a broker, which may be this one. It is sent at once, and not retried.
type Call struct {
	To      metadata.NodeID
	Request kmsg.Request
	// Done receives either the response or an error.
	Done func(resp kmsg.Response, err error, at Moment, out *Out)
}

// AfterReplay runs op once the records in o have been replayed.
func (o *Out) AfterReplay(op Operation, at Moment) {
	if len(o.Records) == 0 {
		op(at, o)
	} else {
		o.followUps = append(o.followUps, op)
	}
}

// AfterCommit runs op once the records in o have committed. There must be at least one.
func (o *Out) AfterCommit(op Operation) { o.onCommit = append(o.onCommit, op) }

// FollowUp runs op as a separate operation, once the records before it have been replayed.
func (o *Out) FollowUp(op Operation) { o.followUps = append(o.followUps, op) }

// FollowUps returns the operations that are to run once the records in o have been replayed.
func (o *Out) FollowUps() []Operation { return o.followUps }

// Call sends a request to a broker.
func (o *Out) Call(to metadata.NodeID, request kmsg.Request, done func(kmsg.Response, error, Moment, *Out)) {
	o.calls = append(o.calls, Call{to, request, done})
}

// Calls returns the requests to send.
func (o *Out) Calls() []Call { return o.calls }
