// Package coordinator runs the shards of groups that this node leads: it loads them from
// the log, takes requests to them, has what they decide appended, and keeps answers back
// until that is committed.
//
// Behaviour:
//   - A shard serves in the leader epoch in which it was loaded, and only once all of its
//     log is committed and replayed. Until then the answer is COORDINATOR_LOAD_IN_PROGRESS.
//   - What a shard decides is replayed on it at once and appended as one batch with
//     acks=all, or as several if that is too much for one. Answers, of reads too, wait for
//     everything that was decided before them.
//   - Nothing is answered without a lease: a coordinator that was replaced and does not
//     know it yet tells nobody what others may have changed. What is committed under way
//     needs none, for no other leader can have been before it.
//   - If an append fails, or its fate is unknown, the shard is thrown away, all who wait
//     are answered NOT_COORDINATOR, and the log is loaded anew.
//   - An answer that waits for longer than offsets.commit.timeout.ms becomes
//     COORDINATOR_NOT_AVAILABLE. What was decided may still be done.
//   - Consumers end over an error that they do not expect of an API. So while a shard is
//     loaded SyncGroup has REBALANCE_IN_PROGRESS and Heartbeat COORDINATOR_NOT_AVAILABLE, and
//     an OffsetFetch that takes too long has NOT_COORDINATOR.
package coordinator

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config of a Coordinator.
type Config struct {
	Group group.Config
	// Timeout is how long an answer may wait. Kafka: offsets.commit.timeout.ms.
	Timeout time.Duration
	// LoadBytes is how much is read of a log at once. Kafka: offsets.load.buffer.size.
	LoadBytes int32
	// Retry is how long to wait before a log is read again that could not be.
	Retry time.Duration
}

// DefaultConfig is Kafka's.
func DefaultConfig() Config {
	return Config{Group: group.DefaultConfig(), Timeout: 5 * time.Second, LoadBytes: 5 << 20, Retry: 100 * time.Millisecond}
}

// Out is what a call decided. Everything that is asked of this node itself is answered,
// by Fetched, Loaded or Appended.
type Out struct {
	Replies []wire.Reply
	Lines   []group.Line
	Fetches []Fetch
	Loads   []job.Load
	Appends []Append
}

// Fetch asks for the committed part of a log of this node, from an offset on.
type Fetch struct {
	Seq      uint64
	Index    int32
	Epoch    record.LeaderEpoch
	From     record.Offset
	MaxBytes int32
}

// Append has a batch appended to a log that this node leads, with acks=all.
type Append struct {
	Seq   uint64
	Index int32
	Batch record.Batch
}

// Coordinator is the shards of one node.
type Coordinator struct {
	cfg    Config
	rng    *rand.Rand
	self   metadata.NodeID
	image  metadata.Image
	topic  metadata.TopicID
	shards map[int32]*shard // that this node leads
	parts  int32            // of the topic
	calls  map[uint64]*shard
	seq    uint64
	lease  clock.Instant
	split  splits
	wake   clock.Instant // not after any shard wants to be woken
}

// New returns a coordinator of nothing.
func New(cfg Config, self metadata.NodeID, rng *rand.Rand) *Coordinator {
	return &Coordinator{cfg: cfg, rng: rng, self: self, shards: map[int32]*shard{}, calls: map[uint64]*shard{}, wake: clock.Never}
}

// shard is one partition of __consumer_offsets, led by this node in one leader epoch.
type shard struct {
	compaction storage.Compaction // of the log when loading began

	index          int32
	epoch          record.LeaderEpoch
	groups         *group.Shard // as far as it is loaded
	loaded         bool
	gone           bool          // the coordinator has another one in its place, or none
	next           record.Offset // to be loaded
	committed, end record.Offset // of the log, when it was fetched last
	again          clock.Instant // when loading is tried again, or Never

	writes []*write // that are not committed, oldest first
	held   []held   // answers that wait for the lease
	open   map[wire.Caller]kmsg.Request
	out    group.Out // used again
}

// write is an append under way, and the answers that wait for it.
type write struct {
	seq      uint64
	deadline clock.Instant
	late     bool // whoever waits longer is told so at once
	done     bool
	replies  []wire.Reply
}

// held is an answer that waits for the lease.
type held struct {
	reply    wire.Reply
	deadline clock.Instant
}

