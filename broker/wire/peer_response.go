package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// minResponseBytes is the size of the shortest response, which is only a correlation id.
const minResponseBytes = 4 // bytes

// ResponseSize is like FrameSize, for a response from another node.
func ResponseSize(prefix []byte, max int) (int, error) {
	return frameSize(prefix, minResponseBytes, max)
}

// Correlation returns the correlation id of a response frame without its length prefix.
func Correlation(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame)) }

// DecodeResponse decodes the response to req from a frame without its length prefix, and
// takes ownership of the frame. The result is a kmsg.Response or, for a Fetch, a *Fetched
// with verified batches. An error matches ErrMalformed.
func DecodeResponse(req kmsg.Request, frame []byte) (any, error) {
	assert.That(!OneWay(req), "wire: response to a one-way request")
	resp := req.ResponseKind()
	if err := readResponse(resp, frame); err != nil {
		return nil, err
	}
	if f, ok := resp.(*kmsg.FetchResponse); ok {
		return newFetched(f, len(frame)), nil
	}
	return resp, nil
}

// readResponse reads a response whose version is set.
func readResponse(resp kmsg.Response, frame []byte) error {
	r := newReader(frame)
	r.Int32() // correlation id
	if hasFlexibleHeader(resp) {
		r.skipTags()
	}
	key := kmsg.Key(resp.Key())
	if !r.Ok() {
		return fmt.Errorf("%w: response to %s: header", ErrMalformed, apiName(key))
	}
	if err := resp.ReadFrom(r.Src); err != nil {
		return fmt.Errorf("%w: response to %s: %w", ErrMalformed, apiName(key), err)
	}
	return nil
}

// newFetched splits the records of a Fetch response into batches and verifies them.
func newFetched(resp *kmsg.FetchResponse, size int) *Fetched {
	f := &Fetched{ErrorCode: resp.ErrorCode, SessionID: resp.SessionID, Size: int64(size)}
	_, f.Partial = GetTagBytes(&resp.UnknownTags, tagPartial)
	partitions := 0
	for i := range resp.Topics {
		partitions += len(resp.Topics[i].Partitions)
	}
	f.Partitions = make([]FetchedPartition, 0, partitions)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			f.RecordBytes += int64(len(t.Partitions[j].RecordBatches))
			f.Partitions = append(f.Partitions, newFetchedPartition(t.TopicID, &t.Partitions[j]))
		}
	}
	return f
}

// newFetchedPartition converts one partition of a Fetch response. It keeps the batches up to the first that is
// corrupt or incomplete, and reports that one in Bad.
func newFetchedPartition(topic metadata.TopicID, p *kmsg.FetchResponseTopicPartition) FetchedPartition {
	f := FetchedPartition{
		Topic:         topic,
		Index:         p.Partition,
		Err:           ErrorOf(p.ErrorCode),
		HighWatermark: record.Offset(p.HighWatermark),
		LogStart:      record.Offset(p.LogStartOffset),
		Diverging:     Divergence{record.LeaderEpoch(p.DivergingEpoch.Epoch), record.Offset(p.DivergingEpoch.EndOffset)},
		Leader:        metadata.NodeID(p.CurrentLeader.LeaderID),
		LeaderEpoch:   record.LeaderEpoch(p.CurrentLeader.LeaderEpoch),
	}
	_, f.Held = GetTagBytes(&p.UnknownTags, tagHeld)
	expiredBelow, _ := GetTag(&p.UnknownTags, tagExpiredBelow)
	f.ExpiredBelow = record.Offset(expiredBelow)
	// A pawl leader sends the compaction state of its log in a tagged field that Kafka does not have.
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag != tagCompaction {
			return
		}
		r := kbin.Reader{Src: value}
		f.Compaction.Clean = record.Offset(r.Int64())
		f.Compaction.Purged = record.Offset(r.Int64())
		f.Compaction.Reach = record.Offset(r.Int64())
		if !r.Ok() {
			f.Bad = fmt.Errorf("%w: compaction state of %d bytes", ErrMalformed, len(value))
		}
	})
	// With tiered storage, another such field tells a follower where its empty log must start, because the earlier
	// records are in the object store. The producer state at that offset follows it.
	if value, ok := GetTagBytes(&p.UnknownTags, tagFollowerStart); ok {
		r := kbin.Reader{Src: value}
		f.Start = &FollowerStart{Offset: record.Offset(r.Int64())}
		f.Start.Producers = r.Src
		if !r.Ok() {
			f.Start, f.Bad = nil, fmt.Errorf("%w: starting point of %d bytes", ErrMalformed, len(value))
		}
	}
	for rest := p.RecordBatches; len(rest) > 0 && f.Bad == nil; {
		var b record.Batch
		b, rest, f.Bad = record.Cut(rest) // splits off one batch and checks its CRC
		if f.Bad != nil {
			break
		}
		f.Batches = append(f.Batches, b)
	}
	return f
}
