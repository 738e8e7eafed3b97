package coordination

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Shard is the state machine of one partition of a coordinator's topic, for one leader
// epoch. Only Replay changes durable state. The other methods decide, and describe the
// result in an Effects, which they must not retain.
//
// A shard is unloaded without notice: the runtime fails its pending requests and runs
// none of its callbacks afterwards.
type Shard interface {
	// Replay applies a record: first those of the log, which may be compacted, then the
	// shard's own as soon as the operation that wrote them returns. A record of the log
	// that causes an error is logged and skipped.
	Replay(Entry) error
	// Start is called once, when the whole log is committed and replayed, before any
	// of the methods below.
	Start(image metadata.Image, at EventTime, fx *Effects)
	// Handle serves a request. The shard replies to the caller exactly once, in this
	// operation or a later one.
	Handle(caller wire.Caller, r *wire.Request, at EventTime, fx *Effects)
	// SetImage reports a change of the cluster's metadata.
	SetImage(image metadata.Image, d metadata.Delta, at EventTime, fx *Effects)
	// NextWake returns when Wake is due, or clock.Never.
	NextWake() clock.Instant
	// Wake runs the timers that are due.
	Wake(at EventTime, fx *Effects)
}

// SlicedStarter is a Shard whose Start may leave work to its Wake. It gets no request while Starting is true.
type SlicedStarter interface{ Starting() bool }

// EventTime is the time of an event.
type EventTime = component.EventTime

// Record is a record of the coordinator's topic. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Entry is a record with the attributes of its batch.
type Entry struct {
	Record
	Offset    record.Offset
	Timestamp record.Timestamp
	// Txn is nil unless the batch is transactional.
	Txn *Txn
}

// Txn identifies the transaction that a batch belongs to.
type Txn struct {
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	// Control means that the batch's record is the marker that ends the transaction.
	Control bool
}

// Operation is a callback that runs like a method of the shard.
type Operation func(at EventTime, fx *Effects)

// Effects is the result of one operation of a shard.
type Effects struct {
	Writes []Write
	// Replies are sent once every write of the shard so far has committed.
	Replies []wire.Reply
	// Calls do not wait for writes. Make a call that depends on one from Write.Committed.
	Calls []Call
	// FollowUps are run in order, each after the writes before it have been replayed.
	FollowUps  []Operation
	LogEntries []LogEntry
}

// Write is one batch, which is appended atomically.
type Write struct {
	Records []Record
	// Txn makes the batch transactional, or a marker.
	Txn *Txn
	// Committed, if set, runs once this and all earlier writes have committed.
	Committed Operation
}

// ActiveController, as the destination of a Call, is whichever node is the active controller.
const ActiveController metadata.NodeID = -2

// Call is a request to a broker, which may be this one. The runtime does not retry it.
type Call struct {
	To      metadata.NodeID
	Request kmsg.Request
	// Batcher, if set, lets the runtime combine the call with others of the same API and BatchKey.
	Batcher Batcher
	// BatchKey identifies the partitions that the response waits for. Calls with different keys do not wait for each
	// other, so a partition that cannot commit delays only its own.
	BatchKey string
	// Done receives either the response or an error.
	Done func(resp kmsg.Response, err error, at EventTime, fx *Effects)
}

// LogEntry is a log message.
type LogEntry = component.LogEntry

// Reply adds a response.
func (fx *Effects) Reply(caller wire.Caller, resp kmsg.Response) {
	fx.Replies = append(fx.Replies, wire.Reply{Caller: caller, Response: wire.Response{Body: resp}})
}

// Log adds a log line.
func (fx *Effects) Log(level slog.Level, text string, attrs ...slog.Attr) {
	fx.LogEntries = append(fx.LogEntries, LogEntry{Level: level, Text: text, Attrs: attrs})
}
