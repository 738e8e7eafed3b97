package partition

import (
	"cmp"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Transaction markers and the last stable offset.

// readCommitted is the isolation level that hides open and aborted transactions.
const readCommitted = 1

// lastStable returns the offset below which every transaction has a committed marker.
func (p *Partition) lastStable() record.Offset {
	if first, _, ok := p.producers.FirstUnstable(); ok {
		return min(max(first, p.replica.LogStart()), p.replica.HighWatermark())
	}
	return p.replica.HighWatermark()
}

// settle passes the high watermark to the producer state, trims the index of aborted transactions, and
// notes whether the partition has an open transaction.
func (t *Table) settle(p *Partition) {
	p.producers.Settled(p.replica.HighWatermark())
	p.producers.ShrinkAborted(max(p.view.Start(), p.view.Compaction().Clean), cmp.Or(t.cfg.AbortedIndexEntries, defaultAbortedIndexEntries))
	if _, _, ok := p.producers.FirstUnstable(); ok {
		t.maintenance.unstable[p] = true
	}
}

// ProducerStatus describes a producer in a local replica.
func (t *Table) ProducerStatus(topic string, index int32, id record.ProducerID) producer.Status {
	if p, _ := t.find(topic, index); p != nil {
		return p.producers.Status(id)
	}
	return new(producer.State).Status(id)
}

// CheckMarker reports what AppendLocal would do with a marker now.
func (t *Table) CheckMarker(topic string, index int32, b record.Batch) (duplicate bool, err error) {
	p, err := t.local.writable(topic, index)
	if err != nil {
		return false, err
	}
	return p.producers.CheckMarker(producer.Of(b))
}

// appendMarker appends a marker unless it is stale or a duplicate.
func (pw *partitionWriter) appendMarker(p *Partition, b record.Batch, to waiter, at Moment, out *Out) error {
	info, status := producer.Of(b), p.producers.Status(b.ProducerID())
	switch duplicate, err := p.producers.CheckMarker(info); {
	case err != nil:
		return err
	case duplicate:
		assert.Reached("partition: duplicate transaction marker")
		pw.awaitOriginal(p, status.LastMarker, status.LastMarker+1, to, out)
		return nil
	}
	// Decision orders a coordinator's markers for one producer, and is 0 in an administrator's abort. Such
	// a marker takes the values of the last one, so that it does not fence the coordinator.
	if info.Marker.Decision == 0 {
		info.Marker.CoordinatorEpoch, info.Marker.Decision = status.CoordinatorEpoch, status.Decision
	}
	pw.table.verifier.markerAppended(p, info.ID)
	// The leader's clock dates the marker, because retention goes by timestamps.
	pw.append(p, record.NewMarker(info.ID, info.Epoch, info.Marker, appendTime(at)), to, at, out)
	return nil
}

// OldestTransaction returns the age of the oldest open transaction in any local
// replica, as measured within the last second. A restart resets the age.
func (t *Table) OldestTransaction() time.Duration { return t.maintenance.oldestTransaction }

func (m *maintenance) measureTransactions(now clock.Instant) {
	m.oldestTransaction = 0
	for p := range m.unstable { //pawl:unordered the maximum
		if _, began, ok := p.producers.FirstUnstable(); ok && m.table.partition(p.log()) == p {
			m.oldestTransaction = max(m.oldestTransaction, now.Sub(began))
		} else {
			delete(m.unstable, p)
		}
	}
}
