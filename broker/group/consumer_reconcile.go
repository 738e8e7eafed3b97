package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file adapts a consumer group's members and partitions to package reconcile, which moves a member
// towards its target assignment (KIP-848).

// progress is a member's state of reconciliation: the fields of its current assignment record in __consumer_offsets.
type progress = reconcile.Member[partitionSet]

func (m *consumerMember) progress() progress {
	return progress{Epoch: m.epoch, PreviousEpoch: m.previousEpoch, State: m.state, Assigned: m.assigned, Revoking: m.revoking}
}

func (m *consumerMember) setProgress(p progress) {
	m.epoch, m.previousEpoch = p.Epoch, p.PreviousEpoch
	m.state = p.State
	m.assigned, m.revoking = p.Assigned, p.Revoking
}

// partitionTarget is the reconcile.Target of a consumer group's member.
type partitionTarget struct {
	epoch      int32                                     // of the target assignment
	partitions assignor.Assignment                       // the member's part of it
	subscribes func(metadata.TopicID) bool               // whether the member subscribes to a topic
	owner      func(partition) string                    // the id of a partition's current owner, or ""
	owned      []kmsg.ConsumerGroupHeartbeatRequestTopic // the partitions that the member reports
	ownedKnown bool                                      // whether the request reports them
}

func (t *partitionTarget) Epoch() int32 { return t.epoch }

// Diff compares m's partitions with the target. Kept and Lost divide them into those in the target and the rest.
// Available is Kept plus the target's partitions that no other member owns. Diff ignores the target's partitions of
// topics that the member does not subscribe to.
func (t *partitionTarget) Diff(m progress) (d reconcile.Diff[partitionSet]) {
	// Visit each partition that is in either set, without changing them. epoch is that at which the member got p.
	m.Assigned.mergeWithTarget(t.partitions, func(p partition, epoch int32, isAssigned, inTarget bool) {
		inTarget = inTarget && t.subscribes(p.topic)
		switch {
		case isAssigned && inTarget:
			d.Kept = d.Kept.add(p.topic, p.index, epoch)
			d.Available = d.Available.add(p.topic, p.index, epoch)
		case isAssigned:
			d.Lost = d.Lost.add(p.topic, p.index, epoch)
		case !inTarget:
		case t.owner(p) == "" || m.Revoking.contains(p.topic, p.index):
			// The member gains the partition, at the target's epoch. It has no owner, or its owner is this
			// member, which was revoking it.
			d.Available = d.Available.add(p.topic, p.index, t.epoch)
		default:
			d.Blocked = true // another member has yet to revoke it
		}
	})
	return d
}

// ExtendRevocation adds to a pending revocation the assigned partitions of the topics that the member no
// longer subscribes to, and returns the member's new sets.
func (t *partitionTarget) ExtendRevocation(m progress) (assigned, revoking partitionSet) {
	var kept, lost partitionSet
	for _, topic := range m.Assigned {
		if t.subscribes(topic.topic) {
			kept = append(kept, topic)
		} else {
			lost = append(lost, topic)
		}
	}
	if len(lost) == 0 {
		return m.Assigned, m.Revoking
	}
	return kept, m.Revoking.union(lost)
}

// MayOwn reports whether the member may still be consuming a partition of set.
func (t *partitionTarget) MayOwn(set partitionSet) bool {
	if !t.ownedKnown {
		return true
	}
	for i := range t.owned {
		for _, index := range t.owned[i].Partitions {
			if set.contains(t.owned[i].TopicID, index) {
				return true
			}
		}
	}
	return false
}

// ownsOnly reports whether every partition in owned is in set.
func ownsOnly(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, set partitionSet) bool {
	for i := range owned {
		for _, index := range owned[i].Partitions {
			if !set.contains(owned[i].TopicID, index) {
				return false
			}
		}
	}
	return true
}
