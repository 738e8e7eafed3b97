// Package explore visits every interleaving of the replication protocol within small bounds, breadth first. It runs the
// production state machines, and replaces only the code that connects them. docs/simulation/explore.md has the model.
//
// There are two searches. That of replication (cluster.go, steps.go) has the replicas (node.go) and the controller (control.go),
// and assumes that leases end in time. That of leases (lease.go) checks this assumption on a common clock.
package explore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/statetable"
)

const (
	maxReplicas = 5
	maxRecords  = 4
	maxCount    = 9 // of elections and of faults
)

// Options are the bounds of a search, and what it checks.
type Options struct {
	Replicas  int `json:"replicas"`
	Records   int `json:"records"`
	Elections int `json:"elections"`
	Faults    int `json:"faults"`
	// FaultKinds are the faults that may occur, from FaultKinds.
	FaultKinds []string `json:"fault_kinds"`
	// AlwaysSlow makes each write and report of a follower a step of its own, without the cost of a fault.
	AlwaysSlow bool `json:"always_slow"`
	// Topic holds the topic's settings as name=value. min.insync.replicas is 2 unless it is set here.
	Topic []string `json:"topic,omitempty"`
	// IsOff reports whether the check with a name is turned off. If it is nil, none is.
	IsOff func(check string) bool `json:"-"`
	// Continue is called at intervals. If it returns an error, the search ends as incomplete.
	Continue func(Progress) error `json:"-"`
}

// The kinds of faults.
const (
	faultFence     = "fence"     // a broker crashes or is cut off, and is fenced
	faultPower     = "power"     // all brokers crash at once
	faultRestart   = "restart"   // the controller's own broker crashes and restarts, which needs no fencing
	faultPreferred = "preferred" // the controller elects the preferred leader
	faultSlow      = "slow"      // a follower's write or report is delayed or lost
	faultTimeout   = "timeout"   // a leader's timers expire
	faultLate      = "late"      // a copy of a message arrives at any later time
	faultRestore   = "restore"   // a broker restarts with an older or truncated log
	faultWipe      = "wipe"      // a broker restarts with a new disk
	faultCorrupt   = "corrupt"   // a follower finds its log corrupt
	faultSwitch    = "switch"    // pawl.commit changes
)

// FaultKinds returns the names of all kinds of faults.
func FaultKinds() []string {
	return []string{faultFence, faultPower, faultRestart, faultPreferred, faultSlow, faultTimeout, faultLate, faultRestore, faultWipe, faultCorrupt, faultSwitch}
}

// Abstractions returns what the search replaces or leaves out.
func Abstractions() []string {
	return []string{
		"broker/partition and the fetcher are replaced: a fetch returns one record, and a read can arrive in every state",
		"a follower syncs and reports within its fetch, unless it is slow; one late message is in the network at a time",
		"a log is a list of records; a crash loses the unsynced ones, and the high watermark unless the protocol saves it",
		"Raft is one committed log that each broker applies in order; a follower lags only while its former leader does",
		"a fenced broker returns with current metadata; at most one disk is damaged; a lone candidate waits forever",
		"a timeout expires all of a leader's timers; the pacing of reports is ignored; leases have a search of their own",
		"not run: reassignments, controlled shutdowns, changes of other settings than pawl.commit, racks, deletion, full disks and acks=1",
	}
}

// ErrOptions is wrapped by the errors of Run.
var ErrOptions = errors.New("invalid bounds")

func (o *Options) validate() error {
	for _, b := range []struct {
		name             string
		value, low, high int
	}{
		{"replicas", o.Replicas, 2, maxReplicas}, {"records", o.Records, 1, maxRecords},
		{"elections", o.Elections, 0, maxCount}, {"faults", o.Faults, 0, maxCount},
	} {
		if b.value < b.low || b.value > b.high {
			return fmt.Errorf("%w: %d %s, want %d to %d", ErrOptions, b.value, b.name, b.low, b.high)
		}
	}
	for _, kind := range o.FaultKinds {
		if !slices.Contains(FaultKinds(), kind) {
			return fmt.Errorf("%w: unknown fault %q, want one of %s", ErrOptions, kind, strings.Join(FaultKinds(), ", "))
		}
	}
	return nil
}

// Progress is how far a search has come.
type Progress struct {
	States int64 `json:"states"` // the distinct states found
	Steps  int64 `json:"steps"`  // the transitions taken
	Depth  int   `json:"depth"`  // every execution of up to this many steps has been checked
}

// Verdict is the outcome of a search.
type Verdict string

// The verdicts. Only OK means that every state within the bounds was checked.
const (
	OK         Verdict = "ok"
	Violated   Verdict = "violation"
	Incomplete Verdict = "incomplete"
)

// Violation is a failed check.
type Violation struct {
	Check string `json:"check"`
	Text  string `json:"text"`
}

// violationf returns a violation of a check, or nil if that is turned off.
func (o *Options) violationf(check, format string, args ...any) *Violation {
	if o.IsOff != nil && o.IsOff(check) {
		return nil
	}
	return &Violation{check, fmt.Sprintf(format, args...)}
}

// Result is the outcome of one search.
type Result struct {
	Search  string  `json:"search"` // "leases" or "replication"
	Verdict Verdict `json:"verdict"`
	Progress
	Reason         string            `json:"reason,omitempty"` // why it is incomplete
	Violation      *Violation        `json:"violation,omitempty"`
	Counterexample *statetable.Table `json:"-"` // a shortest one
}

// Run searches leases and then replication, and returns their results. It stops after one that is not OK.
func Run(o Options) ([]Result, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	c, err := newCluster(o)
	if err != nil {
		return nil, err
	}
	leases := search(newLeases(o), o.Continue)
	if leases.Verdict != OK {
		return []Result{leases}, nil
	}
	return []Result{leases, search(c, o.Continue)}, nil
}
