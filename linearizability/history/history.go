// Package history records client operations with their call times, return times
// and outcomes, and each partition's final log. It is the only input of the
// linearizability checkers and is independent of the broker.
//
// A history is stored as JSON lines (see Encoder), one operation or final log
// per line, so that it can be written and read as a stream.
package history

import (
	"fmt"
	"math"
	"strconv"
)

// Time is in nanoseconds on a clock that all clients of a run share. Only the order of
// times matters.
type Time int64

// Never is the return time of an operation that has not returned: later than
// every other time.
const Never Time = math.MaxInt64

// Offset is a position in a partition's log; the first is 0. As the end of a
// log it is the offset the next record will get.
type Offset int64

// AsOfNow is the Operation.Via of a linearizable response, which reflects the cluster's
// state at some instant between call and return.
const AsOfNow int32 = -1

// NoOffset stands for an offset that is not known.
const NoOffset Offset = -1

// Value is the identity of one record, unique in a run, or the unique token of
// one commit. 0 is no value.
type Value uint64

// Client numbers the clients of a run from 0. A client calls one operation at
// a time.
type Client int32

// Partition names one partition of one topic.
type Partition struct {
	Topic string
	Index int32
}

// String is Kafka's usual form, topic-index.
func (p Partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Index)) }

// Compare orders partitions by topic, then index.
func (p Partition) Compare(q Partition) int {
	switch {
	case p.Topic < q.Topic:
		return -1
	case p.Topic > q.Topic:
		return 1
	}
	return int(p.Index) - int(q.Index)
}

// Kind is the type of an operation.
type Kind uint8

// The kinds of operations, with the Kafka APIs that implement them.
const (
	Append          Kind = iota // Produce
	Read                        // Fetch
	ListEnd                     // ListOffsets, latest
	Commit                      // OffsetCommit
	FetchCommitted              // OffsetFetch
	CreateTopic                 // CreateTopics
	DeleteTopic                 // DeleteTopics
	SetConfig                   // IncrementalAlterConfigs
	GetConfig                   // DescribeConfigs
	DeleteRecords               // DeleteRecords
	ListStart                   // ListOffsets, earliest
	DeleteCommitted             // OffsetDelete or DeleteGroups
	InitProducer                // InitProducerId, with a transactional id
	CommitTxn                   // EndTxn
	AbortTxn                    // EndTxn
)

var kindNames = [...]string{
	"append", "read", "listEnd", "commit", "fetchCommitted", "createTopic", "deleteTopic", "setConfig", "getConfig", "deleteRecords", "listStart", "deleteCommitted",
	"initProducer", "commitTxn", "abortTxn",
}

// OnTopic reports whether the operation acts on a topic itself, rather than on its records
// or committed offsets.
func (k Kind) OnTopic() bool { return k >= CreateTopic && k <= GetConfig }

// OnTxn reports whether the operation goes to a transaction coordinator, and so has no partition.
func (k Kind) OnTxn() bool { return k >= InitProducer && k <= AbortTxn }

// String is the kind's name in a history file.
func (k Kind) String() string { return nameOf(kindNames[:], uint8(k)) }

// Outcome is what the client knows about an operation's effect.
type Outcome uint8

// The outcomes.
const (
	// OK means that the operation succeeded and its result fields are valid.
	OK Outcome = iota
	// Failed means that the operation has not taken effect and never will.
	Failed
	// Unknown means that the operation may have taken effect, may do so later, or never.
	Unknown
)

var outcomeNames = [...]string{"ok", "failed", "unknown"}

// String is the outcome's name in a history file.
func (o Outcome) String() string { return nameOf(outcomeNames[:], uint8(o)) }

func nameOf(names []string, i uint8) string {
	if int(i) < len(names) {
		return names[i]
	}
	return "?" + strconv.Itoa(int(i))
}

// Record is one record as a reader saw it.
type Record struct {
	Offset Offset
	Value  Value
}

