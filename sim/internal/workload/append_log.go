package workload

import (
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/consumer"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/workloads"
	"github.com/pawlbroker/pawl/workloads/appendlog"
)

// appendLog produces to, reads and trims all partitions of the main topic but the last.
func appendLog(s *Set) hooks {
	run, cfg := &s.Config, appendlog.DefaultConfig()
	for i := range run.Partitions {
		cfg.Partitions = append(cfg.Partitions, mainPartition(i))
	}
	cfg.Producers, cfg.IdempotentProducers = int(run.Producers), int(run.Idempotent)
	cfg.Readers, cfg.Deleters = int(run.Readers), int(run.Deleters)
	cfg.MaxBatch, cfg.MaxSize = int(run.MaxBatch), int(run.MaxRecord)
	cfg.ReadMaxBytes, cfg.Acks = int32(run.ReadBytes), workloads.Acks(run.Acks)
	return hooks{
		topics: []kafka.NewTopic{s.NewTopic(cluster.MainTopic, s.initialPartitions())},
		start: func() {
			s.startRecorded(must(appendlog.New(cfg)), slices.Concat(numbered("producer", run.Producers),
				numbered("idempotent", run.Idempotent), numbered("reader", run.Readers), numbered("deleter", run.Deleters)))
		},
	}
}

// pipelinedProducers keep several batches in flight to the main topic's last partition.
func pipelinedProducers(s *Set) hooks {
	return hooks{start: func() {
		for _, name := range numbered("pipeline", s.Config.Pipelines) {
			id, conns := s.newClient()
			p := producer.NewPipeline(s.Kernel, conns, s.schedule.Of(name), id, mainPartition(s.Config.Partitions), s.Check, s.clientConfig())
			s.background = append(s.background, p)
		}
	}}
}

// tailConsumer follows the whole main topic.
func tailConsumer(s *Set) hooks {
	return hooks{
		start: func() {
			_, conns := s.newClient()
			s.Tail = consumer.NewTail(s.Kernel, conns, s.schedule.Of("tail"), cluster.MainTopic, s.initialPartitions(), s.Check, s.clientConfig())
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
