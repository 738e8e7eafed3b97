package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// AlterPartition
//
// Behavior:
//   - If the sender is not registered with the request's broker epoch, the whole request
//     fails with STALE_BROKER_EPOCH. Otherwise each partition succeeds or fails on its
//     own. A partition's second occurrence is INVALID_REQUEST.
//   - An epoch newer than the controller's is NOT_CONTROLLER, since another controller
//     may have taken over. An older leader epoch is FENCED_LEADER_EPOCH, and an older
//     partition epoch INVALID_UPDATE_VERSION.
//   - The sender must be the leader, and the ISR must contain it and only replicas. A
//     leader that is recovering from an unclean election must be alone in the ISR
//     (KIP-704). Otherwise the error is INVALID_REQUEST.
//   - Every ISR member must be unfenced and registered with the broker epoch that the
//     leader gives (KIP-903), or the error is INELIGIBLE_REPLICA. A broker in controlled
//     shutdown may stay in the ISR but not join it (KIP-841).
//   - An unchanged ISR is accepted too and bumps the partition epoch. That fences the
//     leader's earlier requests, which may still be in flight.
//   - If the change completes a reassignment that removes the leader, it is applied and
//     the error is NEW_LEADER_ELECTED. The same holds if a leader with a full disk adds a
//     replica that has space, and if a handover under quorum commit completes.
//   - wire.TagMaxBehind is a declaration for quorum commit. It is INVALID_REQUEST for an ISR below the minimum.
//
// Versions:
//   - v2 identifies topics by id. It adds INELIGIBLE_REPLICA, formerly
//     OPERATION_NOT_ATTEMPTED, and NEW_LEADER_ELECTED, formerly FENCED_LEADER_EPOCH.
//   - v3 adds the broker epochs of the ISR members (KIP-903).
//
// Source: KIP-497.

func init() { handle((*Controller).AlterPartition) }

// AlterPartition handles the ISR changes that a leader proposes.
func (c *Controller) AlterPartition(image metadata.Image, req *kmsg.AlterPartitionRequest) Result {
	resp := kmsg.NewPtrAlterPartitionResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.AlterPartitionResponseTopic{}
	// The sequence collects the records of all accepted changes.
	s := c.newSequence(image)
	if _, err := registeredBroker(image, req.BrokerID, req.BrokerEpoch); err != nil {
		resp.ErrorCode = wire.Code(err)
		return s.result(resp)
	}
	seen := map[*metadata.Partition]bool{}
	for i := range req.Topics {
		entry := &req.Topics[i]
		t := kmsg.NewAlterPartitionResponseTopic()
		t.Topic, t.TopidID = entry.Topic, entry.TopicID
		for j := range entry.Partitions {
			change := isrRequest{req: req, entry: &entry.Partitions[j]}
			p, err := change.findPartition(image, entry)
			if err == nil && seen[p] {
				err = fmt.Errorf("%w: duplicate partition in the request", metadata.ErrInvalidRequest)
			}
			if err == nil {
				seen[p] = true
				p, err = s.alterISR(p, &change)
			}
			t.Partitions = append(t.Partitions, alterPartitionResult(change.entry.Partition, p, err))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return s.result(resp)
}

// isrRequest is the ISR change that a leader requests for one partition.
type isrRequest struct {
	req   *kmsg.AlterPartitionRequest
	entry *kmsg.AlterPartitionRequestTopicPartition
}

func (r *isrRequest) findPartition(image metadata.Image, entry *kmsg.AlterPartitionRequestTopic) (*metadata.Partition, error) {
	id := metadata.TopicID(entry.TopicID)
	if r.req.Version < 2 {
		t, ok := image.Topic(entry.Topic)
		if !ok {
			return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopic, entry.Topic)
		}
		id = t.ID
	}
	if _, ok := image.TopicByID(id); !ok {
		return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopicID, id)
	}
	p, ok := image.Partition(id, r.entry.Partition)
	if !ok {
		return nil, fmt.Errorf("%w: %s-%d", metadata.ErrUnknownTopic, id, r.entry.Partition)
	}
	return p, nil
}

// requestedISR returns the requested ISR and its members' broker epochs, which are -1 before v3.
func (r *isrRequest) requestedISR() (nodes []metadata.NodeID, epochs []metadata.BrokerEpoch) {
	if r.req.Version < 3 {
		for _, n := range r.entry.NewISR {
			nodes = append(nodes, metadata.NodeID(n))
			epochs = append(epochs, -1)
		}
		return nodes, epochs
	}
	for _, e := range r.entry.NewEpochISR {
		nodes = append(nodes, metadata.NodeID(e.BrokerID))
		epochs = append(epochs, metadata.BrokerEpoch(e.BrokerEpoch))
	}
	return nodes, epochs
}

