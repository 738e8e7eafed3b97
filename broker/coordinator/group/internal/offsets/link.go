package offsets

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// copiedByLink is the expireTime of an offset that a cluster link has committed. It expires like one with NoTimestamp,
// except for holdCopies.
const copiedByLink record.Timestamp = -2

var errLocalCommit = fmt.Errorf("%w: a client of this cluster has committed the offset", metadata.ErrPolicyViolation)

// checkLinkCommit returns an error unless a link may commit a group's offset of a partition.
func (s *Store) checkLinkCommit(fence linkwire.Fence, group string, t *metadata.Topic, index int32) error {
	if err := fence.CheckTopic(t); err != nil {
		return err
	}
	o := s.byGroup[group]
	if c := o.get(t.Name, index); c != nil && c.belongsTo(t) && c.expireTime != copiedByLink || o.hasPendingOffset(t.Name, index) {
		return errLocalCommit
	}
	return nil
}

// copyHold delays the expiry of the offsets that a link has copied for one topic.
type copyHold struct {
	since    record.Timestamp // their retention starts no earlier
	writable bool             // the topic was not a read-only mirror at the last expiry check
}

// renewals has the time at which a link last copied an offset of each topic.
type renewals map[metadata.TopicID]record.Timestamp

func (r renewals) add(o *groupOffsets) {
	for i := range o.blocks {
		for j := range o.blocks[i].partitions {
			if c := &o.blocks[i].partitions[j]; c.expireTime == copiedByLink {
				r[c.topicID] = max(r[c.topicID], c.commitTime)
			}
		}
	}
}

// holdCopies restarts the retention of a mirror's copied offsets if its link has stopped renewing them, as when the source
// is lost. They then last a whole period after a failover. The holds are transient, so after a load every topic gets one.
func (s *Store) holdCopies(renewed renewals, now record.Timestamp) {
	holds := make(map[metadata.TopicID]copyHold, len(renewed))
	for id, at := range renewed { //pawl:unordered each entry is independent
		hold := s.cleanup.copyHolds[id]
		if !hold.writable && addDuration(at, s.shard.Retention()/2) <= now {
			hold.since = now
		}
		t, exists := s.shard.Image.TopicByID(id)
		hold.writable = !exists || !t.Mirror.ReadOnly()
		holds[id] = hold
	}
	s.cleanup.copyHolds = holds
}
