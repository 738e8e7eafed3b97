package replica

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the follower's side of replication. Unlike in Kafka, a follower fetches ahead of what it has
// synced, so its fetch offset does not tell the leader what is durable. It sends its synced offset
// separately, in a progress report. The leader does not respond to reports, so the follower infers from the
// leader's high watermark whether one has arrived.

// followerState is the state of a follower in one leader epoch.
type followerState struct {
	// matched is true once the leader has confirmed that this log is a prefix of its own. A truncation, a reset or
	// corruption clears it. While it is false, the follower reports no progress and does not adopt the leader's high
	// watermark.
	matched bool
	// leaderHW is the greatest high watermark received from the leader, or -1. It never decreases, and may exceed
	// the follower's log end offset.
	leaderHW record.Offset
	// unprovenHW is the highest high watermark that the leader could have without having received the follower's
	// current log start offset. It is the first high watermark received in this epoch, raised to the synced offset
	// whenever the log start offset advances. For a member of the ISR, leaderHW > unprovenHW thus proves that a
	// report has arrived, unless mayTrail is set.
	unprovenHW record.Offset
	// reportedOffset is the synced offset in the last progress report, or nothingReported. A report is due whenever
	// it differs from Replica.synced.
	reportedOffset record.Offset
	// sendCount is how many reports have carried reportedOffset. It sets the backoff between repetitions.
	sendCount int
	// resendAt is when the follower repeats its last report, or clock.Never if no repetition is scheduled.
	resendAt clock.Instant
	// pausedUntil is the time before which the follower does not fetch, or 0. Wake clears it once it has passed.
	pausedUntil clock.Instant
	// discardedEnd is the highest synced offset that a reset of the log has discarded in this epoch, or 0. A report
	// of an offset up to it may still be on its way to the leader.
	discardedEnd record.Offset
	// awaitsSync is true while the follower, after a reset, does not fetch until its appends are synced; see
	// holdFetchAfterReset.
	//
	// Invariant: awaitsSync implies discardedEnd > 0.
	awaitsSync bool
	// mayTrail is true under quorum commit, where the high watermark can rise without this follower's report.
	mayTrail bool
}

const nothingReported record.Offset = -2

// maxReportBackoffSteps is how often the interval between repeated reports may grow.
const maxReportBackoffSteps = 8

func newFollowerState() *followerState {
	return &followerState{leaderHW: -1, reportedOffset: nothingReported, resendAt: clock.Never}
}

// nextWake returns when the follower's next timer is due: a report to resend, or the end of a pause.
func (f *followerState) nextWake(truncating bool) clock.Instant {
	at := clock.Never
	if f.matched && !truncating {
		at = f.resendAt
	}
	if f.pausedUntil > 0 {
		at = min(at, f.pausedUntil)
	}
	return at
}

// Position is what a follower sends in its next fetch.
type Position struct {
	// Offset is the fetch offset: the log end offset, including appends in flight.
	Offset record.Offset
	// Last is the leader epoch of the last record, or NoEpoch. The leader uses it to detect divergence.
	Last record.LeaderEpoch
	// LogStart is the follower's log start offset.
	LogStart record.Offset
	// HighWatermark is the highest high watermark that the follower knows. It may exceed Offset.
	HighWatermark record.Offset
	// Paused is true if the follower must not fetch now.
	Paused bool
}

// Position returns the fetch position of a follower.
func (r *Replica) Position(now clock.Instant) Position {
	f := r.followerState
	return Position{
		Offset: r.logEnd, Last: r.lastEpoch(), LogStart: r.logStart,
		HighWatermark: max(f.leaderHW, r.highWatermark), Paused: r.truncating || f.awaitsSync || now < f.pausedUntil,
	}
}

