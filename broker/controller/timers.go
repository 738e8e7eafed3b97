package controller

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// Due runs the active controller's timers: it fences expired brokers, completes
// reassignments and runs the periodic elections. It returns the resulting record batches.
// The caller calls it at s.NextWake, with the image that includes uncommitted records.
func (c *Controller) Due(m metadata.Image, s *Sessions, now clock.Instant) [][]metadata.Record {
	var batches [][]metadata.Record
	// decide collects a result and applies it to m, so that each step sees the ones before it.
	decide := func(r Result) {
		next, _, err := metadata.Apply(m, m.Offset(), r.Records)
		assert.That(err == nil, "controller: generated records do not apply to the image")
		m = next
		batches = append(batches, r.Batches()...)
	}
	if expired := s.Expired(m, now); len(expired) > 0 {
		decide(c.Fence(m, expired))
	}
	// Once after activation: publish the static min.insync.replicas (Adopt), and elect leaders for
	// leaderless partitions (Mend).
	if now >= s.adoptAt {
		s.adoptAt = clock.Never
		decide(c.Adopt(m))
		decide(c.Mend(m))
	}
	// Complete the reassignments that were waiting for a former leader's lease to expire.
	if now >= s.handoverAt {
		s.handoverAt = now.Add(s.cfg.Grace)
		if ready := s.HandedOver(m, now); len(ready) > 0 {
			decide(c.Finish(m, ready))
		}
	}
	if now >= s.rebalanceAt {
		decide(c.Mend(m))
		res, more := c.Rebalance(m)
		decide(res)
		if s.rebalanceAt = now.Add(s.cfg.RebalanceEvery); more {
			s.rebalanceAt = now.Add(min(rebalanceContinueDelay, s.cfg.RebalanceEvery))
		}
	}
	return batches
}
