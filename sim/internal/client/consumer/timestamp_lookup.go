package consumer

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// times holds the timestamps of the records read from a partition, indexed by offset. That works because no
// records are ever deleted from this partition.
type times []record.Timestamp

// read adds a batch, unless it was read before.
func (s *times) read(b record.Batch) error {
	if b.BaseOffset() != record.Offset(len(*s)) {
		return nil
	}
	payload := b.Payload()
	if b.Codec() != 0 {
		var err error
		if payload, err = codec.Decompress(b.Codec(), payload, 1<<24); err != nil {
			return err
		}
	}
	return record.Walk(payload, b.Count(), func(r record.Record) error {
		*s = append(*s, b.BaseTimestamp()+record.Timestamp(r.TimestampDelta))
		return nil
	})
}

// place is the result of a lookup. Both fields are -1 if no record matches.
type place struct {
	offset int64
	time   record.Timestamp
}

// first returns the expected result of a lookup among the records read: the first one with a timestamp of at
// least at or, for kafka.Greatest, the first one with the greatest timestamp.
func (s times) first(at record.Timestamp) place {
	found := place{-1, -1}
	for offset, t := range s {
		if at == kafka.Greatest && t > found.time || at != kafka.Greatest && found.offset < 0 && t >= at {
			found = place{int64(offset), t}
		}
	}
	return found
}

// allow reports whether got is an acceptable result of a lookup: the expected record, or a
// better match among the records that the consumer has not read yet.
func (s times) allow(at record.Timestamp, got place) bool {
	want := s.first(at)
	unread := got.offset >= int64(len(s)) && got.time >= at
	// An unread record is acceptable if no record read matches, or if it has a new greatest timestamp.
	return got == want || unread && (want.offset < 0 || at == kafka.Greatest && got.time > want.time)
}

// seek looks up a timestamp, or the greatest one, in the last partition with ListOffsets. It
// checks the result against the records read so far.
func (t *Tail) seek() {
	known, at := t.times, record.Timestamp(kafka.Greatest)
	if n := len(known); n > 0 && t.rng.IntN(4) > 0 {
		at = known[t.rng.IntN(n)] + record.Timestamp(t.rng.IntN(2))
	}
	last := len(t.next) - 1
	t.list(last, at, func(p *kmsg.ListOffsetsResponseTopicPartition) {
		t.Sought++
		if got := (place{p.Offset, record.Timestamp(p.Timestamp)}); !known.allow(at, got) {
			t.watch.Missed(t.part(last), fmt.Sprintf("time %d is at %+v, want %+v; %d records are known", at, got, known.first(at), len(known)))
		}
	})
}
