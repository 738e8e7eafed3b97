package controller

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/accrual"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file adapts each broker's session timeout to the intervals between its past heartbeats, using an
// accrual failure detector. The result is between MinTimeout and Timeout of the SessionsConfig.

// heartbeatHistory is the heartbeat history of one broker process.
type heartbeatHistory struct {
	epoch    metadata.BrokerEpoch
	last     clock.Instant
	detector accrual.Detector
}

func (s *Sessions) minTimeout() time.Duration { return cmp.Or(s.cfg.MinTimeout, s.cfg.Timeout) }

// initialTimeout applies until a broker has a history. It is four times the minimum, to allow for the round
// trips that the broker needs to learn of a new controller or of its own registration.
func (s *Sessions) initialTimeout() time.Duration { return min(4*s.minTimeout(), s.cfg.Timeout) }

// announcedInterval returns the heartbeat interval that the broker announces in a request, capped at the
// session timeout, or zero. The controller cannot rely on its own setting, because Kafka's configurations
// often set broker.heartbeat.interval.ms on brokers but not on controllers.
func (s *Sessions) announcedInterval(req *kmsg.BrokerHeartbeatRequest) time.Duration {
	millis, _ := wire.GetTag(&req.UnknownTags, wire.TagInterval)
	return time.Duration(min(max(millis, 0), s.cfg.Timeout.Milliseconds())) * time.Millisecond
}

// recordHeartbeat records a heartbeat and returns how long to wait for the next.
func (s *Sessions) recordHeartbeat(n metadata.NodeID, epoch metadata.BrokerEpoch, now clock.Instant) time.Duration {
	h := s.history[n]
	if h == nil || h.epoch != epoch {
		s.history[n] = &heartbeatHistory{epoch: epoch, last: now, detector: accrual.Detector{Min: s.minTimeout(), Max: s.cfg.Timeout}}
		return s.initialTimeout()
	}
	h.detector.Observe(now.Sub(h.last))
	h.last = now
	return h.detector.Timeout()
}

// ShortenFormerControllerSession speeds up the fencing of the previous controller's broker. The caller reports
// that this controller was elected because node n has been silent since silentSince, and how long the election
// took.
//
// A new controller normally starts every session afresh. For n, the minimum timeout counts from silentSince
// instead. In case n is alive but slow, it still gets twice the duration of the election, counted from this
// controller's activation, to send a heartbeat.
func (s *Sessions) ShortenFormerControllerSession(n metadata.NodeID, silentSince clock.Instant, electionDuration time.Duration) {
	sess := s.byNode[n]
	if sess == nil {
		return
	}
	afterSilence := silentSince.Add(s.minTimeout())
	afterElection := s.activatedAt.Add(2 * electionDuration)
	sess.expiresAt = min(sess.expiresAt, max(afterSilence, afterElection))
}
