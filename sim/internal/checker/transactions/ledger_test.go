package transactions

import (
	"cmp"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

var input, output = history.Partition{Topic: "input"}, history.Partition{Topic: "output"}

// fixture has one open transaction with a record at offset 0 of both partitions.
type fixture struct {
	*Ledger
	txn      *Transaction
	violated string
}

func newFixture() *fixture {
	now := func() (_, _ record.Timestamp) { return 0, 0 }
	f, logs := &fixture{}, map[history.Partition]*cleanup.Log{input: cleanup.New(now), output: cleanup.New(now)}
	f.Ledger = New(5, func(p history.Partition) *cleanup.Log { return logs[p] }, func(check, _ string, _ ...any) { f.violated = cmp.Or(f.violated, check) })
	f.txn = f.Begin(f.grant(0))
	f.produce(input)
	f.produce(output)
	return f
}

func (f *fixture) grant(epoch record.ProducerEpoch) *Grant {
	g, _ := f.Granted("id", Producer{7, epoch}, f.GrantCount())
	return g
}

func (f *fixture) replicate(p history.Partition, b record.Batch) {
	b.Assign(f.logOf(p).HighWatermark(), 0)
	f.logOf(p).Append(b, 0, 0)
	f.Replicated(p, f.logOf(p).Commit(0, b.BaseOffset()))
}

func (f *fixture) produce(p history.Partition) *Write {
	b, sequence := record.NewBuilder(), record.Sequence(f.logOf(p).HighWatermark())
	b.Append(0, nil, nil)
	w := f.Producing(f.txn, p, sequence)
	f.replicate(p, b.Build(record.Options{Producer: &record.Producer{ID: f.txn.ID, Epoch: f.txn.Epoch, BaseSequence: sequence}, Transactional: true}))
	return w
}

func (f *fixture) transform() {
	w := f.produce(output)
	w.Source, w.Inputs = input, []record.Offset{0}
}

func (f *fixture) mark(p history.Partition, commit bool) {
	f.replicate(p, record.NewMarker(f.txn.ID, f.txn.Epoch, record.Marker{Commit: commit}, 0))
}

func (f *fixture) commit() {
	f.Committing(f.txn)
	f.Committed(f.txn)
	f.mark(input, true)
	f.mark(output, true)
}

func TestAnomaliesViolateTheirCheck(t *testing.T) {
	for _, c := range []struct {
		name, want string
		run        func(*fixture)
	}{
		{"commit", "", func(f *fixture) {
			f.transform()
			f.commit()
			f.CheckFetchedBatch(input, 0, false)
			f.CheckOutputs(input, 1)
		}},
		{"abort", "", func(f *fixture) {
			f.mark(input, false)
			f.CheckFetchedBatch(input, 0, true)
			f.CheckLastStableOffset(input, 2, 2)
		}},
		{"torn", CheckAtomic, func(f *fixture) { f.Committing(f.txn); f.mark(input, true); f.mark(output, false) }},
		{"unrequested commit", CheckAtomic, func(f *fixture) { f.mark(input, true) }},
		{"ambiguous epoch", "", func(f *fixture) { f.txn.Ambiguous = true; f.mark(input, true) }},
		{"false acknowledgement", CheckAtomic, func(f *fixture) { f.mark(input, false); f.commit() }},
		{"zombie write", CheckFencing, func(f *fixture) { f.grant(1); f.produce(input) }},
		{"zombie commit", CheckFencing, func(f *fixture) { f.grant(1); f.commit() }},
		{"repeated epoch", CheckEpochs, func(f *fixture) { f.grant(0) }},
		{"hanging", CheckEnds, func(f *fixture) { f.txn = f.Begin(f.grant(1)); f.produce(input) }},
		{"open read", CheckUncommitted, func(f *fixture) { f.CheckFetchedBatch(input, 0, false) }},
		{"aborted read", CheckAborted, func(f *fixture) { f.mark(input, false); f.CheckFetchedBatch(input, 0, false) }},
		{"hidden commit", CheckAborted, func(f *fixture) { f.commit(); f.CheckFetchedBatch(input, 0, true) }},
		{"stuck offset", CheckLastStable, func(f *fixture) { f.commit(); f.CheckLastStableOffset(input, 0, f.LastStable(input)) }},
		{"pending offset", CheckOffsets, func(f *fixture) { f.CheckFetchedOffset(input, 1, f.CommittingOffset(f.txn, input, 1), 0) }},
		{"lost output", CheckExactlyOnce, func(f *fixture) { f.commit(); f.CheckOutputs(input, 1) }},
		{"duplicated output", CheckExactlyOnce, func(f *fixture) { f.transform(); f.transform(); f.commit(); f.CheckOutputs(input, 1) }},
	} {
		f := newFixture()
		if c.run(f); f.violated != c.want {
			t.Errorf("%s violates %q, want %q", c.name, f.violated, c.want)
		}
	}
}
