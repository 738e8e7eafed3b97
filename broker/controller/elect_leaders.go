package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// ElectLeaders
//
// Behavior:
//   - Each partition succeeds or fails on its own, and has the same result each time that
//     it occurs. Null topics select all partitions; the response then lists every topic,
//     without the partitions that need no election.
//   - A preferred election makes the first replica the leader. If it already leads, the
//     error is ELECTION_NOT_NEEDED. If it is out of sync, or its broker is fenced or
//     shutting down, the error is PREFERRED_LEADER_NOT_AVAILABLE.
//   - An unclean election gives a leaderless partition a leader that may lack committed
//     records: an ELR member or the last leader if possible, otherwise the first active
//     replica. The other replicas truncate to match it. If the partition has a leader,
//     the error is ELECTION_NOT_NEEDED; if no replica is active,
//     ELIGIBLE_LEADERS_NOT_AVAILABLE. The operator's request overrides
//     unclean.leader.election.enable.
//   - With wire.TagReplica, an unclean election picks that replica even if the partition
//     has a leader, and every other replica may truncate committed records. The operator
//     thereby chooses between two diverged logs.
//   - Any other election type fails the whole request with INVALID_REQUEST.
//
// Versions:
//   - v0 has only preferred elections. v1 adds the election type (KIP-460) and a
//     top-level error.

// The election types of the protocol.
const (
	preferredElection = 0
	uncleanElection   = 1
)

func init() { handle((*Controller).ElectLeaders) }

// ElectLeaders handles an ElectLeaders request.
func (c *Controller) ElectLeaders(m metadata.Image, req *kmsg.ElectLeadersRequest) Result {
	resp := kmsg.NewPtrElectLeadersResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.ElectLeadersResponseTopic{}
	b := c.batch(m)
	elect := b.electPreferred
	switch {
	// A preferred election. An empty topic list elects nothing, so its election type is not checked.
	case req.Version == 0 || req.ElectionType == preferredElection || req.Topics != nil && len(req.Topics) == 0:
	case req.ElectionType == uncleanElection:
		elect = b.electUncleanly
		if node, ok := wire.GetTag(&req.UnknownTags, wire.TagReplica); ok {
			elect = func(_ *metadata.Topic, p *metadata.Partition) error { return b.electReplica(p, metadata.NodeID(node)) }
		}
	default:
		return Result{Response: wire.ErrorResponse(req, fmt.Errorf("%w: unknown election type %d", metadata.ErrInvalidRequest, req.ElectionType))}
	}
	if req.Topics == nil {
		resp.Topics = b.electAll(elect)
	} else {
		resp.Topics = b.electSome(req.Topics, elect)
	}
	return Result{Records: b.finish(), Response: resp}
}

// electAll runs elect for every partition of the cluster.
func (b *batch) electAll(elect func(*metadata.Topic, *metadata.Partition) error) []kmsg.ElectLeadersResponseTopic {
	topics := []kmsg.ElectLeadersResponseTopic{}
	for t := range b.image.Topics() {
		rt := kmsg.NewElectLeadersResponseTopic()
		rt.Topic = t.Name
		for p := range b.image.Partitions(t.ID) {
			if err := elect(t, p); err != metadata.ErrElectionNotNeeded {
				rt.Partitions = append(rt.Partitions, electionResult(p.Index, err))
			}
		}
		topics = append(topics, rt)
	}
	return topics
}

// electSome runs elect once for each requested partition. A repeated partition gets its first result again.
func (b *batch) electSome(requested []kmsg.ElectLeadersRequestTopic, elect func(*metadata.Topic, *metadata.Partition) error) []kmsg.ElectLeadersResponseTopic {
	results := map[partitionName]error{}
	topics := make([]kmsg.ElectLeadersResponseTopic, 0, len(requested))
	for i := range requested {
		rt := kmsg.NewElectLeadersResponseTopic()
		rt.Topic = requested[i].Topic
		for _, index := range requested[i].Partitions {
			name := partitionName{rt.Topic, index}
			err, repeated := results[name]
			if !repeated {
				var t *metadata.Topic
				var p *metadata.Partition
				if t, p, err = b.find(name); err == nil {
					err = elect(t, p)
				}
				results[name] = err
			}
			rt.Partitions = append(rt.Partitions, electionResult(index, err))
		}
		topics = append(topics, rt)
	}
	return topics
}

