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
	k           *kernel.Kernel
	cluster     *kafka.Cluster
	watch       kafka.Watcher
	cfg         kafka.Config
	turns       *schedule.Turns
	rng         *rand.Rand // random stream of the current turn (scheduled action)
	topic       string
	next        []record.Offset // the position (next offset to fetch), by partition
	ends        []record.Offset // last reported high watermarks, or -1
	knownStarts []record.Offset // log start offsets that clients had seen when the last fetch was sent
	knownEnds   []record.Offset // log end offsets that clients had seen by then; -1 if a follower may respond
	last        []lastRead      // by partition
	fetcher     *kafka.Fetcher
	lost        []bool // by partition: the position is out of range and must be reset
	retired     bool
	steady      bool  // see StopRewinding
	times       times // timestamps read from the last partition

	isolation int8 // the topic has no transactions, so both levels read the same

	// Sought counts completed timestamp lookups.
	Sought int64
}

// NewTail starts a consumer.
func NewTail(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, topic string, partitions int, watch kafka.Watcher, cfg kafka.Config) *Tail {
	t := &Tail{k: k, cluster: c, watch: watch, cfg: cfg, turns: turns, rng: turns.Random(), topic: topic,
		next: make([]record.Offset, partitions), ends: make([]record.Offset, partitions),
		knownStarts: make([]record.Offset, partitions), knownEnds: make([]record.Offset, partitions), lost: make([]bool, partitions),
		last: make([]lastRead, partitions), fetcher: kafka.NewFetcher(c, topic)}
	t.isolation = int8(t.rng.IntN(2))
	t.ForgetEnds()
	turns.Schedule(cfg.Think, t, 0)
	return t
}

// ForgetEnds discards the known high watermarks, so that Done needs new ones.
func (t *Tail) ForgetEnds() {
	for i := range t.ends {
		t.ends[i] = -1
	}
}

// StopRewinding makes the consumer read to the end as fast as it can. It no longer rewinds, and fetches only
// from leaders, through fetch sessions and with large size limits.
func (t *Tail) StopRewinding() { t.steady = true }

// Retire makes the consumer send no more requests.
func (t *Tail) Retire() { t.retired = true }

// Done reports whether a partition is read to its end.
func (t *Tail) Done(partition int) bool {
	return t.ends[partition] >= 0 && t.next[partition] >= t.ends[partition]
}

// SessionsEstablished reports whether the fetch sessions with all leaders are established.
func (t *Tail) SessionsEstablished() bool {
	for i := range t.next {
		if leader := t.cluster.Leader(t.part(i)); leader < 0 || !t.fetcher.Established(leader) {
			return false
		}
	}
	return true
}

// Read returns the sum of the positions.
func (t *Tail) Read() (n int64) {
	for _, next := range t.next {
		n += int64(next)
	}
	return n
}

// Happen runs one turn. The operation's callback schedules the next. It implements kernel.Handler.
func (t *Tail) Happen(kernel.What, uint64) {
	if t.retired {
		return
	}
	t.rng = t.turns.Begin()
	switch {
	case slices.Contains(t.lost, true):
		t.turns.Describe("list the log start offset")
		t.resetPosition(slices.Index(t.lost, true))
	case t.rng.IntN(20) == 0:
		t.turns.Describe("metadata")
		t.metadata()
	case t.rng.IntN(10) == 0:
		t.turns.Describe("look up a time")
		t.seek()
	default:
		t.turns.Describe("read all")
		t.fetch()
	}
}

func (t *Tail) scheduleTurn() {
	if t.steady {
		t.turns.Schedule(5*time.Millisecond, t, 0)
		return
	}
	t.turns.Schedule(kernel.Between(t.rng, 5*time.Millisecond, t.cfg.Think+60*time.Millisecond), t, 0)
}