// Operation is one call by one client. Kind determines which fields are used. The others
// are zero, including offsets, unless stated otherwise.
type Operation struct {
	ID        int // index in History.Operations; findings refer to it
	Client    Client
	Kind      Kind
	Outcome   Outcome
	Partition Partition
	Call      Time
	Return    Time // at least Call; Never if there was no response

	// Append sends Values in this order, in one batch. If it is OK, Values[i] is at offset
	// Base+i. Idempotent means that the producer uses sequence numbers (KIP-98). Weak means
	// that acks was not "all". Such an acknowledgement guarantees nothing, so the append is
	// checked as if its outcome were Unknown.
	Values     []Value
	Base       Offset
	Idempotent bool
	Weak       bool

	// Read fetches at offset From and returns Records. For Read and ListEnd, End is the
	// high watermark at some instant between Call and Return. It is NoOffset if the
	// response gives no such guarantee, as a follower's does not.
	From    Offset
	Records []Record
	End     Offset

	// DeleteRecords deletes the records below From, or below the high watermark if From is
	// NoOffset. If it is OK, the log start offset is at least Start from then on.
	//
	// For ListStart and Read, Start is the log start offset at some instant between Call
	// and Return, or NoOffset if the response has none. OutOfRange marks a Read whose From
	// has been deleted.
	Start      Offset
	OutOfRange bool

	// Commit writes and FetchCommitted returns Committed, the offset of Group in Partition.
	// Token identifies the commit uniquely, and is sent in its metadata string. A fetch
	// that finds no commit has NoOffset and token 0, which is also the state after a
	// successful DeleteCommitted.
	Group     string
	Committed Offset
	Token     Value

	// CreateTopic, DeleteTopic, SetConfig and GetConfig act on Partition.Topic. They use
	// Token as the value of one topic config: CreateTopic and SetConfig write it, and
	// GetConfig returns it, or 0 if the topic does not exist.
	//
	// There means that the topic existed before the operation. CreateTopic has no effect if
	// it did; DeleteTopic and SetConfig have none if it did not. Via is the node whose
	// local, possibly stale metadata gave the response, or AsOfNow. For Commit and
	// FetchCommitted it is the coordinator that responded, if the client records that.
	There bool
	Via   int32

	// Epoch is the leader epoch under which a Read or ListEnd was served, if the client records that.
	Epoch int32

	// Txn identifies the transaction that an Append or Commit belongs to, that CommitTxn or AbortTxn
	// ends, or that InitProducer fences before its end. It is 0 if there is none. Reads of what
	// transactions write must be read_committed, and fetches must require stable offsets.
	Txn Value

	Note string // free text, such as the error or the node; not checked
}

// Next is the offset after the last record read, or From when there is none.
func (o *Operation) Next() Offset {
	if n := len(o.Records); n > 0 {
		return o.Records[n-1].Offset + 1
	}
	return o.From
}

// String is the operation in one line, as findings show it.
func (o *Operation) String() string {
	s := fmt.Sprintf("#%d client %d %s %s", o.ID, o.Client, o.Kind, o.Partition)
	switch o.Kind {
	case Append:
		s += fmt.Sprintf(" %s", describeValues(o.Values))
		if o.Outcome == OK {
			s += fmt.Sprintf(" at %d", o.Base)
		}
	case Read:
		s += fmt.Sprintf(" from %d", o.From)
		switch {
		case o.OutOfRange:
			s += fmt.Sprintf(" out of range, start %d", o.Start)
		case o.Outcome == OK:
			s += fmt.Sprintf(" got [%d records to %d) end %d", len(o.Records), o.Next(), o.End)
		}
	case DeleteRecords:
		s += fmt.Sprintf(" below %d", o.From)
		if o.Outcome == OK {
			s += fmt.Sprintf(" start %d", o.Start)
		}
	case ListStart:
		if o.Outcome == OK {
			s += fmt.Sprintf(" start %d", o.Start)
		}
	case ListEnd:
		if o.Outcome == OK {
			s += fmt.Sprintf(" end %d", o.End)
		}
	case CreateTopic, DeleteTopic, SetConfig, GetConfig:
		s = fmt.Sprintf("#%d client %d %s %s token %#x exists %t via %d", o.ID, o.Client, o.Kind, o.Partition.Topic, uint64(o.Token), o.There, o.Via)
	case Commit:
		s += fmt.Sprintf(" group %s offset %d token %#x", o.Group, o.Committed, uint64(o.Token))
	case InitProducer, CommitTxn, AbortTxn:
		s = fmt.Sprintf("#%d client %d %s", o.ID, o.Client, o.Kind)
	case DeleteCommitted:
		s += " group " + o.Group
	case FetchCommitted:
		s += fmt.Sprintf(" group %s", o.Group)
		if o.Outcome == OK {
			s += fmt.Sprintf(" got %d token %#x", o.Committed, uint64(o.Token))
		}
	}
	if o.Txn != 0 {
		s += fmt.Sprintf(" txn %#x", uint64(o.Txn))
	}
	if o.Outcome != OK {
		s += " " + o.Outcome.String()
	}
	if o.Return == Never {
		return s + fmt.Sprintf(" [%d, never]", o.Call)
	}
	return s + fmt.Sprintf(" [%d, %d]", o.Call, o.Return)
}

func describeValues(values []Value) string {
	switch len(values) {
	case 0:
		return "nothing"
	case 1:
		return fmt.Sprintf("%#x", uint64(values[0]))
	}
	return fmt.Sprintf("%#x and %d more", uint64(values[0]), len(values)-1)
}

// Log is the final content of a partition. It is read after all faults are healed and every
// operation has returned or been abandoned.
type Log struct {
	Partition Partition
	Start     Offset // log start offset
	End       Offset // high watermark
	Records   []Record
}

// History holds the operations and final logs of one run. The zero value is empty and ready
// to use. It is not safe for concurrent use.
type History struct {
	Operations []Operation
	Final      []Log
}

// Add appends an operation and assigns its ID.
func (h *History) Add(o Operation) {
	o.ID = len(h.Operations)
	h.Operations = append(h.Operations, o)
}

// Count returns the number of operations with each outcome.
func (h *History) Count() (ok, failed, unknown int) {
	for i := range h.Operations {
		switch h.Operations[i].Outcome {
		case OK:
			ok++
		case Failed:
			failed++
		default:
			unknown++
		}
	}
	return ok, failed, unknown
}