// SetImage tells the coordinator what the cluster is now.
func (c *Coordinator) SetImage(image metadata.Image, d metadata.Delta, at group.Moment, out *Out) {
	c.image = image
	t, ok := image.Topic(metadata.ConsumerOffsets)
	if !ok || t.ID != c.topic {
		for _, i := range c.indexes() {
			c.drop(c.shards[i], wire.ErrNotCoordinator, out)
		}
		c.topic, c.parts = metadata.TopicID{}, 0
	}
	if !ok {
		return
	}
	c.parts = t.Partitions
	if t.ID != c.topic {
		c.topic = t.ID
		for p := range image.Partitions(t.ID) {
			c.assign(p, at, out)
		}
	} else {
		for _, p := range d.Partitions {
			if p.Topic == c.topic {
				c.assign(p, at, out)
			}
		}
	}
	for _, i := range c.indexes() {
		if s := c.shards[i]; s.loaded {
			s.groups.SetImage(image, d, at, &s.out)
			c.settle(s, at, out)
		}
	}
}

func (c *Coordinator) indexes() []int32 {
	var list []int32
	for i := range c.shards { //pawl:unordered sorted below
		list = append(list, i)
	}
	slices.Sort(list)
	return list
}

// assign makes a partition's shard what the metadata say.
func (c *Coordinator) assign(p *metadata.Partition, at group.Moment, out *Out) {
	s := c.shards[p.Index]
	if s != nil && (p.Leader != c.self || p.LeaderEpoch != s.epoch) {
		assert.Reached("coordinator: a shard has another leader")
		c.drop(s, wire.ErrNotCoordinator, out)
		s = nil
	}
	if s == nil && p.Leader == c.self {
		c.fetch(c.newShard(p.Index, p.LeaderEpoch), out)
	}
}

// newShard is one that is to be loaded.
func (c *Coordinator) newShard(index int32, epoch record.LeaderEpoch) *shard {
	s := &shard{index: index, epoch: epoch, groups: group.New(c.cfg.Group, c.rng, c.image), again: clock.Never, open: map[wire.Caller]kmsg.Request{}}
	c.shards[index] = s
	return s
}

func (c *Coordinator) call(s *shard) uint64 {
	c.seq++
	c.calls[c.seq] = s
	return c.seq
}

// answered is the shard that a call was for, or nil if it is gone.
func (c *Coordinator) answered(seq uint64) *shard {
	s := c.calls[seq]
	delete(c.calls, seq)
	if s == nil || s.gone {
		return nil
	}
	return s
}

func (c *Coordinator) fetch(s *shard, out *Out) {
	s.again = clock.Never
	out.Fetches = append(out.Fetches, Fetch{Seq: c.call(s), Index: s.index, Epoch: s.epoch, From: s.next, MaxBytes: c.cfg.LoadBytes})
}

// tryLater goes on to load a shard after a while.
func (c *Coordinator) tryLater(s *shard, at group.Moment) {
	s.again = at.Now.Add(c.cfg.Retry)
	c.attend(s)
}

// Fetched is the answer to a Fetch.
type Fetched struct {
	Start     record.Offset // of the log
	Committed record.Offset
	End       record.Offset // of the log
	Region    storage.Region
	// Compaction is the state of the log that Region belongs to.
	Compaction storage.Compaction
}

// Fetched takes the answer to a Fetch, or why there is none.
func (c *Coordinator) Fetched(seq uint64, f Fetched, err error, at group.Moment, out *Out) {
	s := c.answered(seq)
	if s == nil {
		return
	}
	if err != nil && s.next < f.Start {
		err, s.next = nil, f.Start // what was before is deleted
	}
	s.committed, s.end = f.Committed, f.End
	switch {
	case err != nil:
		c.tryLater(s, at)
	case s.next > f.Start && s.compaction.MissesTombstones(f.Compaction, s.next):
		assert.Reached("coordinator: load overtaken by compaction")
		s.groups, s.next = group.New(c.cfg.Group, c.rng, c.image), 0
		c.fetch(s, out)
	case f.Region.Len > 0:
		if s.next <= f.Start {
			s.compaction = f.Compaction
		}
		out.Loads = append(out.Loads, job.Load{Ticket: job.Ticket(c.call(s)), Region: f.Region, From: s.next, MaxBytes: maxBatch})
	default:
		c.loaded(s, false, at, out)
	}
}

// maxBatch bounds the records of one batch, in bytes.
const maxBatch = 128 << 20

// Loaded is LoadedThrough for batches that end with their last record.
//
// Deprecated: Use LoadedThrough, which also handles compacted logs.
func (c *Coordinator) Loaded(ticket job.Ticket, records []codec.Entry, err error, at group.Moment, out *Out) {
	c.LoadedThrough(ticket, records, 0, err, at, out)
}

