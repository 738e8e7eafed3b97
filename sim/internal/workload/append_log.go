package workload

import (
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/consumer"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/workloads"
	"github.com/pawlbroker/pawl/workloads/appendlog"
)

// appendLog produces to, reads and trims all partitions of the main topic but the last. The clients' operations are
// recorded in a history, which is checked.
func appendLog(s *Set) hooks {
	run := &s.Config
	cfg := appendlog.DefaultConfig()
	for i := range run.Partitions {
		cfg.Partitions = append(cfg.Partitions, mainPartition(i))
	}
	cfg.Producers = int(run.Producers)
	cfg.IdempotentProducers = int(run.Idempotent)
	cfg.Readers = int(run.Readers)
	cfg.Deleters = int(run.Deleters)
	cfg.MaxBatch = int(run.MaxBatch)
	cfg.MaxSize = int(run.MaxRecord)
	cfg.ReadMaxBytes = int32(run.ReadBytes)
	cfg.Acks = workloads.Acks(run.Acks)
	topic := s.NewTopic(cluster.MainTopic, s.initialPartitions())
	// In a run with boundary values, the producers sometimes send extreme timestamps. Let the topic accept them.
	if s.boundary().Enabled() {
		topic.Configs["message.timestamp.after.max.ms"] = fmt.Sprint(int64(math.MaxInt64))
	}
	return hooks{
		topics: []kafka.NewTopic{topic},
		start: func() {
			names := slices.Concat(
				numberedNames("producer", run.Producers), numberedNames("idempotent", run.Idempotent),
				numberedNames("reader", run.Readers), numberedNames("deleter", run.Deleters))
			s.startRecorded(must(appendlog.New(cfg)), names)
		},
	}
}

// pipelinedProducers keep several batches in flight to the main topic's last partition.
func pipelinedProducers(s *Set) hooks {
	return hooks{start: func() {
		for _, name := range numberedNames("pipeline", s.Config.Pipelines) {
			id, conns := s.newClient()
			p := producer.NewPipeline(s.Kernel, conns, s.schedule.ForClient(name), id, mainPartition(s.Config.Partitions), s.Check, s.clientConfig())
			s.background = append(s.background, p)
		}
	}}
}

// tailConsumer is the workload of one consumer without a group, which reads all partitions of the main topic and
// looks up timestamps.
func tailConsumer(s *Set) hooks {
	return hooks{
		start: func() {
			_, conns := s.newClient()
			s.Tail = consumer.NewTail(conns, s.schedule.ForClient("tail"), cluster.MainTopic, s.initialPartitions(), s.Check, s.clientConfig())
		},
		count: func(counts map[string]int64) { counts["record sought by its time"] = s.Tail.Sought },
	}
}

func mainPartition(index int64) history.Partition {
	return history.Partition{Topic: cluster.MainTopic, Index: int32(index)}
}

// initialPartitions is the size of the main topic at its creation: Config.Partitions for appendLog, and one
// more for the pipelined producers.
func (s *Set) initialPartitions() int { return int(s.Config.Partitions) + 1 }

// MainPartitions is the current size of the main topic. Added partitions stay empty.
func (s *Set) MainPartitions() int {
	t, _ := s.Check.Newest().Topic(cluster.MainTopic)
	return int(t.Partitions)
}
