package offsets

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/link/linkwire"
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

// findRenewals runs the next slice of the first pass of a check.
func (s *Store) findRenewals(check *expiryCheck, at shard.Moment, out *shard.Out) (ended bool) {
	if check.renewed == nil {
		check.renewed = renewals{}
	}
	return s.shard.Sweep(&check.sweep, check, at, out, func(id string) bool {
		o := s.byGroup[id]
		if o == nil {
			return true
		}
		for i := range o.blocks {
			for j := range o.blocks[i].partitions {
				if c := &o.blocks[i].partitions[j]; c.expireTime == copiedByLink {
					check.renewed[c.topicID] = max(check.renewed[c.topicID], c.commitTime)
				}
			}
		}
		at.Budget.Spend(o.scanItems())
		return true
	})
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
