// Package anomaly checks histories in nearly linear time, without search. A
// finding names the kind of anomaly, the operations and the offsets.
//
//   - Log checks one partition's appends, reads and end-offset queries against
//     its final log. It accepts a history if and only if it is linearizable.
//   - Committed checks a group's committed offset as a register with unique
//     values, using zones (Gibbons and Korach, "Testing Shared Memories",
//     1997). It is also exact.
//   - Transactions decides which transactions committed, so that Log and
//     Committed can check their writes.
//   - Kafka applies the definitions of Jepsen's Kafka workload to sends and
//     polls without a final log, as Maelstrom requires.
//
// The final log is a partition's content as read after the run.
// Anomalies that Jepsen defines keep Jepsen's names.
package anomaly

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// Kind names a kind of anomaly.
type Kind string

// The anomalies that Jepsen's Kafka workload defines.
const (
	// LostWrite means that an acknowledged or previously read record is missing, although
	// the log continues beyond its offset.
	LostWrite Kind = "lost-write"
	// Unseen means that no read, not even a final one, returned an acknowledged record. The
	// record may be beyond the last one that was read.
	Unseen Kind = "unseen"
	// Duplicate means that one record is at two offsets.
	Duplicate Kind = "duplicate"
	// InconsistentOffsets means that two records are at one offset, or that a record is not
	// at its acknowledged offset.
	InconsistentOffsets Kind = "inconsistent-offsets"
	// AbortedRead means that a record or commit is visible although its operation
	// definitely failed. It is Adya's G1a.
	AbortedRead Kind = "G1a"
	// PollSkip means that a read skipped the first record at or after its position.
	PollSkip Kind = "poll-skip"
	// NonmonotonicPoll means that a read began before its position.
	NonmonotonicPoll Kind = "nonmonotonic-poll"
	// IntPollSkip means that a record was skipped within one response.
	IntPollSkip Kind = "int-poll-skip"
	// IntNonmonotonicPoll means that offsets do not increase within one response.
	IntNonmonotonicPoll Kind = "int-nonmonotonic-poll"
	// NonmonotonicSend means that a client's later append did not get a higher offset.
	NonmonotonicSend Kind = "nonmonotonic-send"
	// IntNonmonotonicSend is NonmonotonicSend within one operation.
	IntNonmonotonicSend Kind = "int-nonmonotonic-send"
)

// The anomalies of recency, order and log structure that Jepsen does not check.
const (
	// StaleRead means that a response omits a write that was visible before the request.
	StaleRead Kind = "stale-read"
	// FutureRead means that a response reflects a write that had not been called yet.
	FutureRead Kind = "future-read"
	// RealtimeOrder means that an append has a lower offset than one that had returned
	// before it was called.
	RealtimeOrder Kind = "realtime-order"
	// EndWentBack means that the final log ends below an offset reported earlier.
	EndWentBack Kind = "end-went-back"
	// ReadPastEnd means that a read returned records at or above its own end offset.
	ReadPastEnd Kind = "read-past-end"
	// Unwritten means that a record or commit is visible that no client wrote.
	Unwritten Kind = "unwritten-value"
	// Gap means that an offset has no record; see Options.Dense.
	Gap Kind = "gap"
	// TornAppend means that only part of a batch is visible; see Options.Atomic.
	TornAppend Kind = "torn-append"
	// DeletedRead means that a response ignores a deletion that was acknowledged before the
	// request: it has deleted records or a lower log start offset.
	DeletedRead Kind = "deleted-read"
	// StartAhead means that the log start offset is higher than any deletion requested.
	StartAhead Kind = "start-ahead"
	// CommitMismatch means that a fetched commit has the token of one commit and the offset
	// of another. A token is the unique id that a client puts in a commit's metadata string.
	CommitMismatch Kind = "commit-mismatch"
	// CommitOrder means that no order of the commits explains the fetched offsets.
	CommitOrder Kind = "commit-order"
	// TopicOrder means that no order of the operations on a topic explains their responses.
	TopicOrder Kind = "topic-order"
	// DirtyRead means that a transaction's record or offset was read before its commit was called.
	DirtyRead Kind = "dirty-read"
	// FencedCommit means that a producer committed a transaction after its successor had initialized.
	FencedCommit Kind = "fenced-commit"
)

// Finding is one anomaly.
type Finding struct {
	Kind       Kind
	Partition  history.Partition
	Group      string           // set only for committed offsets
	Operations []int            // IDs of the operations involved, the offending one first
	Offsets    []history.Offset // the offsets involved
	Values     []history.Value  // the values or tokens involved
	Text       string           // a one-sentence explanation
}

// String is the finding in one line.
func (f Finding) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s", f.Kind, f.Partition)
	if f.Group != "" {
		fmt.Fprintf(&b, " group %s", f.Group)
	}
	b.WriteString(": " + f.Text)
	if len(f.Operations) > 0 {
		b.WriteString(" (operations")
		for _, id := range f.Operations {
			fmt.Fprintf(&b, " #%d", id)
		}
		b.WriteString(")")
	}
	return b.String()
}

// Kinds returns the distinct kinds of the findings, sorted.
func Kinds(findings []Finding) []Kind {
	var kinds []Kind
	for _, f := range findings {
		kinds = append(kinds, f.Kind)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// PerKind is the maximum number of findings of one kind that are kept for one partition, so
// that the report of a broken run stays readable.
const PerKind = 10

// report collects findings.
type report struct {
	partition history.Partition
	group     string
	findings  []Finding
	count     map[Kind]int
}

func (r *report) add(f Finding) {
	if r.count == nil {
		r.count = make(map[Kind]int)
	}
	r.count[f.Kind]++
	if r.count[f.Kind] > PerKind {
		return
	}
	f.Partition, f.Group = r.partition, r.group
	r.findings = append(r.findings, f)
}

// sorted returns the findings by kind, and within a kind in the order found.
func (r *report) sorted() []Finding {
	slices.SortStableFunc(r.findings, func(a, b Finding) int { return cmp.Compare(a.Kind, b.Kind) })
	return r.findings
}
