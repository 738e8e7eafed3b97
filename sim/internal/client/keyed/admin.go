package keyed

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/storage/record"
)

// StartAdmin starts a client that changes settings and policies, deletes records
// and reassigns partitions.
func (w *Workload) StartAdmin(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *Client {
	return w.start(cluster, turns, maxPause, func(c *Client) {
		// A topic with unclean elections keeps its cleanup.policy and gets no DeleteRecords, because its log
		// start must not move.
		switch t, dice := w.pick(c.rng), c.rng.IntN(10); {
		case dice < 2 && w.Reassign:
			what, req := w.DrawReassignment(t.Partition(), c.cluster.Nodes(), c.rng)
			c.ask(what, req, ignore)
		case dice == 2 && !t.Unclean:
			c.deleteRecords(t)
		case dice == 9 && w.Recompress:
			// Not snappy, whose output depends on the processor.
			value := []string{"producer", "uncompressed", "lz4", "zstd", "gzip"}[c.rng.IntN(5)]
			c.ask(fmt.Sprintf("set compression.type=%s on %s", value, t.Name), t.Alter(map[string]string{"compression.type": value}), ignore)
		case dice < 5 && !t.Unclean:
			c.alter(t, 0) // cleanup.policy
		default:
			c.alter(t, 1+c.rng.IntN(len(settings)-1))
		}
	})
}

// alter sets the topic config at an index of settings to a random value.
func (c *Client) alter(t Topic, setting int) {
	s := settings[setting]
	value := s.values[c.rng.IntN(len(s.values))]
	c.ask(fmt.Sprintf("set %s=%s on %s", s.name, value, t.Name), t.Alter(map[string]string{s.name: value}), ignore)
}

// DrawReassignment describes and returns a request that moves a partition to random nodes.
func (w *Workload) DrawReassignment(p history.Partition, nodes int, rng *rand.Rand) (string, kmsg.Request) {
	part := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p.Index}
	for _, i := range rng.Perm(nodes)[:w.Replication] {
		part.Replicas = append(part.Replicas, int32(i+1))
	}
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.Topics = int32(w.Timeout.Milliseconds()), append(req.Topics, topic)
	return fmt.Sprintf("reassign %s to %v", p, part.Replicas), req
}

// deleteRecords moves the log start to any offset, also into a compacted batch.
func (c *Client) deleteRecords(t Topic) {
	p := t.Partition()
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Offset = c.rng.Int64N(int64(c.Watcher.Known(p)) + 1)
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic, topic.Partitions = t.Name, append(topic.Partitions, part)
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis, req.Topics = int32(c.Timeout.Milliseconds()), append(req.Topics, topic)
	c.Watcher.Deleting(p, record.Offset(part.Offset))
	c.askLeader("delete records of", p, req, func(resp kmsg.Response) {
		if got := resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]; got.ErrorCode == 0 {
			c.Watcher.Deleted(p, record.Offset(got.LowWatermark))
		}
	})
}
