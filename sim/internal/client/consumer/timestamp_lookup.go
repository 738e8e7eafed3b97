package consumer

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// timestampIndex holds the timestamps of the records read from a partition, indexed by offset. That works because no
// records are ever deleted from this partition.
type timestampIndex []record.Timestamp

// add adds a batch, unless it was read before.
func (index *timestampIndex) add(b record.Batch) error {
	if b.BaseOffset() != record.Offset(len(*index)) {
		return nil
	}
	payload, err := codec.Decompress(b.Codec(), b.Payload(), math.MaxInt32)
	if err != nil {
		return err
	}
	return record.Walk(payload, b.Count(), func(r record.Record) error {
		*index = append(*index, b.BaseTimestamp()+record.Timestamp(r.TimestampDelta))
		return nil
	})
}

// lookupResult is the result of a lookup. Both fields are -1 if no record matches.
type lookupResult struct {
	offset int64
	time   record.Timestamp
}

// lookUp returns the expected result of a lookup among the records read: the first one with a timestamp of at
// least target or, for kafka.MaxTimestamp, the first one with the greatest timestamp.
func (index timestampIndex) lookUp(target record.Timestamp) lookupResult {
	found := lookupResult{-1, -1}
	for offset, t := range index {
		isBetter := found.offset < 0 && t >= target
		if target == kafka.MaxTimestamp {
			isBetter = t > found.time
		}
		if isBetter {
			found = lookupResult{int64(offset), t}
		}
	}
	return found
}

// isAcceptable reports whether got is an acceptable result of a lookup: the expected record, or a
// better match among the records that the consumer has not read yet.
func (index timestampIndex) isAcceptable(target record.Timestamp, got lookupResult) bool {
	want := index.lookUp(target)
	unread := got.offset >= int64(len(index)) && got.time >= target
	// An unread record is acceptable if no record read matches, or if it has a new greatest timestamp.
	newGreatest := target == kafka.MaxTimestamp && got.time > want.time
	return got == want || unread && (want.offset < 0 || newGreatest)
}

// lookUpTimestamp looks up a timestamp, or the greatest one, in the last partition with ListOffsets. It
// checks the result against the records read so far.
func (t *Tail) lookUpTimestamp() {
	known := t.timestamps
	target := record.Timestamp(kafka.MaxTimestamp)
	if n := len(known); n > 0 && t.rng.IntN(4) > 0 {
		target = max(0, known[t.rng.IntN(n)]+record.Timestamp(t.rng.IntN(2))) // negative targets are sentinels
	}
	lastPartition := len(t.positions) - 1
	t.listOffsets(lastPartition, target, func(p *kmsg.ListOffsetsResponseTopicPartition) {
		t.Sought++ // counts the completed lookups
		got := lookupResult{offset: p.Offset, time: record.Timestamp(p.Timestamp)}
		if !known.isAcceptable(target, got) {
			t.watcher.Missed(t.partition(lastPartition), fmt.Sprintf("time %d is at %+v, want %+v; %d records are known",
				target, got, known.lookUp(target), len(known)))
		}
	})
}
