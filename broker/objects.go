package broker

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/tier"
	"github.com/pawlbroker/pawl/broker/internal/tier/objectqueue"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/assert"
)

// objectTasks runs the uploads, downloads and cleanups of tiered storage: its queue decides when a task starts, and
// Env.Objects executes it. Tasks start once the node serves. Their results are dropped once it closes, so a shutdown
// never waits for the store.
type objectTasks struct {
	node  *Node
	queue *objectqueue.Queue // nil if the node has no store
	// usable says that the node has a store, and that its requests have not been failing for long.
	usable bool
}

// A node gives up the leadership of tiered partitions once the store has rejected its requests for maxRejection, or
// has been unavailable to it for maxOutage.
const (
	maxRejection = 2 * time.Second
	maxOutage    = time.Minute
)

func (o *objectTasks) init(n *Node) {
	o.node = n
	if n.cfg.Broker.RemoteStorageEnabled() {
		assert.That(n.env.Objects != nil, "broker: pawl.remote.url is set, but the host has no object store")
		newStoreID := objstore.StoreID(n.env.Rand.Int64() | 1) // never 0, which means no store
		o.queue = objectqueue.New(n.cfg.ClusterID, newStoreID)
		o.usable = true
	}
}

// enabled reports whether the node has an object store.
func (o *objectTasks) enabled() bool { return o.queue != nil }

func (o *objectTasks) active() bool {
	return o.enabled() && o.node.phase >= serving && o.node.phase < closing
}

func (o *objectTasks) configure(cfg metadata.BrokerConfig) {
	if o.enabled() {
		o.queue.SetConcurrency(objstore.Download, int(cfg.Int("remote.log.reader.threads")))
		o.queue.SetConcurrency(objstore.Upload, tier.PoolSize(cfg, "remote.log.manager.copier.thread.pool.size"))
		o.queue.SetConcurrency(objstore.Cleanup, tier.PoolSize(cfg, "remote.log.manager.expiration.thread.pool.size"))
	}
}

// setImage tells the queue which store has the cluster's objects, so that it runs no task on another.
func (o *objectTasks) setImage(image metadata.Image) {
	if o.enabled() {
		o.queue.RequireStore(image.RemoteStore())
	}
}

// storeID returns the id of the node's store, or 0.
func (o *objectTasks) storeID() objstore.StoreID {
	if !o.enabled() {
		return 0
	}
	return o.queue.StoreID()
}

// submit queues a task, whose outcome a later event passes to Node.objectDone. The node must have a store.
func (o *objectTasks) submit(task objstore.Task) {
	o.queue.Submit(task)
	o.poll()
}

func (o *objectTasks) nextWake() clock.Instant {
	if !o.active() {
		return clock.Never
	}
	return o.queue.NextWake()
}

// poll starts the tasks that are due.
func (o *objectTasks) poll() {
	if !o.active() {
		return
	}
	var out objectqueue.Out
	o.queue.Poll(o.node.env.Clock.Now(), &out)
	for _, s := range out.Started {
		o.node.env.Objects.Start(s.ID, s.Task)
	}
}

func (o *objectTasks) handleResult(res objstore.Result) {
	if !o.active() {
		return
	}
	var out objectqueue.Out
	o.queue.Done(res, o.node.env.Clock.Now(), &out)
	status := o.queue.TransferStatus(o.node.env.Clock.Now())
	o.usable = status.FailingFor < maxRejection || objstore.Retriable(status.Err) && status.FailingFor < maxOutage
	o.node.out.Lines = append(o.node.out.Lines, out.Lines...)
	for _, f := range out.Finished {
		o.node.objectDone(f)
	}
	o.poll()
}

// objectDone passes the outcome of a task to the component that submitted it.
func (n *Node) objectDone(f objectqueue.Finished) {
	switch task := f.Task.(type) {
	case tier.Task:
		n.partitionTable.Tier().TaskDone(task, f.Output, f.Err, n.moment())
	default:
		assert.That(false, "broker: object store task without an owner")
	}
}
