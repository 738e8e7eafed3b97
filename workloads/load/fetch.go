package load

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file is the raw Fetch driver, which keeps the client's cost low by avoiding a general codec. It
// encodes one request in advance, and patches the correlation id, partition and offset into it for each
// send. It reads responses at fixed positions, and looks only at the batch headers unless Config.Verify is
// set.
//
// A cursor is a read position in one partition. A connection has one cursor for each request in flight, and
// uses them in turn. A cursor that reaches the high watermark returns to offset 0.

// fetchWaitMillis is how long the broker may wait for data. It only applies to an empty partition,
// because a cursor returns to offset 0 at the high watermark.
const fetchWaitMillis = 500

// Fetch reads the topic repeatedly from its start, with one partition per request. The topic must
// already have records.
func Fetch(ctx context.Context, cfg Config) (Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Result{}, err
	}
	return runRaw(ctx, cfg, func(conn *brokerConn, _ int, partitions []int32, earlier int) driver {
		return newFetcher(conn, cfg, partitions, earlier)
	})
}

// fetcher sends the Fetch requests of one connection and reads their responses. A cursor can have only one
// request in flight, because its next offset is known only from the response.
type fetcher struct {
	conn                    *brokerConn
	topic                   string
	verify, once            bool
	frame                   []byte // the encoded request
	partitionPos, offsetPos int    // positions of those fields in frame
	cursors                 []cursor
	sent, received          int    // counts that also serve as correlation ids and select the cursor
	records                 []byte // the batches of the last response
}

// cursor is a read position in a partition.
type cursor struct {
	partition int32
	offset    int64
	wrapped   bool // it has reached the high watermark and returned to offset 0
}

// fetchRequest returns a consumer's request for one partition, without a fetch session.
func fetchRequest(cfg Config, partition int32, offset int64) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.Version = fetchVersion
	request.ReplicaID = -1
	request.MaxWaitMillis = fetchWaitMillis
	request.MinBytes = 1
	request.MaxBytes = max(cfg.FetchBytes, 50<<20)
	request.SessionEpoch = -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = cfg.Topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = cfg.FetchBytes
	p.CurrentLeaderEpoch, p.LogStartOffset = -1, -1
	topic.Partitions = append(topic.Partitions, p)
	request.Topics = append(request.Topics, topic)
	return request
}

// newFetcher returns the fetcher of a connection whose broker leads the given partitions. Those are
// assigned round-robin to the cursors of that broker's connections. connIndex is this one's index among them.
//
// To find the position of a field in the encoded request, it encodes the request again with that field set
// to -1, and looks for the first byte that differs.
func newFetcher(conn *brokerConn, cfg Config, partitions []int32, connIndex int) *fetcher {
	frame := formatter.AppendRequest(nil, fetchRequest(cfg, 0, 0), 0)
	f := &fetcher{
		conn: conn, topic: cfg.Topic, verify: cfg.Verify, once: cfg.Once, frame: frame,
		partitionPos: firstDifference(frame, formatter.AppendRequest(nil, fetchRequest(cfg, -1, 0), 0)),
		offsetPos:    firstDifference(frame, formatter.AppendRequest(nil, fetchRequest(cfg, 0, -1), 0)),
	}
	for i := range cfg.Depth {
		f.cursors = append(f.cursors, cursor{partition: partitions[(connIndex*cfg.Depth+i)%len(partitions)]})
	}
	return f
}

// send appends a request for the next cursor to buf. With once, it returns errFinished when that cursor has
// read its whole partition.
func (f *fetcher) send(buf []byte) ([]byte, error) {
	c := f.cursors[f.sent%len(f.cursors)]
	if f.once && c.wrapped {
		return buf, errFinished
	}
	f.sent++
	binary.BigEndian.PutUint32(f.frame[correlationIDPos:], uint32(f.sent))
	binary.BigEndian.PutUint32(f.frame[f.partitionPos:], uint32(c.partition))
	binary.BigEndian.PutUint64(f.frame[f.offsetPos:], uint64(c.offset))
	return append(buf, f.frame...), nil
}

