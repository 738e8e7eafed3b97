// Package workloads generates client operations and records their history,
// independently of the transport. A host (the simulator's client, or kafkaclient
// over TCP) executes them. Workloads never block, read a clock or use randomness
// of their own, so a seed determines a run.
//
// For each client the host calls Next, and Done once the operation has completed or
// was abandoned. If Next returns no operation, the host tries again later. To end a
// run the host heals its faults, calls Finish and continues until Finished. The
// workload then reads the final state, which tells the checker the outcome of each
// indeterminate operation.
//
// Each record, offset commit and config change carries a history.Value, a number that is unique in the
// run, so that the checker can tell which write a read has observed. An operation's outcome is OK,
// Failed (it has no effect) or Unknown (it may have taken effect, or may do so later).
package workloads

import (
	"fmt"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// Workload decides what each client does. It is for one goroutine at a time.
type Workload interface {
	// Clients returns the number of clients. They are numbered from 0.
	Clients() int
	// Next is the client's next operation, or false when the client has nothing
	// to do at present. All randomness comes from rng.
	Next(client history.Client, now history.Time, rng *rand.Rand) (Op, bool)
	// Done reports the result of the operation that Next returned for the client, with the times at
	// which it was called and returned. The host calls it exactly once per operation. An abandoned
	// operation has the outcome Unknown and the return time history.Never.
	Done(client history.Client, op Op, call, ret history.Time, result Result)
	// Finish starts the last phase, which reads the final state. Operations in flight are still
	// recorded.
	Finish()
	// Finished reports whether the last phase is over, and with it the run.
	Finished() bool
	// History returns the operations recorded so far.
	History() *history.History
}

// Op is one operation to carry out: Append, Read, ListEnd, ListStart, DeleteRecords, Commit,
// FetchCommitted, DeleteCommitted, CreateTopic, DeleteTopic, SetConfig, GetConfig, InitProducer or EndTxn.
type Op interface {
	fmt.Stringer
	isOp()
}

// Append produces one batch with a record for each of Values. AppendPayload encodes a record's value
// and RecordKey its key. The host must not retry unless the producer is idempotent, because the
// checker reports a duplicate record as a violation.
type Append struct {
	Partition  history.Partition
	Values     []history.Value
	Size       int // bytes of each record's value; at least MinPayload
	Idempotent bool
	Acks       Acks
	Txn        history.Value // the client's transaction, which its first Append begins; 0 for none
}

// Acks is how many replicas must have a record before it is acknowledged.
type Acks int16

// The values of Acks.
const (
	AcksAll    Acks = -1
	AcksNone   Acks = 0
	AcksLeader Acks = 1
)

// Read fetches records from the partition's leader, starting at the offset From.
type Read struct {
	Partition     history.Partition
	From          history.Offset
	MaxBytes      int32
	ReadCommitted bool
}

// ListEnd asks the leader for the partition's latest offset.
type ListEnd struct{ Partition history.Partition }

// ListStart asks the leader for the partition's earliest offset.
type ListStart struct{ Partition history.Partition }

// DeleteRecords deletes the records below the offset Below, or below the high watermark if Below is
// history.NoOffset.
type DeleteRecords struct {
	Partition history.Partition
	Below     history.Offset
}

// Commit commits an offset for Group. Token is a unique value that identifies the commit. It is sent
// as the commit's metadata, encoded by FormatToken.
type Commit struct {
	Group     string
	Partition history.Partition
	Offset    history.Offset
	Token     history.Value
	Txn       history.Value // the client's open transaction; 0 for none
}

// InitProducer starts a new transactional producer for the client's later transactions. That ends any
// transaction that is open under the transactional id.
type InitProducer struct {
	TransactionalID string
	// Fences is the open transaction, if its producer will still try to commit it.
	Fences history.Value
}

// EndTxn commits or aborts the client's transaction, through the producer that began it.
type EndTxn struct {
	Txn    history.Value
	Commit bool
}

// FetchCommitted fetches Group's committed offset for a partition.
type FetchCommitted struct {
	Group     string
	Partition history.Partition
}

// DeleteCommitted deletes Group's committed offset for a partition or, if Whole is set, the whole
// group.
type DeleteCommitted struct {
	Group     string
	Partition history.Partition
	Whole     bool
}

// CreateTopic creates a topic and sets its TokenConfig to Token.
type CreateTopic struct {
	Topic string
	Token history.Value
}

// DeleteTopic deletes a topic.
type DeleteTopic struct{ Topic string }

// SetConfig gives a topic's TokenConfig the value Token.
type SetConfig struct {
	Topic string
	Token history.Value
}

// GetConfig reads a topic's TokenConfig from a node. If Now is set, the response must reflect the
// cluster's current state; otherwise it may come from the node's own, possibly stale, metadata.
type GetConfig struct {
	Topic string
	Now   bool
}

// TokenConfig is the topic config that stores a token: a unique value that identifies the last write
// to the topic's configuration. segment.ms serves because it accepts large numbers.
const TokenConfig = "segment.ms"

func (Append) isOp()          {}
func (CreateTopic) isOp()     {}
func (DeleteTopic) isOp()     {}
func (SetConfig) isOp()       {}
func (GetConfig) isOp()       {}
func (Read) isOp()            {}
func (ListEnd) isOp()         {}
func (ListStart) isOp()       {}
func (DeleteRecords) isOp()   {}
func (Commit) isOp()          {}
func (FetchCommitted) isOp()  {}
func (DeleteCommitted) isOp() {}
func (InitProducer) isOp()    {}
func (EndTxn) isOp()          {}

// String describes the operation in one line.
func (o InitProducer) String() string { return "initProducer " + o.TransactionalID }

// String describes the operation in one line.
func (o EndTxn) String() string { return fmt.Sprintf("endTxn %#x commit=%t", uint64(o.Txn), o.Commit) }

// String describes the operation in one line.
func (o Append) String() string {
	return fmt.Sprintf("append %s values=%d size=%d idempotent=%t acks=%d", o.Partition, len(o.Values), o.Size, o.Idempotent, o.Acks)
}

// String describes the operation in one line.
func (o Read) String() string { return fmt.Sprintf("read %s from=%d", o.Partition, o.From) }

// String describes the operation in one line.
func (o ListEnd) String() string { return fmt.Sprintf("listEnd %s", o.Partition) }

// String describes the operation in one line.
func (o ListStart) String() string { return fmt.Sprintf("listStart %s", o.Partition) }

// String describes the operation in one line.
func (o DeleteRecords) String() string {
	return fmt.Sprintf("deleteRecords %s below=%d", o.Partition, o.Below)
}

// String describes the operation in one line.
func (o Commit) String() string {
	return fmt.Sprintf("commit %s group=%s offset=%d", o.Partition, o.Group, o.Offset)
}

// String describes the operation in one line.
func (o FetchCommitted) String() string {
	return fmt.Sprintf("fetchCommitted %s group=%s", o.Partition, o.Group)
}

// String describes the operation in one line.
func (o DeleteCommitted) String() string {
	return fmt.Sprintf("deleteCommitted %s group=%s whole=%t", o.Partition, o.Group, o.Whole)
}

// String describes the operation in one line.
func (o CreateTopic) String() string {
	return fmt.Sprintf("createTopic %s token=%#x", o.Topic, uint64(o.Token))
}

// String describes the operation in one line.
func (o DeleteTopic) String() string { return "deleteTopic " + o.Topic }

// String describes the operation in one line.
func (o SetConfig) String() string {
	return fmt.Sprintf("setConfig %s token=%#x", o.Topic, uint64(o.Token))
}

// String describes the operation in one line.
func (o GetConfig) String() string { return fmt.Sprintf("getConfig %s now=%t", o.Topic, o.Now) }

// Result is the result of an operation. Fields for other kinds of operation are ignored. Unless the
// outcome is OK, only Outcome and Note apply.
type Result struct {
	Outcome history.Outcome
	// Base is the offset of an Append's first value.
	Base history.Offset
	// Records are what a Read returned.
	Records []history.Record
	// Next is the offset to read from after a Read; it is past Records, and
	// further when offsets without records followed.
	Next history.Offset
	// End is the result of ListEnd, or the high watermark returned with a Read. It is NoOffset if the
	// value may not have been current at any instant during the call.
	End history.Offset
	// Start is the log start offset returned by ListStart, DeleteRecords or Read, or NoOffset if there
	// was none. OutOfRange means that a Read's offset was outside the log.
	Start      history.Offset
	OutOfRange bool
	// Committed and Token are FetchCommitted's result: NoOffset and 0 when
	// nothing is committed. Token is also GetConfig's result, and 0 if the topic
	// does not exist.
	Committed history.Offset
	Token     history.Value
	// There is set if the topic existed before a CreateTopic, DeleteTopic or SetConfig.
	There bool
	// Via is, for those operations and GetConfig, the node whose metadata the response came from. It is
	// history.AsOfNow if the response reflects the cluster's current state. For Commit and FetchCommitted it
	// is the coordinator.
	Via   int32
	Epoch int32  // the leader epoch of a Read or ListEnd
	Note  string // the error text, for reports
}

// Record adds an operation and its result to h. call and ret are the times at which it was called and
// returned.
func Record(h *history.History, client history.Client, op Op, call, ret history.Time, result Result) {
	entry := history.Operation{Client: client, Outcome: result.Outcome, Call: call, Return: ret, Via: result.Via, Epoch: result.Epoch, Note: result.Note}
	ok := result.Outcome == history.OK
	switch op := op.(type) {
	case Append:
		entry.Kind = history.Append
		entry.Partition = op.Partition
		entry.Values = op.Values
		entry.Txn = op.Txn
		entry.Idempotent = op.Idempotent
		// Weak tells the checker that the append may be lost even if it was acknowledged.
		entry.Weak = op.Acks != AcksAll
		if ok {
			entry.Base = result.Base
		}
	case Read:
		entry.Kind = history.Read
		entry.Partition = op.Partition
		entry.From = op.From
		if ok {
			entry.Records = result.Records
			entry.End = result.End
			entry.Start = result.Start
			entry.OutOfRange = result.OutOfRange
		}
	case ListEnd:
		entry.Kind = history.ListEnd
		entry.Partition = op.Partition
		if ok {
			entry.End = result.End
		}
	case ListStart:
		entry.Kind = history.ListStart
		entry.Partition = op.Partition
		if ok {
			entry.Start = result.Start
		}
	case DeleteRecords:
		entry.Kind = history.DeleteRecords
		entry.Partition = op.Partition
		entry.From = op.Below // From holds the requested offset of a deletion too
		if ok {
			entry.Start = result.Start
		}
	case CreateTopic:
		entry.Kind = history.CreateTopic
		entry.Partition.Topic = op.Topic
		entry.Token = op.Token
		entry.There = result.There
	case DeleteTopic:
		entry.Kind = history.DeleteTopic
		entry.Partition.Topic = op.Topic
		entry.There = result.There
	case SetConfig:
		entry.Kind = history.SetConfig
		entry.Partition.Topic = op.Topic
		entry.Token = op.Token
		entry.There = result.There
	case GetConfig:
		entry.Kind = history.GetConfig
		entry.Partition.Topic = op.Topic
		entry.Token = result.Token
	case Commit:
		entry.Kind = history.Commit
		entry.Partition = op.Partition
		entry.Group = op.Group
		entry.Committed = op.Offset
		entry.Token = op.Token
		entry.Txn = op.Txn
	case InitProducer:
		entry.Kind = history.InitProducer
		entry.Txn = op.Fences
	case EndTxn:
		entry.Kind = history.AbortTxn
		if op.Commit {
			entry.Kind = history.CommitTxn
		}
		entry.Txn = op.Txn
	case DeleteCommitted:
		entry.Kind = history.DeleteCommitted
		entry.Partition = op.Partition
		entry.Group = op.Group
	case FetchCommitted:
		entry.Kind = history.FetchCommitted
		entry.Partition = op.Partition
		entry.Group = op.Group
		if ok {
			entry.Committed = result.Committed
			entry.Token = result.Token
		}
	}
	h.Add(entry)
}