// alterISR validates and records one ISR change, and returns the new partition state.
func (s *sequence) alterISR(p *metadata.Partition, change *isrRequest) (*metadata.Partition, error) {
	if err := s.checkISRChange(p, change); err != nil {
		return nil, err
	}
	to := *p
	to.ISR, _ = change.requestedISR()
	to.Recovering = change.entry.LeaderRecoveryState == leaderRecoveryStateRecovering
	var dropped []incompleteReplica
	if maxBehind, ok := wire.GetTag(&change.entry.UnknownTags, wire.TagMaxBehind); ok {
		var err error
		if dropped, err = s.applyDeclaration(&to, maxBehind); err != nil {
			return nil, err
		}
	}
	// This also completes a finished reassignment and runs an election, in which the leader normally stays.
	next := s.buildPartitionChange(p, to, electionOnline, dropped...)
	if next == nil { // only the partition epoch changes
		unchanged := *p
		unchanged.Epoch++
		next = &unchanged
	}
	s.records = append(s.records, next)
	// The record stands in every case. An error only tells the sender that it no longer leads.
	switch {
	case next.Leader == p.Leader:
		return next, nil
	case change.req.Version < 2:
		return nil, fmt.Errorf("%w: the leader is broker %d", metadata.ErrFencedLeaderEpoch, next.Leader)
	}
	return nil, fmt.Errorf("%w: the leader is broker %d", metadata.ErrNewLeaderElected, next.Leader)
}

// leaderRecoveryStateRecovering is Kafka's LeaderRecoveryState of a leader after an unclean election.
const leaderRecoveryStateRecovering = 1

// checkISRChange returns the error, if any, that the rules at the top of this file give an ISR change.
func (s *sequence) checkISRChange(p *metadata.Partition, change *isrRequest) error {
	isr, epochs := change.requestedISR()
	leaderEpoch := record.LeaderEpoch(change.entry.LeaderEpoch)
	epoch := metadata.PartitionEpoch(change.entry.PartitionEpoch)
	isRecovering := change.entry.LeaderRecoveryState == leaderRecoveryStateRecovering
	switch {
	case leaderEpoch > p.LeaderEpoch || epoch > p.Epoch:
		return fmt.Errorf("%w: this controller has leader epoch %d and partition epoch %d", metadata.ErrNotController, p.LeaderEpoch, p.Epoch)
	case leaderEpoch < p.LeaderEpoch:
		return fmt.Errorf("%w: the current epoch is %d", metadata.ErrFencedLeaderEpoch, p.LeaderEpoch)
	case metadata.NodeID(change.req.BrokerID) != p.Leader:
		return fmt.Errorf("%w: the leader is broker %d", metadata.ErrInvalidRequest, p.Leader)
	case epoch < p.Epoch:
		return fmt.Errorf("%w: the current epoch is %d", metadata.ErrInvalidUpdateVersion, p.Epoch)
	case !slices.Contains(isr, p.Leader):
		return fmt.Errorf("%w: the leader is not in the ISR", metadata.ErrInvalidRequest)
	case isRecovering && (len(isr) > 1 || !p.Recovering):
		return fmt.Errorf("%w: a recovering leader must be alone in the ISR and must not have recovered already", metadata.ErrInvalidRequest)
	}
	for i, n := range isr {
		if !slices.Contains(p.Replicas, n) || slices.Contains(isr[:i], n) {
			return fmt.Errorf("%w: broker %d is not a replica, or is in the ISR twice", metadata.ErrInvalidRequest, n)
		}
		if reason := s.ineligibleReason(p, n, epochs[i]); reason != "" {
			err := metadata.ErrIneligibleReplica
			if change.req.Version < 2 {
				err = metadata.ErrNotAttempted
			}
			return fmt.Errorf("%w: broker %d is %s", err, n, reason)
		}
	}
	return nil
}

// ineligibleReason returns the reason why a broker cannot be in the ISR, or "".
func (s *sequence) ineligibleReason(p *metadata.Partition, n metadata.NodeID, epoch metadata.BrokerEpoch) string {
	b, ok := s.image.Broker(n)
	switch {
	case !ok:
		return "not registered"
	case b.Fenced:
		return "fenced"
	case s.image.Offline(n, p):
		return "offline, with its data directory"
	case b.InShutdown && !slices.Contains(p.ISR, n):
		return "shutting down"
	case epoch != -1 && epoch != b.Epoch:
		return fmt.Sprintf("registered under epoch %d, not %d", b.Epoch, epoch)
	}
	return ""
}

// alterPartitionResult builds the response entry of one partition. p is used only if err
// is nil.
func alterPartitionResult(index int32, p *metadata.Partition, err error) kmsg.AlterPartitionResponseTopicPartition {
	r := kmsg.NewAlterPartitionResponseTopicPartition()
	r.Partition = index
	if err != nil {
		r.ErrorCode = wire.Code(err)
		return r
	}
	r.LeaderID, r.LeaderEpoch = int32(p.Leader), int32(p.LeaderEpoch)
	r.ISR = toInt32s(p.ISR)
	r.PartitionEpoch = int32(p.Epoch)
	if p.Recovering {
		r.LeaderRecoveryState = leaderRecoveryStateRecovering
	}
	return r
}
