package quorum

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// If all voters return empty, they bootstrap a new quorum, although an observer may still have the cluster's metadata.
// Recovering the quorum from that survivor discards the new one, so the new one must accept no writes. It is then
// disputed.
//
// One node's word must not stop an established cluster. So a survivor disputes only a quorum that has no topics, or that
// is new, since clients may create a topic before the survivor has reconnected.
//
// The recovery stops the survivor, so silence does not end a dispute. It ends when the survivor returns without its old
// quorum, or with this process.

// newQuorumTime is how long a quorum counts as new. It allows for reconnecting, and for cached addresses.
const newQuorumTime = time.Minute

type dispute struct {
	survivor NodeID
	whileNew bool // it began while the quorum was new, and so lasts even if there are topics
}

// UpdateDispute begins or ends a dispute. The caller calls it after Observe, and after the metadata has changed.
func (o *Outsiders) UpdateDispute(now clock.Instant, hasTopics bool) {
	q := o.quorum
	if o.dispute != nil && hasTopics && !o.dispute.whileNew {
		o.dispute = nil
	}
	isNew := now < q.bootstrap.newUntil
	if o.dispute != nil || hasTopics && !isNew {
		return
	}
	for _, s := range o.nodes {
		if o.isRecent(s.lossReportedAt, now) && o.isRival(s.quorum) {
			o.dispute = &dispute{survivor: nodeOf(s.id), whileNew: isNew}
			return
		}
	}
}

// isRival reports whether id is another quorum than this node's, and is not superseded by it.
func (o *Outsiders) isRival(id ID) bool {
	own := o.quorum.ID()
	return id != 0 && own != 0 && id != own && !own.Supersedes(id)
}

// Dispute returns the loss because of which this node's quorum must accept no writes, or nil.
func (o *Outsiders) Dispute() *Loss {
	if o.dispute == nil {
		return nil
	}
	return &Loss{Survivor: o.dispute.survivor, Majority: true, Disputed: true}
}
