// Package consumer is a simulated consumer without a group.
package consumer

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

var errDeleted = errors.New("deleted before the fetch was sent")

// Tail consumes all partitions of a topic with one fetch at a time, and sometimes rewinds. It also requests
// metadata and looks up timestamps in the last partition. It starts one such operation per turn, which is a
// time at which the run's schedule lets it act. What it reads is checked by the Watcher, and is not part of
// the history that is checked for linearizability.
type Tail struct {
	cluster        *kafka.Cluster
	watcher        kafka.Watcher
	cfg            kafka.Config
	turns          *schedule.Turns
	rng            *rand.Rand // random stream of the current turn (scheduled action)
	topic          string
	positions      []record.Offset // the next offset to fetch, by partition
	highWatermarks []record.Offset // as last reported, or -1
	knownStarts    []record.Offset // log start offsets that clients had seen when the last fetch was sent
	knownEnds      []record.Offset // log end offsets that clients had seen by then; -1 if a follower may respond
	lastBatches    []lastBatch     // by partition
	fetcher        *kafka.Fetcher
	outOfRange     []bool // by partition: the position is out of range and must be reset
	retired        bool
	catchingUp     bool           // see StopRewinding
	responseBytes  int            // of the records that a partition last returned
	timestamps     timestampIndex // of the records read from the last partition

	isolation int8 // the topic has no transactions, so both levels read the same

	// Sought counts completed timestamp lookups.
	Sought int64
}

// NewTail starts a consumer.
func NewTail(c *kafka.Cluster, turns *schedule.Turns, topic string, partitions int,
	watcher kafka.Watcher, cfg kafka.Config) *Tail {
	t := &Tail{
		cluster: c, watcher: watcher, cfg: cfg, turns: turns, rng: turns.Random(), topic: topic,
		positions:      make([]record.Offset, partitions),
		highWatermarks: make([]record.Offset, partitions),
		knownStarts:    make([]record.Offset, partitions),
		knownEnds:      make([]record.Offset, partitions),
		outOfRange:     make([]bool, partitions),
		lastBatches:    make([]lastBatch, partitions),
		fetcher:        kafka.NewFetcher(c, topic),
	}
	t.isolation = int8(t.rng.IntN(2))
	t.ClearHighWatermarks()
	turns.Schedule(cfg.MaxPause, t, 0)
	return t
}

// ClearHighWatermarks discards the known high watermarks, so that ReachedEnd needs new ones.
func (t *Tail) ClearHighWatermarks() {
	for i := range t.highWatermarks {
		t.highWatermarks[i] = -1
	}
}

// StopRewinding makes the consumer read to the end as fast as it can. It no longer rewinds, and fetches only
// from leaders, through fetch sessions and with large size limits.
func (t *Tail) StopRewinding() { t.catchingUp = true }

// Retire makes the consumer send no more requests.
func (t *Tail) Retire() { t.retired = true }

// ReachedEnd reports whether a partition is read to its end.
func (t *Tail) ReachedEnd(partition int) bool {
	return t.highWatermarks[partition] >= 0 && t.positions[partition] >= t.highWatermarks[partition]
}

// SessionsEstablished reports whether the fetch sessions with all leaders are established.
func (t *Tail) SessionsEstablished() bool {
	for i := range t.positions {
		if leader := t.cluster.Leader(t.partition(i)); leader < 0 || !t.fetcher.Established(leader) {
			return false
		}
	}
	return true
}

// TotalPosition returns the sum of the positions.
func (t *Tail) TotalPosition() (n int64) {
	for _, next := range t.positions {
		n += int64(next)
	}
	return n
}

