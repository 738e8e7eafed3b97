package tier

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// recheckIntervals is the number of task intervals between repairs while records are lost, since an operator or a
// follower may supply them.
const recheckIntervals = 4

// Range is the offsets [From, To).
type Range struct{ From, To record.Offset }

func (r Range) overlaps(from, to record.Offset) bool { return from < r.To && to > r.From }

func (r Range) attrs() []slog.Attr {
	return []slog.Attr{slog.Int64("from_offset", int64(r.From)), slog.Int64("to_offset", int64(r.To))}
}

// LostError reports records of a tiered partition that are neither in a readable object nor on the leader's disk.
type LostError struct {
	Range
	Cause string
	// Exists says that the objects are only archived or restricted. Their records cannot be given up.
	Exists bool
}

func (e *LostError) Error() string {
	return fmt.Sprintf("offsets %d to %d: %s", e.From, e.To-1, e.Cause)
}

// repair is a leader's state for replacing the objects that are missing or corrupt. A repairTask writes their
// replacements under new keys, along with the manifests above them, and the leader commits those like any upload.
// Repairs exclude audits and new manifests.
type repair struct {
	at      clock.Instant // when the next one is due, or clock.Never
	running bool
	failed  bool // the last one has failed
	// objects await their commit. They replace those of the remote log up to their end offset.
	objects  []remotelog.Object
	proposed bool // leader.proposal has objects
	lost     []LostError
	verify   Range // where a presenceTask has last found an object unreadable
	// skip is the range in which the operator has given up lost records. skipDone says that a repair has finished with
	// it, and skipFound that it had any.
	skip                Range
	skipDone, skipFound bool
}

func (r *repair) active() bool             { return r.running || r.objects != nil }
func (r *repair) request(at clock.Instant) { r.at = min(r.at, at) }

// firstLost returns the first lost records from start on, or nil.
func (r *repair) firstLost(start record.Offset) error {
	for _, lost := range r.lost {
		if lost.From = max(lost.From, start); lost.From < lost.To {
			return &lost
		}
	}
	return nil
}

// SkipLost has the leader of a partition replace the lost records within a range by gaps, which consumers skip. It
// returns ErrPending until a call finds that committed, and storage.ErrOutOfRange if the range has no lost object.
func (m *Manager) SkipLost(id storage.LogID, skip Range) error {
	errNone := fmt.Errorf("%w: no lost records lie within [%d, %d)", storage.ErrOutOfRange, skip.From, skip.To)
	l := m.leaders[id]
	if l == nil || !l.tiered || !m.settings.hasStore || skip.From < 0 || skip.From >= skip.To {
		return errNone
	}
	r := &l.repair
	if r.skip != skip && (r.skip == Range{} || r.skipDone) {
		r.skip, r.skipDone, r.skipFound = skip, false, false
		r.request(0)
		l.touch()
	}
	if r.skip != skip || !r.skipDone || r.objects != nil {
		return ErrPending
	}
	if r.skip = (Range{}); !r.skipFound {
		return errNone
	}
	return nil
}

func (l *leader) startRepair(local LocalLog) {
	m, r := l.m, &l.repair
	if m.at.Now < r.at || r.active() || l.audit.running || l.manifestPending() {
		return
	}
	r.at, r.running = clock.Never, true
	task := &repairTask{leader: l, repairPlan: m.newRepairPlan(l.remote, l.epoch, local)}
	task.suspect, task.verify = l.corruption.object, r.verify
	if !r.skipDone {
		task.skip = r.skip
	}
	m.submit(task)
}

type repairTask struct {
	repairPlan
	leader *leader // only for done
}

func (t *repairTask) done(m *Manager, output objstore.Output, err error) {
	l, r := t.leader, &t.leader.repair
	r.running = false
	l.touch()
	if err != nil || !l.accepts(t.log.Generation) {
		r.at, r.failed = m.after(1), true
		if err != nil {
			l.taskFailed(err)
		}
		return
	}
	res := decodeResult[repairResult](output)
	for _, lost := range res.Lost {
		if lost.To > l.remote.Start && !slices.Contains(r.lost, lost) {
			m.log(slog.LevelError, "uploaded records cannot be read; see pawl cluster health", l.id, append(lost.attrs(), slog.String("err", lost.Cause))...)
		}
	}
	if r.failed {
		l.err = nil
	}
	r.lost, r.failed = res.Lost, false
	if !slices.Equal(res.Objects, t.log.Objects) {
		m.log(slog.LevelWarn, "replacing objects that are missing or corrupt", l.id)
		r.objects = res.Objects
	}
	isSuspect := func(e LostError) bool { return e.From < t.suspect.Next && e.To > t.suspect.Base }
	if l.corruption.object == t.suspect && !res.Partial && !slices.ContainsFunc(res.Lost, isSuspect) {
		l.corruption = corruption{}
	}
	if res.Skipped {
		m.log(slog.LevelWarn, "giving up lost records at an operator's request", l.id, t.skip.attrs()...)
	}
	if t.skip == r.skip {
		r.skipDone, r.skipFound = !res.Partial, r.skipFound || res.Skipped
	}
	if res.Partial {
		r.request(0)
	} else if len(res.Lost) > 0 {
		r.request(m.after(recheckIntervals))
	}
}
