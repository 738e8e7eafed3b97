package controller

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use PauseThreshold.
const Hearing = PauseThreshold

// Deprecated: Use AutoCreateFailures.
func Refusals(resp *kmsg.CreateTopicsResponse) []Refusal { return AutoCreateFailures(resp) }

// Deprecated: Use ErrorResponse.
func Refuse(req kmsg.Request, err error) kmsg.Response { return ErrorResponse(req, err) }

// Deprecated: Use SetVoterChangeError.
func RefuseVoters(resp kmsg.Response, err error) { SetVoterChangeError(resp, err) }

// Deprecated: Use PublishMinISR.
func (c *Controller) Adopt(image metadata.Image) Result { return c.PublishMinISR(image) }

// Deprecated: Use RunTimers.
func (c *Controller) Due(image metadata.Image, s *Sessions, now clock.Instant) [][]metadata.Record {
	return c.RunTimers(image, s, now)
}

// Deprecated: Use CompleteReassignments.
func (c *Controller) Finish(image metadata.Image, partitions []*metadata.Partition) Result {
	return c.CompleteReassignments(image, partitions)
}

// Deprecated: Use ElectLeaderless.
func (c *Controller) Mend(image metadata.Image) Result { return c.ElectLeaderless(image) }

// Deprecated: Use ElectPreferredLeaders.
func (c *Controller) Rebalance(image metadata.Image) (res Result, more bool) {
	return c.ElectPreferredLeaders(image)
}

// Deprecated: Use Remaining.
func (p *ProducerIDs) Left() int64 { return p.Remaining() }

// Deprecated: Use GrantLease.
func (s *Sessions) Answered(req *kmsg.BrokerHeartbeatRequest, resp *kmsg.BrokerHeartbeatResponse, now clock.Instant) {
	s.GrantLease(req, resp, now)
}

// Deprecated: Use ReadyHandovers.
func (s *Sessions) HandedOver(image metadata.Image, now clock.Instant) []*metadata.Partition {
	return s.ReadyHandovers(image, now)
}

// Deprecated: Use ObserveRequest.
func (s *Sessions) Heard(req kmsg.Request, now clock.Instant) { s.ObserveRequest(req, now) }

// Deprecated: Use ExtendAfterPause.
func (s *Sessions) Overslept(now clock.Instant) { s.ExtendAfterPause(now) }

// Deprecated: Use ShortenFormerControllerSession.
func (s *Sessions) Replaced(n metadata.NodeID, silentSince clock.Instant, electionDuration time.Duration) {
	s.ShortenFormerControllerSession(n, silentSince, electionDuration)
}

// Deprecated: Use IsComplete.
func (c *VoterChange) Made(members []QuorumMember) bool { return c.IsComplete(members) }
