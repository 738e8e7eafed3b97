package group

// This file connects Shard to the coordinator runtime (package coordination), which loads a shard from its
// partition's log, passes requests to it, appends its records and sends its responses. Each method of the
// adapter calls the matching method of Shard, and converts the resulting Out to the runtime's Effects.

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Definition describes the group coordinator to the broker's coordinator runtime.
func Definition(cfg Config, rng *rand.Rand) coordination.Definition {
	return coordination.Definition{
		Topic: metadata.ConsumerOffsets,
		NewShard: func(_ int32, _ record.LeaderEpoch, image metadata.Image) coordination.Shard {
			return &runtimeShard{groups: New(cfg, rng, image)}
		},
		Route: func(req kmsg.Request) coordination.Route { return handlerOf(req).route },
	}
}

// ShardOf returns the groups of a shard that Definition created.
func ShardOf(s coordination.Shard) *Shard { return s.(*runtimeShard).groups }

// runtimeShard adapts a Shard to coordination.Shard.
type runtimeShard struct {
	groups *Shard
	out    Out // empty between operations
}

func (r *runtimeShard) Replay(e coordination.Entry) error {
	if e.Txn != nil {
		return r.groups.ReplayTransactional(e.Txn.ProducerID, e.Txn.Control, Record(e.Record))
	}
	// The retention of a consumer group's offsets starts when the group becomes empty. During a load,
	// ReplayAt recovers that time from the records' timestamps, whereas Replay counts from the load. ReplayAt
	// can therefore make offsets expire sooner. It is used only once the cluster's feature level has been raised
	// to LevelCleanup, so that merely installing a release deletes no offsets.
	if s := r.groups; !s.loaded && s.image.FeatureLevel() >= metadata.LevelCleanup {
		return s.ReplayAt(Record(e.Record), e.Timestamp)
	}
	return r.groups.Replay(Record(e.Record))
}

func (r *runtimeShard) Start(image metadata.Image, at coordination.Moment, effects *coordination.Effects) {
	r.groups.SetImage(image, metadata.Delta{}, Moment(at), &r.out)
	r.groups.Loaded(Moment(at), &r.out)
	r.flush(effects)
}

func (r *runtimeShard) Handle(c wire.Caller, req *wire.Request, at coordination.Moment, effects *coordination.Effects) {
	r.groups.Handle(c, req, Moment(at), &r.out)
	r.flush(effects)
}

func (r *runtimeShard) SetImage(image metadata.Image, d metadata.Delta, at coordination.Moment, effects *coordination.Effects) {
	r.groups.SetImage(image, d, Moment(at), &r.out)
	r.flush(effects)
}

func (r *runtimeShard) NextWake() clock.Instant { return r.groups.NextWake() }

func (r *runtimeShard) Wake(at coordination.Moment, effects *coordination.Effects) {
	r.groups.Wake(Moment(at), &r.out)
	r.flush(effects)
}

// flush moves the output of an operation from r.out to effects. It splits plain records into as many batches as
// the size limit requires, with one write for each. Every transactional batch is one write.
func (r *runtimeShard) flush(effects *coordination.Effects) {
	for _, batch := range Batches(r.out.Records, r.groups.maxBatchBytes()) {
		effects.Writes = append(effects.Writes, coordination.Write{Records: runtimeRecords(batch)})
	}
	// A follow-up is a further operation of the shard, which the runtime runs once it has replayed the writes before
	// it. The operations in onCommit become follow-ups only when the last batch has committed.
	if ops := r.adapt(r.out.onCommit); len(ops) > 0 {
		last := &effects.Writes[len(effects.Writes)-1]
		last.Committed = func(_ coordination.Moment, effects *coordination.Effects) { effects.FollowUps = ops }
	}
	effects.FollowUps = r.adapt(r.out.followUps)
	// A call is a request that the shard sends, such as CreateTopics to the controller. Handling its response is
	// another operation, with output of its own.
	for _, c := range r.out.calls {
		done := func(resp kmsg.Response, err error, at coordination.Moment, effects *coordination.Effects) {
			c.done(resp, err, at, &r.out)
			r.flush(effects)
		}
		effects.Calls = append(effects.Calls, coordination.Call{To: c.to, Request: c.request, Done: done})
	}
	for _, b := range r.out.Transactional {
		txn := &coordination.Txn{ProducerID: b.ProducerID, ProducerEpoch: b.ProducerEpoch}
		effects.Writes = append(effects.Writes, coordination.Write{Records: runtimeRecords(b.Records), Txn: txn})
	}
	for _, l := range r.out.Lines {
		effects.Lines = append(effects.Lines, coordination.Line(l))
	}
	effects.Replies = r.out.Replies
	r.out = Out{}
}

// adapt converts operations of the shard to those of the runtime.
func (r *runtimeShard) adapt(ops []operation) (adapted []coordination.Operation) {
	for _, op := range ops {
		adapted = append(adapted, func(at coordination.Moment, effects *coordination.Effects) {
			op(at, &r.out)
			r.flush(effects)
		})
	}
	return adapted
}

func runtimeRecords(records []Record) []coordination.Record {
	converted := make([]coordination.Record, len(records))
	for i, r := range records {
		converted[i] = coordination.Record(r)
	}
	return converted
}
