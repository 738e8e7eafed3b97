// Package coordination is the coordinator runtime. For each partition of an internal
// topic that this node leads it loads a Shard from the log, routes requests to it, appends
// its writes and defers its responses until they commit. It does not know what is
// coordinated.
//
//   - A shard serves in the leader epoch in which it was loaded, and only once its whole
//     log is committed and replayed. Until then requests get COORDINATOR_LOAD_IN_PROGRESS.
//   - A write is replayed at once and appended with acks=all. Every response, also that of
//     a read, waits for all earlier writes of its shard.
//   - A response also needs the broker's lease, or the commit of a write that began no
//     earlier than the response, so that a deposed coordinator serves no stale state.
//   - If an append fails or its outcome is unknown, the shard is unloaded, its pending
//     requests get NOT_COORDINATOR, and the log is loaded again. Nothing is rolled back.
//   - A response that waits longer than Config.Timeout for a write becomes
//     COORDINATOR_NOT_AVAILABLE. The write may still commit.
//
// The runtime does no I/O. It asks its node for reads, appends and calls through an Output, and each result
// returns with the sequence number of its request. A shard, in turn, describes the result of an operation in
// an Effects, which Runtime.applyEffects carries out.
//
// The broker's lease is the period in which the controller cannot have fenced the broker, so that it still
// leads its partitions. A marker is the control record that ends a transaction.
package coordination