// LoadedThrough takes the result of a job.Load: the records of the batches below
// next. storage.ErrGone is transient; the caller must report any other error to the
// partition. The load is retried in both cases.
func (c *Coordinator) LoadedThrough(ticket job.Ticket, records []codec.Entry, next record.Offset, err error, at group.Moment, out *Out) {
	s := c.answered(uint64(ticket))
	if s == nil {
		return
	}
	if err != nil {
		assert.Reached("coordinator: a log cannot be read")
		c.tryLater(s, at)
		return
	}
	was := s.next
	for _, r := range records {
		if r.Offset < s.next {
			continue // of the batch that holds the offset, but before it
		}
		// An upgrade alone must not expire offsets earlier than the previous release would.
		written := record.NoTimestamp
		if c.image.FeatureLevel() >= metadata.LevelCleanup {
			written = r.Timestamp
		}
		if err := s.groups.ReplayAt(group.Record{Key: r.Key, Value: r.Value}, written); err != nil {
			assert.Reached("coordinator: a record of no known form")
			out.Lines = append(out.Lines, group.Line{Level: slog.LevelWarn, Text: "a record of consumer offsets is left out", Attrs: []slog.Attr{
				slog.Int("partition", int(s.index)), slog.Int64("offset", int64(r.Offset)), slog.String("error", err.Error())}})
		}
		s.next = r.Offset + 1
	}
	s.next = max(s.next, next)
	c.loaded(s, s.next > was, at, out)
}

// loaded goes on with a shard that has been loaded as far as next.
func (c *Coordinator) loaded(s *shard, more bool, at group.Moment, out *Out) {
	switch {
	case s.next < s.committed && more:
		c.fetch(s, out)
	case s.next < s.committed, s.committed < s.end:
		c.tryLater(s, at)
	default:
		c.begin(s, at, out)
	}
}

// begin has a shard serve.
func (c *Coordinator) begin(s *shard, at group.Moment, out *Out) {
	assert.Reached("coordinator: a shard is loaded")
	s.loaded = true
	s.groups.SetImage(c.image, metadata.Delta{}, at, &s.out)
	s.groups.Loaded(at, &s.out)
	c.settle(s, at, out)
}

// settle takes what a shard has decided further.
func (c *Coordinator) settle(s *shard, at group.Moment, out *Out) {
	defer c.attend(s)
	records, replies := s.out.Records, s.out.Replies
	out.Lines = append(out.Lines, s.out.Lines...)
	s.out.Records, s.out.Replies, s.out.Lines = nil, s.out.Replies[:0:0], s.out.Lines[:0]
	for _, batch := range group.Batches(records, c.cfg.Group.MaxRecordBytes) {
		b := record.NewBuilder()
		for _, r := range batch {
			err := s.groups.Replay(r)
			assert.That(err == nil, "coordinator: a shard does not know its own records")
			b.Append(at.Wall, r.Key, r.Value)
		}
		w := &write{seq: c.call(s), deadline: at.Now.Add(c.cfg.Timeout)}
		s.writes = append(s.writes, w)
		out.Appends = append(out.Appends, Append{Seq: w.seq, Index: s.index, Batch: b.Build(record.Options{})})
	}
	if n := len(s.writes); n > 0 {
		w := s.writes[n-1]
		w.replies = append(w.replies, replies...)
		if w.late {
			c.tooLate(s, w, out)
		}
		return
	}
	for _, r := range replies {
		c.sayWithLease(s, r, at, out)
	}
}

// sayWithLease answers what nothing was appended for.
func (c *Coordinator) sayWithLease(s *shard, r wire.Reply, at group.Moment, out *Out) {
	if at.Now < c.lease {
		c.say(s, r, out)
		return
	}
	assert.Reached("coordinator: an answer waits for the lease")
	s.held = append(s.held, held{r, at.Now.Add(c.cfg.Timeout)})
}

// say answers a request.
func (c *Coordinator) say(s *shard, r wire.Reply, out *Out) {
	if _, ok := s.open[r.Caller]; !ok {
		return // answered already, since it took too long
	}
	delete(s.open, r.Caller)
	c.reply(r, out)
}

// refuse answers a request of a shard with an error.
func (c *Coordinator) refuse(s *shard, caller wire.Caller, err error, out *Out) {
	if req, ok := s.open[caller]; ok {
		delete(s.open, caller)
		c.reply(wire.Reply{Caller: caller, Response: wire.Response{Body: Refuse(req, err)}}, out)
	}
}