func electionResult(index int32, err error) kmsg.ElectLeadersResponseTopicPartition {
	p := kmsg.NewElectLeadersResponseTopicPartition()
	p.Partition = index
	p.ErrorCode, p.ErrorMessage = wire.Code(err), wire.Message(err)
	return p
}

// electPreferred makes a partition's first replica its leader, or returns why it cannot.
func (b *batch) electPreferred(_ *metadata.Topic, p *metadata.Partition) error {
	first := p.Replicas[0]
	if p.Leader == first {
		return metadata.ErrElectionNotNeeded
	}
	if replicaFull(b.image, p, first) {
		return fmt.Errorf("%w: the disk of broker %d is full", metadata.ErrPreferredLeaderNotAvailable, first)
	}
	// A broker is demoted when its disk or network is degrading, and then gains no leadership.
	if first == b.image.Demoted() {
		return fmt.Errorf("%w: broker %d is degrading; see pawl cluster alerts and pawl.demotion.enable", metadata.ErrPreferredLeaderNotAvailable, first)
	}
	// change runs the election and returns the partition's next state, or nil if it stays the same.
	q := b.change(p, *p, preferred)
	if q == nil || q.Leader != first {
		return fmt.Errorf("%w: replica %d is not in sync, or its broker is fenced or shutting down", metadata.ErrPreferredLeaderNotAvailable, first)
	}
	return b.add(q)
}

// electUncleanly elects a leader for a leaderless partition, even one that lacks
// committed records.
func (b *batch) electUncleanly(_ *metadata.Topic, p *metadata.Partition) error {
	if p.Leader != metadata.NoNode {
		return metadata.ErrElectionNotNeeded
	}
	q := b.change(p, *p, unclean)
	if q == nil || q.Leader == metadata.NoNode {
		// As a last resort, elect a replica whose broker is up but whose data directory is offline.
		if i := slices.IndexFunc(p.Replicas, func(n metadata.NodeID) bool { return active(b.image, n) && b.image.Offline(n, p) }); i >= 0 {
			return b.electReplica(p, p.Replicas[i])
		}
		return fmt.Errorf("%w: the brokers of all replicas, %v, are fenced or shutting down", metadata.ErrEligibleLeadersNotAvailable, p.Replicas)
	}
	return b.add(q)
}

// electReplica makes a replica the leader by an unclean election. If it leads already, only
// the leader epoch changes. An offline replica starts empty in another directory.
func (b *batch) electReplica(p *metadata.Partition, node metadata.NodeID) error {
	switch {
	case b.image.FeatureLevel() < metadata.LevelRecovery:
		return fmt.Errorf("%w: choosing the replica needs %s %d; see pawl cluster upgrade", metadata.ErrInvalidRequest, metadata.FeatureName, metadata.LevelRecovery)
	case !slices.Contains(p.Replicas, node):
		return fmt.Errorf("%w: broker %d is not one of the replicas %v", metadata.ErrEligibleLeadersNotAvailable, node, p.Replicas)
	case !active(b.image, node):
		return fmt.Errorf("%w: broker %d is fenced or shutting down", metadata.ErrEligibleLeadersNotAvailable, node)
	}
	q := *p
	// UncleanEpoch marks the new leader epoch as unclean, which lets followers truncate committed records.
	q.LeaderEpoch, q.UncleanEpoch, q.Epoch = p.LeaderEpoch+1, p.LeaderEpoch+1, p.Epoch+1
	if node != p.Leader {
		q.Leader, q.ISR, q.Recovering = node, []metadata.NodeID{node}, true
		q.ELR, q.Restarted, q.LastKnownELR = nil, nil, nil
	}
	if b.image.Offline(node, p) {
		assert.Reached("controller: unclean election gives up an offline directory's log")
		// A ReplicaDir record without a Dir assigns the replica to the node's first directory.
		return b.add(&metadata.ReplicaDir{Node: node, Topic: p.Topic, Index: p.Index}, &q)
	}
	return b.add(&q)
}
