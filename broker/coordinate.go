package broker

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator"
	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// What is here takes requests of groups to the coordinator, and what that asks of the
// node's own partitions to the table, as a client's requests are.

func (n *Node) groupMoment() group.Moment {
	wall, ok := n.ClusterTime()
	if !ok {
		wall = n.env.Clock.Wall()
	}
	return group.Moment{Now: n.env.Clock.Now(), Wall: wall, WallUnverified: !ok}
}

// actCoordinator does what the coordinator decided, and reports whether it was anything.
func (n *Node) actCoordinator() bool {
	c := &n.cluster
	out := c.coordinatorOut
	c.coordinatorOut = coordinator.Out{}
	n.out.Replies = append(n.out.Replies, out.Replies...)
	for _, l := range out.Lines {
		n.line(l.Level, l.Text, l.Attrs...)
	}
	for _, l := range out.Loads {
		n.env.Disk.Submit(l)
	}
	for _, f := range out.Fetches {
		n.table.Fetch(ownCaller(byCoordinator, f.Seq), ownFetch(f), n.moment(), &n.out)
	}
	for _, a := range out.Appends {
		n.table.Produce(ownCaller(byCoordinator, a.Seq), ownProduce(a), n.moment(), &n.out)
	}
	return len(out.Replies)+len(out.Lines)+len(out.Loads)+len(out.Fetches)+len(out.Appends) > 0
}

func ownCaller(by CallID, seq uint64) Caller {
	return Caller{Conn: ownConn, Seq: uint64(CallID(seq)*callers + by)}
}

// ownFetch asks for what is committed, at once and without a session.
func ownFetch(f coordinator.Fetch) *wire.Request {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.SessionEpoch = 12, f.MaxBytes, -1
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = f.Index, int32(f.Epoch), int64(f.From), f.MaxBytes
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.Partitions = metadata.ConsumerOffsets, []kmsg.FetchRequestTopicPartition{p}
	req.Topics = []kmsg.FetchRequestTopic{t}
	return &wire.Request{Body: req, Peer: wire.NoPeer, Own: true}
}

// ownProduce appends a batch, however long that takes.
func ownProduce(a coordinator.Append) *wire.Request {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 11, -1, math.MaxInt32
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition = a.Index
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = metadata.ConsumerOffsets, []kmsg.ProduceRequestTopicPartition{p}
	req.Topics = []kmsg.ProduceRequestTopic{t}
	entry := wire.ProduceEntry{Batch: a.Batch, Facts: record.Facts{NullKey: -1, MinTimestamp: record.NoTimestamp, MaxTimestamp: record.NoTimestamp}}
	return &wire.Request{Body: req, Peer: wire.NoPeer, Own: true, Produce: []wire.ProduceEntry{entry}}
}

// ownAnswer takes the table's answer to the coordinator.
func (n *Node) ownAnswer(seq uint64, resp any, err error) {
	c, at := &n.cluster, n.groupMoment()
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		n.cluster.coordinator.Appended(seq, wire.ErrorOf(r.Topics[0].Partitions[0].ErrorCode), at, &c.coordinatorOut)
	case *wire.FetchResponse:
		f, err := coordinator.Fetched{}, wire.ErrorOf(r.ErrorCode)
		if len(r.Topics) > 0 {
			p := &r.Topics[0].Partitions[0]
			err = wire.ErrorOf(p.ErrorCode)
			f = coordinator.Fetched{Start: p.LogStartOffset, Committed: p.HighWatermark, Region: p.Records, Compaction: p.Compaction}
			t, _ := n.cluster.image().Topic(metadata.ConsumerOffsets)
			f.End = n.table.LogEnd(storage.LogID{Topic: t.ID, Partition: p.Partition})
		} else if err == nil {
			err = wire.ErrUnknown
		}
		c.coordinator.Fetched(seq, f, err, at, &c.coordinatorOut)
	default:
		if err == nil {
			err = wire.ErrUnknown
		}
		c.coordinator.Failed(seq, err, at, &c.coordinatorOut)
	}
}

// loaded takes records of groups to the coordinator. What is wrong with a log is its
// partition's matter.
func (n *Node) loaded(res job.Result) {
	var bad *storage.RegionError
	if errors.As(res.Err, &bad) {
		n.table.ReadFailed(bad.Region.Log, bad, n.moment(), &n.out)
	}
	c := &n.cluster
	c.coordinator.LoadedThrough(res.Job.(job.Load).Ticket, res.Records, res.Next, res.Err, n.groupMoment(), &c.coordinatorOut)
}
