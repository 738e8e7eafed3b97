// Package hosting runs a node's coordinators: it executes their reads, appends and calls, and passes the results back.
package hosting

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Set holds the coordinators of one node.
type Set struct {
	// OnConfirmed also gets each confirmation of leadership, which share partitions need too.
	OnConfirmed func(partition.Confirmation)
	// TakeListFilter becomes that of each coordination.Runtime that is added.
	TakeListFilter func(wire.Caller) func(kmsg.Response)

	node         *wiring.Node
	list         []*Coordinator
	appends      map[uint64]func(error) // the completion callbacks of the appends in flight, by id
	lastAppendID uint64
}

// Coordinator is one coordinator and its pending output.
type Coordinator struct {
	*coordination.Runtime
	node  *wiring.Node
	route api.Route
	out   coordination.Output
}

// Handle passes a request to its shard.
func (c *Coordinator) Handle(r wiring.Request) {
	c.HandleRequest(r.Caller, r.Request, c.node.EventTime(), &c.out)
}

// Send sends a call that belongs to no shard.
func (c *Coordinator) Send(call coordination.Call) { c.Call(call, &c.out) }

// New returns an empty set. Every coordinator must be added before the node's first event.
func New(n *wiring.Node) (*Set, wiring.Hooks) {
	s := &Set{node: n, appends: map[uint64]func(error){}}
	return s, wiring.Hooks{
		NextWake: s.nextWake, Wake: s.wake, Flush: s.flush, Response: s.handleResponse,
		Start: func() { s.apply(metadata.Delta{}) }, Apply: s.apply, SetLease: s.setLease,
	}
}

// Add adds the coordinator of a route. coordination.Config explains timeout and loadBytes.
func (s *Set) Add(route api.Route, def coordination.Definition, timeout time.Duration, loadBytes int64) *Coordinator {
	cfg := coordination.Config{Timeout: timeout, LoadBytes: int32(loadBytes), RetryDelay: 100 * time.Millisecond, MaxReloadDelay: 2 * time.Second}
	return s.AddRuntime(route, coordination.New(def, cfg, s.node.ID))
}

// AddRuntime is Add for a coordinator that has a runtime already.
func (s *Set) AddRuntime(route api.Route, runtime *coordination.Runtime) *Coordinator {
	runtime.TakeListFilter = s.TakeListFilter
	c := &Coordinator{Runtime: runtime, node: s.node, route: route}
	s.list = append(s.list, c)
	return c
}

// Handle passes r to the coordinator of a route, and reports whether there is one.
func (s *Set) Handle(route api.Route, r wiring.Request) bool {
	for _, c := range s.list {
		if c.route == route {
			c.Handle(r)
			return true
		}
	}
	return false
}

// encodeID combines the index i of a coordinator in list with one of its sequence numbers into an id that is
// unique on the node. Reads, loads and calls carry it, so that decodeID can route their results back.
func (s *Set) encodeID(i int, seq uint64) uint64 {
	return seq*uint64(len(s.list)) + uint64(i)
}

// decodeID is the inverse of encodeID.
func (s *Set) decodeID(id uint64) (c *Coordinator, seq uint64) {
	n := uint64(len(s.list))
	return s.list[id%n], id / n
}

// byTopic returns the coordinator that keeps its state in a topic, or nil.
func (s *Set) byTopic(topic string) *Coordinator {
	for _, c := range s.list {
		if c.Topic() == topic {
			return c
		}
	}
	return nil
}

func (s *Set) apply(d metadata.Delta) {
	for _, c := range s.list {
		c.SetImage(s.node.Image(), d, s.node.EventTime(), &c.out)
	}
}

func (s *Set) setLease(until clock.Instant) {
	for _, c := range s.list {
		c.SetLeaseEnd(until, s.node.EventTime(), &c.out)
	}
}

func (s *Set) nextWake() clock.Instant {
	next := clock.Never
	for _, c := range s.list {
		next = min(next, c.NextWake())
	}
	return next
}

func (s *Set) wake(clock.Instant) {
	for _, c := range s.list {
		c.Wake(s.node.EventTime(), &c.out)
	}
}

