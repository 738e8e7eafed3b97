package txn

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/actor"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// History adds transactional batches and their markers to the history of a topic, which is checked for
// linearizability as read_uncommitted consumers see it. A nil History records nothing.
type History struct {
	*history.History
	Topic  string
	Client history.Client // stands for all transactional producers and coordinators
	Now    func() clock.Instant

	values uint64 // generated so far
}

// Appending records a batch that is about to be sent. It returns the values of its records, or nil if p is not recorded.
// The outcome is unknown until acknowledged is called, because retries and late copies may succeed after any error.
func (h *History) Appending(p history.Partition, records int) (payloads [][]byte, acknowledged func(base record.Offset)) {
	if h == nil || p.Topic != h.Topic {
		return nil, func(record.Offset) {}
	}
	var values []history.Value
	for range records {
		h.values++
		v := workloads.MakeValue(h.Client, h.values)
		values = append(values, v)
		payloads = append(payloads, workloads.AppendPayload(nil, v, workloads.MinPayload))
	}
	id := len(h.Operations)
	h.add(p, history.Time(h.Now()), "transactional batch", values...)
	return payloads, func(base record.Offset) {
		op := &h.Operations[id]
		op.Outcome, op.Base, op.Return = history.OK, history.Offset(base), history.Time(h.Now())
	}
}

// Replicated records b if it is a marker. No client knows when a coordinator writes one, so it counts as an append
// that was called at the start of the run and never returned.
func (h *History) Replicated(p history.Partition, b record.Batch) {
	if h != nil && p.Topic == h.Topic && b.Control() {
		h.add(p, 0, "transaction marker", actor.MarkerValue(b))
	}
}

func (h *History) add(p history.Partition, call history.Time, note string, values ...history.Value) {
	h.Add(history.Operation{
		Client: h.Client, Kind: history.Append, Partition: p, Values: values, Idempotent: true,
		Outcome: history.Unknown, Call: call, Return: history.Never, Note: note,
	})
}
