// Package coordinator is the group coordinator: the shards of package group, run by the
// broker's coordinator runtime. It loads the partitions of __consumer_offsets that this
// node leads, routes requests to them, and defers responses until their records commit.
//
// A shard is the state of the groups in one such partition.
//
// The types here are a thin public layer over broker/internal/coordinators/coordination, which
// documents the behaviour.
package coordinator

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config configures a Coordinator.
type Config struct {
	Group group.Config
	// Timeout bounds how long a response is deferred. Kafka: offsets.commit.timeout.ms.
	Timeout time.Duration
	// LoadBytes is how much of a log is read at a time. Kafka: offsets.load.buffer.size.
	LoadBytes int32
	// Retry is the pause before a load continues after a failure.
	Retry time.Duration
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{Group: group.DefaultConfig(), Timeout: 5 * time.Second, LoadBytes: 5 << 20, Retry: 100 * time.Millisecond}
}

// Out is the work that the caller must do. Each fetch, load and append gets exactly one
// result, through Fetched, LoadDone or Appended.
type Out struct {
	Replies []wire.Reply
	Lines   []group.Line
	Fetches []Fetch
	Loads   []job.Load
	Appends []Append
}

// Fetch asks where the committed batches of a local partition of __consumer_offsets are stored, beginning
// with offset From. A job.Load then reads and decodes that region of the log.
type Fetch struct {
	Seq      uint64 // identifies the fetch in Coordinator.Fetched
	Index    int32  // the partition
	Epoch    record.LeaderEpoch
	From     record.Offset
	MaxBytes int32
}

// Fetched is the region found by a Fetch, and the state of its log.
type Fetched struct {
	Start, Committed, End record.Offset // log start offset, high watermark and log end offset
	Region                storage.Region
	Compaction            storage.Compaction
}

// Append asks for a batch to be appended to a local partition with acks=all.
type Append struct {
	Seq   uint64 // identifies the append in Coordinator.Appended
	Index int32  // the partition
	Batch record.Batch
}

// Coordinator is the group coordinator of one node.
type Coordinator struct {
	runtime *coordination.Runtime
	out     coordination.Out // empty between calls
}

// New returns a coordinator that leads no partition.
func New(cfg Config, self metadata.NodeID, rng *rand.Rand) *Coordinator {
	limits := coordination.Config{Timeout: cfg.Timeout, LoadBytes: cfg.LoadBytes, RetryDelay: cfg.Retry}
	return &Coordinator{runtime: coordination.New(group.Definition(cfg.Group, rng), limits, self)}
}

// Runtime returns the underlying runtime, which broker.Node drives directly.
func (c *Coordinator) Runtime() *coordination.Runtime { return c.runtime }

// ForCoordinator reports whether the group coordinator serves a request.
func ForCoordinator(req kmsg.Request) bool { return api.RouteOf(req) == api.GroupCoordinator }

// ErrorResponse returns the response that rejects every group of a request with err, or with
// the equivalent that clients expect from that API.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	if !ForCoordinator(req) {
		return req.ResponseKind()
	}
	return group.Definition(group.Config{}, nil).Route(req).ErrorResponse(req, err)
}

// Request serves a request for which ForCoordinator is true.
func (c *Coordinator) Request(caller wire.Caller, r *wire.Request, at group.Moment, out *Out) {
	c.runtime.HandleRequest(caller, r, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// SetImage loads and unloads shards as leadership changes.
func (c *Coordinator) SetImage(image metadata.Image, d metadata.Delta, at group.Moment, out *Out) {
	c.runtime.SetImage(image, d, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// Fetched takes the result of a Fetch.
func (c *Coordinator) Fetched(seq uint64, f Fetched, err error, at group.Moment, out *Out) {
	c.runtime.ReadDone(seq, coordination.ReadResult(f), err, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// Loaded takes the records of a job.Load.
//
// Deprecated: Use LoadDone, which also handles compacted logs and transactions.
func (c *Coordinator) Loaded(ticket job.Ticket, records []codec.Entry, err error, at group.Moment, out *Out) {
	c.LoadDone(job.Result{Job: job.Load{Ticket: ticket}, Records: records, Err: err}, at, out)
}

// LoadDone takes the result of a job.Load. storage.ErrGone is transient; the caller must
// report any other error to the partition. The load is retried in both cases.
func (c *Coordinator) LoadDone(res job.Result, at group.Moment, out *Out) {
	c.runtime.LoadDone(uint64(res.Job.(job.Load).Ticket), res, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// Appended takes the result of an Append. After an error the batch may still commit.
func (c *Coordinator) Appended(seq uint64, err error, at group.Moment, out *Out) {
	c.runtime.AppendDone(seq, err, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// Failed reports that a Fetch or an Append failed.
func (c *Coordinator) Failed(seq uint64, err error, at group.Moment, out *Out) {
	c.runtime.ReadOrAppendFailed(seq, err, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// Lease sets the end of the broker's lease, the period in which no other broker can become the leader of
// its partitions. It sends the responses that were waiting for a valid lease.
func (c *Coordinator) Lease(until clock.Instant, at group.Moment, out *Out) {
	c.runtime.SetLeaseEnd(until, coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// NextWake returns when Wake is due, or clock.Never. It may be early.
func (c *Coordinator) NextWake() clock.Instant { return c.runtime.NextWake() }

// Wake runs the timers that are due.
func (c *Coordinator) Wake(at group.Moment, out *Out) {
	c.runtime.Wake(coordination.Moment(at), &c.out)
	c.flush(at, out)
}

// flush moves the runtime's output to out. Out cannot carry calls to other brokers, so
// they fail.
func (c *Coordinator) flush(at group.Moment, out *Out) {
	for i := 0; i < len(c.out.Calls); i++ {
		c.runtime.CallDone(c.out.Calls[i].Seq, nil, wire.ErrPeerGone, coordination.Moment(at), &c.out)
	}
	out.Replies = append(out.Replies, c.out.Replies...)
	out.Loads = append(out.Loads, c.out.Loads...)
	for _, l := range c.out.Lines {
		out.Lines = append(out.Lines, group.Line(l))
	}
	for _, r := range c.out.Reads {
		out.Fetches = append(out.Fetches, Fetch(r))
	}
	for _, a := range c.out.Appends {
		out.Appends = append(out.Appends, Append(a))
	}
	c.out = coordination.Out{}
}

// ShardStatus is a read-only view of an active shard, for checkers. After a step of the node,
// all of the shard's records have been appended to its log.
type ShardStatus struct {
	Log    storage.LogID
	Epoch  record.LeaderEpoch
	Groups *group.Shard
}

// ActiveShards yields the active shards in partition order.
func (c *Coordinator) ActiveShards(yield func(ShardStatus)) {
	for s := range c.runtime.ActiveShards() {
		yield(ShardStatus{s.Log, s.Epoch, group.ShardOf(s.Shard)})
	}
}
