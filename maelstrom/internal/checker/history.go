// Package checker checks client histories of Maelstrom's kafka workload, in which
// a key names a log, like a Kafka partition. It looks for the anomalies that Jepsen
// defines (linearizability/anomaly), with Maelstrom's options: one operation per
// transaction, assign rather than subscribe, and crashing clients. It also checks
// committed offsets, and recency: a poll must reflect every send that was
// acknowledged before it. It does not depend on the broker.
package checker

import "time"

// Kind is the type of an operation.
type Kind string

// The kinds of operation.
const (
	Send   Kind = "send"
	Poll   Kind = "poll"   // polls, and commits the messages returned
	Assign Kind = "assign" // switches to a new set of keys
	Crash  Kind = "crash"  // the client stops, and a new process replaces it
)

// Outcome is what the client knows about an operation's effect.
type Outcome string

// The outcomes, with Jepsen's names. Only an OK operation has a result.
const (
	OK   Outcome = "ok"
	Fail Outcome = "fail" // it certainly had no effect
	Info Outcome = "info" // it may have taken effect, or may still do so
)

// Op is one operation of one client.
type Op struct {
	Process int // identifies the client; one that crashed returns as a new process
	Kind    Kind
	Outcome Outcome
	Invoked time.Duration // since the start of the run
	Ended   time.Duration // when the client knew the outcome
	Error   string

	Key    string // Send
	Value  int64  // Send; unique within a key
	Offset int64  // Send that is OK

	Asked map[string]int64  // Poll: the requested offset of each key
	Reads map[string][]Read // Poll that is OK: the messages, in the order returned

	Keys []string // Assign: the client's new keys
}

// Read is one message as polled.
type Read struct {
	Offset int64
	Value  int64
}

// Commit is one commit_offsets request. Offsets holds the last processed offset of each
// key.
type Commit struct {
	Offsets map[string]int64
	Invoked time.Duration
	Ended   time.Duration
	OK      bool // acknowledged; otherwise the outcome is unknown
}

// List is one successful list_committed_offsets request.
type List struct {
	Keys    []string // as requested
	Offsets map[string]int64
	Invoked time.Duration
	Ended   time.Duration
}

// History holds the operations of one run.
type History struct {
	Ops     []Op // sorted by Ended, which keeps each process's order
	Commits []Commit
	Lists   []List
}
