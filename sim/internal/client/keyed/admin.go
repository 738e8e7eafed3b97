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
	return w.startClient(cluster, turns, maxPause, func(c *Client) {
		// A topic with unclean elections keeps its cleanup.policy and gets no DeleteRecords, because its log
		// start must not move.
		target := w.drawTopic(c.Rand)
		roll := c.Rand.IntN(10)
		switch {
		case roll < 2 && w.MayReassign:
			description, req := w.DrawReassignment(target.Partition(), c.Conns.Nodes(), c.Rand)
			c.Attempt(description, req)
		case roll == 2 && !target.UncleanElections:
			c.deleteRecords(target)
		case roll == 9 && w.MayRecompress:
			// Not snappy, whose output depends on the processor.
			value := []string{"producer", "uncompressed", "lz4", "zstd", "gzip"}[c.Rand.IntN(5)]
			c.setTopicConfig(target, "compression.type", value)
		case roll == 8 && w.MayChangeTimestampType:
			c.setTopicConfig(target, timestampTypeKey, drawTimestampType(c.Rand))
		case roll < 5 && !target.UncleanElections:
			c.alterSetting(target, policyIndex)
		default:
			c.alterSetting(target, 1+c.Rand.IntN(len(topicSettings)-1)) // any other setting
		}
	})
}

// alterSetting sets the topic config at an index of topicSettings to a random value.
func (c *Client) alterSetting(target Topic, setting int) {
	s := topicSettings[setting]
	c.setTopicConfig(target, s.name, s.values[c.Rand.IntN(len(s.values))])
}

func (c *Client) setTopicConfig(target Topic, name, value string) {
	req := target.AlterConfigsRequest(map[string]string{name: value})
	c.Attempt(fmt.Sprintf("set %s=%s on %s", name, value, target.Name), req)
}

// DrawReassignment describes and returns a request that moves a partition to random nodes.
func (w *Workload) DrawReassignment(p history.Partition, nodes int, rng *rand.Rand) (string, kmsg.Request) {
	req := kafka.ReassignRequest(p, rng.Perm(nodes)[:w.Replication], w.Timeout)
	return fmt.Sprintf("reassign %s to %v", p, req.Topics[0].Partitions[0].Replicas), req
}

// deleteRecords moves the log start to a random offset up to the end that clients have seen (Known), which may be
// inside a compacted batch. It tells the checker (Watcher) of both the request and its result.
func (c *Client) deleteRecords(target Topic) {
	p := target.Partition()
	below := record.Offset(c.Rand.Int64N(int64(c.Watcher.Known(p)) + 1))
	c.Watcher.Deleting(p, below)
	if resp := c.sendToLeader("delete records of", p, kafka.DeleteRecordsRequest(p, below, c.Timeout)); kafka.ErrorCode(resp) == 0 {
		c.Watcher.Deleted(p, record.Offset(resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark))
	}
}
