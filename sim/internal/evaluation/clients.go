package evaluation

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// meanBatchBytes is what a partition receives in a mean minute.
	meanBatchBytes = 2000
	// maxBatchLoad splits the load of a busy minute into batches that fit in a segment.
	maxBatchLoad = 8000
)

// clients are the producer, the consumer group and the operator of a cluster run. The
// group commits offsets without fetching.
type clients struct {
	c           *cluster.Cluster
	conns       *kafka.Cluster
	scenario    *Scenario
	meanRecords int64 // per partition and minute

	// end is each partition's acknowledged log end offset, and position the group's offset.
	end, position    [partitions]int64
	retentionRemoved bool // the request that removes retention has succeeded
}

func newClients(c *cluster.Cluster, s *Scenario) *clients {
	var hosts []simnet.Host
	for _, m := range c.Machines {
		hosts = append(hosts, m.Host())
	}
	violate := func(what string) { c.Check.Violate("protocol conformance", "%s", what) }
	return &clients{
		c: c, scenario: s, meanRecords: logUniform(kernel.Stream(s.seed, "rate"), 8, 32),
		conns: kafka.NewCluster(c.Kernel, c.Net, 0, cluster.ClientHost(0), hosts, 5*ClusterMinute, violate),
	}
}

// bytes converts an amount of the scenario, in thousandths of a mean minute's writes, to bytes on one
// node.
func (*clients) bytes(amount int64) int64 { return amount * partitions * meanBatchBytes / 1000 }

// createTopic creates the topic with the scenario's retention, by time or by size, and runs the simulation
// until it exists. It reports whether that happened in time.
func (c *clients) createTopic() (created bool) {
	s := c.scenario
	configs := map[string]string{"segment.bytes": fmt.Sprint(s.retention * meanBatchBytes / segmentsPerLog)}
	if configs["retention.ms"] = fmt.Sprint(s.retention * ClusterMinute.Milliseconds()); s.bySize {
		configs["retention.ms"], configs["retention.bytes"] = "-1", fmt.Sprint(s.retention*meanBatchBytes)
	}
	kafka.CreateTopic(c.c.Kernel, c.conns, kafka.NewTopic{Name: topicName, Partitions: partitions, Replication: nodes, Configs: configs}, func() { created = true })
	return c.c.RunUntil(cluster.HealLimit, func() bool { return created })
}

// runMinute runs the simulation for one ClusterMinute, in which it produces the minute's load to each
// partition in turn and then commits the group's offsets. It does not retry produces.
func (c *clients) runMinute(m *minute) {
	const step = ClusterMinute / (partitions + 1)
	if m.retentionRemoved && !c.retentionRemoved {
		c.removeRetention()
	}
	for p := range int32(partitions) {
		for load := m.load; load > 0; load -= maxBatchLoad {
			c.produce(p, c.records(min(load, maxBatchLoad)))
		}
		c.c.RunFor(step)
		c.position[p] = m.consume(c.position[p], c.end[p], c.records(m.load), c.meanRecords)
	}
	c.commit()
	c.c.RunFor(step)
}

// records converts a load, in thousandths of the mean, to records per partition.
func (c *clients) records(load int64) int64 { return (load*c.meanRecords + 500) / 1000 }

func (c *clients) produce(index int32, records int64) {
	if records == 0 {
		return
	}
	// Values are sized so that a batch of meanRecords records has about meanBatchBytes.
	const batchOverhead, recordOverhead = 61, 9
	builder, value := record.NewBuilder(), make([]byte, (meanBatchBytes-batchOverhead)/c.meanRecords-recordOverhead)
	for range records {
		builder.Append(c.c.Clocks.Now(), nil, value)
	}
	req, p := kmsg.NewPtrProduceRequest(), history.Partition{Topic: topicName, Index: index}
	req.Acks, req.TimeoutMillis = -1, int32(c.conns.Timeout.Milliseconds()/2)
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topicName, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: index, Records: builder.Build(record.Options{})}}}}
	c.conns.AskLeader(p, nil, req, func(resp kmsg.Response, err error) {
		if err != nil || len(kafka.Errors(resp)) > 0 {
			c.conns.Moved(p)
			return
		}
		c.end[index] = max(c.end[index], resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset+records)
	})
}

func (c *clients) commit() {
	topic := kmsg.OffsetCommitRequestTopic{Topic: topicName}
	for p, offset := range c.position {
		topic.Partitions = append(topic.Partitions, kmsg.NewOffsetCommitRequestTopicPartition())
		topic.Partitions[p].Partition, topic.Partitions[p].Offset = int32(p), offset
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.Topics = groupName, -1, append(req.Topics, topic)
	c.conns.AskCoordinator(groupName, req, func(resp kmsg.Response, err error) {
		if err != nil || len(kafka.Errors(resp)) > 0 {
			c.conns.ForgetCoordinator(groupName)
		}
	})
}

func (c *clients) removeRetention() {
	req, unlimited := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.StringPtr("-1")
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topicName,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: unlimited}, {Name: "retention.bytes", Value: unlimited}},
	}}
	c.conns.Ask(req, func(resp kmsg.Response, err error) { c.retentionRemoved = err == nil && len(kafka.Errors(resp)) == 0 })
}