// holdFetchAfterReset suspends fetching until the appends are synced, if they replace discarded records and reach the
// leader's high watermark. The next fetch lets a delayed report about the discarded log count (see HandleFetch), which
// may then bring this follower into the ISR.
func (r *Replica) holdFetchAfterReset() {
	f := r.followerState
	f.awaitsSync = r.synced < f.discardedEnd && r.logEnd >= f.leaderHW
}

// FetchesFrom reports whether the replica is fetching from this leader in this epoch. If not,
// the caller must ignore the fetch response: a late response must not truncate a log that
// the replica has since come to lead (KAFKA-13207).
func (r *Replica) FetchesFrom(from metadata.NodeID, epoch record.LeaderEpoch) bool {
	return r.role == following && !r.truncating && r.leader == from && r.leaderEpoch == epoch
}

// Matched reports whether the present leader has confirmed that this log is a prefix of its own.
func (r *Replica) Matched() bool { return r.role == following && r.followerState.matched }

// MarkMatched handles the response to a fetch from the log end offset that has no diverging
// epoch. This log is then a prefix of the leader's, so its records below the leader's
// high watermark are committed.
//
// The caller must not pass the high watermark of a response with a diverging epoch,
// because it does not apply to the records that will be truncated (KAFKA-14704).
func (r *Replica) MarkMatched(highWatermark record.Offset, out *Output) {
	f := r.followerState
	f.matched = true
	if f.leaderHW < 0 {
		f.unprovenHW = max(f.unprovenHW, highWatermark)
	}
	f.leaderHW = max(f.leaderHW, highWatermark)
	r.advanceHighWatermark(out)
	r.checkInvariants()
}

// Pause stops a follower from fetching until the given time.
func (r *Replica) Pause(until clock.Instant) {
	if r.followerState != nil {
		r.followerState.pausedUntil = until
	}
}

// Progress returns the synced offset that a follower should report to its leader now, and records it as sent.
// It returns false if no report is due.
//
// A new synced offset or log start offset is reported at once. Reports can be lost, so each is repeated until there is proof that
// the leader has received one: the follower is in the ISR, and the leader's high watermark covers the synced
// offset and has risen above unprovenHW.
//
// On an idle partition the high watermark never rises, so that proof never comes, and under quorum commit a rise
// proves nothing. There the follower repeats its report at growing intervals, and stops when the interval reaches
// Node.MaxLag.
func (r *Replica) Progress(n *Node, now clock.Instant) (durable record.Offset, ok bool) {
	f := r.followerState
	if f == nil || !f.matched || r.truncating {
		return 0, false
	}
	isNewOffset := r.synced != f.reportedOffset
	if isNewOffset {
		f.sendCount = 0
	}

	// If the follower is in the ISR and all its synced records are committed, the leader appears to need no
	// report. Each repetition then waits four times as long as the last.
	allCommitted := r.inSync && f.leaderHW >= r.synced
	wait := n.Retry
	if allCommitted {
		wait <<= 2 * min(f.sendCount, maxReportBackoffSteps)
	}

	if !isNewOffset {
		leaderHasReport := f.leaderHW > f.unprovenHW && !f.mayTrail
		if allCommitted && (leaderHasReport || wait >= n.MaxLag) {
			f.resendAt = clock.Never
			return 0, false
		}
		if f.resendAt != clock.Never && now < f.resendAt {
			return 0, false // the repetition is not due yet
		}
	}
	f.reportedOffset = r.synced
	f.resendAt = now.Add(wait)
	f.sendCount++
	return r.synced, true
}

// ClearMatched suspends the progress reports of a follower whose log is corrupt, until the
// leader confirms again that the logs match.
func (r *Replica) ClearMatched() {
	if r.followerState != nil {
		r.followerState.matched = false
	}
}

// ResendProgress makes a follower report its progress again, as it must after its broker epoch has changed or its
// log was repaired.
func (r *Replica) ResendProgress() {
	if r.followerState != nil {
		r.followerState.reportedOffset, r.followerState.resendAt = nothingReported, clock.Never
	}
}
