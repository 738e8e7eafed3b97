package transaction

// This file has the shard's two timed scans.
//
// abortTimedOut aborts the transactions that have exceeded their timeout. s.deadlines has the deadline of
// each ongoing transaction. The scan reads that whole map, so after each scan there is a pause, which ends at
// s.quietUntil. The next scan is due at s.deadlinesAt, which is the earliest deadline or the end of the
// pause, whichever is later.
//
// expireIDs deletes the transactional ids that have been idle for too long. It is next due at s.expiryAt.

import (
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// firstExpiryCheck bounds the time from a load to the first check, so that ids
	// expire even if the coordinator moves often.
	firstExpiryCheck = 30 * time.Second
	// checkRetry is the pause before a check is repeated that could not run, because the cluster time
	// was unknown or no producer id was available.
	checkRetry = 250 * time.Millisecond
	// tombstoneBatchBytes is the size of keys at which a batch of tombstones is closed.
	tombstoneBatchBytes = 256 << 10
)

// setDeadline starts the timeout of an ongoing transaction, on the monotonic clock, and schedules a scan for
// it.
func (s *shard) setDeadline(id string, st state, at moment) {
	left := int64(st.timeoutMillis)
	// A transaction that was loaded from the log has used up part of its timeout. Only the wall clock can
	// tell how much, so if that cannot be trusted, the transaction gets its whole timeout again.
	if !at.WallUnverified {
		left -= min(max(int64(at.Time()-st.started), 0), left)
	}
	deadline := at.Now.Add(time.Duration(left) * time.Millisecond)
	s.deadlines[strings.Clone(id)] = deadline
	s.deadlinesAt = min(s.deadlinesAt, max(deadline, s.quietUntil))
}

// abortTimedOut aborts the overdue transactions, and schedules the next scan. The pause lasts
// Config.TimeoutCheck, or only checkRetry if an abort has to be retried.
//
// It aborts as in transaction version 2 even if the producer uses the classic protocol, because the epoch
// bump fences that producer's late requests.
func (s *shard) abortTimedOut(at moment, fx *effects) {
	s.quietUntil, s.deadlinesAt = at.Now.Add(s.Config.TimeoutCheck), clock.Never
	for _, id := range keysWhere(s.deadlines, func(deadline clock.Instant) bool { return deadline <= at.Now }) {
		st := s.ids[id].state
		if _, err := s.prepare(id, st, prepareAbort, Version, at, fx); err != nil {
			// The epochs are exhausted and no new producer id is available. The deadline stays, for a
			// retry.
			s.quietUntil = at.Now.Add(checkRetry)
			continue
		}
		assert.Reached("transaction: timed out")
		s.Stats.TimedOut++
		fx.Log(slog.LevelInfo, "aborting timed-out transaction", slog.String("transactional_id", id),
			slog.Int64("producer_id", int64(st.current.ID)), slog.Int("timeout_ms", int(st.timeoutMillis)))
	}
	// Schedule the next scan. prepare has removed the deadlines of the aborted transactions.
	for _, deadline := range s.deadlines { //pawl:unordered a minimum
		s.deadlinesAt = min(s.deadlinesAt, max(deadline, s.quietUntil))
	}
}

// expireIDs writes tombstones for the transactional ids that have no transaction in progress, and were last
// updated at least Config.IDExpiration ago. It is postponed while the wall clock cannot be trusted.
func (s *shard) expireIDs(at moment, fx *effects) {
	if at.WallUnverified && len(s.ids) > 0 {
		s.expiryAt = at.Now.Add(checkRetry)
		return
	}
	s.expiryAt = at.Now.Add(s.Config.ExpiryCheck)
	cutoff := at.Time() - record.Timestamp(s.Config.IDExpiration.Milliseconds())
	expired := keysWhere(s.ids, func(e *entry) bool { return e.idle() && e.updated <= cutoff })
	if len(expired) == 0 {
		return
	}
	assert.Reached("transaction: id expired")
	var batch []coordination.Record
	size := 0
	for i, id := range expired {
		key := encodeKey(id)
		batch, size = append(batch, coordination.Record{Key: key}), size+len(key)
		if size >= tombstoneBatchBytes || i == len(expired)-1 {
			fx.Writes, batch, size = append(fx.Writes, coordination.Write{Records: batch}), nil, 0
		}
	}
	s.Stats.ExpiredIDs += int64(len(expired))
	fx.Log(slog.LevelInfo, "transactional ids expired", slog.Int("count", len(expired)), slog.String("transactional_id", expired[0]))
	// Once the tombstones are replayed, copy the map to release its memory.
	fx.Then = append(fx.Then, func(moment, *effects) {
		ids := make(map[string]*entry, len(s.ids)) // a map keeps its peak capacity
		maps.Copy(ids, s.ids)
		s.ids = ids
	})
}
