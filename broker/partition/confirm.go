package partition

import (
	"cmp"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage/record"
)

// A broker that has been replaced as a leader must not serve stale reads. Normally its lease rules that out:
// the lease is the period in which the controller promises not to give this broker's partitions another
// leader. This file handles the reads that arrive without a lease, as when the controller is unreachable.
//
// Such a read may be served once its partition is confirmed, which means that the broker is known to have
// been the leader at some time after the read arrived. Either of two things proves that:
//
//   - A lease that ends after the arrival, even if it has already expired when it is granted.
//   - Positive replies to a check, a LeaderCheck message (leader_check.go) that was sent after the arrival,
//     from every replica that could be elected. The next leader would be one of them. This needs no
//     controller.

const (
	// checkDelay is the time from a request to its first check. Requests that arrive within it share the
	// check.
	checkDelay = time.Millisecond
	// checkRetryInterval is how often checks are repeated while requests wait.
	checkRetryInterval = 250 * time.Millisecond

	defaultConfirmTimeout = 3 * time.Second
)

// confirmer holds the requests that wait for their partitions to be confirmed, and sends the checks for them.
type confirmer struct {
	table   *Table
	waiting []*unconfirmedRequest // oldest first
	checkAt clock.Instant         // when checks are next sent
}

// An unconfirmedRequest is a request that waits for its partitions to be confirmed.
type unconfirmedRequest struct {
	arrived    clock.Instant
	checkedAt  clock.Instant // when checks were last sent for it; 0 if never
	partitions []*Partition  // not confirmed yet
	// resume continues the request. It is nil once it has been called.
	resume func(Moment, *Out)
}

// leaderConfirmations is what a partition's replicas have confirmed in one leader epoch.
type leaderConfirmations struct {
	epoch       record.LeaderEpoch
	confirmedAt map[metadata.NodeID]clock.Instant // send time of each replica's last confirmed check
	timedOutAt  clock.Instant                     // arrival of the last request that timed out, or -1
}

// confirmations returns the confirmations of the current leader epoch. It discards those of an earlier one.
func (p *Partition) confirmations() *leaderConfirmations {
	rare := p.ensureRare() // the fields that most partitions never need, allocated on first use
	if rare.confirmations == nil || rare.confirmations.epoch != p.replica.Epoch() {
		rare.confirmations = &leaderConfirmations{epoch: p.replica.Epoch(), confirmedAt: map[metadata.NodeID]clock.Instant{}, timedOutAt: -1}
	}
	return rare.confirmations
}

// eachElectable calls f for each other replica that could become the next leader: those that are or may be in the
// ISR or ELR (MayLead), or all if the topic allows unclean elections.
func (p *Partition) eachElectable(f func(metadata.NodeID)) {
	p.replica.EachFollower(func(l replica.FollowerStatus) {
		if l.MayLead || p.topic.Config.UncleanLeaderAllowed {
			f(l.Node)
		}
	})
}

func (c *confirmer) timeout() time.Duration {
	return cmp.Or(c.table.cfg.ConfirmTimeout, defaultConfirmTimeout)
}

// canCheck reports whether checks can confirm p: this broker leads it, and all brokers know LeaderCheck.
func (c *confirmer) canCheck(p *Partition) bool {
	return p.replica.Leading() && c.table.image.FeatureLevel() >= metadata.LevelAvailability
}

// confirmedSince reports whether p is confirmed for a request that arrived at the given time.
func (c *confirmer) confirmedSince(p *Partition, arrived clock.Instant) bool {
	if arrived < c.table.leaseEnd {
		return true
	}
	confirmed := c.canCheck(p)
	p.eachElectable(func(node metadata.NodeID) { confirmed = confirmed && arrived < p.confirmations().confirmedAt[node] })
	return confirmed
}

// await calls resume once the partitions are confirmed, or it has given up on them. resume must call
// confirmedSince to tell the two apart. It may run before await returns. Nil partitions are ignored, and
// await takes ownership of the slice.
func (c *confirmer) await(partitions []*Partition, at Moment, out *Out, resume func(Moment, *Out)) {
	req := &unconfirmedRequest{arrived: at.Now, partitions: partitions, resume: resume}
	if allConfirmed := c.dropConfirmed(req); allConfirmed {
		resume(at, out)
		return
	}
	c.waiting = append(c.waiting, req)
	c.checkAt = min(c.checkAt, at.Now.Add(checkDelay))
	c.maybeResume(at, out, req)
}

