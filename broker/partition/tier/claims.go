package tier

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// These periods are multiples of remote.log.manager.task.interval.ms.
const (
	// renewIntervals is the time between two writes of the claim, and leaseIntervals allows for their delays.
	renewIntervals = 6
	leaseIntervals = 8
)

// The claimant finds out whether another history of the cluster uses the store (see package storeclaim). The store is
// then shared, and no object may be deleted, since the other history may need it.
//
// On the active controller it also renews the cluster's claim: it lists the claims, commits the next one if anything
// has changed, writes it, and deletes the earlier ones.
type claimant struct {
	m       *Manager
	lineage storeclaim.Lineage // that of the image

	stored   []storeclaim.Claim // from the last listing
	listedAt clock.Instant      // when that ended, or clock.Never
	listAt   clock.Instant      // when the next one is due, or clock.Never
	busy     bool               // a task is running
	// unsure is set from the start of a node with tiered topics until its first listing has succeeded or failed.
	unsure bool
	// deleteFrom is when this process may begin to delete, or clock.Never until its first listing. It may be the clone
	// of a cluster that has not renewed its claim since the copy, and that cluster gets one lease to show itself.
	deleteFrom clock.Instant

	run      uint64           // 0 until this process first claims the store
	renewAt  clock.Instant    // clock.Never unless this is the active controller
	changed  bool             // the next renewal needs a new key
	proposed storeclaim.Claim // is written once the image has it
}

func (c *claimant) start() {
	c.lineage = storeclaim.LineageOf(c.m.image)
	if c.needed() {
		c.unsure, c.listAt, c.deleteFrom = true, 0, clock.Never
	}
}

// needed reports whether the cluster keeps a claim.
func (c *claimant) needed() bool {
	m := c.m
	return m.settings.hasStore && (m.sawTiered || len(c.lineage.Runs) > 0)
}

func (c *claimant) setImage(delta metadata.Delta) {
	if len(delta.BrokerConfigs) > 0 {
		c.lineage, c.m.hasWork = storeclaim.LineageOf(c.m.image), true
		if c.listAt == clock.Never && c.shared() { // the listing is so old that the lineage has dropped its claims
			c.stored, c.listedAt = nil, clock.Never
		}
	}
	c.changed = c.changed || len(delta.RemoteLogs) > 0
	// The catalog gets topics and their settings at once. Recovery finds later objects by their keys.
	inCatalog := func(t *metadata.Topic) bool { return t.Tiered() || c.m.image.RemoteLog(t.ID, 0) != nil }
	isNew := func(p *metadata.Partition) bool {
		t, ok := c.m.image.TopicByID(p.Topic)
		return ok && p.Epoch == 0 && t.Tiered()
	}
	if c.renewAt == clock.Never {
		return
	}
	if slices.ContainsFunc(slices.Concat(delta.Configured, delta.Deleted), inCatalog) || slices.ContainsFunc(delta.Partitions, isNew) {
		c.changed, c.renewAt = true, 0
	}
}

func (c *claimant) setController(active bool) {
	if !active {
		c.renewAt = clock.Never
	} else if c.renewAt == clock.Never {
		c.renewAt = 0
	}
}

func (c *claimant) shared() bool { return len(c.lineage.Foreign(c.stored)) > 0 }

// rolledBack reports whether the metadata is older than the store, so that objects may continue the logs.
func (c *claimant) rolledBack() bool {
	return c.shared() && (c.lineage.RolledBack || !slices.ContainsFunc(c.stored, c.lineage.Owns))
}

// current reports whether shared is recent enough for a deletion. If not, it arranges that.
func (c *claimant) current() bool {
	if c.listedAt == clock.Never {
		c.listBy(0)
		return false
	}
	if c.listedAt >= c.deleteFrom && c.m.at.Now.Sub(c.listedAt) < c.m.settings.taskInterval {
		return true
	}
	c.listBy(c.deleteFrom)
	return false
}

func (c *claimant) listBy(at clock.Instant) { c.listAt = min(c.listAt, at) }

func (c *claimant) nextWake() clock.Instant {
	switch {
	case c.busy:
		return clock.Never
	case c.needed():
		return min(c.listAt, c.renewAt)
	}
	return c.listAt
}

