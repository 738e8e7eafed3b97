package partition

import (
	"cmp"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// A transaction is unstable from its first batch until the high watermark has passed its marker. The producer state,
// p.Producers, tracks the unstable transactions and keeps an index of the aborted ones.

// readCommitted is the isolation level that hides open and aborted transactions.
const readCommitted = 1

// propagateHighWatermark is called when the high watermark has moved.
func (t *Table) propagateHighWatermark(p *local.Partition) {
	p.Producers.SetHighWatermark(p.Replica.HighWatermark())
	// The index needs no entries below the log start offset, or below Clean, where compaction has already
	// removed the aborted records.
	indexStart := max(p.View.Start(), p.View.Compaction().Clean)
	maxEntries := cmp.Or(t.cfg.AbortedIndexEntries, defaultAbortedIndexEntries)
	p.Producers.ShrinkAborted(indexStart, maxEntries)
	if _, _, ok := p.Producers.FirstUnstable(); ok {
		t.maintenance.unstable[p] = true
	}
}

// ProducerStatus describes a producer in a local replica.
func (t *Table) ProducerStatus(topic string, index int32, id record.ProducerID) producer.Status {
	if p, _ := t.catalog.Find(topic, index); p != nil {
		return p.Producers.Status(id)
	}
	return new(producer.State).Status(id) // that of an unknown producer
}

// CheckMarker reports whether AppendLocal would now reject the marker b, or treat it as a duplicate.
func (t *Table) CheckMarker(topic string, index int32, b record.Batch) (duplicate bool, err error) {
	p, err := t.localIO.writable(topic, index)
	if err != nil {
		return false, err
	}
	return p.Producers.CheckMarker(producer.BatchOf(b))
}

// appendMarker appends a transaction marker, and acknowledges it to the waiter. It returns an error for a
// stale marker. A duplicate is not appended, but acknowledged together with the producer's last marker.
func (pw *writer) appendMarker(p *local.Partition, b record.Batch, w appendWaiter, at EventTime, out *Output) error {
	info, status := producer.BatchOf(b), p.Producers.Status(b.ProducerID())
	duplicate, err := p.Producers.CheckMarker(info)
	switch {
	case err != nil:
		return err
	case duplicate:
		assert.Reached("partition: duplicate transaction marker")
		pw.awaitOriginal(p, status.LastMarker, status.LastMarker+1, w, out)
		return nil
	}
	// A marker's Decision is a number that orders a coordinator's markers for one producer. It is 0 if an
	// administrator aborts the transaction. Such a marker is given the coordinator epoch and Decision of the
	// producer's last marker, so that the coordinator's next one is not rejected as stale.
	if info.Marker.Decision == 0 {
		info.Marker.CoordinatorEpoch, info.Marker.Decision = status.CoordinatorEpoch, status.Decision
	}
	pw.table.verifier.markerAppended(p, info.ID)
	// The leader's clock dates the marker, because retention goes by timestamps.
	pw.append(p, record.NewMarker(info.ID, info.Epoch, info.Marker, local.AppendTime(at)), w, at, out)
	return nil
}

// OldestTransaction returns the age of the oldest open transaction in any local
// replica, as measured within the last second. A restart resets the age.
func (t *Table) OldestTransaction() time.Duration { return t.maintenance.oldestTransaction }

// measureTransactions updates oldestTransaction.
func (m *maintenance) measureTransactions(now clock.Instant) {
	m.oldestTransaction = 0
	for p := range m.unstable { //pawl:unordered the maximum
		if _, began, ok := p.Producers.FirstUnstable(); ok && p.IsOpen() {
			m.oldestTransaction = max(m.oldestTransaction, now.Sub(began))
		} else {
			delete(m.unstable, p)
		}
	}
}