// HandleEvent runs one turn. The operation's callback schedules the next. It implements kernel.Handler.
func (t *Tail) HandleEvent(kernel.EventType, uint64) {
	if t.retired {
		return
	}
	t.rng = t.turns.Begin()
	switch {
	case slices.Contains(t.outOfRange, true):
		t.turns.Describe("list the log start offset")
		t.resetPosition(slices.Index(t.outOfRange, true))
	case t.rng.IntN(20) == 0:
		t.turns.Describe("metadata")
		t.requestMetadata()
	case t.rng.IntN(10) == 0:
		t.turns.Describe("look up a time")
		t.lookUpTimestamp()
	default:
		t.turns.Describe("read all")
		t.fetch()
	}
}

func (t *Tail) scheduleTurn() {
	if t.catchingUp {
		t.turns.Schedule(5*time.Millisecond, t, 0)
		return
	}
	t.turns.Schedule(kernel.Between(t.rng, 5*time.Millisecond, t.cfg.MaxPause+60*time.Millisecond), t, 0)
}

// fetch sends one Fetch with random limits. It sometimes rewinds first, uses a fetch session, or
// reads from a follower (KIP-392).
func (t *Tail) fetch() {
	if !t.catchingUp && t.rng.IntN(10) == 0 {
		i := t.rng.IntN(len(t.positions))
		t.positions[i] = record.Offset(t.rng.Int64N(int64(t.positions[i]) + 1))
	}
	req := t.drawFetchRequest()
	useSession := t.rng.IntN(2) == 1 || t.catchingUp
	first := t.rng.IntN(len(t.positions)) // the first partition of the request varies, so that none starves
	leader := t.cluster.Leader(t.partition(first))
	if leader < 0 {
		t.cluster.LookUpLeader(t.partition(first)) // for a later turn
		t.scheduleTurn()
		return
	}

	node := leader
	// Sometimes fetch from a random node, as a consumer in that node's rack.
	if n := t.cluster.Nodes(); n > 1 && !t.catchingUp && t.rng.IntN(4) == 0 {
		node = t.rng.IntN(n)
		req.Rack = kafka.Rack(node)
	}
	if t.catchingUp {
		req.MaxBytes = 1 << 20
	}
	toLeader := req.Rack == ""
	want := t.fetchPartitions(first, node, useSession, toLeader)
	handleResponse := func(parts []kmsg.FetchResponseTopicPartition, err error) {
		t.scheduleTurn()
		if err != nil {
			for _, p := range want {
				t.cluster.InvalidateLeader(t.partition(int(p.Partition)))
			}
			return
		}
		for i := range parts {
			t.consume(&parts[i])
		}
	}

	if useSession {
		t.fetcher.Fetch(node, req, want, handleResponse)
		return
	}
	t.fetchWithoutSession(node, req, want, handleResponse)
}

// fetchWithoutSession is kafka.Fetcher.Fetch for a full fetch that opens no session.
func (t *Tail) fetchWithoutSession(node int, req *kmsg.FetchRequest, want []kmsg.FetchRequestTopicPartition,
	handleResponse func([]kmsg.FetchResponseTopicPartition, error)) {
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.topic, Partitions: want}}
	t.cluster.SendToNode(node, req, func(resp kmsg.Response, err error) {
		if err != nil || len(resp.(*kmsg.FetchResponse).Topics) == 0 {
			handleResponse(nil, err)
			return
		}
		handleResponse(resp.(*kmsg.FetchResponse).Topics[0].Partitions, nil)
	})
}

// drawFetchRequest returns a Fetch request with random wait and size limits, and no partitions yet.
func (t *Tail) drawFetchRequest() *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(t.rng.IntN(100))
	if !t.catchingUp && t.rng.IntN(8) == 0 {
		req.MaxWaitMillis = 500 // Kafka's default
	}
	req.MinBytes = t.drawMinBytes()
	req.MaxBytes = int32(1 + t.rng.IntN(64<<10))
	if req.MinBytes > 1 && t.rng.IntN(2) == 0 {
		req.MaxBytes = req.MinBytes
	}
	req.MaxBytes = t.cfg.Boundary.ByteLimit(t.rng, req.MaxBytes, t.responseBytes)
	req.MaxWaitMillis = t.cfg.Boundary.WaitMillis(t.rng, req.MaxWaitMillis)
	req.IsolationLevel = t.isolation
	return req
}