func (s *Set) flush() (busy bool) {
	n := s.node
	for i := range s.list {
		if s.list[i].out.Empty() {
			continue
		}
		c := s.list[i] // escapes to the heap, so it is declared only if there is output
		s.flushAppends(c)
		out := c.out
		c.out = coordination.Output{}
		busy = true
		n.Output.Replies = append(n.Output.Replies, out.Replies...)
		n.Output.LogEntries = append(n.Output.LogEntries, out.LogEntries...)
		for _, l := range out.Loads {
			l.Ticket = job.Ticket(s.encodeID(i, uint64(l.Ticket)))
			n.Submit(l)
		}
		for _, r := range out.Reads {
			read := partition.LocalRead{
				ID:        s.encodeID(i, r.Seq),
				Topic:     c.Topic(),
				Partition: r.Index,
				Epoch:     r.Epoch,
				From:      r.From,
				MaxBytes:  int64(r.MaxBytes),
			}
			n.Table.ReadLocal(read, n.EventTime(), n.Output)
		}
		for _, index := range out.ConfirmLeadership {
			n.Table.Confirm(c.Topic(), index, n.EventTime(), n.Output)
		}
		for _, call := range out.Calls {
			if call.To == coordination.ActiveController {
				n.CallController(call.Request, func(resp kmsg.Response) { c.CallDone(call.Seq, resp, nil, n.EventTime(), &c.out) })
			} else {
				n.Call(call.To, s.encodeID(i, call.Seq), wire.Request{Body: call.Request})
			}
		}
	}
	return busy
}

// flushAppends submits the batches that a coordinator's shards have produced to their partitions.
func (s *Set) flushAppends(c *Coordinator) {
	for _, a := range c.out.Appends {
		seq := a.Seq
		s.append(c.Topic(), a.Index, a.Batch, func(err error) { c.AppendDone(seq, err, s.node.EventTime(), &c.out) })
	}
	c.out.Appends = nil
}

// append appends to a local partition. DeliverResults calls done with the outcome.
func (s *Set) append(topic string, index int32, b record.Batch, done func(error)) {
	n := s.node
	s.lastAppendID++
	s.appends[s.lastAppendID] = done
	n.Table.AppendLocal(partition.LocalAppend{ID: s.lastAppendID, Topic: topic, Partition: index, Batch: b}, n.EventTime(), n.Output)
}

// AppendMarker appends a marker to a partition, and calls done with the outcome.
//
// A shard must see exactly the markers that are written to its partition, so a new marker for a coordinator's topic
// is appended through the shard. A duplicate is acknowledged without being written, so it bypasses the shard.
func (s *Set) AppendMarker(topic string, index int32, marker record.Batch, done func(error)) {
	if c := s.byTopic(topic); c != nil {
		s.flushAppends(c) // submit the shards' queued batches, so that CheckMarker sees them
		duplicate, err := s.node.Table.CheckMarker(topic, index, marker)
		if err != nil {
			done(err)
			return
		}
		if !duplicate {
			c.AppendMarker(index, marker, done, s.node.EventTime(), &c.out)
			s.flushAppends(c)
			return
		}
	}
	s.append(topic, index, marker, done)
}

// DeliverResults passes the partition table's results (reads, appends, leadership confirmations and
// unavailable partitions) to the coordinators, and reports whether there were any.
func (s *Set) DeliverResults(out *partition.Output) bool {
	if len(out.Reads)+len(out.Appended)+len(out.Confirmed)+len(out.Unavailable) == 0 {
		return false
	}
	reads, appended := out.Reads, out.Appended
	out.Reads, out.Appended = nil, nil
	confirmed, unavailable := out.Confirmed, out.Unavailable
	out.Confirmed, out.Unavailable = nil, nil
	for _, u := range unavailable {
		if c := s.byTopic(u.Topic); c != nil {
			c.PartitionOffline(u.Partition, s.node.EventTime(), &c.out)
		}
	}
	for _, confirmation := range confirmed {
		s.OnConfirmed(confirmation)
		if c := s.byTopic(confirmation.Topic); c != nil {
			c.LeadershipConfirmed(confirmation.Partition, confirmation.AsOf, &c.out)
		}
	}
	for _, r := range reads {
		c, seq := s.decodeID(r.ID)
		res := coordination.ReadResult{Start: r.Start, Committed: r.HighWatermark, End: r.End, Region: r.Region, Compaction: r.Compaction}
		c.ReadDone(seq, res, r.Err, s.node.EventTime(), &c.out)
	}
	for _, a := range appended {
		done := s.appends[a.ID]
		delete(s.appends, a.ID)
		done(a.Err)
	}
	return true
}

// LoadDone passes the result of a job.Load to the coordinator that asked for it. If the log was
// unreadable, it also reports that to the partition.
func (s *Set) LoadDone(res job.Result) {
	var regionErr *storage.RegionError
	if n := s.node; errors.As(res.Err, &regionErr) {
		n.Table.ReadFailed(regionErr.Region.Log, regionErr, n.EventTime(), n.Output)
	}
	c, seq := s.decodeID(uint64(res.Job.(job.Load).Ticket))
	c.LoadDone(seq, res, s.node.EventTime(), &c.out)
}

func (s *Set) handleResponse(r wiring.Response) {
	c, seq := s.decodeID(r.Seq)
	c.CallDone(seq, r.Message(), r.Err, s.node.EventTime(), &c.out)
}
