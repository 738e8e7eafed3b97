package wire

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// LeaderCheck is how a leader confirms that it still leads some partitions: it asks another replica
// whether that knows of a newer leader. The replica sends it back with Reply set, listing only the
// partitions for which it knows of none. Both directions are one-way messages, so that they never wait
// behind a heartbeat.
//
// A check without partitions is a notice that the sender has no lease. Its SentAt is the offset of the sender's metadata.
// A reply without partitions says that the notice's sender is fenced.
type LeaderCheck struct {
	privateAPI
	Node  metadata.NodeID // the sender
	Reply bool
	// SentAt is when the leader sent the check, by its monotonic clock, and BrokerEpoch identifies its process. A reply
	// repeats both, and so confirms the leadership as of SentAt.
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
	b = kbin.AppendInt32(b, int32(c.Node))
	b = kbin.AppendBool(b, c.Reply)
	b = kbin.AppendInt64(b, int64(c.BrokerEpoch))
	b = kbin.AppendInt64(b, c.SentAt)
	b = kbin.AppendArrayLen(b, len(c.Partitions))
	for _, p := range c.Partitions {
		b = kbin.AppendUuid(b, p.Log.Topic)
		b = kbin.AppendInt32(b, p.Log.Partition)
		b = kbin.AppendInt32(b, int32(p.LeaderEpoch))
	}
	return b
}

// ReadFrom implements kmsg.Request.
func (c *LeaderCheck) ReadFrom(src []byte) error {
	r := kbin.Reader{Src: src}
	c.Node = metadata.NodeID(r.Int32())
	c.Reply = r.Bool()
	c.BrokerEpoch = metadata.BrokerEpoch(r.Int64())
	c.SentAt = r.Int64()
	n := r.ArrayLen()
	// Each element is a topic id, a partition index and a leader epoch.
	if err := checkArrayLen(&r, n, 16+4+4); err != nil {
		return err
	}
	c.Partitions = make([]LeaderCheckPartition, n)
	for i := range c.Partitions {
		p := &c.Partitions[i]
		p.Log.Topic = r.Uuid()
		p.Log.Partition = r.Int32()
		p.LeaderEpoch = record.LeaderEpoch(r.Int32())
	}
	return r.Complete()
}
