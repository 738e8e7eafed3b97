package codec

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math"
	"sync"

	"github.com/pawlbroker/pawl/storage/record"
)

// Errors for batches that a producer may not send, in addition to record.ErrInvalid. None
// is retriable.
var (
	// ErrControl means that a client sent a control batch. Kafka: INVALID_RECORD.
	ErrControl = errors.New("control batch from a client")
	// ErrProducer means that the producer id, epoch, sequence and transactional flag are
	// inconsistent. Kafka: INVALID_RECORD.
	ErrProducer = errors.New("invalid producer id, epoch or sequence")
	// ErrTimestampType means that a client set the LogAppendTime flag, which only the broker
	// may set. Kafka: INVALID_TIMESTAMP.
	ErrTimestampType = errors.New("log append time from a client")
)

// maxConcurrentBytes is the decompressed size up to which batches are validated concurrently.
// Larger batches hold oversizedMu, so that peak memory is not maxBytes times the number of
// processors.
const maxConcurrentBytes = 8 << 20

var oversizedMu sync.Mutex

// Validate validates a produced batch that record.Cut has accepted. It returns the sizes of the records, and a summary
// for the checks against the topic's configuration. It is stricter than Decompress: it rejects
// compressed data that the Java consumer or librdkafka cannot read.
//
// If the header's max timestamp differs from that of the records, Validate corrects it in
// place, as Kafka does, because kafkajs and older sarama get it wrong. The epoch and
// sequence of a batch without a producer id are ignored; sarama and kafkajs send 0.
//
// The errors are ErrUnknownCodec, ErrTooLarge (if the records exceed maxBytes, whether
// compressed or not), ErrControl, ErrProducer, ErrTimestampType and record.ErrInvalid. An
// uncompressed batch is checked without copying or allocating.
func Validate(b record.Batch, maxBytes int) (facts record.Facts, sizes record.Sizes, err error) {
	if err = checkHeader(b); err != nil {
		return facts, sizes, err
	}
	measure := func(payload []byte) (err error) {
		facts, sizes, err = record.Measure(payload, b.Count(), b.BaseTimestamp())
		return err
	}
	// decompressPortable also rejects data that some clients cannot read.
	if err := withUntrustedPayload(decompressPortable, b, maxBytes, measure); err != nil {
		return record.Facts{}, record.Sizes{}, err
	}
	if b.MaxTimestamp() != facts.MaxTimestamp {
		b.SetMaxTimestamp(facts.MaxTimestamp)
	}
	return facts, sizes, nil
}

// withUntrustedPayload is like withPayload, but decompresses more than maxConcurrentBytes only while it holds
// oversizedMu. The decompressed size is not known beforehand, so it tries with that limit first, and repeats under the
// lock if the limit is exceeded.
func withUntrustedPayload(decode decompressFunc, b record.Batch, maxBytes int, use func([]byte) error) error {
	err := withPayload(decode, b, min(maxBytes, maxConcurrentBytes), use)
	if maxBytes > maxConcurrentBytes && errors.Is(err, ErrTooLarge) {
		oversizedMu.Lock()
		defer oversizedMu.Unlock()
		err = withPayload(decode, b, maxBytes, use)
	}
	return err
}

// CheckRestored validates a batch from a backup, which record.Cut has accepted. Unlike a produced batch, it may lack
// records that compaction has removed, and have a log append time or a delete horizon. It may also be a gap: a batch
// that covers a range of offsets and has no records. It must have no producer.
//
// Like Validate, it corrects the header's max timestamp in place, since the source of a cluster link may have stored any.
func CheckRestored(b record.Batch, maxBytes int) error {
	switch {
	case b.Control() || b.Transactional() || b.ProducerID() != record.NoProducer:
		return fmt.Errorf("%w: restored batch of producer %d", ErrProducer, b.ProducerID())
	case b.LastOffsetDelta() == math.MaxInt32:
		return fmt.Errorf("%w: last offset delta %d", record.ErrInvalid, b.LastOffsetDelta())
	case b.Count() == 0 && !bytes.Equal(b, record.Gap(b.BaseOffset(), b.NextOffset(), b.LeaderEpoch())):
		return fmt.Errorf("%w: a batch without records must be a gap", record.ErrInvalid)
	case b.Count() == 0:
		return nil
	}
	maxTimestamp := record.NoTimestamp
	err := withUntrustedPayload(decompress, b, maxBytes, func(payload []byte) error {
		return record.Walk(payload, b.Count(), func(r record.Record) error {
			if r.OffsetDelta > b.LastOffsetDelta() {
				return fmt.Errorf("%w: offset delta %d, last offset delta %d", record.ErrInvalid, r.OffsetDelta, b.LastOffsetDelta())
			}
			maxTimestamp = max(maxTimestamp, b.BaseTimestamp()+record.Timestamp(r.TimestampDelta))
			return nil
		})
	})
	if err == nil && !b.LogAppendTime() && b.MaxTimestamp() != maxTimestamp {
		b.SetMaxTimestamp(maxTimestamp)
	}
	return err
}

