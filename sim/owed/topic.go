package owed

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/storage/record"
)

// place returns replicas for the next partition, each time with another leader.
func (c *Customer) place() []int32 {
	replicas := make([]int32, c.Topic.Replication)
	for i := range replicas {
		replicas[i] = int32(c.Nodes[(len(c.placed)+i)%len(c.Nodes)])
	}
	c.placed = append(c.placed, replicas)
	c.ends, c.epochs = append(c.ends, 0), append(c.epochs, 0)
	return replicas
}

// Open creates the topic. Each partition has the replicas that were asked for, and the first
// of them leads it.
func (c *Customer) Open() {
	req := c.Topic.Request()
	topic := &req.Topics[0]
	req.TimeoutMillis, topic.NumPartitions, topic.ReplicationFactor = 1000, -1, -1
	for i := range c.Topic.Partitions {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = i, c.place()
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	want(c, "create a topic with a manual assignment", c.anybody, req, func(r *kmsg.CreateTopicsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
	})
	c.SeePlaced()
	init := kmsg.NewPtrInitProducerIDRequest()
	want(c, "a producer id", c.anybody, init, func(r *kmsg.InitProducerIDResponse) error {
		c.id = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
		return code(r.ErrorCode)
	})
}

// Touch asks for a topic that is not there, and so has it created. It is deleted again.
func (c *Customer) Touch() {
	asked := kmsg.NewMetadataRequestTopic()
	asked.Topic = kmsg.StringPtr(c.Topic.Name)
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.Topics = true, append(req.Topics, asked)
	want(c, "auto-create a topic", c.anybody, req, func(r *kmsg.MetadataResponse) error {
		t := &r.Topics[0]
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.ErrorCode != 0 || p.Leader < 0 {
				return notYet(p.Leader, "a leader")
			}
		}
		return code(t.ErrorCode)
	})
	c.Close()
}

// SeePlaced waits until every node says that the topic is where it was put.
func (c *Customer) SeePlaced() {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = 100
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: c.Topic.Name}}
	for _, n := range c.Nodes {
		want(c, "replicas match the assignment", c.node(n), req, func(r *kmsg.DescribeTopicPartitionsResponse) error {
			got := r.Topics[0].Partitions
			if len(got) != len(c.placed) {
				return notYet(len(got), len(c.placed))
			}
			for i, p := range got {
				c.epochs[i] = p.LeaderEpoch
				if !slices.Equal(p.Replicas, c.placed[i]) || p.LeaderID != c.placed[i][0] || len(p.ISR) != len(p.Replicas) {
					return notYet(fmt.Sprint(p.Replicas, p.ISR, p.LeaderID), c.placed[i])
				}
			}
			return code(r.Topics[0].ErrorCode)
		})
	}
}

// Close deletes the topic, until nobody knows it.
func (c *Customer) Close() {
	name := c.Topic.Name
	if len(c.ends) > 0 {
		c.await(c.part(0), c.ends[0])
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis, req.TopicNames = 1000, []string{name}
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	want(c, "delete a topic", c.anybody, req, func(r *kmsg.DeleteTopicsResponse) error {
		return code(r.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	})
	c.refused("deleting a deleted topic", c.anybody, req, kerr.UnknownTopicOrPartition)
	look := kmsg.NewPtrDescribeTopicPartitionsRequest()
	look.ResponsePartitionLimit = 1
	look.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}
	for _, n := range c.Nodes {
		want(c, "a deleted topic is unknown", c.node(n), look, func(r *kmsg.DescribeTopicPartitionsResponse) error {
			if got := r.Topics[0].ErrorCode; got != kerr.UnknownTopicOrPartition.Code {
				return notYet(got, kerr.UnknownTopicOrPartition.Code)
			}
			return nil
		})
	}
}

// records is how many there are in a batch.
const records = 3

// Write appends a batch to each partition, with acks=all, and reads the last back.
func (c *Customer) Write() {
	for i := range c.placed {
		c.appendTo(i)
		c.read(i)
		c.ends[i] += records
		c.SeeOffset(c.part(i), client.Latest, c.ends[i])
	}
}

// renewProducer appends to the first partition, where the producer may have expired.
func (c *Customer) renewProducer() {
	c.appendTo(0)
	c.ends[0] += records
}

func (c *Customer) appendTo(i int) {
	want(c, "append to "+c.part(i).String(), c.leader(c.part(i)), c.produce(c.part(i), c.ends[i]), func(r *kmsg.ProduceResponse) error {
		return code(r.Topics[0].Partitions[0].ErrorCode)
	})
}

// produce asks for the batch of a partition that begins at an offset.
func (c *Customer) produce(p history.Partition, at record.Offset) *kmsg.ProduceRequest {
	b := record.NewBuilder()
	for j := range records {
		b.Append(c.Wall+record.Timestamp(int(at)+j), nil, []byte("owed"))
	}
	id := c.id
	id.BaseSequence = record.Sequence(at)
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = p.Index, b.Build(record.Options{Producer: &id})
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, 1000, append(req.Topics, topic)
	return req
}

// fetch asks for what is in a partition from an offset on.
func (c *Customer) fetch(p history.Partition, from record.Offset) *kmsg.FetchRequest {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = p.Index, int64(from), 1<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionEpoch = -1, 100, 1, 1<<20, -1
	req.Topics = append(req.Topics, topic)
	return req
}

// await has somebody wait for what comes next in a partition. Whatever happens to it meanwhile is
// told at once, which is looked at where all fetches are that wait.
func (c *Customer) await(p history.Partition, next record.Offset) {
	req := c.fetch(p, next)
	req.MaxWaitMillis = 1500
	c.leader(p)(req, func(kmsg.Response, error) {})
}

// read fetches the batch at the end of a partition.
func (c *Customer) read(i int) {
	want(c, "read "+c.part(i).String(), c.leader(c.part(i)), c.fetch(c.part(i), c.ends[i]), func(r *kmsg.FetchResponse) error {
		if len(r.Topics) == 0 { // an error of the whole
			return code(r.ErrorCode)
		}
		got := &r.Topics[0].Partitions[0]
		if b, _, err := record.Cut(got.RecordBatches); got.ErrorCode == 0 && (err != nil || b.BaseOffset() != c.ends[i]) {
			return notYet("no batch", c.ends[i])
		}
		return code(got.ErrorCode)
	})
}

// SeeOffset waits until the leader of a partition says where a time is.
func (c *Customer) SeeOffset(p history.Partition, at record.Timestamp, offset record.Offset) {
	want(c, "the offset of "+strconv.Itoa(int(at))+" in "+p.String(), c.leader(p), client.ListOffset(p, at, -1), func(r *kmsg.ListOffsetsResponse) error {
		got := &r.Topics[0].Partitions[0]
		if got.ErrorCode == 0 && got.Offset != int64(offset) {
			return notYet(got.Offset, offset)
		}
		return code(got.ErrorCode)
	})
}
