package repair

import (
	"errors"
	"log/slog"
	"slices"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// verifier scrubs the logs for which this broker is the metadata.Image.Verifier, one job at a time, and reports the
// intact ones to the controller. Corruption is thus repaired while the replicas that a reassignment removes still exist.
// It also scrubs those that the controller asks for before it disables tiering.
type verifier struct {
	*local.Catalog
	scrubber       *scrubber
	bytesPerSecond int64

	logs    map[*local.Partition]*verification
	order   []*verification // oldest first; some may have left logs
	wakeAt  clock.Instant
	reading bool
}

// verification is the progress in one log. The batches from end on were checked on arrival, after it began.
type verification struct {
	partition *local.Partition
	next, end record.Offset
	warned    bool // a failure has been logged

	// requested means that it is for Verify, and not for a reassignment. It is then dropped at expiresAt.
	requested bool
	expiresAt clock.Instant
}

// verifiedLifetime is how long a requested verification counts, so that an operator can repeat the request.
const verifiedLifetime = time.Hour

func (v *verification) usable() bool { return scrubbable(v.partition) && !v.partition.IsRepairing() }

func (v *verification) complete() bool { return v.next >= min(v.end, v.partition.View.End()) }

// Assigned starts or ends the verification that a partition's new state calls for.
func (r *Repairer) Assigned(p *local.Partition, state *metadata.Partition, now clock.Instant) {
	v := &r.verifier
	switch wanted := r.Image.Verifier(state) == r.Node.Self; {
	case wanted == (v.logs[p] != nil && !v.logs[p].requested):
		return
	case wanted:
		v.begin(p)
	default:
		delete(v.logs, p)
	}
	v.wakeAt = min(v.wakeAt, now)
}

func (v *verifier) begin(p *local.Partition) *verification {
	v.logs[p] = &verification{partition: p, end: p.View.End()}
	v.order = append(v.order, v.logs[p])
	return v.logs[p]
}

// Verify begins to verify those of the logs for which it has not yet, and returns the intact ones as a wire.TagVerified.
func (r *Repairer) Verify(logs map[wire.VerifiedLog]bool) (intact []byte) {
	v := &r.verifier
	for _, p := range v.SortedPartitions() {
		switch id, l := (wire.VerifiedLog{Topic: p.Topic.ID, Index: p.Index}), v.logs[p]; {
		case !logs[id] || !p.IsOpen():
		case l == nil:
			v.begin(p).requested, v.wakeAt = true, 0
		case l.usable() && l.complete():
			intact = wire.AppendVerified(intact, id)
		}
	}
	return intact
}

func (v *verifier) configure(cfg metadata.BrokerConfig, _ clock.Instant) {
	v.bytesPerSecond = cfg.Int("pawl.rebalance.rate")
}

func (v *verifier) nextWake() clock.Instant {
	if v.reading {
		return clock.Never
	}
	return v.wakeAt
}

// wake reports the verified logs, and submits the next step.
func (v *verifier) wake(at local.EventTime, out *local.Output) {
	v.order = slices.DeleteFunc(v.order, func(l *verification) bool {
		if l.expiresAt == 0 || !l.complete() {
			l.expiresAt = at.Now.Add(verifiedLifetime)
		}
		obsolete := l.requested && v.logs[l.partition] == l && (at.Now >= l.expiresAt || !l.partition.IsTiered())
		if obsolete || !l.partition.IsOpen() {
			delete(v.logs, l.partition)
		}
		return v.logs[l.partition] != l
	})
	v.wakeAt = clock.Never
	out.VerifiedLogs = []byte{}
	for _, l := range v.order {
		v.wakeAt = at.Now.Add(checkInterval)
		switch p := l.partition; {
		case !l.usable():
		case l.complete() && l.requested:
		case l.complete():
			out.VerifiedLogs = wire.AppendVerified(out.VerifiedLogs, wire.VerifiedLog{Topic: p.Topic.ID, Index: p.Index})
		case !v.reading:
			v.reading = true
			ticket := v.Events.Await(func(res job.Result, at local.EventTime, out *local.Output) { v.jobDone(l, res, at, out) })
			stepBytes := min(v.bytesPerSecond/scrubStepsPerSecond, maxScrubStepBytes)
			out.Jobs = append(out.Jobs, job.Scrub{Ticket: ticket, Log: p.LogID(), View: p.View, From: l.next, MaxBytes: stepBytes})
		}
	}
}

// jobDone takes the result of a step. A step that has failed is repeated, after the repair if it has found corruption.
func (v *verifier) jobDone(l *verification, res job.Result, at local.EventTime, out *local.Output) {
	v.reading = false
	v.wakeAt = at.Now.Add(checkInterval)
	switch p := l.partition; {
	case v.Events.Draining || !p.IsOpen() || !l.usable():
	case res.Err == nil:
		l.next = res.Next
		v.wakeAt = at.Now.Add(min(time.Duration(res.Bytes)*time.Second/time.Duration(v.bytesPerSecond), time.Second))
	case IsCorruption(res.Err), errors.Is(res.Err, syscall.EIO):
		v.scrubber.reportCorruption(p, scrubRange{p.LogID(), max(l.next, p.View.Start()), res.Next}, res.Err, at, out)
	case !errors.Is(res.Err, storage.ErrGone) && !l.warned:
		l.warned = true
		p.Log(out, slog.LevelWarn, "cannot verify a log; retrying", slog.String("err", res.Err.Error()))
	}
}