// dropConfirmed removes the partitions that a request no longer waits for, and reports whether none is left.
func (c *confirmer) dropConfirmed(req *unconfirmedRequest) bool {
	req.partitions = slices.DeleteFunc(req.partitions, func(p *Partition) bool {
		return p == nil || p.offlineErr != nil || c.confirmedSince(p, req.arrived)
	})
	return len(req.partitions) == 0
}

// maybeResume resumes a request if it has no partition left that is worth waiting for.
//
// A partition is not worth it if an earlier request has timed out on it and it has not been confirmed since.
// Otherwise one unreachable replica would delay every request by the full timeout, including the request's
// healthy partitions. A request that is resumed early in this way stays queued until its checks are sent, so
// that the partition can be confirmed again.
func (c *confirmer) maybeResume(at Moment, out *Out, req *unconfirmedRequest) {
	if req.resume == nil {
		return
	}
	worthWaitingFor := func(p *Partition) bool {
		timedOutAt := p.confirmations().timedOutAt
		return timedOutAt < 0 || c.confirmedSince(p, timedOutAt)
	}
	if slices.ContainsFunc(req.partitions, worthWaitingFor) {
		return
	}
	resume := req.resume
	req.resume = nil
	resume(at, out)
}

// resumeOrExpire resumes the requests that are confirmed, and times out those that arrived at or before cutoff.
func (c *confirmer) resumeOrExpire(cutoff clock.Instant, at Moment, out *Out) {
	// A resumed request may call await again, which appends to c.waiting during this loop.
	waiting := c.waiting
	c.waiting = nil
	waiting = slices.DeleteFunc(waiting, func(req *unconfirmedRequest) bool {
		allConfirmed := c.dropConfirmed(req)
		if !allConfirmed && req.arrived <= cutoff {
			for _, p := range req.partitions {
				p.confirmations().timedOutAt = req.arrived
			}
			req.partitions = nil
		}
		c.maybeResume(at, out, req)
		// Remove a request that has nothing left to wait for, or that was resumed early and has had its
		// checks sent.
		return len(req.partitions) == 0 || (req.resume == nil && req.checkedAt != 0)
	})
	c.waiting = append(waiting, c.waiting...)
}

func (c *confirmer) nextWake() clock.Instant {
	if len(c.waiting) == 0 {
		return clock.Never
	}
	return min(c.checkAt, c.waiting[0].arrived.Add(c.timeout()))
}

func (c *confirmer) wake(at Moment, out *Out) {
	if at.Now >= c.checkAt {
		c.sendChecks(at.Now, out)
	}
	c.update(at, out)
}

// update resumes the requests that are confirmed or have timed out.
func (c *confirmer) update(at Moment, out *Out) { c.resumeOrExpire(at.Now.Add(-c.timeout()), at, out) }

// Confirmation says that the broker led a partition at some time after AsOf.
type Confirmation struct {
	Topic     string
	Partition int32
	AsOf      clock.Instant
}

// Confirm serves components that respond from a partition's state, such as the coordinators. Once the partition is
// confirmed for the time of this call, it adds a Confirmation to Out.Confirmed. It gives up silently after the timeout.
func (t *Table) Confirm(topic string, index int32, at Moment, out *Out) {
	p, _ := t.find(topic, index)
	t.confirmer.await([]*Partition{p}, at, out, func(_ Moment, out *Out) {
		if p != nil && t.confirmer.confirmedSince(p, at.Now) {
			out.Confirmed = append(out.Confirmed, Confirmation{topic, index, at.Now})
		}
	})
}

// MetadataRecent reports whether the broker's lease is valid, or expired less than Config.ConfirmTimeout ago.
// The controller has then confirmed the metadata recently enough for background work.
func (t *Table) MetadataRecent(now clock.Instant) bool {
	return t.leaseEnd > 0 && now.Add(-t.confirmer.timeout()) < t.leaseEnd
}
