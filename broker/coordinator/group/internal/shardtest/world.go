package shardtest

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

type Fataler interface {
	Helper()
	Fatalf(string, ...any)
}

// World is a shard, its log, and the topics of the cluster.
type World struct {
	T      Fataler
	Config shard.Config
	Shard  *shard.Shard
	Log    []shard.Record
	Image  metadata.Image
	Now    time.Duration
	Rand   *rand.Rand
	Asked  uint64
	Conn   uint64
	Waits  map[uint64]func(kmsg.Response) // response callbacks, by request

	build Builder
	Check func() // if set, runs after each replay

	Skew time.Duration // error of the wall clock, which is unverified unless this is zero
}

// Builder assembles a shard from the parts under test.
type Builder func(shard.Config, *rand.Rand, metadata.Image) *shard.Shard

// NewWorld returns a world with a loaded, empty shard.
func NewWorld(t Fataler, cfg shard.Config, build Builder) *World {
	w := &World{T: t, Config: cfg, Rand: rand.New(rand.NewPCG(1, 2)), build: build}
	w.Load(&shard.Output{})
	return w
}

func (w *World) At() shard.EventTime {
	return shard.EventTime{Now: clock.Instant(w.Now), Wall: record.Timestamp(1_000_000 + (w.Now + w.Skew).Milliseconds()), WallUnverified: w.Skew != 0}
}

func (w *World) Replayed() *shard.Shard {
	s := w.build(w.Config, w.Rand, w.Image)
	for _, r := range w.Log {
		if err := s.Replay(r); err != nil {
			w.T.Fatalf("replay of %x: %v", r, err)
		}
	}
	return s
}

func (w *World) Load(out *shard.Output) {
	w.Shard = w.Replayed()
	w.Shard.Start(w.At(), out)
	w.Settle(out)
}

// Settle replays the new records, as the runtime does, and checks the invariants.
func (w *World) Settle(out *shard.Output) {
	w.T.Helper()
	for _, r := range out.Records {
		if err := w.Shard.Replay(r); err != nil {
			w.T.Fatalf("the shard does not know its own record %x: %v", r, err)
		}
	}
	w.Log = append(w.Log, out.Records...)
	for _, r := range out.Replies {
		if take := w.Waits[r.Caller.Seq]; take != nil {
			delete(w.Waits, r.Caller.Seq)
			take(r.Response.Body.(kmsg.Response))
		}
	}
	if got, want := w.Replayed().Sum(), w.Shard.Sum(); got != want {
		w.T.Fatalf("hash of the shard is %x, of its log %x", want, got)
	}
	if w.Check != nil {
		w.Check()
	}
	for _, op := range out.FollowUps() {
		var next shard.Output
		op(w.At(), &next)
		w.Settle(&next)
	}
}

func (w *World) Ask(req kmsg.Request, out *shard.Output) kmsg.Response {
	w.T.Helper()
	w.Asked++
	n := len(out.Replies)
	w.Shard.Handle(wire.Caller{Conn: w.Conn, Seq: w.Asked}, &wire.Request{ClientID: "c", ClientHost: "10.0.0.1", Body: req}, w.At(), out)
	if len(out.Replies) == n {
		return nil
	}
	return out.Replies[len(out.Replies)-1].Response.Body.(kmsg.Response)
}

func (w *World) Pass(d time.Duration, each func(*shard.Output)) {
	until := w.Now + d
	for {
		next := w.Shard.NextWake()
		if next > clock.Instant(until) {
			w.Now = until
			return
		}
		w.Now = max(w.Now, time.Duration(next))
		var out shard.Output
		w.Shard.Wake(w.At(), &out)
		each(&out)
		w.Settle(&out)
	}
}

// Change applies metadata records.
func (w *World) Change(records ...metadata.Record) {
	image, d, err := metadata.Apply(w.Image, w.Image.Offset()+1, records)
	if err != nil {
		w.T.Fatalf("%v", err)
	}
	w.Image = image
	var out shard.Output
	w.Shard.SetImage(image, d, w.At(), &out)
	w.Settle(&out)
}

// Topic makes a topic have n partitions.
func (w *World) Topic(name string, n int32) { w.Change(TopicWith(w.Image, name, n)...) }

// TopicWith returns the metadata records that give a topic n partitions.
func TopicWith(image metadata.Image, name string, n int32) (records []metadata.Record) {
	t, ok := image.Topic(name)
	if !ok {
		t = &metadata.Topic{Name: name}
		binary.BigEndian.PutUint32(t.ID[:], uint32(image.Offset()+1))
		records = append(records, &metadata.AddTopic{ID: t.ID, Name: name})
	}
	for i := t.Partitions; i < n; i++ {
		records = append(records, &metadata.Partition{Topic: t.ID, Index: i, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1})
	}
	return records
}

// Every returns a shard.Config.AssignmentInterval with one value.
func Every(interval time.Duration) func(string) time.Duration {
	return func(string) time.Duration { return interval }
}
