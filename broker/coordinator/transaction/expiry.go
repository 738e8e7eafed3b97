package transaction

// This file has the shard's two timed scans.
//
// abortTimedOut aborts the transactions that have exceeded their timeout. s.deadlines has the deadline of
// each ongoing transaction. The scan visits all ids in slices, so after each scan there is a pause, until
// s.earliestTimeoutScan. The next scan is due at the earliest deadline or the end of the pause, whichever is
// later.
//
// expireIDs deletes the transactional ids that have been idle for too long.

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// maxFirstExpiryDelay bounds the time from a load to the first check, so that ids
	// expire even if the coordinator moves often.
	maxFirstExpiryDelay = 30 * time.Second
	// checkRetryDelay is the pause before a check is repeated that could not run, because the cluster time
	// was unknown or no producer id was available.
	checkRetryDelay = 250 * time.Millisecond
	// itemsPerAbort is what the abort of a transaction costs the budget.
	itemsPerAbort = 10
	// tombstoneBatchBytes is the size of keys at which a batch of tombstones is closed.
	tombstoneBatchBytes = 256 << 10
)

// setDeadline starts the timeout of an ongoing transaction, on the monotonic clock, and schedules a scan for
// it.
func (s *shard) setDeadline(id string, st state, at eventTime) {
	remainingMillis := int64(st.timeoutMillis)
	// A transaction that was loaded from the log has used up part of its timeout. Only the wall clock can
	// tell how much, so if that cannot be trusted, the transaction gets its whole timeout again.
	if !at.WallUnverified {
		elapsedMillis := max(int64(at.Time()-st.startedAt), 0)
		remainingMillis -= min(elapsedMillis, remainingMillis)
	}
	deadline := at.Now.Add(time.Duration(remainingMillis) * time.Millisecond)
	s.deadlines[strings.Clone(id)] = deadline
	s.firstDeadline = min(s.firstDeadline, deadline)
}

// nextTimeoutScan returns when abortTimedOut is due.
func (s *shard) nextTimeoutScan() clock.Instant {
	if s.timeoutScan.Running() {
		return s.nextTimeoutSlice
	}
	return max(s.firstDeadline, s.earliestTimeoutScan)
}

// abortTimedOut aborts the next slice of the overdue transactions, and schedules the next scan. The pause lasts
// Config.TimeoutCheckInterval, or only checkRetryDelay if an abort has to be retried.
//
// It aborts as in transaction version 2 even if the producer uses the classic protocol, because the epoch
// bump fences that producer's late requests.
func (s *shard) abortTimedOut(at eventTime, fx *effects) {
	if !s.timeoutScan.Running() {
		s.earliestTimeoutScan, s.firstDeadline = at.Now.Add(s.Config.TimeoutCheckInterval), clock.Never
		if len(s.deadlines) == 0 {
			return
		}
	}
	s.nextTimeoutSlice = at.NextSlice()
	s.timeoutScan.Advance(&s.ids, at.Budget, func(id string) bool {
		deadline, isOngoing := s.deadlines[id]
		if !isOngoing {
			return true
		}
		if deadline > at.Now {
			s.firstDeadline = min(s.firstDeadline, deadline)
			return true
		}
		st := s.entries[id].state
		if _, err := s.prepare(id, st, prepareAbort, ProtocolV2, at, fx); err != nil {
			// The epochs are exhausted and no new producer id is available. The deadline stays, for a
			// retry.
			s.earliestTimeoutScan = at.Now.Add(checkRetryDelay)
			s.firstDeadline = min(s.firstDeadline, deadline)
			return true
		}
		assert.Reached("transaction: timed out")
		s.Stats.TimedOut++
		fx.Log(slog.LevelInfo, "aborting timed-out transaction", slog.String("transactional_id", id),
			slog.Int64("producer_id", int64(st.current.ID)), slog.Int("timeout_ms", int(st.timeoutMillis)))
		at.Budget.Spend(itemsPerAbort)
		return true
	})
}

// idExpiry is the progress of one check for idle ids.
type idExpiry struct {
	sweep   component.Sweep
	count   int    // the ids that it has deleted
	firstID string // the lowest of them
}

// expireIDs writes tombstones for the next slice of the transactional ids that have no transaction in progress, and were
// last updated at least Config.IDExpiration ago. It is postponed while the wall clock cannot be trusted.
func (s *shard) expireIDs(at eventTime, fx *effects) {
	if at.WallUnverified && len(s.entries) > 0 {
		s.nextExpiryScan = at.Now.Add(checkRetryDelay)
		return
	}
	check := &s.expiry
	cutoff := at.Time() - record.Timestamp(s.Config.IDExpiration.Milliseconds())
	s.peakEntries = max(s.peakEntries, len(s.entries))
	var batch []coordination.Record
	batchBytes := 0
	writeBatch := func() {
		assert.Reached("transaction: id expired")
		fx.Writes = append(fx.Writes, coordination.Write{Records: batch})
		s.Stats.ExpiredIDs += int64(len(batch))
		batch, batchBytes = nil, 0
	}
	ended := check.sweep.Advance(&s.ids, at.Budget, func(id string) bool {
		if e := s.entries[id]; e.isIdle() && e.updatedAt <= cutoff {
			key := encodeKey(id)
			batch, batchBytes = append(batch, coordination.Record{Key: key}), batchBytes+len(key)
			check.count, check.firstID = check.count+1, cmp.Or(check.firstID, id)
			at.Budget.Spend(1 + len(key)>>10)
		}
		if batchBytes >= tombstoneBatchBytes {
			writeBatch()
		}
		return true
	})
	if len(batch) > 0 {
		writeBatch()
	}
	if !ended {
		s.nextExpiryScan = at.NextSlice()
		return
	}
	s.nextExpiryScan = at.Now.Add(s.Config.ExpiryCheckInterval)
	if check.count > 0 {
		fx.Log(slog.LevelInfo, "transactional ids expired", slog.Int("count", check.count), slog.String("transactional_id", check.firstID))
		fx.FollowUps = append(fx.FollowUps, func(eventTime, *effects) { s.entries = component.ShrinkMap(s.entries, &s.peakEntries) })
	}
	*check = idExpiry{}
}
