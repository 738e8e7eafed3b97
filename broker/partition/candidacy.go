package partition

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/control/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// A report is repeated, since it may be lost or the controller may change. The pause is reportInterval,
	// plus reportIntervalPerLog for each log in the report.
	reportInterval       = 250 * time.Millisecond
	reportIntervalPerLog = 50 * time.Microsecond
	// candidacyWarnAfter is how long a partition waits for a leader before a warning is logged. It is longer
	// than the nodes of a cluster usually take to restart together.
	candidacyWarnAfter = 3 * time.Second
)

// candidacies reports this broker's logs to the controller for an election. It covers the partitions that
// have no leader and for which this broker is an eligible leader replica (ELR) that has restarted. The
// controller compares the reported logs to choose the leader; see package candidate.
type candidacies struct {
	table    *Table
	open     []candidacy
	reportAt clock.Instant
	warned   bool // the wait for a leader has been logged
}

// A candidacy is one such partition, with the leaderless state and the time at which it began.
type candidacy struct {
	partition *Partition
	state     *metadata.Partition
	since     clock.Instant
}

// onAssign opens a candidacy if a partition's next state calls for one. It must be called before the
// replica applies that state.
func (c *candidacies) onAssign(p *Partition, next *metadata.Partition, now clock.Instant) {
	becomesLeaderless := next.Leader == metadata.NoNode && next.LeaderEpoch > p.replica.Epoch()
	if becomesLeaderless && slices.Contains(next.Restarted, c.table.node.Self) {
		c.open = append(c.open, candidacy{p, next, now})
		c.reportAt = now
	}
}

// report drops the candidacies that have ended and reports the logs of the others, except those that are
// offline or have writes in flight.
func (c *candidacies) report(now clock.Instant, out *Out) {
	c.open = slices.DeleteFunc(c.open, func(cand candidacy) bool {
		return !c.table.stillOpen(cand.partition) || cand.partition.replica.Epoch() != cand.state.LeaderEpoch
	})
	logs := make([]candidate.Log, 0, len(c.open))
	for _, cand := range c.open {
		if p := cand.partition; p.offlineErr == nil && p.replica.InFlight() == 0 {
			logs = append(logs, cand.describeLog(now))
		}
	}
	out.Candidacies = candidate.Encode(logs) // an empty report lets the controller forget the last
	if len(c.open) == 0 {
		c.open = nil
		c.reportAt = clock.Never
		c.warned = false
		return
	}
	c.reportAt = now.Add(reportInterval + time.Duration(len(logs))*reportIntervalPerLog)
	if first := c.open[0]; !c.warned && now.Sub(first.since) >= candidacyWarnAfter {
		c.warned = true
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn,
			Text:  "partitions have no leader until another eligible replica returns to compare logs, or pawl.recovery.wait.ms passes; see pawl cluster health",
			Attrs: append(first.partition.attrs(), slog.Any("eligible", first.state.ELR), slog.Int("partitions", len(c.open)))})
	}
}

// describeLog returns the candidacy's entry in a report.
func (c candidacy) describeLog(now clock.Instant) candidate.Log {
	p, r := c.partition, &c.partition.replica
	last := replica.EpochStart{Epoch: record.NoEpoch}
	if epochs := r.Epochs(); len(epochs) > 0 {
		last = epochs[len(epochs)-1]
	}
	return candidate.Log{
		ID: p.logID(), LeaderEpoch: r.Epoch(), LastEpoch: last.Epoch, LastEpochStart: last.Start,
		Start: r.LogStart(), HighWatermark: r.HighWatermark(), End: r.LogEnd(), LeaderlessFor: now.Sub(c.since),
	}
}

// committedOldTail reports whether the high watermark has reached the end of a log whose last record is older
// than both this leader epoch and the one before. The caller then requests a checkpoint, which saves the high
// watermark.
//
// The leader of an epoch in between may have written other records at the same offsets. If the controller
// later compares this log with that leader's, the other has the newer epoch, and only a saved high watermark
// proves that this log has the committed records.
func (p *Partition) committedOldTail(now clock.Instant) bool {
	r := &p.replica
	if r.HighWatermark() < r.LogEnd() || r.EpochOf(r.LogEnd()-1) >= r.Epoch()-1 {
		return false
	}
	// This concerns a leader that has followers, and a follower that has reached its leader's high watermark.
	if r.Following() {
		return r.Position(now).HighWatermark == r.HighWatermark()
	}
	return r.HasFollowers()
}
