// Package aborted finds the batches of a fetch response that a consumer must not see.
package aborted

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

type transaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// Filter identifies the markers and aborted batches of one fetch response (KIP-98).
type Filter struct {
	upcoming []transaction              // not reached yet, sorted by first offset
	active   map[record.ProducerID]bool // producers inside an aborted transaction, until its marker
}

// NewFilter returns the filter for the aborted transactions of a response, which it sorts.
func NewFilter(aborted []transaction) *Filter {
	slices.SortStableFunc(aborted, func(a, b transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return &Filter{upcoming: aborted, active: map[record.ProducerID]bool{}}
}

// ShouldSkip reports whether b is a transaction marker or belongs to an aborted transaction. It must be
// called for every batch, in order.
func (f *Filter) ShouldSkip(b record.Batch) bool {
	for len(f.upcoming) > 0 && f.upcoming[0].FirstOffset <= int64(b.LastOffset()) {
		f.active[record.ProducerID(f.upcoming[0].ProducerID)] = true
		f.upcoming = f.upcoming[1:]
	}
	if b.Control() {
		delete(f.active, b.ProducerID())
		return true
	}
	return b.Transactional() && f.active[b.ProducerID()]
}
