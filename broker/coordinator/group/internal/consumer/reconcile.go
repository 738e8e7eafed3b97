package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// progress is a member's state of reconciliation: the fields of its current assignment record in __consumer_offsets.
type progress = reconcile.Member[partset.Set]

// partitionTarget is the reconcile.Target of a consumer group's member.
type partitionTarget struct {
	epoch      int32                                     // of the target assignment
	partitions assignor.Assignment                       // the member's part of it
	subscribes func(metadata.TopicID) bool               // whether the member subscribes to a topic
	owner      func(partset.Partition) string            // the id of a partition's current owner, or ""
	owned      []kmsg.ConsumerGroupHeartbeatRequestTopic // the partitions that the member reports
	ownedKnown bool                                      // whether the request reports them
}

func (t *partitionTarget) Epoch() int32 { return t.epoch }

// Diff compares m's partitions with the target. Kept and Lost divide them into those in the target and the rest.
// Available is Kept plus the target's partitions that no other member owns. Diff ignores the target's partitions of
// topics that the member does not subscribe to.
func (t *partitionTarget) Diff(m progress) (d reconcile.Diff[partset.Set]) {
	m.Assigned.MergeWithTarget(t.partitions, func(p partset.Partition, epoch int32, isAssigned, inTarget bool) {
		inTarget = inTarget && t.subscribes(p.Topic)
		switch {
		case isAssigned && inTarget:
			d.Kept = d.Kept.Add(p.Topic, p.Index, epoch)
			d.Available = d.Available.Add(p.Topic, p.Index, epoch)
		case isAssigned:
			d.Lost = d.Lost.Add(p.Topic, p.Index, epoch)
		case !inTarget:
		case t.owner(p) == "" || m.Revoking.Contains(p.Topic, p.Index):
			// The member gains the partition, at the target's epoch. It has no owner, or its owner is this
			// member, which was revoking it.
			d.Available = d.Available.Add(p.Topic, p.Index, t.epoch)
		default:
			d.Blocked = true // another member has yet to revoke it
		}
	})
	return d
}

// ExtendRevocation adds to a pending revocation the assigned partitions of the topics that the member no
// longer subscribes to, and returns the member's new sets.
func (t *partitionTarget) ExtendRevocation(m progress) (assigned, revoking partset.Set) {
	var kept, lost partset.Set
	for _, topic := range m.Assigned {
		if t.subscribes(topic.Topic) {
			kept = append(kept, topic)
		} else {
			lost = append(lost, topic)
		}
	}
	if len(lost) == 0 {
		return m.Assigned, m.Revoking
	}
	return kept, m.Revoking.Union(lost)
}

// MayOwn reports whether the member may still be consuming a partition of set.
func (t *partitionTarget) MayOwn(set partset.Set) bool {
	if !t.ownedKnown {
		return true
	}
	for i := range t.owned {
		for _, index := range t.owned[i].Partitions {
			if set.Contains(t.owned[i].TopicID, index) {
				return true
			}
		}
	}
	return false
}

// ownsOnly reports whether every partition in owned is in set.
func ownsOnly(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, set partset.Set) bool {
	for i := range owned {
		for _, index := range owned[i].Partitions {
			if !set.Contains(owned[i].TopicID, index) {
				return false
			}
		}
	}
	return true
}
