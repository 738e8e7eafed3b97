package producer

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// Lossy is a client that writes and reads a topic that may lose acknowledged records. Its operations are therefore
// left out of the history that is checked for linearizability. Instead it reports to a kafka.Watcher, a checker that
// knows when a loss is allowed.
type Lossy struct {
	k       *kernel.Kernel
	client  *sequential.Client
	watcher kafka.Watcher
	cfg     kafka.Config
	id      history.Client
	topic   LossyTopic

	nextValue     uint64
	positions     []record.Offset // the next offset to fetch, by partition
	failures      []int           // consecutive failed writes, by partition
	onlyPartition int32           // -1 if the client uses all partitions

	// Acked counts the acknowledged batches, by partition.
	Acked []int64
	// Forced counts the unclean elections that the client has caused.
	Forced int64
}

// LossyTopic describes the topic of a Lossy client.
type LossyTopic struct {
	Name       string
	Partitions int
	// Force makes the client request an unclean election when a partition stays without a leader.
	Force bool
	// Forcing is called before each request for an unclean election.
	Forcing func(history.Partition)
}

// failuresBeforeElection is the number of consecutive failed writes that trigger an election.
const failuresBeforeElection = 6

// NewLossy starts a client.
func NewLossy(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, topic LossyTopic,
	watcher kafka.Watcher, cfg kafka.Config) *Lossy {
	l := &Lossy{
		k: k, client: sequential.New(c, turns, cfg.MaxPause+20*time.Millisecond),
		id: id, watcher: watcher, cfg: cfg, topic: topic, onlyPartition: -1,
		positions: make([]record.Offset, topic.Partitions),
		failures:  make([]int, topic.Partitions),
		Acked:     make([]int64, topic.Partitions),
	}
	l.client.TakeTurns(l.takeTurn)
	return l
}

// Retire makes the client begin no more operations.
func (l *Lossy) Retire() { l.client.Retire() }

// Idle reports whether no request is in flight.
func (l *Lossy) Idle() bool { return l.client.Idle() }

// RestrictToPartition makes the client use one partition, or all if index is negative.
func (l *Lossy) RestrictToPartition(index int32) { l.onlyPartition = index }

// HandleEvent implements kernel.Handler.
func (l *Lossy) HandleEvent(what kernel.EventType, arg uint64) { l.client.HandleEvent(what, arg) }

// takeTurn writes to a partition, reads it or requests an election for it.
func (l *Lossy) takeTurn() {
	partition := l.client.Rand.IntN(l.topic.Partitions)
	if l.onlyPartition >= 0 {
		partition = int(l.onlyPartition)
	}
	switch {
	case l.topic.Force && l.failures[partition] >= failuresBeforeElection:
		l.failures[partition] = 0
		l.client.Describe("unclean election for " + l.partition(partition).String())
		l.Elect(int32(partition))
	case l.client.Rand.IntN(3) == 0:
		l.read(partition)
	default:
		l.write(partition)
	}
}

func (l *Lossy) partition(partition int) history.Partition {
	return history.Partition{Topic: l.topic.Name, Index: int32(partition)}
}

// write produces one batch to a partition, without retries.
func (l *Lossy) write(partition int) {
	l.client.Describe("append to " + l.partition(partition).String())
	b := record.NewBuilder()
	for range 1 + l.client.Rand.IntN(3) {
		v := workloads.MakeValue(l.id, l.nextValue)
		l.nextValue++
		// Boundary adds the record to b, but sometimes with an extreme timestamp, key or headers.
		l.cfg.Boundary.Append(b, l.client.Rand, l.cfg.WallClock(), workloads.RecordKey(v), workloads.AppendPayload(nil, v, 12+l.client.Rand.IntN(200)))
	}
	batch := b.Build(record.Options{})
	req := kafka.ProduceRequest(l.partition(partition), batch, l.client.Conns.Timeout/2)
	resp, _ := l.client.SendToLeader(l.partition(partition), req)
	got := kafka.ProducedPartition(resp)
	l.failures[partition]++
	if got != nil && got.ErrorCode == 0 {
		l.watcher.Acked(l.partition(partition), record.Offset(got.BaseOffset), batch)
		l.failures[partition] = 0
		l.Acked[partition]++
	}
}

// read fetches the next batches, and starts over if the log was truncated.
func (l *Lossy) read(partition int) {
	l.client.Describe("read " + l.partition(partition).String())
	options := kclient.FetchOptions{MaxBytes: 1 << 20, MaxWait: time.Duration(l.client.Rand.IntN(50)) * time.Millisecond}
	tp := kafka.LeaderOf(l.partition(partition))
	var got *kmsg.FetchResponseTopicPartition
	_ = l.client.API.At(tp, func(node int32) (err error) {
		got, err = l.client.API.Fetch(kclient.Route{TopicPartition: tp, Leader: node}, int64(l.positions[partition]), options)
		return err
	})
	if got == nil {
		return
	}
	switch {
	// Sometimes start over without a reason too, so that old records are checked again.
	case got.ErrorCode == kafka.CodeOffsetOutOfRange || l.client.Rand.IntN(20) == 0:
		l.positions[partition] = 0
	case got.ErrorCode == 0:
		l.consume(partition, got.RecordBatches)
	}
}

// consume checks that fetched batches continue at the fetch offset, and advances the offset. The Watcher checks each
// batch (Served), and is told of the first that is corrupt or misplaced (Spoiled).
func (l *Lossy) consume(partition int, rest []byte) {
	for len(rest) > 0 {
		b, after, err := record.Cut(rest)
		if position := l.positions[partition]; err == nil && (b.NextOffset() <= position || b.BaseOffset() > position) {
			err = kafka.ErrWrongBatch
		}
		if err == nil && !l.watcher.Served(l.partition(partition), b) {
			err = kafka.ErrWrongOffset
		}
		if err != nil {
			l.watcher.Spoiled(l.partition(partition), l.positions[partition], err.Error())
			return
		}
		rest = after
		l.positions[partition] = b.NextOffset()
	}
}

// Elect requests an unclean election.
func (l *Lossy) Elect(index int32) { l.ElectReplica(index, metadata.NoNode) }

// ElectReplica requests the unclean election of a replica, or of any for NoNode.
func (l *Lossy) ElectReplica(index int32, node metadata.NodeID) {
	p := l.partition(int(index))
	l.topic.Forcing(p)
	l.k.Trace.Event(l.client.Conns.Name, "forces an election", uint64(index), 0, 0)
	l.client.Conns.Send(UncleanElection(p, node), func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.ElectLeadersResponse)
		hasResult := ok && r.ErrorCode == 0 && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1
		if hasResult && r.Topics[0].Partitions[0].ErrorCode == 0 {
			l.Forced++
		}
	})
}

// UncleanElection returns the request that elects a replica, or any for NoNode.
func UncleanElection(p history.Partition, node metadata.NodeID) kmsg.Request {
	req := kafka.ElectRequest(p, kafka.Unclean, 5*time.Second)
	if node != metadata.NoNode { // a pawl extension names the replica in a tagged field
		wire.SetTag(&req.UnknownTags, wire.TagReplica, int64(node))
	}
	return req
}
