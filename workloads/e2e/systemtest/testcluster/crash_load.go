//go:build unix

package testcluster

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	crashTopic      = "crash"
	crashPartitions = 24
)

// CrashLoad writes to every partition of a topic while all nodes are killed.
type CrashLoad struct {
	*Cluster
	acked [crashPartitions]int
}

// NewCrashLoad creates the topic.
func NewCrashLoad(c *Cluster) *CrashLoad {
	c.CreateTopic(crashTopic, crashPartitions, "min.insync.replicas=2")
	c.AwaitInSync(crashTopic)
	return &CrashLoad{Cluster: c}
}

// KillAll kills the nodes with writes in flight, so that the logs of most partitions end differently.
func (l *CrashLoad) KillAll() {
	const recordsBeforeCrash = 20
	ctx, cancel := context.WithTimeout(l.t.Context(), Timeout)
	defer cancel()
	var started, ended sync.WaitGroup
	for p := range crashPartitions {
		client := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		context.AfterFunc(ctx, client.Close)
		started.Add(1)
		markStarted := sync.OnceFunc(started.Done)
		ended.Go(func() {
			defer markStarted()
			for client.ProduceSync(ctx, crashRecord(p, l.acked[p])).FirstErr() == nil {
				l.acked[p]++
				if l.acked[p] == recordsBeforeCrash {
					markStarted()
				}
			}
		})
	}
	started.Wait()
	for _, n := range l.Nodes {
		n.Pause()
	}
	for _, n := range l.Nodes {
		n.Kill()
	}
	cancel()
	ended.Wait()
}

func crashRecord(partition, number int) *kgo.Record {
	return &kgo.Record{Topic: crashTopic, Partition: int32(partition), Value: fmt.Append(nil, number)}
}

// Verify requires that every partition takes a write, and has its acknowledged records.
func (l *CrashLoad) Verify() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), Timeout)
	defer cancel()
	client := l.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	context.AfterFunc(ctx, client.Close)
	for p := range crashPartitions {
		if err := client.ProduceSync(ctx, crashRecord(p, -1)).FirstErr(); err != nil {
			l.t.Fatalf("partition %d takes no write: %v", p, err)
		}
	}
	for p, log := range l.Read(crashTopic) {
		values := Values(log)
		for i := range l.acked[p] {
			if values[i] != fmt.Sprint(i) {
				l.t.Fatalf("partition %d has %s in place of the acknowledged record %d", p, values[i], i)
			}
		}
	}
}
