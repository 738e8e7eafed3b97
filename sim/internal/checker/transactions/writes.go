package transactions

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

type partitionProducer struct {
	partition history.Partition
	id        record.ProducerID
}

// producerState is what a partition has committed of one producer id.
type producerState struct {
	epoch record.ProducerEpoch // the highest of its batches and markers
	open  []*Write             // its writes since its last marker
}

// Replicated checks a batch that a high watermark has passed. A marker ends the producer's open writes in
// the partition, whose transactions are then checked for atomicity. A data batch must be a write that a
// client sent before it was fenced. It must not have an older epoch than the partition has seen, or
// follow open writes of another epoch.
func (l *Ledger) Replicated(p history.Partition, b *cleanup.Batch) {
	if !b.Bytes.Transactional() {
		return
	}
	key := partitionProducer{p, b.Bytes.ProducerID()}
	epoch := b.Bytes.ProducerEpoch()
	first := &b.Records[0]
	if l.producers[key] == nil {
		l.producers[key] = &producerState{}
	}
	state := l.producers[key]
	state.epoch = max(state.epoch, epoch)
	if b.Bytes.Control() {
		for _, w := range state.open {
			l.checkAtomic(w.txn)
		}
		state.open = nil
		return
	}

	w := l.findWrite(p, b)
	switch {
	case w == nil:
		l.violate(CheckAtomic, "no client sent this batch: %s offset %d", p, first.Offset)
	case w.fenced || epoch < state.epoch:
		l.violate(CheckFencing, "a fenced producer writes: %v at %s offset %d", w.txn, p, first.Offset)
	case len(state.open) > 0 && state.open[0].txn.Grant != w.txn.Grant:
		l.violate(CheckEnds, "a transaction outlives its epoch: %v has no marker in %s before offset %d", state.open[0].txn, p, first.Offset)
	default:
		w.copies = append(w.copies, first)
		state.open = append(state.open, w)
	}
}

// findWrite returns the client's write that produced a batch, or nil. Offset commits are matched by
// their metadata string, and other batches by producer and sequence.
func (l *Ledger) findWrite(p history.Partition, b *cleanup.Batch) *Write {
	if p.Topic != metadata.ConsumerOffsets {
		return l.batches[batchID{p, Producer{b.Bytes.ProducerID(), b.Bytes.ProducerEpoch()}, b.Bytes.BaseSequence()}]
	}
	var value kmsg.OffsetCommitValue
	if err := value.ReadFrom(b.Records[0].Value); err != nil {
		return nil
	}
	return l.offsetCommits[value.Metadata]
}

// hasCopyIn reports whether the log holds the write in the given state. A retry may have stored it more than
// once, and any of these copies counts.
func (w *Write) hasCopyIn(state cleanup.State) bool {
	return slices.ContainsFunc(w.copies, func(r *cleanup.Record) bool { return r.State == state })
}

func (w *Write) isVisible() bool { return w.hasCopyIn(cleanup.Visible) }

// checkAtomic checks a transaction that is known to have committed: its client must have
// requested that, and none of its writes may be missing or aborted. It runs whenever the client
// or a partition learns an outcome.
func (l *Ledger) checkAtomic(t *Transaction) {
	// Skip an Ambiguous transaction: before KIP-890, a delayed request of an earlier one in the same epoch can break
	// its atomicity. Also skip one that is not known to have committed, because its commit is unacknowledged and none
	// of its writes is visible.
	if t.Ambiguous || !t.committed && !slices.ContainsFunc(t.writes, (*Write).isVisible) {
		return
	}
	if !t.commitRequested {
		l.violate(CheckAtomic, "committed without a request: %v", t)
	}
	for _, w := range t.writes {
		// A write may still be open, because the markers reach the partitions one by one.
		if !w.isVisible() && !w.hasCopyIn(cleanup.Open) {
			l.violate(CheckAtomic, "a write of a committed transaction is lost: %v, %s (offset commit: %t, commit acknowledged: %t)",
				t, w.partition, w.isOffset, t.committed)
		}
	}
}

// CheckOutputs checks exactly-once processing of the input partition source, when no transaction
// is open. Each visible input record below the committed offset must have exactly one visible
// output, and every other record none. It returns the number of inputs with an output.
func (l *Ledger) CheckOutputs(source history.Partition, committed record.Offset) int {
	outputs := map[record.Offset][]*Transaction{}
	for _, t := range l.transactions {
		for _, w := range t.writes {
			if w.Source == source && w.isVisible() {
				for _, input := range w.Inputs {
					outputs[input] = append(outputs[input], t)
				}
			}
		}
	}
	for _, r := range l.logOf(source).CommittedFrom(0) {
		writers := outputs[r.Offset]
		needsOutput := r.State == cleanup.Visible && r.Offset < committed
		switch {
		case len(writers) > 1:
			l.violate(CheckExactlyOnce, "duplicated output: %s offset %d, by %v", source, r.Offset, writers)
		case len(writers) == 0 && needsOutput:
			l.violate(CheckExactlyOnce, "lost output: %s offset %d, committed offset %d", source, r.Offset, committed)
		case len(writers) == 1 && !needsOutput:
			l.violate(CheckExactlyOnce, "output of an unconsumed record: %s offset %d, committed offset %d, by %v",
				source, r.Offset, committed, writers)
		}
	}
	return len(outputs)
}