// drawMinBytes draws fetch.min.bytes: usually the default, sometimes more than the topic holds.
func (t *Tail) drawMinBytes() int32 {
	if t.catchingUp || t.rng.IntN(3) > 0 {
		return 1
	}
	return int32(64) << t.rng.IntN(10)
}

// fetchPartitions returns the Fetch entries of all partitions that have the same leader as
// partition first, and notes what clients have seen of them. toLeader means that node is that
// leader, so it must have every record that any client has seen.
func (t *Tail) fetchPartitions(first, node int, useSession, toLeader bool) (want []kmsg.FetchRequestTopicPartition) {
	leader := t.cluster.Leader(t.partition(first))
	for i := range t.positions {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition = int32((first + i) % len(t.positions))
		partition := t.partition(int(part.Partition))
		if t.cluster.Leader(partition) != leader {
			continue
		}
		part.FetchOffset = int64(t.positions[part.Partition])
		t.knownStarts[part.Partition] = t.watcher.Begins(partition)
		t.knownEnds[part.Partition] = -1
		if toLeader {
			t.knownEnds[part.Partition] = t.watcher.Known(partition)
		}
		part.PartitionMaxBytes = t.cfg.Boundary.ByteLimit(t.rng, int32(1+t.rng.IntN(16<<10)), t.responseBytes)
		if t.catchingUp {
			part.PartitionMaxBytes = 1 << 20
		}
		if useSession {
			t.reuseSessionParameters(node, &part)
		}
		want = append(want, part)
	}
	return want
}

// reuseSessionParameters sets a partition's leader epoch, and usually repeats the size limit of the session's last
// request, so that an incremental fetch can omit the partition. Sometimes it also repeats the last leader
// epoch, which may be stale.
func (t *Tail) reuseSessionParameters(node int, part *kmsg.FetchRequestTopicPartition) {
	part.CurrentLeaderEpoch = t.cluster.LeaderEpoch(t.partition(int(part.Partition)))
	old := t.fetcher.LastRequested(node, part.Partition)
	if old == nil || t.catchingUp {
		return
	}
	if roll := t.rng.IntN(8); roll > 0 {
		part.PartitionMaxBytes = old.PartitionMaxBytes
		if roll < 3 {
			part.CurrentLeaderEpoch = old.CurrentLeaderEpoch
		}
	}
}

// consume reports one partition of a response to the checker and advances the position.
func (t *Tail) consume(got *kmsg.FetchResponseTopicPartition) {
	if got.Partition < 0 || int(got.Partition) >= len(t.positions) {
		return // not requested
	}
	part := t.partition(int(got.Partition))
	t.cluster.InvalidateLeaderOn(part, got.ErrorCode)
	if got.ErrorCode == kafka.CodeOffsetOutOfRange {
		t.watcher.OutOfRange(part, t.positions[got.Partition])
		t.outOfRange[got.Partition] = true
	}
	if got.ErrorCode != 0 {
		return
	}
	t.highWatermarks[got.Partition] = record.Offset(got.HighWatermark)
	if got.HighWatermark >= 0 {
		// The high watermark must not be below what clients had seen when the fetch was sent.
		t.watcher.Ends(part, t.knownEnds[got.Partition], t.highWatermarks[got.Partition])
	}
	if len(got.RecordBatches) == 0 {
		return
	}
	t.responseBytes = len(got.RecordBatches)
	// Sometimes read the same batches again, so that a size limit can be exactly their size.
	from := t.positions[got.Partition]
	readAgain := !t.catchingUp && t.cfg.Boundary.Replaces(t.rng)
	t.consumeBatches(part, got)
	if readAgain {
		t.positions[got.Partition] = from
	}
}