// receive reads the response to the oldest request, advances its cursor past the complete batches, and
// returns their record count and size. A cursor that reaches the high watermark starts again at offset 0.
func (f *fetcher) receive() (records, bytes int64, err error) {
	c := &f.cursors[f.received%len(f.cursors)]
	f.received++
	highWatermark, err := f.readResponse(int32(f.received), c)
	if err != nil {
		return 0, 0, err
	}
	for rest := f.records; len(rest) >= batchHeaderBytes; {
		// A batch's length field counts only the bytes after its own four.
		size := int64(int32(binary.BigEndian.Uint32(rest[batchLengthPos:]))) + batchLengthPos + 4
		if size < batchHeaderBytes {
			return 0, 0, fmt.Errorf("%w: batch of %d bytes", ErrBadResponse, size)
		}
		if size > int64(len(rest)) {
			break // a last batch may be truncated
		}
		batch := rest[:size]
		rest = rest[size:]
		base := int64(binary.BigEndian.Uint64(batch))
		next := base + int64(int32(binary.BigEndian.Uint32(batch[lastOffsetDeltaPos:]))) + 1
		if f.verify {
			if err := verifyBatch(batch, base, next, *c); err != nil {
				return 0, 0, err
			}
		}
		// The first batch may start before the requested offset.
		records += next - max(base, c.offset)
		bytes += size
		c.offset = next
	}
	if c.offset >= highWatermark {
		c.offset, c.wrapped = 0, true
	}
	return records, bytes, nil
}

// readResponse reads one response and leaves its record batches in f.records. It decodes the response in place to
// keep the client cheap, and so relies on the layout of version 11 with one topic and one partition.
func (f *fetcher) readResponse(correlation int32, c *cursor) (highWatermark int64, err error) {
	// prefixBytes covers the size, correlation id, throttle time, error code, session id and topic count.
	// fixedBytes adds the topic name, partition count, partition, error code, high watermark, last stable
	// offset, log start offset and number of aborted transactions. tailBytes follows the aborted
	// transactions, and covers the preferred read replica and the length of the records.
	const prefixBytes = 4 + 4 + 4 + 2 + 4 + 4
	const abortedTxnBytes, tailBytes = 16, 4 + 4
	fixedBytes := prefixBytes + 2 + len(f.topic) + 4 + 4 + 2 + 8 + 8 + 8 + 4

	head, err := f.conn.reader.Peek(prefixBytes)
	if err != nil {
		return 0, err
	}
	size := int(int32(binary.BigEndian.Uint32(head)))
	if got := int32(binary.BigEndian.Uint32(head[4:])); got != correlation {
		return 0, fmt.Errorf("%w: correlation id %d, want %d", ErrBadResponse, got, correlation)
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(head[12:]))); err != nil {
		return 0, fmt.Errorf("fetch: %w", err)
	}

	// size excludes its own 4 bytes.
	if size+4 < fixedBytes+tailBytes {
		return 0, fmt.Errorf("%w: frame of %d bytes, want %d or more", ErrBadResponse, size+4, fixedBytes+tailBytes)
	}
	if head, err = f.conn.reader.Peek(fixedBytes); err != nil {
		return 0, err
	}
	// The error code and the high watermark follow the partition index.
	partitionPos := prefixBytes + 2 + len(f.topic) + 4
	if partition := int32(binary.BigEndian.Uint32(head[partitionPos:])); partition != c.partition {
		return 0, fmt.Errorf("%w: partition %d, want %d", ErrBadResponse, partition, c.partition)
	}
	if err := kerr.ErrorForCode(int16(binary.BigEndian.Uint16(head[partitionPos+4:]))); err != nil {
		return 0, fmt.Errorf("fetch %s partition %d at offset %d: %w", f.topic, c.partition, c.offset, err)
	}
	highWatermark = int64(binary.BigEndian.Uint64(head[partitionPos+6:]))

	// Skip the aborted transactions. A null list has the length -1.
	aborted := int(max(int32(binary.BigEndian.Uint32(head[fixedBytes-4:])), 0))
	f.conn.reader.Discard(fixedBytes + abortedTxnBytes*aborted)
	tail, err := f.conn.reader.Peek(tailBytes)
	if err != nil {
		return 0, err
	}
	length := max(int(int32(binary.BigEndian.Uint32(tail[4:]))), 0)
	f.conn.reader.Discard(tailBytes)
	if want := fixedBytes + abortedTxnBytes*aborted + tailBytes + length; size+4 != want {
		return 0, fmt.Errorf("%w: frame of %d bytes, want %d", ErrBadResponse, size+4, want)
	}
	if cap(f.records) < length {
		f.records = make([]byte, length)
	}
	f.records = f.records[:length]
	_, err = io.ReadFull(f.conn.reader, f.records)
	return highWatermark, err
}

// verifyBatch checks the CRC of a batch with the offsets [base, next), and that it contains the cursor's
// offset.
func verifyBatch(batch []byte, base, next int64, c cursor) error {
	if got, want := crc32.Checksum(batch[attributesPos:], castagnoli), binary.BigEndian.Uint32(batch[crcPos:]); got != want {
		return fmt.Errorf("%w: partition %d offset %d: crc %#08x, header says %#08x", ErrBadResponse, c.partition, base, got, want)
	}
	if c.offset < base || c.offset >= next {
		return fmt.Errorf("%w: partition %d: batch [%d,%d) at offset %d", ErrBadResponse, c.partition, base, next, c.offset)
	}
	return nil
}
