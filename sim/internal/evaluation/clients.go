package evaluation

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file generates the traffic of RunCluster, which evaluates failure prediction on simulated brokers. A Scenario
// gives the load for each minute, in thousandths of the mean load. One such minute takes ClusterMinute of simulated
// time.

const (
	// meanBatchBytes is what a partition receives in a minute of mean load.
	meanBatchBytes = 2000
	// maxBatchLoad is the most load that goes into one batch, so that the batch fits in a segment.
	maxBatchLoad = 8000
)

// clients are the producer, the consumer group and the operator of RunCluster. The group commits offsets without
// fetching.
type clients struct {
	cluster     *cluster.Cluster
	conns       *kafka.Cluster
	scenario    *Scenario
	meanRecords int64 // per partition and minute

	logEnd           [numPartitions]int64 // as acknowledged
	groupOffset      [numPartitions]int64
	retentionRemoved bool // the request that removes retention has succeeded
}

func newClients(c *cluster.Cluster, s *Scenario) *clients {
	return &clients{
		cluster: c, scenario: s, meanRecords: logUniform(kernel.Stream(s.seed, "rate"), 8, 32),
		conns: driver.Connect(c, 0, cluster.ClientHost(0), 5*ClusterMinute),
	}
}

// toBytes converts an amount of the scenario, in thousandths of a mean minute's writes, to bytes on one
// node.
func (*clients) toBytes(amount int64) int64 { return amount * numPartitions * meanBatchBytes / 1000 }

// createTopic creates the topic with the scenario's retention, by time or by size, and runs the simulation
// until it exists. It reports whether that happened in time.
func (c *clients) createTopic() (created bool) {
	s := c.scenario
	configs := map[string]string{"segment.bytes": fmt.Sprint(s.retentionMinutes * meanBatchBytes / segmentsPerLog)}
	if s.retentionBySize {
		configs["retention.ms"] = "-1"
		configs["retention.bytes"] = fmt.Sprint(s.retentionMinutes * meanBatchBytes)
	} else {
		configs["retention.ms"] = fmt.Sprint(s.retentionMinutes * ClusterMinute.Milliseconds())
	}
	topic := kafka.NewTopic{Name: topicName, Partitions: numPartitions, Replication: numNodes, Configs: configs}
	kafka.CreateTopic(c.cluster.Kernel, c.conns, topic, func() { created = true })
	return c.cluster.RunUntil(cluster.HealLimit, func() bool { return created })
}

// runMinute runs the simulation for one ClusterMinute, in which it produces the minute's load to each
// partition in turn and then commits the group's offsets. It does not retry produces.
func (c *clients) runMinute(m *minute) {
	const step = ClusterMinute / (numPartitions + 1)
	if m.retentionRemoved && !c.retentionRemoved {
		c.removeRetention()
	}
	for p := range int32(numPartitions) {
		for load := m.load; load > 0; load -= maxBatchLoad {
			c.produce(p, c.toRecords(min(load, maxBatchLoad)))
		}
		c.cluster.RunFor(step)
		c.groupOffset[p] = m.nextGroupOffset(c.groupOffset[p], c.logEnd[p], c.toRecords(m.load), c.meanRecords)
	}
	c.commit()
	c.cluster.RunFor(step)
}

// toRecords converts a load, in thousandths of the mean, to records per partition.
func (c *clients) toRecords(load int64) int64 { return (load*c.meanRecords + 500) / 1000 }

func (c *clients) produce(index int32, records int64) {
	if records == 0 {
		return
	}
	// Values are sized so that a batch of meanRecords records has about meanBatchBytes.
	const batchOverhead, recordOverhead = 61, 9
	builder := record.NewBuilder()
	value := make([]byte, (meanBatchBytes-batchOverhead)/c.meanRecords-recordOverhead)
	for range records {
		builder.Append(c.cluster.Clocks.Now(), nil, value)
	}

	p := history.Partition{Topic: topicName, Index: index}
	req := kafka.ProduceRequest(p, builder.Build(record.Options{}), c.conns.Timeout/2)
	c.conns.SendToLeader(p, nil, req, func(resp kmsg.Response, err error) {
		if err != nil || len(kafka.ErrorCodes(resp)) > 0 {
			c.conns.InvalidateLeader(p)
			return
		}
		baseOffset := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
		c.logEnd[index] = max(c.logEnd[index], baseOffset+records)
	})
}

func (c *clients) commit() {
	req := kafka.CommitAllRequest(groupName, topicName, c.groupOffset[:])
	c.conns.SendToCoordinator(groupName, req, func(resp kmsg.Response, err error) {
		if err != nil || len(kafka.ErrorCodes(resp)) > 0 {
			c.conns.InvalidateCoordinator(groupName)
		}
	})
}

func (c *clients) removeRetention() {
	unlimited := map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}
	req := kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeTopic, topicName, unlimited)
	c.conns.Send(req, func(resp kmsg.Response, err error) {
		c.retentionRemoved = err == nil && len(kafka.ErrorCodes(resp)) == 0
	})
}
