package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// coordinators connects the node's group and transaction coordinators to its partitions, disk and peers.
// Each coordinator is a state machine with one shard per partition of its internal topic that this node
// leads. It queues reads, appends and calls; flush executes them and the results are passed back.
type coordinators struct {
	node   *Node
	list   []*hostedCoordinator
	groups *coordinator.Coordinator // the public view of the group coordinator

	appends    map[uint64]func(error) // the completion callbacks of the appends in flight, by id
	lastAppend uint64                 // the id of the latest append
}

// hostedCoordinator is one coordinator and its pending output.
type hostedCoordinator struct {
	*coordination.Runtime
	route api.Route
	out   coordination.Out
}

func (cs *coordinators) init(n *Node) {
	cfg := n.cfg.coordinator()
	if n.authorization.enabled {
		cfg.Group.MayDescribe = n.authorization.mayDescribe
	}
	cs.node, cs.groups = n, coordinator.New(cfg, n.cfg.ID, n.env.Rand)
	cs.appends = map[uint64]func(error){}
	cs.list = []*hostedCoordinator{
		{route: api.GroupCoordinator, Runtime: cs.groups.Runtime()},
		{route: api.TransactionCoordinator, Runtime: coordination.New(n.cluster.transactions.coordinator.Definition(), n.cfg.transactionRuntime(), n.cfg.ID)},
	}
}

// id combines the index i of a coordinator in list with one of its sequence numbers into an id that is
// unique on the node. Reads, loads and calls carry it, so that owner can route their results back.
func (cs *coordinators) id(i int, seq uint64) uint64 { return seq*uint64(len(cs.list)) + uint64(i) }

// owner is the inverse of id.
func (cs *coordinators) owner(id uint64) (c *hostedCoordinator, seq uint64) {
	n := uint64(len(cs.list))
	return cs.list[id%n], id / n
}

// byRoute returns the coordinator that serves a route, or nil.
func (cs *coordinators) byRoute(route api.Route) *hostedCoordinator {
	for _, c := range cs.list {
		if c.route == route {
			return c
		}
	}
	return nil
}

// byTopic returns the coordinator that keeps its state in a topic, or nil.
func (cs *coordinators) byTopic(topic string) *hostedCoordinator {
	for _, c := range cs.list {
		if c.Topic() == topic {
			return c
		}
	}
	return nil
}

// request passes r to the coordinator that serves route, and reports whether there is one.
func (cs *coordinators) request(route api.Route, r *Request) bool {
	c := cs.byRoute(route)
	if c != nil {
		c.Request(r.Caller, &r.Request, cs.node.moment(), &c.out)
	}
	return c != nil
}

func (cs *coordinators) setImage(image metadata.Image, d metadata.Delta) {
	for _, c := range cs.list {
		c.SetImage(image, d, cs.node.moment(), &c.out)
	}
}

// lease tells the coordinators when the broker's lease ends. Until then no other broker can lead their
// partitions.
func (cs *coordinators) lease(until clock.Instant) {
	for _, c := range cs.list {
		c.Lease(until, cs.node.moment(), &c.out)
	}
}

func (cs *coordinators) nextWake() clock.Instant {
	next := clock.Never
	for _, c := range cs.list {
		next = min(next, c.NextWake())
	}
	return next
}

func (cs *coordinators) wake(clock.Instant) {
	for _, c := range cs.list {
		c.Wake(cs.node.moment(), &c.out)
	}
}