func checkHeader(b record.Batch) error {
	count, lastDelta := b.Count(), b.LastOffsetDelta()
	switch {
	case count <= 0:
		return fmt.Errorf("%w: count %d", record.ErrInvalid, count)
	case int64(lastDelta)+1 != int64(count):
		return fmt.Errorf("%w: last offset delta %d for %d records", record.ErrInvalid, lastDelta, count)
	case b.BaseOffset() != 0:
		return fmt.Errorf("%w: base offset %d from a client", record.ErrInvalid, b.BaseOffset())
	case b.Control():
		return ErrControl
	case b.LogAppendTime():
		return ErrTimestampType
	case b.DeleteHorizon():
		return fmt.Errorf("%w: delete horizon from a client", record.ErrInvalid)
	}
	id, epoch, sequence := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	switch {
	case id < record.NoProducer:
		return fmt.Errorf("%w: producer id %d", ErrProducer, id)
	case id == record.NoProducer && b.Transactional():
		return fmt.Errorf("%w: transactional without a producer id", ErrProducer)
	case id != record.NoProducer && epoch < 0:
		return fmt.Errorf("%w: producer %d with epoch %d", ErrProducer, id, epoch)
	case id != record.NoProducer && sequence < 0:
		return fmt.Errorf("%w: producer %d with sequence %d", ErrProducer, id, sequence)
	}
	return nil
}

// maxPooledBytes is the capacity of the largest buffer that is returned to the pool.
const maxPooledBytes = 4 << 20

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// WithPayload calls use with b's decompressed records, which are valid until use
// returns.
func WithPayload(b record.Batch, maxBytes int, use func([]byte) error) error {
	return withPayload(decompress, b, maxBytes, use)
}

// A decompressFunc decompresses src into dst, or into a larger buffer.
type decompressFunc func(id int8, dst, src []byte, maxBytes int) ([]byte, error)

func withPayload(decode decompressFunc, b record.Batch, maxBytes int, use func([]byte) error) error {
	if b.Codec() == None {
		payload, err := decode(None, nil, b.Payload(), maxBytes)
		if err != nil {
			return err
		}
		return use(payload)
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	payload, err := decode(b.Codec(), *buffer, b.Payload(), maxBytes)
	if err != nil {
		return err
	}
	retainGrown(buffer, payload)
	return use(payload)
}

// retainGrown replaces a pooled buffer with its grown version, up to maxPooledBytes.
func retainGrown(buffer *[]byte, grown []byte) {
	if c := cap(grown); c > cap(*buffer) && c <= maxPooledBytes {
		*buffer = grown[:0]
	}
}

// Entry is a record with its absolute offset and timestamp.
type Entry struct {
	Offset    record.Offset
	Timestamp record.Timestamp // the batch's under LogAppendTime, otherwise the record's
	record.Record
}

// Records iterates in offset order over the records of b, which record.Cut must have
// accepted. The offsets may have gaps. An error ends the iteration: ErrUnknownCodec,
// ErrTooLarge or record.ErrInvalid. The entries remain valid afterwards. They alias b, or
// one shared buffer if b is compressed.
func Records(b record.Batch, maxBytes int) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		payload, err := Decompress(b.Codec(), b.Payload(), maxBytes)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		err = record.Walk(payload, b.Count(), func(r record.Record) error {
			if r.OffsetDelta > b.LastOffsetDelta() {
				return fmt.Errorf("%w: offset delta %d, last is %d", record.ErrInvalid, r.OffsetDelta, b.LastOffsetDelta())
			}
			e := Entry{Offset: b.BaseOffset() + record.Offset(r.OffsetDelta), Timestamp: b.MaxTimestamp(), Record: r}
			if !b.LogAppendTime() {
				e.Timestamp = b.BaseTimestamp() + record.Timestamp(r.TimestampDelta)
			}
			if !yield(e, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && err != errStopped {
			yield(Entry{}, err)
		}
	}
}

var errStopped = errors.New("stopped by the caller")
