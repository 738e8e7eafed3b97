package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/check"
	"github.com/pawlbroker/pawl/storage/record"
)

// Verdicts of a run.
const (
	OK        = "ok"
	Violation = "violation"
	Stuck     = "stuck" // faults have ended and not everything did, in bounded time
)

// judge holds the whole run against what is promised.
func (w *World) judge() {
	if w.check.First() != nil || len(w.loads) == 0 {
		return
	}
	w.check.Finish()
	h := w.judged()
	v := linearizability.Check(h, linearizability.DefaultOptions())
	w.camera.Judged(h, v)
	for _, f := range v.Findings {
		if w.check.Beyond && (f.Kind == anomaly.StaleRead || f.Kind == anomaly.DeletedRead) {
			continue // what clocks beyond the bound may lead to
		}
		if f.Kind == anomaly.Duplicate && w.check.Forgotten(f.Partition, record.Offset(f.Offsets[0])) {
			continue
		}
		w.check.Violate("linearizable", "%s", f)
	}
	if w.check.Beyond {
		return
	}
	for _, d := range v.Disagreements {
		w.check.Violate("the judges agree", "%s", d)
	}
}

// judged is the history without the partitions that the node has named as
// damaged: of those it is only promised that nothing false is served, which was
// checked when it was.
func (w *World) judged() *history.History {
	all := w.history()
	if len(w.check.Damage) == 0 {
		return all
	}
	h := &history.History{}
	for _, o := range all.Operations {
		if w.check.Damage[o.Partition] == "" && (o.Group == "" || !w.groupsDamaged()) {
			h.Add(o)
		}
	}
	for _, l := range all.Final {
		if w.check.Damage[l.Partition] == "" {
			h.Final = append(h.Final, l)
		}
	}
	return h
}

// groupsDamaged says whether what is committed of groups was, on some partition.
func (w *World) groupsDamaged() bool {
	for p := range w.check.Damage { //pawl:unordered whether there is one
		if p.Topic == metadata.ConsumerOffsets {
			return true
		}
	}
	return false
}

// history is what all clients remember.
func (w *World) history() *history.History {
	h := &history.History{Final: w.loads[0].History().Final}
	first := 0
	for _, load := range w.loads {
		for _, o := range load.History().Operations {
			o.Client += history.Client(first)
			h.Add(o)
		}
		first += load.Clients()
	}
	return h
}

func (w *World) result() Result {
	r := Result{
		Plan: w.plan, Verdict: OK, Hash: uint64(w.k.Trace.Sum()),
		Simulated: time.Duration(w.k.Now()), Events: w.k.Events(), At: w.k.Now(), Reached: w.reached,
		Recoveries: w.counts["recovery"],
	}
	r.Plan.Decided, r.Plan.Faults, r.Calls, r.Cuts = true, w.faults.struck, w.faults.calls, w.cuts
	r.Followed, r.Known = w.net.Followed(), w.known
	if w.rota != nil {
		r.Plan.Turns = w.rota.Taken
	}
	r.Faults = w.faultsSeen()
	if w.check.Replayed > 0 {
		r.Faults["groups held against a replay"] = w.check.Replayed
	}
	if w.tail != nil {
		r.Faults["record sought by its time"] = w.tail.Sought
	}
	if w.passer != nil {
		r.Faults["topic deleted"] = w.passer.Passed
		r.Faults["topic created again"] = w.passer.Again
	}
	if w.gambler != nil {
		r.Faults["unclean election"] = w.check.Unclean
		r.Faults["operator: unclean election"] = w.gambler.Forced
		r.Faults["log cut short by the power"] = w.check.Shortened
		r.Faults["committed records lost with the power"] = w.check.Forgone
	}
	for _, h := range w.hasty {
		for what, n := range h.Done { //pawl:unordered summed up in a map
			r.Faults["operator: "+what] += n
		}
	}
	if w.operator != nil {
		for what, n := range w.operator.Done { //pawl:unordered copied into a map
			r.Faults["operator: "+what] = n
		}
	}
	w.tallyGroup(r.Faults)
	w.cleanup.tally(r.Faults)
	if len(w.loads) > 0 {
		r.History = w.history()
		r.OK, r.Failed, r.Unknown = r.History.Count()
	}
	switch v := w.check.First(); {
	case v != nil:
		r.Verdict, r.Violation = Violation, v
	case w.stuck != "":
		w.describe()
		r.Verdict = Stuck
		r.Violation = &check.Violation{Check: "everything ends", Text: w.stuck}
	}
	return r
}

func (w *World) faultsSeen() map[string]int64 {
	w.faults.w = w
	return w.faults.tally()
}

// Explain says in a few lines what came of a run.
func (r *Result) Explain() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %s", r.Plan.Seed, r.Verdict)
	if r.Violation != nil {
		fmt.Fprintf(&b, " at %v\n  check: %s\n  found: %s", time.Duration(r.At), r.Violation.Check, r.Violation.Text)
	}
	fmt.Fprintf(&b, "\n  hash %016x, %v simulated, %d events, operations: %d ok, %d failed, %d unknown",
		r.Hash, r.Simulated.Round(time.Millisecond), r.Events, r.OK, r.Failed, r.Unknown)
	return b.String()
}
