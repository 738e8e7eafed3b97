package load

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxCoalescedBytes is the size in bytes up to which requests are copied into one buffer and written together.
// Larger ones are written directly.
const maxCoalescedBytes = 64 << 10

// timestampInterval is how often a producer gives its batch the current time. That takes a new CRC.
const timestampInterval = 50 * time.Millisecond

// Produce generates and measures produce load. Every request carries the same pre-encoded batch, to the partitions in
// round-robin order.
func Produce(ctx context.Context, cfg Config) (Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return Result{}, err
	}
	if cfg.Acks == 0 {
		return Result{}, fmt.Errorf("%w: acks=0 has no responses to measure", ErrConfig)
	}
	batch := encodeBatch(cfg.Records, cfg.RecordSize, time.Now().UnixMilli())
	switch {
	case cfg.LZ4 && cfg.Zstd:
		err = fmt.Errorf("%w: both LZ4 and Zstd", ErrConfig)
	case cfg.LZ4:
		batch, err = encodeLZ4Batch(cfg.Records, cfg.RecordSize, time.Now().UnixMilli())
	case cfg.Zstd:
		batch, err = encodeZstdBatch(cfg.Records, cfg.RecordSize, time.Now().UnixMilli())
	}
	if err != nil {
		return Result{}, err
	}
	return runRaw(ctx, cfg, func(conn *brokerConn, connIndex int, partitions []int32, _ int) driver {
		return newProducer(conn, cfg, batch, newRoundRobin(partitions, connIndex, cfg.Connections))
	})
}

// producer implements driver: it generates the Produce requests of one connection and reads their responses. runRaw
// calls send and receive so as to keep Config.Depth requests in flight.
type producer struct {
	conn           *brokerConn
	roundRobin     roundRobin
	frame          []byte    // one request; only correlation id, partition and timestamps change
	batch          []byte    // within frame
	stampedAt      time.Time // the batch's timestamp
	partitionPos   int       // position of the partition in frame
	errorCodePos   int       // position of the error code in a response
	lastResponseID int32     // correlation id of the last response
	records        int64     // records per request
	bytes          int64     // bytes of record values per request
}

func produceRequest(cfg Config, batch []byte, partition int32) *kmsg.ProduceRequest {
	request := kmsg.NewPtrProduceRequest()
	request.Version = produceVersion
	request.Acks = cfg.Acks
	request.TimeoutMillis = 30_000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = cfg.Topic
	data := kmsg.NewProduceRequestTopicPartition()
	data.Partition = partition
	data.Records = batch
	topic.Partitions = append(topic.Partitions, data)
	request.Topics = append(request.Topics, topic)
	return request
}

func newProducer(conn *brokerConn, cfg Config, batch []byte, roundRobin roundRobin) *producer {
	frame := formatter.AppendRequest(nil, produceRequest(cfg, batch, 0), 0)
	// other differs from frame only in the partition, which locates that field.
	other := formatter.AppendRequest(nil, produceRequest(cfg, batch, -1), 0)
	batchPos := bytes.Index(frame, batch[:batchHeaderBytes])
	return &producer{
		conn:           conn,
		roundRobin:     roundRobin,
		frame:          frame,
		batch:          frame[batchPos:][:len(batch)],
		stampedAt:      time.Now(),
		lastResponseID: conn.correlationID,
		partitionPos:   firstDifference(frame, other),
		// The error code follows the header's tagged fields, the topic count, the name with its
		// length, the partition count and the partition.
		errorCodePos: 1 + 1 + 1 + len(cfg.Topic) + 1 + 4,
		records:      int64(cfg.Records),
		bytes:        int64(cfg.Records) * int64(cfg.RecordSize),
	}
}

// firstDifference returns the index of the first byte in which a and b differ. Applied to two
// encodings of a request, with a field set to 0 and to -1, it locates that field.
func firstDifference(a, b []byte) int {
	i := 0
	for i < len(a) && a[i] == b[i] {
		i++
	}
	return i
}

// send patches the next correlation id and partition into the request. It appends a small request to buf,
// which the caller writes, and writes a large one itself.
func (p *producer) send(buf []byte) ([]byte, error) {
	p.conn.correlationID++
	binary.BigEndian.PutUint32(p.frame[correlationIDPos:], uint32(p.conn.correlationID))
	binary.BigEndian.PutUint32(p.frame[p.partitionPos:], uint32(p.roundRobin.next()))
	if time.Since(p.stampedAt) >= timestampInterval {
		p.stampedAt = time.Now()
		setTimestamp(p.batch, p.stampedAt.UnixMilli())
	}
	if len(p.frame) <= maxCoalescedBytes {
		return append(buf, p.frame...), nil
	}
	_, err := p.conn.sock.Write(p.frame)
	return buf, err
}

// receive reads the next response. On success it looks only at the two bytes of the error code, without
// decoding the rest.
func (p *producer) receive() (records, bytes int64, err error) {
	p.lastResponseID++
	frame, err := p.conn.readResponse(p.lastResponseID)
	if err != nil {
		return 0, 0, err
	}
	if len(frame) < p.errorCodePos+2 || frame[p.errorCodePos] != 0 || frame[p.errorCodePos+1] != 0 {
		return 0, 0, p.responseError(frame)
	}
	return p.records, p.bytes, nil
}

// responseError decodes an unsuccessful response and returns its error.
func (p *producer) responseError(frame []byte) error {
	response := kmsg.NewPtrProduceResponse()
	response.Version = produceVersion
	r := kbin.Reader{Src: frame}
	kmsg.SkipTags(&r)
	if err := response.ReadFrom(r.Src); err != nil {
		return fmt.Errorf("%w to produce: %w", ErrBadResponse, err)
	}
	for _, t := range response.Topics {
		for _, data := range t.Partitions {
			if err := kerr.ErrorForCode(data.ErrorCode); err != nil {
				return fmt.Errorf("produce to %s partition %d: %w", t.Topic, data.Partition, err)
			}
		}
	}
	return fmt.Errorf("%w to produce: %d bytes", ErrBadResponse, len(frame))
}
