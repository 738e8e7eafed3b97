package wire

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// LeaderCheck is how a leader confirms that it still leads some partitions: it asks another replica
// whether that knows of a newer leader. The replica sends it back with Reply set, listing only the
// partitions for which it knows of none. Both directions are one-way messages, so that they never wait
// behind a heartbeat.
type LeaderCheck struct {
	private
	Node  metadata.NodeID // the sender
	Reply bool
	// BrokerEpoch identifies the leader's process, whose monotonic clock gave SentAt.
	BrokerEpoch metadata.BrokerEpoch
	SentAt      int64
	Partitions  []LeaderCheckPartition
}

// LeaderCheckPartition is one partition of a LeaderCheck.
type LeaderCheckPartition struct {
	Log         storage.LogID
	LeaderEpoch record.LeaderEpoch
}

// Key implements kmsg.Request.
func (*LeaderCheck) Key() int16 { return api.LeaderCheck.Int16() }

// ResponseKind implements kmsg.Request. There is no response.
func (*LeaderCheck) ResponseKind() kmsg.Response { return nil }

func (*LeaderCheck) name() string              { return "LeaderCheck" }
func (c *LeaderCheck) sender() metadata.NodeID { return c.Node }

// AppendTo implements kmsg.Request.
func (c *LeaderCheck) AppendTo(b []byte) []byte {
	b = kbin.AppendBool(kbin.AppendInt32(b, int32(c.Node)), c.Reply)
	b = kbin.AppendInt64(kbin.AppendInt64(b, int64(c.BrokerEpoch)), c.SentAt)
	b = kbin.AppendArrayLen(b, len(c.Partitions))
	for _, p := range c.Partitions {
		b = kbin.AppendInt32(kbin.AppendInt32(kbin.AppendUuid(b, p.Log.Topic), p.Log.Partition), int32(p.LeaderEpoch))
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (c *LeaderCheck) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	c.Node, c.Reply, c.BrokerEpoch, c.SentAt = metadata.NodeID(r.Int32()), r.Bool(), metadata.BrokerEpoch(r.Int64()), r.Int64()
	n := r.ArrayLen()
	// Each element is a topic id, a partition index and a leader epoch.
	if err := checkArrayLen(&r, n, 16+4+4); err != nil {
		return err
	}
	c.Partitions = make([]LeaderCheckPartition, n)
	for i := range c.Partitions {
		c.Partitions[i] = LeaderCheckPartition{storage.LogID{Topic: r.Uuid(), Partition: r.Int32()}, record.LeaderEpoch(r.Int32())}
	}
	return r.Complete()
}
