package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// reconciler moves one member towards its target assignment.
type reconciler struct {
	epoch      int32 // of the target assignment
	target     assignor.Assignment
	subscribes func(metadata.TopicID) bool
	owner      func(partition) string
	owned      []kmsg.ConsumerGroupHeartbeatRequestTopic // the partitions that the member reports
	ownedKnown bool                                      // whether the request reports them
}

// reconcile returns the member's next state. The member first revokes the partitions that are
// not in its target, and stays at its epoch until it reports that it has. It then moves to the
// target's epoch, and is assigned each remaining partition once no other member owns it.
func (r *reconciler) reconcile(was member) member {
	if was.reconciledTo(r.epoch) {
		return was
	}
	m := r.next(was)
	if !m.sameCurrent(&was) {
		m.previousEpoch = was.epoch
	}
	return m
}

func (r *reconciler) next(m member) member {
	if m.state == memberUnrevoked && r.owns(m.revoking) {
		return r.unsubscribe(m)
	}
	var assigned, kept, revoking partitionSet
	unreleased := false
	m.assigned.compare(r.target, func(p partition, epoch int32, has, target bool) {
		target = target && r.subscribes(p.topic)
		switch {
		case has && target:
			kept, assigned = kept.add(p.topic, p.index, epoch), assigned.add(p.topic, p.index, epoch)
		case has:
			revoking = revoking.add(p.topic, p.index, epoch)
		case !target:
		case r.owner(p) == "" || m.revoking.has(p.topic, p.index):
			// A partition that the member was revoking has no other owner.
			assigned = assigned.add(p.topic, p.index, r.epoch)
		default:
			unreleased = true
		}
	})
	if len(revoking) > 0 && r.owns(revoking) {
		m.state, m.assigned, m.revoking = memberUnrevoked, kept, revoking
		return m
	}
	m.state = memberStable
	if unreleased {
		m.state = memberUnreleased
	}
	m.assigned, m.revoking, m.epoch = assigned, nil, r.epoch
	return m
}

// unsubscribe adds to a pending revocation the topics that the member no longer subscribes to.
func (r *reconciler) unsubscribe(m member) member {
	var kept, more partitionSet
	for _, t := range m.assigned {
		if r.subscribes(t.topic) {
			kept = append(kept, t)
		} else {
			more = append(more, t)
		}
	}
	if len(more) > 0 {
		m.assigned, m.revoking = kept, m.revoking.merged(more)
	}
	return m
}

// owns reports whether the member may still own a partition of set.
func (r *reconciler) owns(set partitionSet) bool {
	if !r.ownedKnown {
		return true
	}
	for i := range r.owned {
		for _, index := range r.owned[i].Partitions {
			if set.has(r.owned[i].TopicID, index) {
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
			if !set.has(owned[i].TopicID, index) {
				return false
			}
		}
	}
	return true
}
