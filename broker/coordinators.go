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

// coordinators connects the node's group, transaction, share and schema coordinators to its partitions, disk and peers.
// Each coordinator is a state machine with one shard per partition of its internal topic that this node
// leads. It queues reads, appends and calls; flush executes them and the results are passed back.
type coordinators struct {
	node   *Node
	list   []*hostedCoordinator
	groups *coordinator.Coordinator // the group coordinator, whose runtime is also in list

	appends      map[uint64]func(error) // the completion callbacks of the appends in flight, by id
	lastAppendID uint64                 // the id of the latest append
}

// hostedCoordinator is one coordinator and its pending output.
type hostedCoordinator struct {
	*coordination.Runtime
	route api.Route
	out   coordination.Out
}

func (cs *coordinators) init(n *Node) {
	cfg := n.cfg.groupCoordinatorConfig()
	if n.authorization.enabled {
		cfg.Group.MayDescribe = n.authorization.mayDescribe
		cfg.Group.MayCreate = n.authorization.mayCreate
	}
	cs.node = n
	cs.groups = coordinator.New(cfg, n.cfg.ID, n.env.Rand)
	cs.appends = map[uint64]func(error){}
	txnDefinition := n.cluster.transactions.coordinator.Definition()
	cs.list = []*hostedCoordinator{
		{route: api.GroupCoordinator, Runtime: cs.groups.Runtime()},
		{route: api.TransactionCoordinator, Runtime: coordination.New(txnDefinition, n.cfg.transactionRuntimeConfig(), n.cfg.ID)},
		{route: api.ShareCoordinator, Runtime: newShareCoordinator(n.cfg)},
		{route: api.SchemaCoordinator, Runtime: newSchemaCoordinator(n.cfg)},
	}
}

// encodeID combines the index i of a coordinator in list with one of its sequence numbers into an id that is
// unique on the node. Reads, loads and calls carry it, so that decodeID can route their results back.
func (cs *coordinators) encodeID(i int, seq uint64) uint64 {
	return seq*uint64(len(cs.list)) + uint64(i)
}

// decodeID is the inverse of encodeID.
func (cs *coordinators) decodeID(id uint64) (c *hostedCoordinator, seq uint64) {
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
		c.HandleRequest(r.Caller, &r.Request, cs.node.moment(), &c.out)
	}
	return c != nil
}

func (cs *coordinators) setImage(image metadata.Image, d metadata.Delta) {
	for _, c := range cs.list {
		c.SetImage(image, d, cs.node.moment(), &c.out)
	}
}

// setLease tells the coordinators when the broker's lease ends. Until then no other broker can lead their
// partitions.
func (cs *coordinators) setLease(until clock.Instant) {
	for _, c := range cs.list {
		c.SetLeaseEnd(until, cs.node.moment(), &c.out)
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
	for i := range cs.list {
		if cs.list[i].out.Empty() {
			continue
		}
		c := cs.list[i] // escapes to the heap, so it is declared only if there is output
		cs.flushAppends(c)
		out := c.out
		c.out = coordination.Out{}
		busy = true
		n.out.Replies = append(n.out.Replies, out.Replies...)
		for _, l := range out.Lines {
			n.log(l.Level, l.Text, l.Attrs...)
		}
		// A shard is loaded from its log in two steps: a read asks the partition table where the batches are, and a
		// load is the disk job that reads and decodes them.
		for _, l := range out.Loads {
			l.Ticket = job.Ticket(cs.encodeID(i, uint64(l.Ticket)))
			n.env.Disk.Submit(l)
		}
		for _, r := range out.Reads {
			read := partition.LocalRead{
				ID:        cs.encodeID(i, r.Seq),
				Topic:     c.Topic(),
				Partition: r.Index,
				Epoch:     r.Epoch,
				From:      r.From,
				MaxBytes:  int64(r.MaxBytes),
			}
			n.partitionTable.ReadLocal(read, n.moment(), &n.out)
		}
		// Ask for proof that this node still leads these partitions. Without a lease, the coordinator holds
		// its responses until deliverResults delivers that proof.
		for _, index := range out.ConfirmLeadership {
			n.partitionTable.Confirm(c.Topic(), index, n.moment(), &n.out)
		}
		for _, call := range out.Calls {
			if call.To == coordination.ActiveController {
				n.callController(call.Request, func(resp kmsg.Response) { c.CallDone(call.Seq, resp, nil, n.moment(), &c.out) })
			} else {
				n.call(cs, call.To, cs.encodeID(i, call.Seq), call.Request)
			}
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

// append appends to a local partition. deliverResults calls done with the outcome.
func (cs *coordinators) append(topic string, index int32, b record.Batch, done func(error)) {
	n := cs.node
	cs.lastAppendID++
	cs.appends[cs.lastAppendID] = done
	n.partitionTable.AppendLocal(partition.LocalAppend{ID: cs.lastAppendID, Topic: topic, Partition: index, Batch: b}, n.moment(), &n.out)
}

// deliverResults passes the partition table's results (reads, appends, leadership confirmations and
// unavailable partitions) to the coordinators, and reports whether there were any.
func (cs *coordinators) deliverResults(out *partition.Out) bool {
	reads, appended := out.Reads, out.Appended
	out.Reads, out.Appended = nil, nil
	confirmed, unavailable := out.Confirmed, out.Unavailable
	out.Confirmed, out.Unavailable = nil, nil
	for _, u := range unavailable {
		if c := cs.byTopic(u.Topic); c != nil {
			c.PartitionOffline(u.Partition, cs.node.moment(), &c.out)
		}
	}
	for _, confirmation := range confirmed {
		cs.node.cluster.shares.manager.LeadershipConfirmed(confirmation)
		for _, c := range cs.list {
			if c.Topic() == confirmation.Topic {
				c.LeadershipConfirmed(confirmation.Partition, confirmation.AsOf, &c.out)
			}
		}
	}
	for _, r := range reads {
		c, seq := cs.decodeID(r.ID)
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
	var regionErr *storage.RegionError
	if n := cs.node; errors.As(res.Err, &regionErr) {
		n.partitionTable.ReadFailed(regionErr.Region.Log, regionErr, n.moment(), &n.out)
	}
	c, seq := cs.decodeID(uint64(res.Job.(job.Load).Ticket))
	c.LoadDone(seq, res, cs.node.moment(), &c.out)
}

func (cs *coordinators) handleResponse(r PeerReply) {
	c, seq := cs.decodeID(uint64(r.Call))
	resp, _ := r.Response.(kmsg.Response)
	c.CallDone(seq, resp, r.Err, cs.node.moment(), &c.out)
}
