package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// An AbortFilter finds the aborted batches of one Fetch response as consumers do (KIP-98): a listed transaction covers its
// producer's transactional batches from its first offset to the next abort marker.
type AbortFilter struct {
	upcoming []kmsg.FetchResponseTopicPartitionAbortedTransaction
	aborting map[record.ProducerID]bool
}

// NewAbortFilter returns the filter for a list of transactions that is sorted by first offset.
func NewAbortFilter(aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction) *AbortFilter {
	return &AbortFilter{upcoming: aborted, aborting: map[record.ProducerID]bool{}}
}

// Drops reports whether b is aborted. It must be called for every batch, in order.
func (f *AbortFilter) Drops(b record.Batch) bool {
	for len(f.upcoming) > 0 && f.upcoming[0].FirstOffset < int64(b.NextOffset()) {
		f.aborting[record.ProducerID(f.upcoming[0].ProducerID)] = true
		f.upcoming = f.upcoming[1:]
	}
	if marker, ok := b.Marker(); ok && !marker.Commit {
		delete(f.aborting, b.ProducerID())
	}
	return b.Transactional() && f.aborting[b.ProducerID()]
}