func (c *claimant) advance() {
	m := c.m
	switch {
	case c.busy:
	case c.proposed.Run != 0 && c.proposed == c.lineage.Current():
		task := &claimTask{claim: c.proposed, image: m.image, broker: m.settings.broker, now: m.at.Wall, lease: leaseIntervals * m.settings.taskInterval}
		for _, old := range c.stored {
			if old != task.claim && c.lineage.Owns(old) {
				task.replaces = append(task.replaces, old)
			}
		}
		c.busy, c.proposed = true, storeclaim.Claim{}
		if c.renewAt != clock.Never && c.renewAt != 0 {
			c.renewAt = m.after(renewIntervals)
		}
		m.submit(task)
	case c.nextWake() <= m.at.Now:
		c.busy = true
		m.submit(listClaimsTask{})
	}
}

// renew chooses the claim to write, and has it committed if it is new.
func (c *claimant) renew() {
	m, next := c.m, c.lineage
	if c.run == 0 {
		c.run = m.rand.Uint64() | 1
	}
	if resumes := next.Current().Run != c.run; resumes || c.changed || !slices.Contains(c.stored, next.Current()) {
		next = c.lineage.Next(c.run, c.stored)
		next.RolledBack = c.rolledBack() && (resumes || next.RolledBack)
		m.out.Claim = &wire.ClaimChange{From: c.lineage.String(), To: next.String()}
	}
	// The renewal is repeated unless the commit arrives.
	c.proposed, c.changed, c.renewAt = next.Current(), false, m.at.Now.Add(retryDelay)
}

// A listClaimsTask lists the claims in the store.
type listClaimsTask struct{}

func (listClaimsTask) Class() objstore.Class { return objstore.Cleanup }
func (listClaimsTask) MemoryBytes() int64    { return 0 }
func (listClaimsTask) String() string        { return "list claims" }

func (listClaimsTask) Run(s objstore.Store) (objstore.Output, error) {
	claims, err := storeclaim.List(s, storeclaim.Prefix)
	if err != nil && !objstore.StoreFailed(err) { // have the queue back off, and report it
		err = fmt.Errorf("%w: %v", objstore.ErrUnavailable, err)
	}
	return encodeResult(claims), err
}

func (listClaimsTask) done(m *Manager, output objstore.Output, err error) {
	c := &m.claims
	if c.unsure {
		m.eachLeader((*leader).touch)
	}
	c.busy, c.unsure = false, false
	if err != nil {
		return
	}
	wasShared := c.shared()
	c.stored, c.listedAt, c.listAt = decodeResult[[]storeclaim.Claim](output), m.at.Now, clock.Never
	c.changed = c.changed || c.shared() != wasShared
	if c.deleteFrom == clock.Never {
		c.deleteFrom = m.after(leaseIntervals)
	}
	if c.shared() {
		c.listAt = m.after(leaseIntervals)
	}
	if c.needed() && c.renewAt <= m.at.Now {
		c.renew()
	}
}

// A claimTask writes a claim, and deletes those that it replaces.
type claimTask struct {
	claim    storeclaim.Claim
	replaces []storeclaim.Claim
	image    metadata.Image
	broker   metadata.BrokerConfig
	now      record.Timestamp
	lease    time.Duration
}

func (*claimTask) Class() objstore.Class { return objstore.Cleanup }
func (*claimTask) MemoryBytes() int64    { return 1 << 20 }
func (t *claimTask) String() string      { return "put " + t.claim.Key() }

func (t *claimTask) Run(s objstore.Store) (objstore.Output, error) {
	catalog := storeclaim.Catalog{Written: t.now, LeaseMillis: t.lease.Milliseconds(), Topics: storeclaim.TopicsOf(t.image, t.broker)}
	err := objstore.PutBytes(s, t.claim.Key(), catalog.Encode())
	for i := 0; i < len(t.replaces) && err == nil; i++ {
		err = s.Delete(t.replaces[i].Key())
	}
	return objstore.Output{}, err
}

func (t *claimTask) done(m *Manager, _ objstore.Output, err error) {
	c := &m.claims
	c.busy = false
	if objstore.StoreFailed(err) && c.renewAt != clock.Never {
		c.renewAt = min(c.renewAt, m.after(1))
	} else if err != nil {
		m.sweeper.failed(err)
	}
}

// ForeignClaim returns the key of the claim of another history of the cluster, or "". Only the active controller
// reports one, because the image of another node may lag.
func (m *Manager) ForeignClaim() string {
	if foreign := m.claims.lineage.Foreign(m.claims.stored); len(foreign) > 0 && m.sweeper.isController {
		return foreign[0].Key()
	}
	return ""
}