// flush drains the output of the coordinators, and reports whether there was any.
func (cs *coordinators) flush() (busy bool) {
	n := cs.node
	for i, c := range cs.list {
		if c.out.Empty() {
			continue
		}
		cs.flushAppends(c)
		out := c.out
		c.out, busy = coordination.Out{}, true
		n.out.Replies = append(n.out.Replies, out.Replies...)
		for _, l := range out.Lines {
			n.log(l.Level, l.Text, l.Attrs...)
		}
		for _, l := range out.Loads {
			l.Ticket = job.Ticket(cs.id(i, uint64(l.Ticket)))
			n.env.Disk.Submit(l)
		}
		for _, r := range out.Reads {
			read := partition.LocalRead{ID: cs.id(i, r.Seq), Topic: c.Topic(), Partition: r.Index, Epoch: r.Epoch, From: r.From, MaxBytes: int64(r.MaxBytes)}
			n.table.ReadLocal(read, n.moment(), &n.out)
		}
		// Ask for proof that this node still leads these partitions. Without a lease, the coordinator holds
		// its responses until takeResults delivers that proof.
		for _, index := range out.Confirm {
			n.table.Confirm(c.Topic(), index, n.moment(), &n.out)
		}
		for _, call := range out.Calls {
			n.call(cs, call.To, cs.id(i, call.Seq), call.Request)
		}
	}
	return busy
}

// flushAppends submits the batches that a coordinator's shards have produced to their partitions.
func (cs *coordinators) flushAppends(c *hostedCoordinator) {
	for _, a := range c.out.Appends {
		seq := a.Seq
		cs.append(c.Topic(), a.Index, a.Batch, func(err error) { c.AppendDone(seq, err, cs.node.moment(), &c.out) })
	}
	c.out.Appends = nil
}

// append appends to a local partition. takeResults calls done with the outcome.
func (cs *coordinators) append(topic string, index int32, b record.Batch, done func(error)) {
	n := cs.node
	cs.lastAppend++
	cs.appends[cs.lastAppend] = done
	n.table.AppendLocal(partition.LocalAppend{ID: cs.lastAppend, Topic: topic, Partition: index, Batch: b}, n.moment(), &n.out)
}

// takeResults passes the partition table's results (reads, appends, leadership confirmations and
// unavailable partitions) to the coordinators, and reports whether there were any.
func (cs *coordinators) takeResults(out *partition.Out) bool {
	reads, appended := out.Reads, out.Appended
	out.Reads, out.Appended = nil, nil
	confirmed, unavailable := out.Confirmed, out.Unavailable
	out.Confirmed, out.Unavailable = nil, nil
	for _, u := range unavailable {
		if c := cs.byTopic(u.Topic); c != nil {
			c.Unavailable(u.Partition, cs.node.moment(), &c.out)
		}
	}
	for _, got := range confirmed {
		for _, c := range cs.list {
			if c.Topic() == got.Topic {
				c.Confirmed(got.Partition, got.AsOf, &c.out)
			}
		}
	}
	for _, r := range reads {
		c, seq := cs.owner(r.ID)
		res := coordination.ReadResult{Start: r.Start, Committed: r.HighWatermark, End: r.End, Region: r.Region, Compaction: r.Compaction}
		c.ReadDone(seq, res, r.Err, cs.node.moment(), &c.out)
	}
	for _, a := range appended {
		done := cs.appends[a.ID]
		delete(cs.appends, a.ID)
		done(a.Err)
	}
	return len(unavailable)+len(confirmed)+len(reads)+len(appended) > 0
}

// loadDone passes the result of a job.Load to the coordinator that asked for it. If the log was
// unreadable, it also reports that to the partition.
func (cs *coordinators) loadDone(res job.Result) {
	var bad *storage.RegionError
	if n := cs.node; errors.As(res.Err, &bad) {
		n.table.ReadFailed(bad.Region.Log, bad, n.moment(), &n.out)
	}
	c, seq := cs.owner(uint64(res.Job.(job.Load).Ticket))
	c.LoadDone(seq, res, cs.node.moment(), &c.out)
}

func (cs *coordinators) response(r PeerReply) {
	c, seq := cs.owner(uint64(r.Call))
	resp, _ := r.Response.(kmsg.Response)
	c.CallDone(seq, resp, r.Err, cs.node.moment(), &c.out)
}