// fetch sends one Fetch with random limits. It sometimes rewinds first, uses a fetch session, or
// reads from a follower (KIP-392).
func (t *Tail) fetch() {
	if !t.steady && t.rng.IntN(10) == 0 {
		i := t.rng.IntN(len(t.next))
		t.next[i] = record.Offset(t.rng.Int64N(int64(t.next[i]) + 1))
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis = int32(t.rng.IntN(100))
	if !t.steady && t.rng.IntN(8) == 0 {
		req.MaxWaitMillis = 500 // Kafka's default
	}
	req.MinBytes, req.MaxBytes = t.minBytes(), int32(1+t.rng.IntN(64<<10))
	if req.MinBytes > 1 && t.rng.IntN(2) == 0 {
		req.MaxBytes = req.MinBytes
	}
	req.IsolationLevel = t.isolation
	session := t.rng.IntN(2) == 1 || t.steady
	first := t.rng.IntN(len(t.next)) // the first partition of the request varies, so that none starves
	leader := t.cluster.Leader(t.part(first))
	if leader < 0 {
		t.cluster.Learn(t.part(first)) // look the leader up for a later turn
		t.scheduleTurn()
		return
	}
	node := leader
	// Sometimes fetch from a random node, as a consumer in that node's rack.
	if n := t.cluster.Nodes(); n > 1 && !t.steady && t.rng.IntN(4) == 0 {
		node = t.rng.IntN(n)
		req.Rack = kafka.Rack(node)
	}
	if t.steady {
		req.MaxBytes = 1 << 20
	}
	want := t.fetchPartitions(first, node, session, req.Rack == "")
	answer := func(parts []kmsg.FetchResponseTopicPartition, err error) {
		t.scheduleTurn()
		if err != nil {
			for _, p := range want {
				t.cluster.Moved(t.part(int(p.Partition))) // forget the cached leader
			}
			return
		}
		for i := range parts {
			t.consume(&parts[i])
		}
	}
	if session {
		t.fetcher.Fetch(node, req, want, answer)
		return
	}
	// Session epoch -1 requests a full fetch without a session.
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = t.topic, want
	req.SessionEpoch, req.Topics = -1, append(req.Topics, topic)
	t.cluster.AskNode(node, req, func(resp kmsg.Response, err error) {
		if err != nil || len(resp.(*kmsg.FetchResponse).Topics) == 0 {
			answer(nil, err)
			return
		}
		answer(resp.(*kmsg.FetchResponse).Topics[0].Partitions, nil)
	})
}

// minBytes draws fetch.min.bytes: usually the default, sometimes more than the topic holds.
func (t *Tail) minBytes() int32 {
	if t.steady || t.rng.IntN(3) > 0 {
		return 1
	}
	return int32(64) << t.rng.IntN(10)
}

// fetchPartitions returns the Fetch entries of all partitions that have the same leader as
// partition first, and notes what clients have seen of them. leads means that node is that
// leader, so it must have every record that any client has seen.
func (t *Tail) fetchPartitions(first, node int, session, leads bool) (want []kmsg.FetchRequestTopicPartition) {
	leader := t.cluster.Leader(t.part(first))
	for i := range t.next {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition = int32((first + i) % len(t.next))
		name := t.part(int(part.Partition))
		if t.cluster.Leader(name) != leader {
			continue
		}
		part.FetchOffset = int64(t.next[part.Partition])
		t.knownStarts[part.Partition], t.knownEnds[part.Partition] = t.watch.Begins(name), -1
		if leads {
			t.knownEnds[part.Partition] = t.watch.Known(name)
		}
		part.PartitionMaxBytes = int32(1 + t.rng.IntN(16<<10))
		if t.steady {
			part.PartitionMaxBytes = 1 << 20
		}
		part.CurrentLeaderEpoch = -1
		if session {
			t.keepUnchanged(node, &part)
		}
		want = append(want, part)
	}
	return want
}

// keepUnchanged sets a partition's leader epoch, and usually repeats the size limit of the session's last
// request, so that an incremental fetch can omit the partition. Sometimes it also repeats the last leader
// epoch, which may be stale.
func (t *Tail) keepUnchanged(node int, part *kmsg.FetchRequestTopicPartition) {
	part.CurrentLeaderEpoch = t.cluster.Epoch(t.part(int(part.Partition)))
	old := t.fetcher.LastRequested(node, part.Partition)
	if old == nil || t.steady {
		return
	}
	if dice := t.rng.IntN(8); dice > 0 {
		part.PartitionMaxBytes = old.PartitionMaxBytes
		if dice < 3 {
			part.CurrentLeaderEpoch = old.CurrentLeaderEpoch
		}
	}
}

// consume reports one partition of a response to the checker and advances the position.
// watch.Spoiled reports a batch that is corrupt or not the expected one.
func (t *Tail) consume(p *kmsg.FetchResponseTopicPartition) {
	if p.Partition < 0 || int(p.Partition) >= len(t.next) {
		return // not requested
	}
	part := t.part(int(p.Partition))
	if _, moved := kafka.Classify(p.ErrorCode); moved {
		t.cluster.Moved(part)
	}
	if p.ErrorCode == kafka.CodeOutOfRange {
		t.watch.OutOfRange(part, t.next[p.Partition])
		t.lost[p.Partition] = true
	}
	if p.ErrorCode != 0 {
		return
	}
	t.ends[p.Partition] = record.Offset(p.HighWatermark)
	if p.HighWatermark >= 0 {
		// The high watermark must not be below what clients had seen when the fetch was sent.
		t.watch.Ends(part, t.knownEnds[p.Partition], t.ends[p.Partition])
	}
	for rest := p.RecordBatches; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		if err != nil {
			t.watch.Spoiled(part, t.next[p.Partition], err.Error())
			return
		}
		rest = after
		// The batch must contain the position.
		if at := t.next[p.Partition]; b.NextOffset() <= at || b.BaseOffset() > at {
			t.watch.Spoiled(part, at, kafka.ErrWrongBatch.Error())
			return
		}
		// It must not lie wholly below a log start offset that was already acknowledged.
		if b.NextOffset() <= t.knownStarts[p.Partition] {
			t.watch.Spoiled(part, b.BaseOffset(), errDeleted.Error())
			return
		}
		// Served checks the content. It returns false if a disk fault has changed the base offset, which no
		// CRC covers.
		if !t.watch.Served(part, b) {
			t.watch.Spoiled(part, t.next[p.Partition], kafka.ErrWrongOffset.Error())
			return
		}
		// Remember the last partition's timestamps, against which seek checks its lookups.
		if int(p.Partition) == len(t.next)-1 {
			if err := t.times.read(b); err != nil {
				t.watch.Spoiled(part, b.BaseOffset(), err.Error())
			}
		}
		t.next[p.Partition] = b.NextOffset()
		t.last[p.Partition] = lastRead{b.LeaderEpoch(), b.NextOffset()}
	}
}

