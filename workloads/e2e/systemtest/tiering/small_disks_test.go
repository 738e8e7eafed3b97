package tiering

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

func TestSmallDisksWithDirectory(t *testing.T) {
	t.Parallel()
	s := startSmallDisks(t, newDirStore(t), 32*mib)
	s.writeBudgets(2)
	s.verify()
	s.finish()
}

// smallDisks is three nodes whose tiered topics outgrow their disks.
type smallDisks struct {
	cluster
	store       store
	budgetBytes int64 // pawl.disk.max.bytes of each node
	producers   []*traffic.Producer
	peakBytes   atomic.Int64 // of any node's files
}

func startSmallDisks(t *testing.T, objects store, budgetBytes int64) *smallDisks {
	s := &smallDisks{store: objects, budgetBytes: budgetBytes}
	s.cluster = newCluster(t, 3, objects.url, fmt.Sprint("pawl.disk.max.bytes=", budgetBytes), "pawl.remote.manifest.objects=4")
	s.Start()
	for i := range s.Nodes {
		topic := traffic.Topic{Name: fmt.Sprint("tiered-", i), Partitions: 1, ValueBytes: 32 << 10}
		topic.Create(s.Cluster, "remote.storage.enable=true", fmt.Sprint("segment.bytes=", budgetBytes/64), fmt.Sprint("local.retention.bytes=", budgetBytes/64))
		s.producers = append(s.producers, traffic.NewProducer(t, s.Cluster, topic))
	}
	var watcher sync.WaitGroup
	t.Cleanup(watcher.Wait)
	watcher.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); t.Context().Err() == nil; <-tick {
			for _, n := range s.Nodes {
				used, _ := n.DiskBytes() // fails while the directory is replaced
				s.peakBytes.Store(max(s.peakBytes.Load(), used))
			}
		}
	})
	return s
}

// write produces bytes over all topics, and calls meanwhile when some are acknowledged.
func (s *smallDisks) write(bytes int64, meanwhile func()) {
	share := bytes/int64(len(s.producers)) + 1
	var before []int64
	for _, p := range s.producers {
		before = append(before, p.AckedBytes())
		p.StartLimited(s.budgetBytes, share)
	}
	s.producers[0].AwaitAcked(before[0] + share/4)
	meanwhile()
	for i, p := range s.producers {
		p.AwaitAcked(before[i] + share)
		p.Stop()
	}
}

// writeBudgets writes one budget in each round. A round kills a leader while it uploads, and then has an outage of the
// store. In every second round a node is also killed and restarted during the outage.
func (s *smallDisks) writeBudgets(rounds int) {
	for round := range rounds {
		topic := s.producers[round%len(s.producers)].Topic.Name
		victim := s.Leader(topic, 0)
		s.write(s.budgetBytes/4, victim.Kill)
		victim.Start()
		s.write(s.budgetBytes*5/8, func() {})
		s.AwaitInSync()

		// A slow store may have let the disks fill up, and the writes during the outage need room.
		for _, p := range s.producers {
			s.awaitOffsets(p.Topic.Name, func(o offsets) bool { return (o.End-o.LocalStart)*int64(p.Topic.ValueBytes) <= s.budgetBytes/8 })
		}
		s.store.setDown(true)
		s.write(s.budgetBytes/8, func() {
			if round%2 == 1 {
				victim = s.Leader(topic, 0)
				victim.Kill()
				victim.Start()
			}
		})
		s.expectLocalRead(topic)
		s.awaitAlert("object-store-failing", " ")
		s.store.setDown(false)
		s.awaitAlert("object-store-failing", "")
		s.AwaitInSync()
		s.t.Logf("round %d: a node has used at most %.1f of its %d MiB", round+1, float64(s.peakBytes.Load())/mib, s.budgetBytes/mib)
	}
}

// expectLocalRead reads one of the last records of a topic, which are on disk.
func (s *smallDisks) expectLocalRead(topic string) {
	offset := s.awaitOffsets(topic, func(o offsets) bool { return o.End > o.UploadedEnd && o.End > o.LocalStart }).End - 1
	out := s.MustRun("consume", topic, "--partition", "0", "--from", fmt.Sprint(offset), "--count", "1", "--format", `offset %o\n`)
	if !strings.Contains(out, fmt.Sprintf("offset %d\n", offset)) {
		s.t.Fatalf("reading offset %d of %s during an outage: %s", offset, topic, out)
	}
}

// verify replaces the disk of a node, makes it the leader of every topic, and checks all records.
func (s *smallDisks) verify() (logs map[string]testcluster.Log) {
	replaced := s.Nodes[0]
	replaced.Kill()
	must(s.t, os.RemoveAll(replaced.Dir))
	replaced.Start()
	s.AwaitInSync()
	logs = map[string]testcluster.Log{}
	for _, p := range s.producers {
		s.MustRun("cluster", "move", p.Topic.Name, "0", "--to", "1,2,3")
	}
	s.AwaitInSync()
	s.MustRun("cluster", "leaders", "--rebalance")
	for _, p := range s.producers {
		s.AwaitPartition(p.Topic.Name, 0, func(d kadm.PartitionDetail) bool { return d.Leader == replaced.ID })
		logs[p.Topic.Name] = p.Verify(traffic.Cleanup{})[0]
	}
	if peak := s.peakBytes.Load(); peak > s.budgetBytes {
		s.t.Errorf("a node has used %d bytes, with a budget of %d", peak, s.budgetBytes)
	}
	return logs
}

// finish checks that deleted topics leave no object, not even of the uploads that were interrupted.
func (s *smallDisks) finish() {
	for _, p := range s.producers {
		p.Close()
		s.DeleteTopic(p.Topic.Name)
	}
	s.store.awaitNoObjects(s.t)
	s.StopAndCheck()
}