import (
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Definition describes a kind of coordinator.
type Definition struct {
	// Topic is the internal topic that holds the state.
	Topic string
	// NewShard returns an empty shard for a partition of Topic.
	NewShard func(index int32, epoch record.LeaderEpoch, image metadata.Image) Shard
	// Route returns the route of a request that this coordinator serves.
	Route func(kmsg.Request) Route
}

// Config holds the limits of a Runtime.
type Config struct {
	// Timeout bounds how long a response waits for a write or for the lease.
	Timeout time.Duration
	// LoadBytes is how much of a log is read at a time.
	LoadBytes int32
	// RetryDelay is the pause before a load continues after a failure.
	RetryDelay time.Duration
	// MaxReloadDelay, if above RetryDelay, lets the pause before a reload double with each
	// consecutive failed append. It is for shards that write as soon as they start.
	MaxReloadDelay time.Duration
}

// Output is the work that the node must do for the runtime. Each read, load, append and call
// gets exactly one result, through ReadDone, LoadDone, AppendDone or CallDone.
type Output struct {
	Replies    []wire.Reply
	LogEntries []LogEntry
	Reads      []Read     // each locates the committed region of a local log from an offset on
	Loads      []job.Load // each decodes the records of such a region
	Appends    []Append
	Calls      []PeerCall // requests to brokers, possibly to this one
	// ConfirmLeadership lists the partitions that have responses waiting because the broker has no lease. The node
	// should verify that it still leads each, and call LeadershipConfirmed if it does.
	ConfirmLeadership []int32
}

// Empty reports whether there is nothing to do.
func (o *Output) Empty() bool {
	return len(o.Replies)+len(o.LogEntries)+len(o.Reads)+len(o.Loads)+len(o.Appends)+len(o.Calls)+len(o.ConfirmLeadership) == 0
}

// Runtime runs the shards of one coordinator on one node.
type Runtime struct {
	// TakeListFilter, if set, returns the function that removes from a list what its client may not see. The runtime
	// applies that to each slice, so the node need not filter the whole response.
	TakeListFilter func(wire.Caller) func(kmsg.Response)

	def  Definition
	cfg  Config
	self metadata.NodeID

	image          metadata.Image
	topic          metadata.TopicID
	partitionCount int32                // 0 while the topic does not exist
	ledPartitions  map[int32]*partition // the partitions that this node leads, by index
	ledIndexes     []int32              // the sorted keys of ledPartitions; replaced, never changed in place

	inFlight      map[uint64]*partition // reads, loads and appends, by sequence number
	lastSeq       uint64                // the last key used in inFlight
	lastRequestID uint64                // the last key used in any partition.requests
	calls         callQueues
	tasks         component.Tasks[Output] // replays, lists and requests with many keys
	firstToWake   int                     // the position in ledIndexes at which the next Wake begins

	// leaseEnd is when the broker's lease ends. Until then the broker may answer as the leader of its
	// partitions without further proof that it still is.
	leaseEnd clock.Instant
	wakeAt   clock.Instant // no later than any partition's next deadline
	effects  Effects       // filled by the current operation, emptied by applyEffects
}

// partition is a partition of the topic that this node leads, in one leader epoch.
type partition struct {
	index    int32
	epoch    record.LeaderEpoch
	shard    Shard
	active   bool // loaded and started
	unloaded bool // outstanding results are to be ignored
	load     loadState

	logEnd        record.Offset             // of the log, whose only writer is the active shard
	pendingWrites []*pendingWrite           // appends in flight, oldest first
	heldReplies   []heldReply               // responses that wait for proof of leadership, oldest first
	requests      map[uint64]pendingRequest // passed to the shard and not answered yet
}

// serving reports whether the shard takes requests.
func (p *partition) serving() bool {
	starter, ok := p.shard.(SlicedStarter)
	return p.active && !(ok && starter.Starting())
}

// New returns a runtime that leads no partition.
func New(def Definition, cfg Config, self metadata.NodeID) *Runtime {
	return &Runtime{
		def: def, cfg: cfg, self: self, wakeAt: clock.Never,
		ledPartitions: map[int32]*partition{}, inFlight: map[uint64]*partition{}, calls: newCallQueues(),
	}
}

// Topic returns the name of the coordinator's topic.
func (rt *Runtime) Topic() string { return rt.def.Topic }

// SetImage loads and unloads shards as leadership changes, and passes the image on.
func (rt *Runtime) SetImage(image metadata.Image, delta metadata.Delta, at EventTime, out *Output) {
	rt.image = image
	topic, ok := image.Topic(rt.def.Topic)
	// If the topic is gone or has a new id, every shard belongs to a topic that no longer exists.
	if !ok || topic.ID != rt.topic {
		for p := range rt.sortedPartitions {
			rt.unload(p, out)
		}
		rt.topic = metadata.TopicID{}
		rt.partitionCount = 0
	}
	if !ok {
		return
	}
	// Normally only the partitions in the delta are examined, but all are if the topic is new to the
	// runtime.
	changed := slices.Values(delta.Partitions)
	if topic.ID != rt.topic {
		changed = image.Partitions(topic.ID)
	}
	rt.topic = topic.ID
	rt.partitionCount = topic.Partitions
	for state := range changed {
		if state.Topic == rt.topic {
			rt.applyPartitionState(state, out)
		}
	}
	for p := range rt.sortedPartitions {
		if p.active {
			p.shard.SetImage(image, delta, at, &rt.effects)
			rt.applyEffects(p, at, out)
		}
	}
}

// sortedPartitions yields the led partitions in order.
func (rt *Runtime) sortedPartitions(yield func(*partition) bool) {
	for _, index := range rt.ledIndexes {
		if !yield(rt.ledPartitions[index]) {
			return
		}
	}
}

// applyPartitionState acts on the new metadata of one partition. It unloads the shard if the leader or the leader epoch
// has changed, and starts a load if this node is the leader and has no shard.
func (rt *Runtime) applyPartitionState(state *metadata.Partition, out *Output) {
	p := rt.ledPartitions[state.Index]
	if p != nil && (state.Leader != rt.self || state.LeaderEpoch != p.epoch) {
		assert.Reached("coordinator: shard leadership lost")
		rt.unload(p, out)
		p = nil
	}
	if p == nil && state.Leader == rt.self {
		rt.requestRead(rt.addPartition(state.Index, state.LeaderEpoch), out)
	}
}

// addPartition adds a partition whose shard has yet to be loaded.
func (rt *Runtime) addPartition(index int32, epoch record.LeaderEpoch) *partition {
	p := &partition{
		index: index, epoch: epoch, shard: rt.def.NewShard(index, epoch, rt.image),
		load: loadState{retryAt: clock.Never}, requests: map[uint64]pendingRequest{},
	}
	rt.ledPartitions[index] = p
	rt.ledIndexes = slices.Sorted(maps.Keys(rt.ledPartitions))
	return p
}

// unload discards p's shard. Its pending requests get NOT_COORDINATOR, and the callers of AppendMarker
// whose markers are still in flight get NOT_LEADER_OR_FOLLOWER.
func (rt *Runtime) unload(p *partition, out *Output) {
	p.unloaded = true
	delete(rt.ledPartitions, p.index)
	rt.ledIndexes = slices.Sorted(maps.Keys(rt.ledPartitions))
	p.failAll(wire.ErrNotCoordinator, out)
	for _, w := range p.pendingWrites {
		if w.onMarkerDone != nil {
			w.onMarkerDone(replica.ErrNotLeader)
		}
	}
}

// trackInFlight registers a read, load or append of p as in flight, and returns the sequence number that its result
// will carry.
func (rt *Runtime) trackInFlight(p *partition) uint64 {
	rt.lastSeq++
	rt.inFlight[rt.lastSeq] = p
	return rt.lastSeq
}

// takeInFlight removes an operation from inFlight. It returns the partition that the result is for, or nil if
// that was unloaded.
func (rt *Runtime) takeInFlight(seq uint64) *partition {
	p := rt.inFlight[seq]
	delete(rt.inFlight, seq)
	if p == nil || p.unloaded {
		return nil
	}
	return p
}

// NextWake returns when Wake is due, or clock.Never. It is cheap, and may be early.
func (rt *Runtime) NextWake() clock.Instant { return min(rt.wakeAt, rt.tasks.NextWake()) }

// scheduleWake makes the runtime wake by the partition's next deadline.
func (rt *Runtime) scheduleWake(p *partition) {
	rt.wakeAt = min(rt.wakeAt, p.load.retryAt, p.nextTimeout())
	if p.active {
		rt.wakeAt = min(rt.wakeAt, p.shard.NextWake())
	}
}

// runInSlices calls slice now, which usually suffices, and then in later steps until it is done.
func (rt *Runtime) runInSlices(slice func(EventTime, *Output) (done bool), at EventTime, out *Output) {
	if !slice(at, out) {
		rt.tasks.Continue(at, func(at EventTime, out *Output) { rt.runInSlices(slice, at, out) })
	}
}

// Wake continues a task, retries loads, times out responses and runs the shards' timers. Once a shard has used up the
// budget, the others wait for the next call, which begins with them.
func (rt *Runtime) Wake(at EventTime, out *Output) {
	rt.tasks.Wake(at, out)
	if at.Now < rt.wakeAt {
		return
	}
	rt.wakeAt = clock.Never
	indexes, first, spent := rt.ledIndexes, rt.firstToWake, false
	rt.firstToWake = 0
	for i := range indexes {
		p := rt.ledPartitions[indexes[(first+i)%len(indexes)]]
		if p.load.retryAt <= at.Now {
			rt.requestRead(p, out)
		}
		p.expireResponses(at.Now, out)
		if !spent && p.active && p.shard.NextWake() <= at.Now {
			p.shard.Wake(at, &rt.effects)
			rt.applyEffects(p, at, out)
			if spent = at.Budget.Spent(); spent {
				rt.firstToWake = (first + i + 1) % len(indexes)
			}
		}
		rt.scheduleWake(p)
	}
}

// ActiveShard is a shard that serves requests. It includes uncommitted writes.
type ActiveShard struct {
	Log   storage.LogID
	Epoch record.LeaderEpoch
	Shard Shard
}

// ActiveShards returns the active shards in partition order, for metrics and checkers.
func (rt *Runtime) ActiveShards() iter.Seq[ActiveShard] {
	return func(yield func(ActiveShard) bool) {
		for p := range rt.sortedPartitions {
			if p.active && !yield(rt.activeShard(p)) {
				return
			}
		}
	}
}

// Locate returns the active shard of a key, or the error that its requests would get.
func (rt *Runtime) Locate(key string) (ActiveShard, error) {
	p, err := rt.locate(rt.indexOf(key))
	if err != nil {
		return ActiveShard{}, err
	}
	return rt.activeShard(p), nil
}

func (rt *Runtime) activeShard(p *partition) ActiveShard {
	return ActiveShard{storage.LogID{Topic: rt.topic, Partition: p.index}, p.epoch, p.shard}
}

func (rt *Runtime) warn(p *partition, out *Output, text string, err error, attrs ...slog.Attr) {
	common := []slog.Attr{slog.String("topic", rt.def.Topic), slog.Int("partition", int(p.index)), slog.String("err", err.Error())}
	out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelWarn, Text: text, Attrs: append(common, attrs...)})
}