// resetPosition moves to the log start of a partition.
func (t *Tail) resetPosition(i int) {
	t.list(i, kafka.Earliest, func(got *kmsg.ListOffsetsResponseTopicPartition) {
		t.next[i], t.lost[i] = max(t.next[i], record.Offset(got.Offset)), false
	})
}

// list sends ListOffsets for timestamp at in partition i, and ends the turn when that completes. It calls
// found only on success.
func (t *Tail) list(i int, at record.Timestamp, found func(*kmsg.ListOffsetsResponseTopicPartition)) {
	t.cluster.AskLeader(t.part(i), nil, kafka.ListOffset(t.part(i), at, -1), func(resp kmsg.Response, err error) {
		t.scheduleTurn()
		r, ok := resp.(*kmsg.ListOffsetsResponse)
		if err != nil || !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return
		}
		got := &r.Topics[0].Partitions[0]
		if _, moved := kafka.Classify(got.ErrorCode); moved {
			t.cluster.Moved(t.part(i))
		}
		if got.ErrorCode == 0 {
			found(got)
		}
	})
}

func (t *Tail) part(i int) history.Partition {
	return history.Partition{Topic: t.topic, Index: int32(i)}
}

// metadata requests and checks the topic's metadata. It then validates the position of a random partition
// with OffsetForLeaderEpoch.
func (t *Tail) metadata() {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = true // the topic exists
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr(t.topic)
	req.Topics = append(req.Topics, topic)
	t.cluster.Ask(req, func(resp kmsg.Response, err error) {
		t.scheduleTurn()
		if err != nil {
			return
		}
		r := resp.(*kmsg.MetadataResponse)
		t.cluster.LearnIDs(r)
		t.validate(t.rng.IntN(len(t.next)))
		switch {
		case len(r.Topics) != 1:
			t.cluster.Violate("Metadata response does not match the requested topics")
		case r.Topics[0].ErrorCode == kafka.CodeUnknownTopic:
			t.cluster.Violate("Metadata has lost the topic")
		case r.Topics[0].ErrorCode == 0 && len(r.Topics[0].Partitions) < len(t.next): // it may have grown
			t.cluster.Violate("Metadata lacks partitions")
		case t.cluster.Nodes() == 1 && len(r.Brokers) != 1:
			t.cluster.Violate("Metadata has the wrong number of brokers")
		}
	})
}