// consumeBatches advances the position over the fetched batches, up to one that is corrupt or not the expected one.
func (t *Tail) consumeBatches(part history.Partition, got *kmsg.FetchResponseTopicPartition) {
	for rest := got.RecordBatches; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		if err != nil {
			t.watcher.Spoiled(part, t.positions[got.Partition], err.Error())
			return
		}
		rest = after
		// The batch must contain the position.
		if position := t.positions[got.Partition]; b.NextOffset() <= position || b.BaseOffset() > position {
			t.watcher.Spoiled(part, position, kafka.ErrWrongBatch.Error())
			return
		}
		// It must not lie wholly below a log start offset that was already acknowledged.
		if b.NextOffset() <= t.knownStarts[got.Partition] {
			t.watcher.Spoiled(part, b.BaseOffset(), errDeleted.Error())
			return
		}
		// The watcher checks the content. It rejects a batch if a disk fault has changed the base offset,
		// which no CRC covers.
		accepted := t.watcher.Served(part, b)
		if !accepted {
			t.watcher.Spoiled(part, t.positions[got.Partition], kafka.ErrWrongOffset.Error())
			return
		}
		// Remember the last partition's timestamps, against which lookups are checked.
		if int(got.Partition) == len(t.positions)-1 {
			if err := t.timestamps.add(b); err != nil {
				t.watcher.Spoiled(part, b.BaseOffset(), err.Error())
			}
		}
		t.positions[got.Partition] = b.NextOffset()
		t.lastBatches[got.Partition] = lastBatch{b.LeaderEpoch(), b.NextOffset()}
	}
}

// resetPosition moves to the log start of a partition.
func (t *Tail) resetPosition(i int) {
	t.listOffsets(i, kafka.EarliestTimestamp, func(got *kmsg.ListOffsetsResponseTopicPartition) {
		t.positions[i] = max(t.positions[i], record.Offset(got.Offset))
		t.outOfRange[i] = false
	})
}

// listOffsets sends ListOffsets for a timestamp in partition i, and ends the turn when that completes. It calls
// onSuccess only if there is no error.
func (t *Tail) listOffsets(i int, timestamp record.Timestamp, onSuccess func(*kmsg.ListOffsetsResponseTopicPartition)) {
	t.cluster.SendToLeader(t.partition(i), nil, kafka.ListOffsetsRequest(t.partition(i), timestamp, -1), func(resp kmsg.Response, err error) {
		t.scheduleTurn()
		r, ok := resp.(*kmsg.ListOffsetsResponse)
		if err != nil || !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return
		}
		got := &r.Topics[0].Partitions[0]
		t.cluster.InvalidateLeaderOn(t.partition(i), got.ErrorCode)
		if got.ErrorCode == 0 {
			onSuccess(got)
		}
	})
}

func (t *Tail) partition(i int) history.Partition {
	return history.Partition{Topic: t.topic, Index: int32(i)}
}

// requestMetadata requests and checks the topic's metadata. It then validates the position of a random partition
// with OffsetForLeaderEpoch.
func (t *Tail) requestMetadata() {
	req := kafka.AutoCreateRequest(t.topic) // the topic exists
	t.cluster.Send(req, func(resp kmsg.Response, err error) {
		t.scheduleTurn()
		if err != nil {
			return
		}
		r := resp.(*kmsg.MetadataResponse)
		t.cluster.CacheTopicIDs(r)
		t.validatePosition(t.rng.IntN(len(t.positions)))
		switch {
		case len(r.Topics) != 1:
			t.cluster.Violate("Metadata response does not match the requested topics")
		case r.Topics[0].ErrorCode == kafka.CodeUnknownTopic:
			t.cluster.Violate("Metadata has lost the topic")
		case r.Topics[0].ErrorCode == 0 && len(r.Topics[0].Partitions) < len(t.positions): // it may have grown
			t.cluster.Violate("Metadata lacks partitions")
		case t.cluster.Nodes() == 1 && len(r.Brokers) != 1:
			t.cluster.Violate("Metadata has the wrong number of brokers")
		}
	})
}