// Appended says what became of an append. An error does not say that it was not done.
func (c *Coordinator) Appended(seq uint64, err error, at group.Moment, out *Out) {
	s := c.answered(seq)
	if s == nil {
		return
	}
	if err != nil {
		assert.Reached("coordinator: an append failed")
		out.Lines = append(out.Lines, group.Line{Level: slog.LevelWarn, Text: "consumer offsets could not be written, and are loaded anew", Attrs: []slog.Attr{
			slog.Int("partition", int(s.index)), slog.String("error", err.Error())}})
		c.drop(s, wire.ErrNotCoordinator, out)
		c.tryLater(c.newShard(s.index, s.epoch), at)
		return
	}
	i := slices.IndexFunc(s.writes, func(w *write) bool { return w.seq == seq })
	s.writes[i].done = true
	for len(s.writes) > 0 && s.writes[0].done {
		for _, r := range s.writes[0].replies {
			c.say(s, r, out)
		}
		s.writes = s.writes[1:]
	}
}

// Failed says that a call was not answered.
func (c *Coordinator) Failed(seq uint64, err error, at group.Moment, out *Out) {
	s := c.calls[seq]
	if s != nil && slices.ContainsFunc(s.writes, func(w *write) bool { return w.seq == seq }) {
		c.Appended(seq, err, at, out)
		return
	}
	c.Fetched(seq, Fetched{}, err, at, out)
}

// drop ends a shard. Whoever waits for it is answered with err.
func (c *Coordinator) drop(s *shard, err error, out *Out) {
	s.gone = true
	delete(c.shards, s.index)
	callers := make([]wire.Caller, 0, len(s.open))
	for caller := range s.open { //pawl:unordered sorted below
		callers = append(callers, caller)
	}
	slices.SortFunc(callers, compare) //pawl:total-order of requests, which are unique
	for _, caller := range callers {
		c.refuse(s, caller, err, out)
	}
}

// Lease says until when this node may answer without asking anybody.
func (c *Coordinator) Lease(until clock.Instant, at group.Moment, out *Out) {
	c.lease = until
	if at.Now >= until {
		return
	}
	for _, i := range c.indexes() {
		s := c.shards[i]
		waiting := s.held
		s.held = nil
		for _, h := range waiting {
			c.say(s, h.reply, out)
		}
	}
}

// NextWake is when the coordinator wants to be woken, or clock.Never. There may be
// nothing to do then: this is asked after every event of the node, whatever it was.
func (c *Coordinator) NextWake() clock.Instant { return c.wake }

// attend has the coordinator wake when a shard wants it.
func (c *Coordinator) attend(s *shard) {
	c.wake = min(c.wake, s.again)
	if s.loaded {
		c.wake = min(c.wake, s.groups.NextWake())
	}
	if i := slices.IndexFunc(s.writes, func(w *write) bool { return !w.late }); i >= 0 {
		c.wake = min(c.wake, s.writes[i].deadline)
	}
	if len(s.held) > 0 {
		c.wake = min(c.wake, s.held[0].deadline)
	}
}

// Wake does what is due.
func (c *Coordinator) Wake(at group.Moment, out *Out) {
	if at.Now < c.wake {
		return
	}
	c.wake = clock.Never
	for _, i := range c.indexes() {
		s := c.shards[i]
		if s.again <= at.Now {
			c.fetch(s, out)
		}
		for _, w := range s.writes {
			if w.deadline <= at.Now && !w.late {
				assert.Reached("coordinator: an append takes too long")
				w.late = true
				c.tooLate(s, w, out)
			}
		}
		for len(s.held) > 0 && s.held[0].deadline <= at.Now {
			c.refuse(s, s.held[0].reply.Caller, wire.ErrNotCoordinator, out)
			s.held = s.held[1:]
		}
		if s.loaded && s.groups.NextWake() <= at.Now {
			s.groups.Wake(at, &s.out)
			c.settle(s, at, out)
		}
		c.attend(s)
	}
}

// Glance is what a coordinator shows of a shard that serves, to checkers. Of what was
// decided all has been appended, or refused, once the node's step is over.
type Glance struct {
	Log    storage.LogID
	Epoch  record.LeaderEpoch
	Groups *group.Shard
}

// Glances shows all shards that serve, by partition.
func (c *Coordinator) Glances(yield func(Glance)) {
	for _, i := range c.indexes() {
		if s := c.shards[i]; s.loaded {
			yield(Glance{storage.LogID{Topic: c.topic, Partition: i}, s.epoch, s.groups})
		}
	}
}

// tooLate tells who waits for an append that it takes too long.
func (c *Coordinator) tooLate(s *shard, w *write, out *Out) {
	for _, r := range w.replies {
		c.refuse(s, r.Caller, wire.ErrCoordinatorNotAvailable, out)
	}
	w.replies = nil
}
