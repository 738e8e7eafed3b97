// Package coordinationtest runs a coordinator in tests, with its log in memory.
package coordinationtest

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Node is the id of the broker that runs the coordinator.
const Node metadata.NodeID = 1

// Host runs a coordinator whose topic has one partition. The test decides when appends commit and calls
// complete.
type Host struct {
	Runtime *coordination.Runtime
	At      coordination.EventTime
	// Log has all records, including those of Appends.
	Log []codec.Entry
	// Appends has the uncommitted appends, and Calls the coordinator's requests to brokers that have no response yet.
	// Both are oldest first.
	Appends []coordination.Append
	Calls   []coordination.PeerCall
	// Removes, if set, is asked whether compaction has removed a record that a later one supersedes. It is
	// called during each load.
	Removes func() bool

	out       coordination.Output
	committed int // records of Log
	waiting   map[uint64]func(kmsg.Response)
	lastSeq   uint64
}

// New returns a host that leads no partition, and whose lease never ends.
func New(def coordination.Definition) *Host {
	h := &Host{At: coordination.EventTime{Wall: 1_000_000}, waiting: map[uint64]func(kmsg.Response){}}
	h.Runtime = coordination.New(def, coordination.Config{Timeout: 5 * time.Second, RetryDelay: time.Second}, Node)
	h.Runtime.SetLeaseEnd(clock.Never, h.At, &h.out)
	return h
}

// SetImage passes a metadata change to the coordinator, and completes any load.
func (h *Host) SetImage(image metadata.Image, delta metadata.Delta) {
	h.Runtime.SetImage(image, delta, h.At, &h.out)
	h.drain()
}

// Request submits a request. done receives its response, now or later.
func (h *Host) Request(req kmsg.Request, done func(kmsg.Response)) {
	h.lastSeq++
	h.waiting[h.lastSeq] = done
	h.Runtime.HandleRequest(wire.Caller{Seq: h.lastSeq}, &wire.Request{Body: req}, h.At, &h.out)
	h.drain()
}

// Unanswered returns the number of requests without a response.
func (h *Host) Unanswered() int { return len(h.waiting) }

// Commit commits the oldest append, and reports whether there was one.
func (h *Host) Commit() bool {
	if len(h.Appends) == 0 {
		return false
	}
	a := h.Appends[0]
	h.Appends = h.Appends[1:]
	h.committed = int(a.Batch.NextOffset())
	h.Runtime.AppendDone(a.Seq, nil, h.At, &h.out)
	h.drain()
	return true
}

// CallDone completes a call that the test has removed from Calls.
func (h *Host) CallDone(c coordination.PeerCall, resp kmsg.Response, err error) {
	h.Runtime.CallDone(c.Seq, resp, err, h.At, &h.out)
	h.drain()
}

// Truncate ends the uncommitted appends as a new leader does: it keeps the given number of the oldest, and discards
// the rest. The test must then raise the leader epoch.
func (h *Host) Truncate(surviving int) {
	if surviving > 0 {
		h.committed = int(h.Appends[surviving-1].Batch.NextOffset())
	}
	h.Log, h.Appends = h.Log[:h.committed], nil
}

// Advance moves the clocks forward, and runs the timers that are then due.
func (h *Host) Advance(d time.Duration) {
	h.At.Now, h.At.Wall = h.At.Now.Add(d), h.At.Wall+record.Timestamp(d.Milliseconds())
	for h.Runtime.NextWake() <= h.At.Now {
		h.Runtime.Wake(h.At, &h.out)
	}
	h.drain()
}

// Shard returns the coordinator's state for the only partition, which must be loaded.
func (h *Host) Shard() coordination.Shard {
	active, err := h.Runtime.Locate("")
	assert.That(err == nil, "coordinationtest: no active shard")
	return active.Shard
}

// Compacted returns the log without the superseded records that Removes chooses. It may also choose a
// tombstone, if no earlier record of its key remains.
func (h *Host) Compacted() []codec.Entry {
	last := map[string]record.Offset{}
	for _, e := range h.Log {
		last[string(e.Key)] = e.Offset
	}
	kept := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(h.Log), func(e codec.Entry) bool {
		key := string(e.Key)
		superseded := last[key] != e.Offset
		unneededTombstone := e.Value == nil && !kept[key]
		removable := superseded || unneededTombstone
		removed := removable && h.Removes != nil && h.Removes()
		kept[key] = kept[key] || !removed
		return removed
	})
}

// drain carries out the runtime's output. Reads, loads and replies complete at once; appends and calls wait for the
// test. A read locates the committed part of the log, and a load then decodes its records.
func (h *Host) drain() {
	for !h.out.Empty() {
		out, end := h.out, record.Offset(len(h.Log))
		h.out = coordination.Output{}
		for _, r := range out.Reads {
			wholeLog := coordination.ReadResult{Committed: end, End: end, Region: storage.Region{Len: int64(end)}}
			h.Runtime.ReadDone(r.Seq, wholeLog, nil, h.At, &h.out)
		}
		for _, l := range out.Loads {
			h.Runtime.LoadDone(uint64(l.Ticket), job.Result{Records: h.Compacted(), Next: end}, h.At, &h.out)
		}
		for _, a := range out.Appends {
			a.Batch.Assign(record.Offset(len(h.Log)), 0)
			for e, err := range codec.Records(a.Batch, 16<<20) {
				assert.That(err == nil, "coordinationtest: malformed batch")
				h.Log = append(h.Log, e)
			}
		}
		h.Appends, h.Calls = append(h.Appends, out.Appends...), append(h.Calls, out.Calls...)
		for _, r := range out.Replies {
			done := h.waiting[r.Caller.Seq]
			delete(h.waiting, r.Caller.Seq)
			done(r.Response.Body.(kmsg.Response))
		}
	}
}

// Cluster is the metadata that some hosts share. Node leads every partition.
type Cluster struct {
	Hosts []*Host
	Image metadata.Image

	lastTopic byte
}

// Apply changes the metadata, and passes it to the hosts.
func (c *Cluster) Apply(records ...metadata.Record) {
	image, delta, err := metadata.Apply(c.Image, c.Image.Offset()+1, records)
	assert.That(err == nil, "coordinationtest: invalid metadata records")
	c.Image = image
	for _, h := range c.Hosts {
		h.SetImage(image, delta)
	}
}

// TopicID returns the id of a topic, or zero.
func (c *Cluster) TopicID(name string) metadata.TopicID {
	if t, ok := c.Image.Topic(name); ok {
		return t.ID
	}
	return metadata.TopicID{}
}

// Grow adds partitions to a topic, which it creates if necessary.
func (c *Cluster) Grow(name string, added int32) {
	var records []metadata.Record
	t, ok := c.Image.Topic(name)
	if !ok {
		c.lastTopic++
		t = &metadata.Topic{ID: metadata.TopicID{c.lastTopic}}
		records = append(records, &metadata.AddTopic{ID: t.ID, Name: name})
	}
	for i := range added {
		records = append(records, &metadata.Partition{
			Topic: t.ID, Index: t.Partitions + i, Replicas: []metadata.NodeID{Node}, ISR: []metadata.NodeID{Node}, Leader: Node,
		})
	}
	c.Apply(records...)
}

// FailOver makes a host load its log again in a new leader epoch. surviving is as for Host.Truncate.
func (c *Cluster) FailOver(h *Host, surviving int) {
	h.Truncate(surviving)
	old, _ := c.Image.Partition(c.TopicID(h.Runtime.Topic()), 0)
	p := *old
	p.LeaderEpoch++
	p.Epoch++
	c.Apply(&p)
}
