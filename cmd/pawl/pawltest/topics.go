package pawltest

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/chaos/compare"
)

// CreateTopic creates a topic with the default replication factor and waits until its
// partitions have leaders. Each config is key=value.
func (c *Cluster) CreateTopic(name string, partitions int32, configs ...string) {
	c.t.Helper()
	c.must(c.local.CreateTopic(name, partitions, configs...))
}

// Leader returns the leader of a partition. After a fault it waits for the failover:
// the result is never down, paused or on the minority side of a partition.
func (c *Cluster) Leader(topic string, partition int32) (leader *Node) {
	c.t.Helper()
	n, err := c.local.Leader(topic, partition)
	c.must(err)
	return c.nodes[n.ID-1]
}

// Records returns the committed records of a topic, one partition after another. It first waits for the
// transactions that are open in it to end.
func (c *Cluster) Records(topic string) (records []Record) {
	c.t.Helper()
	for _, r := range c.read(topic) {
		records = append(records, compare.ByKeyAndValue(r))
	}
	return records
}

// AwaitCommitted waits until a consumer group has committed offsets past every record that Records returns for
// the topic now. It fails the test after five minutes.
func (c *Cluster) AwaitCommitted(group, topic string) {
	c.t.Helper()
	records := c.read(topic)
	c.must(c.local.Await(applicationTimeout, func() error { return c.local.CheckCommitted(group, false, records) }))
}

func (c *Cluster) read(topic string) []*kgo.Record {
	c.t.Helper()
	records, complete, err := c.local.Read(topic, applicationTimeout)
	c.must(err)
	if !complete {
		c.t.Fatalf("pawltest: after %v: read %s: a transaction is still open", applicationTimeout, topic)
	}
	return records
}
