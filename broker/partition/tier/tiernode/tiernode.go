// Package tiernode connects tiered storage to a node. The tasks of the partition table's tier.Manager go through an
// objectqueue.Queue to the host, and its changes of remote logs go to the active controller.
package tiernode

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/broker/partition/tier/internal/objectqueue"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// A node gives up the leadership of tiered partitions once the store has rejected its requests for maxRejection, or
// has been unavailable to it for maxOutage.
const (
	maxRejection = 2 * time.Second
	maxOutage    = time.Minute
)

// Config connects a Component to the rest of its node.
type Config struct {
	ClusterID string
	Rand      *rand.Rand
	Objects   interface {
		Start(objstore.TaskID, objstore.Task)
	} // broker.Env.Objects
	// Active is true from when the node serves until it closes. At other times no task starts and results are dropped,
	// so a shutdown never waits for the store.
	Active       func() bool
	IsController func() bool
	SetNoStore   func(bool) // tells the controller whether the node is unfit to lead tiered partitions
	// TransferBytes is broker.Config.TransferBytes.
	TransferBytes int64
}

// Component holds the tiered storage of one node.
type Component struct {
	node    *wiring.Node
	cfg     Config
	manager *tier.Manager
	queue   *objectqueue.Queue // nil if the node has no store
	usable  bool               // the node has a store, whose requests have not been failing for long
}

// New returns a component that has a store if the node's settings name one.
func New(n *wiring.Node, cfg Config) (*Component, wiring.Hooks) {
	c := &Component{node: n, cfg: cfg, manager: n.Table.Tier()}
	if n.Config.RemoteStorageEnabled() {
		assert.That(cfg.Objects != nil, "broker: pawl.remote.url is set, but the host has no object store")
		newStoreID := objstore.StoreID(cfg.Rand.Int64() | 1) // never 0, which means no store
		c.queue, c.usable = objectqueue.New(cfg.ClusterID, newStoreID), true
		c.queue.SetTransferBytes(cmp.Or(cfg.TransferBytes, objectqueue.TransferBytes))
	}
	return c, wiring.Hooks{NextWake: c.nextWake, Flush: c.flush, HasWork: c.manager.HasWork, Start: c.start, Apply: c.apply, Sample: c.sample}
}

func (c *Component) active() bool { return c.queue != nil && c.cfg.Active() }

func (c *Component) start() {
	if c.queue != nil {
		c.configureQueue()
		c.queue.RequireStore(c.node.Image().RemoteStore())
	}
	c.manager.Start(c.node.ID, c.node.Image())
}

func (c *Component) apply(delta metadata.Delta) {
	if c.queue != nil && len(delta.BrokerConfigs) > 0 {
		c.configureQueue()
	}
	if c.queue != nil && len(delta.RemoteLogs)+len(delta.Deleted) > 0 {
		c.queue.RequireStore(c.node.Image().RemoteStore())
	}
	c.manager.SetImage(c.node.Image(), delta)
}

func (c *Component) configureQueue() {
	cfg := *c.node.Config
	c.queue.SetConcurrency(objstore.Download, int(cfg.Int("remote.log.reader.threads")))
	c.queue.SetConcurrency(objstore.Upload, tier.PoolSize(cfg, "remote.log.manager.copier.thread.pool.size"))
	c.queue.SetConcurrency(objstore.Cleanup, tier.PoolSize(cfg, "remote.log.manager.expiration.thread.pool.size"))
}

func (c *Component) nextWake() clock.Instant {
	if c.active() {
		return min(c.manager.NextWake(), c.queue.NextWake())
	}
	return c.manager.NextWake()
}

// flush also runs the manager's timers.
func (c *Component) flush() bool {
	n := c.node
	if c.queue != nil {
		c.manager.SetController(c.cfg.IsController())
	}
	if c.manager.NeedsStore() {
		c.cfg.SetNoStore(!c.usable)
	}
	if !c.manager.HasWork() && c.manager.NextWake() > n.Now() {
		return false
	}
	out := n.Table.FlushTier(n.EventTime(), n.Output)
	for _, task := range out.Tasks {
		c.queue.Submit(task)
		c.Poll()
	}
	if out.Claim != nil {
		n.CallController(&wire.AlterRemoteLog{Node: n.ID, BrokerEpoch: n.BrokerEpoch(), Claim: out.Claim}, func(kmsg.Response) {})
	}
	if len(out.Commit) > 0 {
		req := &wire.AlterRemoteLog{Node: n.ID, BrokerEpoch: n.BrokerEpoch(), Changes: out.Commit}
		if c.queue != nil {
			req.Store = c.queue.StoreID()
		}
		n.CallController(req, func(kmsg.Response) { c.manager.CommitDone(n.EventTime()) })
	}
	return true
}

// Poll starts the tasks that are due.
func (c *Component) Poll() {
	if !c.active() {
		return
	}
	var out objectqueue.Output
	c.queue.Poll(c.node.Now(), &out)
	for _, s := range out.Started {
		c.cfg.Objects.Start(s.ID, s.Task)
	}
}

// TaskDone takes the result of a task from the host.
func (c *Component) TaskDone(res objstore.Result) {
	if !c.active() {
		return
	}
	var out objectqueue.Output
	c.queue.Done(res, c.node.Now(), &out)
	if objstore.StoreFailed(res.Err) {
		c.manager.StoreFailed()
	}
	status := c.queue.TransferStatus(c.node.Now())
	c.usable = status.FailingFor < maxRejection || objstore.Retriable(status.Err) && status.FailingFor < maxOutage
	c.node.Output.LogEntries = append(c.node.Output.LogEntries, out.LogEntries...)
	for _, f := range out.Finished {
		c.manager.TaskDone(f.Task.(tier.Task), f.Output, f.Err, c.node.EventTime())
	}
	c.Poll()
}

func (c *Component) sample(s *telemetry.Sample, _ telemetry.Detail) {
	if c.queue == nil {
		return
	}
	t := &s.Tiering
	stats := c.manager.Stats()
	t.CacheBytes = stats.CacheBytes
	t.CacheHits, t.CacheLoads = stats.ChunkHits, stats.ChunkLoads
	t.CorruptReads = stats.CorruptObjects
	t.ForeignClaim = c.manager.ForeignClaim()
	t.Unknown = telemetry.KeptObjects(c.manager.UnknownObjects())

	status := c.queue.Status(c.node.Now())
	traffic := status.Traffic
	t.Puts, t.Gets, t.Deletes, t.Lists = traffic.Puts, traffic.Gets, traffic.Deletes, traffic.Lists
	t.PutBytes, t.GetBytes = traffic.PutBytes, traffic.GetBytes
	t.Downloads = telemetry.ObjectTasks(status.Classes[objstore.Download])
	t.Uploads = telemetry.ObjectTasks(status.Classes[objstore.Upload])
	t.Cleanups = telemetry.ObjectTasks(status.Classes[objstore.Cleanup])
	if status.Err == nil {
		return
	}
	t.StoreError = status.Err.Error()
	t.FailingFor = status.FailingFor
	t.StoreRejects = !objstore.Retriable(status.Err)
	// Local retention deletes only what is uploaded. So while the store fails, only the total retention limits
	// a local log.
	for i := range s.Partitions {
		if p := &s.Partitions[i]; p.Remote != nil {
			p.Remote.LocalRetentionMillis, p.Remote.LocalRetentionBytes = p.RetentionMillis, p.RetentionBytes
		}
	}
}
