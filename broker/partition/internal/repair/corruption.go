package repair

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxSuspects bounds the ranges that are tracked for one log. More are merged.
const maxSuspects = 16

// corruption is the state of a log from the first sign of corruption until it is repaired or
// discarded.
type corruption struct {
	cause     error         // the error that revealed the corruption
	from, to  record.Offset // the corrupt offsets, or an empty range if they are not known
	confirmed bool          // an inspection has confirmed the corruption
	// failsReads says that a read found the corruption, so the log must not stay in service.
	failsReads bool
	offlineAt  clock.Instant // the earliest time to take the partition offline

	suspects []suspectRange // to be inspected in this pass
	failed   []suspectRange // could not be repaired in this pass
	stalled  bool           // a pass has ended without repairing everything
	retryAt  clock.Instant  // the earliest time of the next inspection
	backoff  time.Duration  // the last pause between two passes

	replyTimeout time.Duration     // for a peer's reply
	lastSource   metadata.NodeID   // the replica that sent the last usable copy, or NoNode
	corruptPeers []metadata.NodeID // replicas whose last reply was that they are corrupt too
	copiedBytes  int64             // taken from other replicas so far
	patchedAt    record.Offset     // where the last patch began, or -1

	// unrepairable means that only a recopy can repair the log, so no more passes are made. wantsRecopy means that a
	// recopy may succeed. It is also set without unrepairable, as when the leader could not supply a patch.
	unrepairable, wantsRecopy bool
	mayBeIntact               bool               // unrepairable is set only because reads failed with I/O errors
	leaderCheck               leaderVerification // must be complete before a recopy

	reportedEpoch    metadata.PartitionEpoch // in which the controller was last told of the corruption, or -1
	resignAt         clock.Instant           // when a leader that cannot serve next asks for an election, or 0
	withheldProposal *replica.Proposal       // an ISR proposal that was not sent because the partition was offline
}

// A suspectRange is a part of a log to inspect. It is the offsets [from, to) or, if readErr is set, the bytes
// around the file position of that read error.
type suspectRange struct {
	from, to record.Offset
	readErr  *storage.CorruptionError
}

// leaderVerification tracks the leader's check of its own log, which this replica requests before a recopy.
// If the leader's log were corrupt too, the recopy could destroy the only intact copy of some records.
type leaderVerification struct {
	epoch     record.LeaderEpoch
	next, end record.Offset // the log is verified below next, and must be up to end
	hasEnd    bool          // the leader has replied once, which has set end
	retryAt   clock.Instant // when to ask again after the leader reported corruption
}

func (v *leaderVerification) complete(epoch record.LeaderEpoch) bool {
	return v.hasEnd && v.epoch == epoch && v.next >= v.end
}

// IsCorruption reports whether err says that a log's files are corrupt.
func IsCorruption(err error) bool {
	var corrupt *storage.CorruptionError
	return errors.As(err, &corrupt)
}

// suspectRangeOf returns where to look for the cause of a read error.
func suspectRangeOf(p *local.Partition, err error) suspectRange {
	if readErr, ok := errors.AsType[*storage.CorruptionError](err); ok {
		return suspectRange{readErr: readErr}
	}
	return wholeLog(p)
}

func wholeLog(p *local.Partition) suspectRange {
	return suspectRange{from: p.View.Start(), to: p.View.End()}
}

// addSuspect appends s, or merges it with an offset range that it overlaps or touches. If the list is full,
// an offset range is merged into the last element, and a suspect with only a position is dropped.
func addSuspect(list []suspectRange, s suspectRange) []suspectRange {
	i := slices.IndexFunc(list, func(other suspectRange) bool {
		bothAreOffsets := other.readErr == nil && s.readErr == nil
		return bothAreOffsets && other.from <= s.to && s.from <= other.to
	})
	if i < 0 && len(list) < maxSuspects {
		return append(list, s)
	}
	if i < 0 {
		i = len(list) - 1
	}
	if s.readErr == nil {
		list[i] = suspectRange{from: min(list[i].from, s.from), to: max(list[i].to, s.to)}
	}
	return list
}

// repaired reports whether all known corruption is gone.
func (c *corruption) repaired() bool { return !c.unrepairable && len(c.suspects)+len(c.failed) == 0 }

// attrs describes the corruption in a log message.
func (c *corruption) attrs(more ...slog.Attr) []slog.Attr {
	attrs := []slog.Attr{slog.String("err", c.cause.Error())}
	if e, ok := errors.AsType[*storage.CorruptionError](c.cause); ok {
		attrs = append(attrs, slog.String("file", e.File), slog.Int64("position", e.Pos))
	}
	if c.from < c.to {
		attrs = append(attrs, slog.Int64("from_offset", int64(c.from)), slog.Int64("to_offset", int64(c.to)))
	}
	return append(attrs, more...)
}

// Describe returns the corruption of a partition that IsRepairing, and the state of its repair.
func (r *Repairer) Describe(p *local.Partition) (string, telemetry.RepairState) {
	c := r.logs[p]
	text := c.cause.Error()
	if c.from < c.to {
		text = fmt.Sprintf("offsets [%d, %d): %s", c.from, c.to, text)
	}
	switch {
	case c.wantsRecopy && p.Replica.Following() && !slices.Contains(c.corruptPeers, p.Replica.Leader()):
		return text, telemetry.RepairRecopying
	case salvageMark(p).AwaitsJournal && !salvageMark(p).Accepted:
		return text, telemetry.RepairAwaitsJournal
	case c.stalled || c.unrepairable:
		return text, telemetry.RepairStalled
	}
	return text, telemetry.RepairRunning
}
