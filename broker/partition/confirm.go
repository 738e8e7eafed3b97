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

const (
	// checkDelay batches checks, and makes them strictly later than their requests.
	checkDelay = time.Millisecond
	// checkRetry is how often checks are repeated while requests wait.
	checkRetry = 250 * time.Millisecond

	defaultConfirmTimeout = 3 * time.Second
)

// confirmer delays reads that arrive without a lease. A read is linearizable if the
// broker was still the leader at some time after it arrived, which either of two
// things proves:
//
//   - A lease that ends after the arrival, even if it has expired when it is granted.
//   - A reply to a later LeaderCheck from every replica that could be elected. The
//     next leader would be one of them. This needs no controller.
type confirmer struct {
	table   *Table
	waiting []*barrier // oldest first
	checkAt clock.Instant
}

// A barrier is a request that waits for its partitions to be confirmed.
type barrier struct {
	arrived    clock.Instant
	checked    clock.Instant // when checks were last sent for it; 0 if never
	partitions []*Partition  // not confirmed yet
	resume     func(Moment, *Out)
}

// leadership is what a partition's replicas have confirmed in one leader epoch.
type leadership struct {
	epoch     record.LeaderEpoch
	confirmed map[metadata.NodeID]clock.Instant // send time of each replica's last confirmed check
	failed    clock.Instant                     // arrival of the last request that timed out
}

func (p *Partition) leadership() *leadership {
	x := p.extra()
	if x.checks == nil || x.checks.epoch != p.replica.Epoch() {
		x.checks = &leadership{epoch: p.replica.Epoch(), confirmed: map[metadata.NodeID]clock.Instant{}, failed: -1}
	}
	return x.checks
}

// electable calls f for each other replica that could become the next leader.
func (p *Partition) electable(f func(metadata.NodeID)) {
	p.replica.Lags(func(l replica.Lag) {
		if l.MayLead || p.topic.Config.UncleanLeaderAllowed {
			f(l.Node)
		}
	})
}

func (c *confirmer) timeout() time.Duration {
	return cmp.Or(c.table.cfg.ConfirmTimeout, defaultConfirmTimeout)
}

func (c *confirmer) checkable(p *Partition) bool {
	return p.replica.Leading() && c.table.image.FeatureLevel() >= metadata.LevelAvailability
}

// current reports whether the broker is known to have been p's leader, or to have held the lease, after
// arrived. It may then serve a request that arrived at that time.
func (c *confirmer) current(p *Partition, arrived clock.Instant) bool {
	if arrived < c.table.lease {
		return true
	}
	ok := c.checkable(p)
	p.electable(func(node metadata.NodeID) { ok = ok && arrived < p.leadership().confirmed[node] })
	return ok
}

// await calls resume once the partitions are current, or cannot be confirmed in time.
// Nil partitions are ignored.
func (c *confirmer) await(partitions []*Partition, at Moment, out *Out, resume func(Moment, *Out)) {
	b := &barrier{arrived: at.Now, partitions: partitions, resume: resume}
	if c.passed(b) {
		resume(at, out)
		return
	}
	c.waiting, c.checkAt = append(c.waiting, b), min(c.checkAt, at.Now.Add(checkDelay))
	c.release(at, out, b)
}

// passed removes the partitions that a barrier no longer waits for, and reports whether none is left.
func (c *confirmer) passed(b *barrier) bool {
	b.partitions = slices.DeleteFunc(b.partitions, func(p *Partition) bool { return p == nil || p.offline != nil || c.current(p, b.arrived) })
	return len(b.partitions) == 0
}

// release resumes a request if each of its unconfirmed partitions has timed out before and has not been
// confirmed since. Waiting for such a partition would delay the healthy ones in every request. The barrier
// stays queued, so that its checks are still sent.
func (c *confirmer) release(at Moment, out *Out, b *barrier) {
	if resume := b.resume; resume != nil && !slices.ContainsFunc(b.partitions, func(p *Partition) bool {
		failed := p.leadership().failed
		return failed < 0 || c.current(p, failed)
	}) {
		b.resume = nil
		resume(at, out)
	}
}

// advance resumes the requests that are confirmed, and times out those that arrived at or before expired.
func (c *confirmer) advance(expired clock.Instant, at Moment, out *Out) {
	waiting := c.waiting
	c.waiting = nil
	waiting = slices.DeleteFunc(waiting, func(b *barrier) bool {
		if !c.passed(b) && b.arrived <= expired {
			for _, p := range b.partitions {
				p.leadership().failed = b.arrived
			}
			b.partitions = nil
		}
		c.release(at, out, b)
		return len(b.partitions) == 0 || b.resume == nil && b.checked != 0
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

func (c *confirmer) update(at Moment, out *Out) { c.advance(at.Now.Add(-c.timeout()), at, out) }

// Confirmation says that the broker led a partition at some time after AsOf.
type Confirmation struct {
	Topic     string
	Partition int32
	AsOf      clock.Instant
}

// Confirm adds a Confirmation for the present time to Out.Confirmed when it can. It
// gives up silently after the timeout.
func (t *Table) Confirm(topic string, index int32, at Moment, out *Out) {
	p, _ := t.find(topic, index)
	t.confirmer.await([]*Partition{p}, at, out, func(_ Moment, out *Out) {
		if p != nil && t.confirmer.current(p, at.Now) {
			out.Confirmed = append(out.Confirmed, Confirmation{topic, index, at.Now})
		}
	})
}

// MetadataRecent reports whether the controller has confirmed the metadata within
// Config.ConfirmTimeout, which is enough for background work.
func (t *Table) MetadataRecent(now clock.Instant) bool {
	return t.lease > 0 && now.Add(-t.confirmer.timeout()) < t.lease
}
