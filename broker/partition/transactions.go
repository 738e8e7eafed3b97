package partition

import (
	"cmp"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file appends transaction markers and derives the last stable offset. A transaction is unstable from
// its first batch until the high watermark has passed its marker. The producer state, p.producers, tracks the
// unstable transactions and keeps an index of the aborted ones.

// readCommitted is the isolation level that hides open and aborted transactions.
const readCommitted = 1

// lastStable returns the offset below which every transaction has a committed marker.
func (p *Partition) lastStable() record.Offset {
	if first, _, ok := p.producers.FirstUnstable(); ok {
		// The transaction's first batches may have been deleted. replica.LogStart is the start of the local log, and
		// logStart also takes tiered storage into account.
		return min(max(first, p.replica.LogStart(), p.logStart()), p.replica.HighWatermark())
	}
	return p.replica.HighWatermark()
}

// propagateHighWatermark is called when the high watermark has moved. It passes that to the producer state,
// trims the index of aborted transactions, and notes for measureTransactions whether a transaction still
// lacks a committed marker.
func (t *Table) propagateHighWatermark(p *Partition) {
	p.producers.SetHighWatermark(p.replica.HighWatermark())
	// The index needs no entries below the log start offset, or below Clean, where compaction has already
	// removed the aborted records.
	indexStart := max(p.view.Start(), p.view.Compaction().Clean)
	maxEntries := cmp.Or(t.cfg.AbortedIndexEntries, defaultAbortedIndexEntries)
	p.producers.ShrinkAborted(indexStart, maxEntries)
	if _, _, ok := p.producers.FirstUnstable(); ok {
		t.maintenance.unstable[p] = true
	}
}

// ProducerStatus describes a producer in a local replica.
func (t *Table) ProducerStatus(topic string, index int32, id record.ProducerID) producer.Status {
	if p, _ := t.find(topic, index); p != nil {
		return p.producers.Status(id)
	}
	return new(producer.State).Status(id) // that of an unknown producer
}

// CheckMarker reports whether AppendLocal would now reject the marker b, or treat it as a duplicate.
func (t *Table) CheckMarker(topic string, index int32, b record.Batch) (duplicate bool, err error) {
	p, err := t.local.writable(topic, index)
	if err != nil {
		return false, err
	}
	return p.producers.CheckMarker(producer.BatchOf(b))
}

// appendMarker appends a transaction marker, and acknowledges it to the waiter. It returns an error for a
// stale marker. A duplicate is not appended, but acknowledged together with the producer's last marker.
func (pw *partitionWriter) appendMarker(p *Partition, b record.Batch, w appendWaiter, at Moment, out *Out) error {
	info, status := producer.BatchOf(b), p.producers.Status(b.ProducerID())
	duplicate, err := p.producers.CheckMarker(info)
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
	// The marker may end a transaction that is being verified with its coordinator, so invalidate that verification.
	pw.table.verifier.markerAppended(p, info.ID)
	// The leader's clock dates the marker, because retention goes by timestamps.
	pw.append(p, record.NewMarker(info.ID, info.Epoch, info.Marker, appendTime(at)), w, at, out)
	return nil
}

// OldestTransaction returns the age of the oldest open transaction in any local
// replica, as measured within the last second. A restart resets the age.
func (t *Table) OldestTransaction() time.Duration { return t.maintenance.oldestTransaction }

// measureTransactions updates oldestTransaction. It removes from m.unstable the partitions that were dropped,
// and those whose transactions all have committed markers.
func (m *maintenance) measureTransactions(now clock.Instant) {
	m.oldestTransaction = 0
	for p := range m.unstable { //pawl:unordered the maximum
		if _, began, ok := p.producers.FirstUnstable(); ok && m.table.stillOpen(p) {
			m.oldestTransaction = max(m.oldestTransaction, now.Sub(began))
		} else {
			delete(m.unstable, p)
		}
	}
}
