package logcopy

import (
	"bytes"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Queue holds the batches that are to be appended to one log. They cover the offsets [Base, Next) without holes.
type Queue struct {
	Base, Next record.Offset
	batches    [][]byte
	bytes      int
}

// NewQueue returns an empty queue for a log that ends at end.
func NewQueue(end record.Offset) Queue { return Queue{Base: end, Next: end} }

// Add takes ownership of a committed batch that begins at or after q.Next. The batch loses its producer, because the
// destination gives the same ids to other producers.
func (q *Queue) Add(b record.Batch) {
	q.SkipTo(b.BaseOffset())
	if b.ProducerID() != record.NoProducer {
		b.ClearProducer()
	}
	q.push(b)
}

// SkipTo adds gap batches up to an offset, which must be at most backupwire.MaxOffset.
func (q *Queue) SkipTo(offset record.Offset) {
	for q.Next < offset {
		q.push(record.Gap(q.Next, min(offset, q.Next+backupwire.MaxRestoreOffsets), record.NoEpoch))
	}
}

func (q *Queue) push(b record.Batch) {
	q.batches, q.Next = append(q.batches, b), b.NextOffset()
	q.bytes += len(b)
}

// Empty reports whether the queue has no batches.
func (q *Queue) Empty() bool { return len(q.batches) == 0 }

// Overflows reports whether Take would leave batches behind.
func (q *Queue) Overflows(maxBytes int) bool {
	return !fits(len(q.batches), q.bytes, q.Next-q.Base, maxBytes)
}

func fits(batches, size int, offsets record.Offset, maxBytes int) bool {
	return batches <= 1 || size <= maxBytes && batches <= backupwire.MaxRestoreBatches && offsets <= backupwire.MaxRestoreOffsets
}

// Take removes as many batches as one append may have, and returns a copy of them. The first may exceed maxBytes.
func (q *Queue) Take(maxBytes int) []byte {
	n, size, base := 0, 0, q.Base
	for _, b := range q.batches {
		next := record.Batch(b).NextOffset()
		if !fits(n+1, size+len(b), next-base, maxBytes) {
			break
		}
		n, size, q.Base = n+1, size+len(b), next
	}
	records := bytes.Join(q.batches[:n], nil)
	clear(q.batches[:n]) // each batch keeps a whole response in memory
	q.batches, q.bytes = q.batches[n:], q.bytes-size
	return records
}

// ClearDeleteHorizon makes the retention of a batch's tombstones (KIP-534) begin again at its next compaction. The
// records keep their timestamps.
func ClearDeleteHorizon(b record.Batch) {
	const lowAttributesAt, deleteHorizonBit = 22, 1 << 6
	if b.DeleteHorizon() {
		b[lowAttributesAt] &^= deleteHorizonBit
		b.SetMaxTimestamp(b.MaxTimestamp()) // updates the CRC
	}
}
