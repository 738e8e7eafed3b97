package partition

// This file holds what the broker knows about a corrupt log. The repairer (repair.go) acts on it.
//
// A suspect is a part of the log that may be corrupt. The repairer inspects each suspect. If it is corrupt,
// the repairer requests the same batches from another replica and writes them over the corrupt ones (a
// patch). One attempt at all suspects is a pass, and those that fail are tried again in the next.
//
// If patches cannot repair the log, the last resort is a recopy: the replica discards its log and fetches all
// of it from the leader. Meanwhile the partition may go offline, which means that it rejects all requests
// (offline.go).

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxSuspects bounds the ranges that are tracked for one log. More are merged.
const maxSuspects = 16

// damage is the state of a log from the first sign of corruption until it is repaired or
// discarded.
type damage struct {
	cause    error         // the error that revealed the damage
	from, to record.Offset // the corrupt offsets, or an empty range if they are not known
	located  bool          // an inspection has confirmed the damage
	// stopsReads says that a read found the corruption, so the log must not stay in service.
	stopsReads bool
	offlineAt  clock.Instant // the earliest time to take the partition offline

	suspects []suspect     // to be inspected in this pass
	failed   []suspect     // could not be repaired in this pass
	stalled  bool          // a pass has ended without repairing everything
	retryAt  clock.Instant // the earliest time of the next inspection
	backoff  time.Duration // the last pause between two passes

	timeout     time.Duration     // for a peer's reply
	source      metadata.NodeID   // the replica that sent the last usable copy, or NoNode
	corruptToo  []metadata.NodeID // replicas whose last reply was that they are damaged too
	copiedBytes int64             // taken from other replicas so far
	patchedAt   record.Offset     // where the last patch began, or -1

	// unrepairable means that patches cannot repair the log. wantsRecopy means that a recopy may succeed.
	unrepairable, wantsRecopy bool
	leaderCheck               leaderVerification // must be complete before a recopy

	reportedEpoch metadata.PartitionEpoch // in which the controller was last told of the damage, or -1
	resignAt      clock.Instant           // when a leader that cannot serve next asks for an election, or 0
	withheld      *replica.Proposal       // an ISR proposal that was not sent because the partition was offline
}

// A suspect is a part of a log to inspect. It is the offsets [from, to) or, if near is set, the bytes around
// the file position of that read error.
type suspect struct {
	from, to record.Offset
	near     *storage.DamageError
}

// leaderVerification tracks the leader's check of its own log, which this replica requests before a recopy.
// If the leader's log were corrupt too, the recopy could destroy the only intact copy of some records.
type leaderVerification struct {
	epoch     record.LeaderEpoch
	next, end record.Offset // the log is verified below next, and must be up to end
	begun     bool          // the leader has replied once, which has set end
	retryAt   clock.Instant // when to ask again after the leader reported damage
}

func (v *leaderVerification) complete(epoch record.LeaderEpoch) bool {
	return v.begun && v.epoch == epoch && v.next >= v.end
}

// damage returns the partition's damage, or nil.
func (p *Partition) damage() *damage {
	if p.rare == nil {
		return nil
	}
	return p.rare.damage
}

// suspectOf returns where to look for the cause of a read error.
func (p *Partition) suspectOf(err error) suspect {
	if d := (*storage.DamageError)(nil); errors.As(err, &d) {
		return suspect{near: d}
	}
	return p.wholeLog()
}

func (p *Partition) wholeLog() suspect { return suspect{from: p.view.Start(), to: p.view.End()} }

// addSuspect appends s, or merges it with an offset range that it overlaps or touches. If the list is full,
// an offset range is merged into the last element, and a suspect with only a position is dropped.
func addSuspect(list []suspect, s suspect) []suspect {
	i := slices.IndexFunc(list, func(o suspect) bool { return o.near == nil && s.near == nil && o.from <= s.to && s.from <= o.to })
	if i < 0 && len(list) < maxSuspects {
		return append(list, s)
	}
	if i < 0 {
		i = len(list) - 1
	}
	if s.near == nil {
		list[i] = suspect{from: min(list[i].from, s.from), to: max(list[i].to, s.to)}
	}
	return list
}

// repaired reports whether all known damage is gone.
func (d *damage) repaired() bool { return !d.unrepairable && len(d.suspects)+len(d.failed) == 0 }

// attrs describes the damage in a log message.
func (d *damage) attrs(p *Partition) []slog.Attr {
	attrs := append(p.attrs(), slog.String("err", d.cause.Error()))
	if e := (*storage.DamageError)(nil); errors.As(d.cause, &e) {
		attrs = append(attrs, slog.String("file", e.File), slog.Int64("position", e.Pos))
	}
	if d.from < d.to {
		attrs = append(attrs, slog.Int64("from_offset", int64(d.from)), slog.Int64("to_offset", int64(d.to)))
	}
	return attrs
}

// describe returns the damage and the state of its repair for a health report.
func (d *damage) describe(p *Partition) (string, telemetry.RepairState) {
	text := d.cause.Error()
	if d.from < d.to {
		text = fmt.Sprintf("offsets [%d, %d): %s", d.from, d.to, text)
	}
	switch {
	// A recopy is wanted, and the leader is not known to be corrupt.
	case d.wantsRecopy && p.replica.Following() && !slices.Contains(d.corruptToo, p.replica.Leader()):
		return text, telemetry.RepairRecopying
	case d.stalled || d.unrepairable:
		return text, telemetry.RepairStalled
	}
	return text, telemetry.RepairRunning
}
