//go:build soak

package soak

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

var (
	partitions = flag.Int("partitions", 1000, "partitions, each replicated to all three nodes")
	budgetMiB  = flag.Int64("budget-mib", 128, "pawl.disk.max.bytes of each node, in MiB")
	rounds     = flag.Int("rounds", 20, "number of rounds; each writes one budget")
	roundTime  = flag.Duration("round", 15*time.Second, "shortest time in which one budget is written")
)

const (
	maxOpenFiles = 256
	mib          = 1 << 20
)

type soak struct {
	t           *testing.T
	c           *testcluster.Cluster
	budgetBytes int64
	shareBytes  int64 // of the budget, per partition
	producers   []*traffic.Producer
	groups      []*traffic.Group
}

func TestSoak(t *testing.T) {
	if *rounds < 6 || *partitions < 4 || *budgetMiB*mib < int64(*partitions)*(64<<10) || *roundTime < time.Second {
		t.Fatal("the soak needs at least 6 rounds of a second, 4 partitions, and 64 KiB of budget per partition")
	}
	s := &soak{t: t, budgetBytes: *budgetMiB * mib, shareBytes: *budgetMiB * mib / int64(*partitions)}
	s.startCluster()
	s.startClients()
	monitor := startMonitor(t, s.c.Nodes)
	var results []result
	t.Log(header())
	for round := 1; round <= *rounds; round++ {
		r := s.round(round)
		r.peak = monitor.takePeak()
		results = append(results, r)
		t.Log(r.row(round))
		if r.peak.diskBytes > s.budgetBytes || r.peak.descriptors >= maxOpenFiles {
			t.Errorf("round %d exceeded the disk budget or ran out of descriptors", round)
		}
	}
	checkFlat(t, results)
	s.finish()
}

func (s *soak) startCluster() {
	s.c = testcluster.New(s.t, testcluster.Build(s.t, "."), 3,
		fmt.Sprint("pawl.disk.max.bytes=", s.budgetBytes), fmt.Sprint("log.segment.bytes=", s.shareBytes/4),
		fmt.Sprint("offsets.topic.segment.bytes=", s.budgetBytes/256), fmt.Sprint("log.cleaner.delete.retention.ms=", roundTime.Milliseconds()),
		"log.retention.check.interval.ms=1000", "log.cleaner.backoff.ms=500", "log.segment.delete.delay.ms=1000",
		"leader.imbalance.check.interval.seconds=5")
	for _, n := range s.c.Nodes {
		n.MaxOpenFiles = maxOpenFiles
	}
	s.c.Start()
}

func (s *soak) valueBytes() int { return int(min(s.shareBytes/128, 16<<10)) }

func (s *soak) startClients() {
	quarter := *partitions / 4
	topics := []traffic.Topic{
		{Name: "by-time", Partitions: quarter, ValueBytes: s.valueBytes(), Cleanup: traffic.Cleanup{RetentionTime: *roundTime / 5}},
		{Name: "by-size", Partitions: quarter, ValueBytes: s.valueBytes(), Cleanup: traffic.Cleanup{RetentionBytes: s.shareBytes / 8}},
		{Name: "by-key", Partitions: *partitions - 2*quarter, ValueBytes: s.valueBytes(), Cleanup: traffic.Cleanup{Compact: true}},
	}
	for _, topic := range topics {
		topic.Create(s.c)
		s.producers = append(s.producers, traffic.NewProducer(s.t, s.c, topic))
	}
	s.groups = traffic.StartGroups(s.t, s.c, topics...)
}

// roundBytes is the producer's part of one budget, rounded up.
func (s *soak) roundBytes(p *traffic.Producer) int64 {
	return (s.shareBytes + 1) * int64(p.Topic.Partitions)
}

func (s *soak) round(round int) (r result) {
	start := time.Now()
	topic := s.fillTemporaryTopic(round)
	var targets []int64
	for _, p := range s.producers {
		targets = append(targets, p.AckedBytes()+s.roundBytes(p))
		p.StartLimited(int64(float64(s.roundBytes(p))/roundTime.Seconds()), s.roundBytes(p))
	}
	// The victim misses the deletion of a topic and a tenth of the round's writes.
	victim, first := s.c.Nodes[1+round%2], s.producers[0]
	first.AwaitAcked(first.AckedBytes() + s.roundBytes(first)/10)
	victim.Kill()
	s.c.DeleteTopic(topic)
	first.AwaitAcked(min(first.AckedBytes()+s.roundBytes(first)/10, targets[0]))
	r.restart, r.restartCPU = s.restart(victim)

	for i, p := range s.producers {
		p.AwaitAcked(targets[i])
		p.Stop()
		p.Verify(p.Topic.Cleanup)
		r.writtenBytes += p.AckedBytes()
	}
	s.c.AwaitInSync()
	r.duration = time.Since(start)
	return r
}

func (s *soak) fillTemporaryTopic(round int) string {
	topic := traffic.Topic{Name: fmt.Sprint("temporary-", round), Partitions: max(*partitions/50, 3), ValueBytes: s.valueBytes()}
	topic.Create(s.c)
	p := traffic.NewProducer(s.t, s.c, topic)
	defer p.Close()
	p.StartLimited(s.budgetBytes, s.budgetBytes/100)
	p.AwaitAcked(s.budgetBytes / 100)
	p.Stop()
	p.Verify(topic.Cleanup)
	return topic.Name
}

// restart returns the time and the CPU time that the node takes to become ready.
func (s *soak) restart(n *testcluster.Node) (elapsed, cpu time.Duration) {
	start := time.Now()
	n.Start()
	cpu, err := cpuTime(n.PID())
	if err != nil {
		s.t.Fatal(err)
	}
	return time.Since(start), cpu
}

// finish checks the data and the groups without node 1, so that only replicas that
// went through crashes serve, and then every data directory.
func (s *soak) finish() {
	s.c.Nodes[0].Kill()
	for _, p := range s.producers {
		p.Verify(p.Topic.Cleanup)
		for _, g := range s.groups {
			g.AwaitConsumed(p.Topic.Name)
		}
	}
	elapsed, cpu := s.restart(s.c.Nodes[0])
	s.t.Logf("node 1 restarted in %.2f s, with %.2f s of CPU", elapsed.Seconds(), cpu.Seconds())
	s.c.AwaitInSync()
	s.c.StopAndCheck()
}
