package shard

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Definition describes the group coordinator to the broker's coordinator runtime.
func Definition(newShard func(metadata.Image) coordination.Shard) coordination.Definition {
	return coordination.Definition{
		Topic: metadata.ConsumerOffsets,
		NewShard: func(_ int32, _ record.LeaderEpoch, image metadata.Image) coordination.Shard {
			return newShard(image)
		},
		Route: func(req kmsg.Request) coordination.Route { return handlerOf(req).route },
	}
}

// Of returns the shard of a Runtime, or of a type that embeds one.
func Of(s coordination.Shard) *Shard { return s.(interface{ shard() *Shard }).shard() }

func (r *Runtime) shard() *Shard { return r.Shard }

// Runtime adapts a Shard to coordination.Shard.
type Runtime struct {
	Shard *Shard
	out   Output // empty between operations
}

func (r *Runtime) Replay(e coordination.Entry) error {
	if e.Txn != nil {
		return r.Shard.Offsets.ReplayTransactional(e.Txn.ProducerID, e.Txn.Control, Record(e.Record))
	}
	// The retention of a consumer group's offsets starts when the group becomes empty. During a load,
	// ReplayAt recovers that time from the records' timestamps, whereas Replay counts from the load.
	if s := r.Shard; !s.Loaded {
		return s.ReplayAt(Record(e.Record), e.Timestamp)
	}
	return r.Shard.Replay(Record(e.Record))
}

func (r *Runtime) Start(image metadata.Image, at coordination.EventTime, effects *coordination.Effects) {
	if r.Shard.IDs.Len() > 0 { // a coordinator confirms only the members that are in the log
		r.Shard.formerLeaseEnd = at.Now.Add(leaseGrace)
	}
	r.Shard.SetImage(image, metadata.Delta{}, at, &r.out)
	r.Shard.Start(at, &r.out)
	r.flush(effects)
}

func (r *Runtime) Starting() bool { return r.Shard.Starting() }

func (r *Runtime) Handle(c wire.Caller, req *wire.Request, at coordination.EventTime, effects *coordination.Effects) {
	r.Shard.Handle(c, req, at, &r.out)
	r.flush(effects)
}

func (r *Runtime) SetImage(image metadata.Image, d metadata.Delta, at coordination.EventTime, effects *coordination.Effects) {
	r.Shard.SetImage(image, d, at, &r.out)
	r.flush(effects)
}

func (r *Runtime) NextWake() clock.Instant { return r.Shard.NextWake() }

func (r *Runtime) Wake(at coordination.EventTime, effects *coordination.Effects) {
	r.Shard.Wake(at, &r.out)
	r.flush(effects)
}

// flush moves the output of an operation from r.out to effects. It splits plain records into as many batches as
// the size limit requires, with one write for each. Every transactional batch is one write.
func (r *Runtime) flush(effects *coordination.Effects) {
	for _, batch := range Batches(r.out.Records, r.Shard.MaxBatchBytes()) {
		effects.Writes = append(effects.Writes, coordination.Write{Records: runtimeRecords(batch)})
	}
	if ops := r.adapt(r.out.onCommit); len(ops) > 0 {
		last := &effects.Writes[len(effects.Writes)-1]
		last.Committed = func(_ coordination.EventTime, effects *coordination.Effects) { effects.FollowUps = ops }
	}
	effects.FollowUps = r.adapt(r.out.FollowUps())
	for _, c := range r.out.Calls() {
		done := func(resp kmsg.Response, err error, at coordination.EventTime, effects *coordination.Effects) {
			c.Done(resp, err, at, &r.out)
			r.flush(effects)
		}
		effects.Calls = append(effects.Calls, coordination.Call{To: c.To, Request: c.Request, Done: done})
	}
	for _, b := range r.out.Transactional {
		txn := &coordination.Txn{ProducerID: b.ProducerID, ProducerEpoch: b.ProducerEpoch}
		effects.Writes = append(effects.Writes, coordination.Write{Records: runtimeRecords(b.Records), Txn: txn})
	}
	effects.LogEntries = append(effects.LogEntries, r.out.LogEntries...)
	effects.Replies = r.out.Replies
	r.out = Output{}
}

// adapt converts operations of the shard to those of the runtime.
func (r *Runtime) adapt(ops []Operation) (adapted []coordination.Operation) {
	for _, op := range ops {
		adapted = append(adapted, func(at coordination.EventTime, effects *coordination.Effects) {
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
