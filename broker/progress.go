package broker

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
)

// progressQueue holds a follower's synced offsets until the next Wake, which it schedules
// immediately. A host delivers all results of a commit group before that Wake, so each leader
// gets one message per group instead of one per partition.
type progressQueue struct {
	pending []partition.ProgressTo
	epoch   metadata.BrokerEpoch // under which they were queued
}

func (q *progressQueue) nextWake() clock.Instant {
	if len(q.pending) == 0 {
		return clock.Never
	}
	return 0
}

func (n *Node) queueProgress(progress []partition.ProgressTo) {
	q := &n.cluster.progress
	if epoch := n.cluster.member.Epoch(); epoch != q.epoch {
		n.sendProgress()
		q.epoch = epoch
	}
	q.pending = append(q.pending, progress...)
}

func (n *Node) sendProgress() {
	q := &n.cluster.progress
	for _, r := range partition.Reports(n.cfg.ID, q.epoch, q.pending) {
		n.send(r.To, r.Req)
	}
	q.pending = q.pending[:0]
}
