package group

// A handler cannot block, and the records that it appends to an Out change the shard only when they are
// replayed, after it has returned. So work of several steps leaves a callback in the Out. The coordinator runtime
// runs it once the records have been replayed (a follow-up), once they have committed, or when another broker
// has responded.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// operation is a callback that runs like a method of the shard, with an Out of its own. It never runs after
// the shard has been unloaded.
type operation func(at Moment, out *Out)

// fire makes an operation a timer. It runs as a follow-up, and so sees the records of earlier timers.
func (op operation) fire(_ *Shard, _ Moment, out *Out) { out.followUps = append(out.followUps, op) }

// brokerCall is a request to a broker, which may be this one. It is sent at once, and not retried.
type brokerCall struct {
	to      metadata.NodeID
	request kmsg.Request
	// done receives either the response or an error.
	done func(resp kmsg.Response, err error, at Moment, out *Out)
}

// afterReplay runs op once the records in o have been replayed.
func (o *Out) afterReplay(op operation, at Moment) {
	if len(o.Records) == 0 {
		op(at, o)
	} else {
		o.followUps = append(o.followUps, op)
	}
}

// afterCommit runs op once the records in o have committed. There must be at least one.
func (o *Out) afterCommit(op operation) { o.onCommit = append(o.onCommit, op) }

// localBroker returns the id of this broker, which coordinates the given group.
func (s *Shard) localBroker(group string) metadata.NodeID {
	t, _ := s.image.Topic(metadata.ConsumerOffsets)
	p, _ := s.image.Partition(t.ID, metadata.GroupPartition(group, t.Partitions))
	return p.Leader
}
