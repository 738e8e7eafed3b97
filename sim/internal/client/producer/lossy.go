package producer

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// Lossy writes and reads a topic that may lose acknowledged records. Its operations are not
// part of the history; the Watcher knows when a loss is allowed.
type Lossy struct {
	k       *kernel.Kernel
	cluster *kafka.Cluster
	watch   kafka.Watcher
	cfg     kafka.Config
	turns   *schedule.Turns
	rng     *rand.Rand // of this turn
	id      history.Client
	topic   LossyTopic

	values   uint64
	next     []record.Offset // fetch offsets, by partition
	failures []int           // consecutive failed writes, by partition
	busy     bool
	retired  bool
	index    int32 // the only partition in use, or -1

	// Acked counts acknowledged batches by partition, and Forced the unclean elections that the
	// client has caused.
	Acked  []int64
	Forced int64
}

// LossyTopic describes the topic of a Lossy client.
type LossyTopic struct {
	Name       string
	Partitions int
	// Force makes the client request an unclean election when a partition stays without a leader.
	// Forcing is called before it does.
	Force   bool
	Forcing func(history.Partition)
}

// failuresBeforeElection is the number of consecutive failed writes that trigger an election.
const failuresBeforeElection = 6

// uncleanElection is an election type of ElectLeaders.
const uncleanElection = 1

// NewLossy starts a client.
func NewLossy(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, id history.Client, topic LossyTopic, watch kafka.Watcher, cfg kafka.Config) *Lossy {
	l := &Lossy{k: k, cluster: c, id: id, watch: watch, cfg: cfg, turns: turns, rng: turns.Random(), topic: topic, index: -1,
		next: make([]record.Offset, topic.Partitions), failures: make([]int, topic.Partitions), Acked: make([]int64, topic.Partitions)}
	l.scheduleTurn()
	return l
}

// Retire makes the client begin no more operations.
func (l *Lossy) Retire() { l.retired = true }

// Idle reports whether no request is in flight.
func (l *Lossy) Idle() bool { return !l.busy }

// Restrict makes the client use one partition, or all if index is negative.
func (l *Lossy) Restrict(index int32) { l.index = index }

func (l *Lossy) scheduleTurn() {
	l.turns.Schedule(kernel.Between(l.rng, 0, l.cfg.Think+20*time.Millisecond), l, 0)
}

// Happen runs one turn, which writes to a partition, reads it or requests an election for it. It implements
// kernel.Handler.
func (l *Lossy) Happen(kernel.What, uint64) {
	if l.retired {
		return
	}
	l.rng = l.turns.Begin()
	i := l.rng.IntN(l.topic.Partitions)
	if l.index >= 0 {
		i = int(l.index)
	}
	switch {
	case l.topic.Force && l.failures[i] >= failuresBeforeElection:
		l.failures[i] = 0
		l.turns.Describe("unclean election for " + l.part(i).String())
		l.Elect(int32(i))
		l.scheduleTurn()
	case l.rng.IntN(3) == 0:
		l.read(i)
	default:
		l.write(i)
	}
}

func (l *Lossy) part(i int) history.Partition {
	return history.Partition{Topic: l.topic.Name, Index: int32(i)}
}

// answered ends a request to partition i and schedules the next turn. After an error that may mean a new
// leader, it forgets the cached one.
func (l *Lossy) answered(i int, code int16, err error) {
	l.busy = false
	l.scheduleTurn()
	if _, moved := kafka.Classify(code); moved || err != nil {
		l.cluster.Moved(l.part(i))
	}
}

// write produces one batch to partition i, without retries.
func (l *Lossy) write(i int) {
	l.turns.Describe("append to " + l.part(i).String())
	b := record.NewBuilder()
	for range 1 + l.rng.IntN(3) {
		v := workloads.MakeValue(l.id, l.values)
		l.values++
		b.Append(l.cfg.Wall(), workloads.RecordKey(v), workloads.AppendPayload(nil, v, 12+l.rng.IntN(200)))
	}
	batch := b.Build(record.Options{})
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(l.cluster.Timeout / time.Millisecond / 2)
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = int32(i), batch
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = l.topic.Name
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	l.busy = true
	l.cluster.AskLeader(l.part(i), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.ProduceResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			l.answered(i, 0, err)
			l.failures[i]++
			return
		}
		got := r.Topics[0].Partitions[0]
		l.answered(i, got.ErrorCode, nil)
		if l.failures[i]++; got.ErrorCode == 0 {
			l.watch.Acked(l.part(i), record.Offset(got.BaseOffset), batch)
			l.failures[i] = 0
			l.Acked[i]++
		}
	})
}

// read fetches the next batches, and starts over if the log was truncated.
func (l *Lossy) read(i int) {
	l.turns.Describe("read " + l.part(i).String())
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = int32(l.rng.IntN(50)), 1, 1<<20, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = int32(i), int64(l.next[i]), 1<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = l.topic.Name
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	l.busy = true
	l.cluster.AskLeader(l.part(i), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.FetchResponse)
		if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			l.answered(i, 0, err)
			return
		}
		got := r.Topics[0].Partitions[0]
		l.answered(i, got.ErrorCode, nil)
		// Sometimes start over without a reason too, so that old records are checked again.
		if got.ErrorCode == kafka.CodeOutOfRange || l.rng.IntN(20) == 0 {
			l.next[i] = 0
			return
		}
		if got.ErrorCode == 0 {
			l.consume(i, got.RecordBatches)
		}
	})
}

// consume checks that fetched batches continue at the fetch offset, reports them to the Watcher, and
// advances the offset.
func (l *Lossy) consume(i int, rest []byte) {
	for len(rest) > 0 {
		b, after, err := record.Cut(rest)
		if at := l.next[i]; err == nil && (b.NextOffset() <= at || b.BaseOffset() > at) {
			err = kafka.ErrWrongBatch
		}
		if err == nil && !l.watch.Served(l.part(i), b) {
			err = kafka.ErrWrongOffset
		}
		if err != nil {
			l.watch.Spoiled(l.part(i), l.next[i], err.Error())
			return
		}
		rest, l.next[i] = after, b.NextOffset()
	}
}

// Elect requests an unclean election.
func (l *Lossy) Elect(index int32) { l.ElectReplica(index, metadata.NoNode) }

// ElectReplica requests the unclean election of a replica, or of any for NoNode.
func (l *Lossy) ElectReplica(index int32, node metadata.NodeID) {
	p := l.part(int(index))
	l.topic.Forcing(p)
	l.k.Trace.Event(l.cluster.Name, "forces an election", uint64(index), 0, 0)
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic = l.topic.Name
	topic.Partitions = []int32{index}
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.TimeoutMillis = uncleanElection, 5000
	req.Topics = append(req.Topics, topic)
	if node != metadata.NoNode {
		wire.SetTag(&req.UnknownTags, wire.TagReplica, int64(node))
	}
	l.cluster.Ask(req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.ElectLeadersResponse)
		if ok && r.ErrorCode == 0 && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 && r.Topics[0].Partitions[0].ErrorCode == 0 {
			l.Forced++
		}
	})
}
