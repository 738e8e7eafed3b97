package disks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// replaceByFile moves a directory aside and puts a file in its place, so that not even root can
// create files in it. It returns the function that undoes this.
func replaceByFile(t *testing.T, dir string) (restore func()) {
	aside := filepath.Join(t.TempDir(), "aside")
	must(t, os.Rename(dir, aside))
	must(t, os.WriteFile(dir, nil, 0o600))
	return func() {
		must(t, os.Remove(dir))
		must(t, os.Rename(aside, dir))
	}
}

func (c cluster) awaitStates(n *testcluster.Node, states ...string) {
	c.t.Helper()
	c.awaitDirs(n, fmt.Sprint(states), func(dirs []dir) bool {
		return slices.EqualFunc(dirs, states, func(d dir, state string) bool { return d.State == state })
	})
}

func (c cluster) awaitNoLeader(partition int32) {
	c.t.Helper()
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	testcluster.Await(c.t, func() error {
		topics, err := admin.ListTopics(c.t.Context(), topic)
		if p, ok := topics[topic].Partitions[partition]; err == nil && (!ok || p.Leader >= 0) {
			err = fmt.Errorf("partition %d has leader %d", partition, p.Leader)
		}
		return err
	})
}

func TestFailureAtRunTime(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " replicas"), func(t *testing.T) {
			c := newCluster(t, size)
			c.start()
			n := c.Leader(topic, 1)
			c.produce(0, 0, 10)
			restore := replaceByFile(t, filepath.Join(n.MoreDirs[0], "logs"))
			// The first record of partition 1 creates its segment.
			written := make(chan error, 1)
			c.Client().Produce(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: []byte(value(1, 0))}, func(_ *kgo.Record, err error) { written <- err })
			c.awaitStates(n, "online", "offline")
			if size == 1 {
				c.awaitNoLeader(1)
			} else {
				c.AwaitPartition(topic, 1, func(p kadm.PartitionDetail) bool { return !slices.Contains(p.ISR, n.ID) })
			}
			c.produce(0, 10, 20)
			c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return slices.Contains(p.ISR, n.ID) })
			wantText(t, c.mustFail(moveArgs(n, 0, "--to", n.MoreDirs[0])...), "offline")
			wantText(t, n.Log(), "data directory is offline")

			n.Stop()
			restore()
			n.Start()
			c.AwaitInSync(topic)
			must(t, <-written)
			c.wantRecords(20, 1)
			c.StopAndCheck()
		})
	}
}

func TestUnusableAtStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	second := n.MoreDirs[0]
	c.start()
	c.produce(1, 0, 10)
	for i, damage := range []func() (restore func()){
		func() func() { return replaceByFile(t, second) },
		func() func() { // the identity is readable, but the directory cannot be locked
			lock := filepath.Join(second, ".lock")
			must(t, errors.Join(os.Remove(lock), os.Mkdir(lock, 0o700)))
			return func() { must(t, os.Remove(lock)) }
		},
		func() func() {
			meta := filepath.Join(second, "meta.properties")
			saved, err := os.ReadFile(meta)
			must(t, errors.Join(err, os.Remove(filepath.Join(second, "identity")), os.WriteFile(meta, []byte("junk"), 0o600)))
			return func() { must(t, os.WriteFile(meta, saved, 0o600)) }
		},
	} {
		n.Stop()
		restore := damage()
		n.Start()
		c.awaitStates(n, "online", "offline")
		c.awaitNoLeader(1)
		c.produce(0, i, i+1)
		n.Stop()
		restore()
		n.Start()
		c.wantRecords(i+1, 10)
	}
	c.StopAndCheck()
}

func TestReplacedDirectoryRefills(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.start()
	c.produce(0, 0, 100)
	c.produce(1, 0, 100)
	for i, replace := range []func(*testcluster.Node){
		func(n *testcluster.Node) { empty(t, n.MoreDirs[0]) },
		func(n *testcluster.Node) { empty(t, n.MoreDirs[0], "meta.properties", "identity") },
		func(n *testcluster.Node) { empty(t, n.Dir) },
	} {
		n := c.Nodes[i]
		n.Stop()
		replace(n)
		n.Start()
		c.dirOf(n, 0)
		c.dirOf(n, 1)
		c.AwaitInSync(topic)
	}
	c.wantRecords(100, 100)
	c.StopAndCheck()
	for _, n := range c.Nodes {
		if got := exported(c, n.DataDirs()); got != 200 {
			t.Errorf("node %d has %d records, want 200", n.ID, got)
		}
	}
}

func TestSoleReplicaWaitsForItsDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	second := n.MoreDirs[0]
	c.start()
	c.produce(0, 0, 10)
	c.produce(1, 0, 10)
	restartWith := func(dirs ...string) {
		n.Stop()
		n.MoreDirs = dirs
		n.Start()
	}
	for _, without := range [][]string{nil, {t.TempDir()}} { // not listed, or an empty mount point
		restartWith(without...)
		c.awaitNoLeader(1)
		restartWith(second)
		c.wantRecords(10, 10)
	}

	n.Stop()
	empty(t, second, "meta.properties", "identity")
	n.Start()
	wantText(t, n.Log(), "its replicas count as lost")
	c.awaitNoLeader(1)
	c.produce(0, 10, 20)
	c.awaitNoLeader(1)
	c.MustRun("cluster", "elect", topic, "1", "--unclean")
	c.produce(1, 0, 3)
	c.wantRecords(20, 3)
	c.StopAndCheck()
}

func TestFullDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "pawl.disk.max.bytes=16777216")
	n := c.Nodes[0]
	second := n.MoreDirs[0]
	c.start("file.delete.delay.ms=0")
	c.move(n, 0, second)
	c.CreateTopic("other", 1)
	c.MustRun("cluster", "dirs", "move", "other", "0", "--to", n.Dir)
	c.produce(0, 0, 5000)

	// Without idempotence and retries, the producer returns the broker's error.
	client := c.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerLinger(0))
	write := func(topic string, partition int32) error {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: make([]byte, 256<<10)}).FirstErr()
	}
	var err error
	for i := 0; err == nil && i < 64; i++ {
		err = write(topic, 1)
	}
	if !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatalf("filling the directory: got %v, want KAFKA_STORAGE_ERROR", err)
	}
	// The rejection follows an estimate, and the next measurement may find room for one more write.
	c.awaitDirs(n, "a full second directory", func(dirs []dir) bool {
		return errors.Is(write(topic, 1), kerr.KafkaStorageError) && dirs[1].State == "full"
	})
	c.awaitStates(n, "online", "full")
	must(t, write("other", 0))
	wantText(t, c.mustFail("cluster", "dirs", "move", "other", "0", "--to", second), " 0 B free")

	c.move(n, 0, n.Dir)
	c.awaitStates(n, "online", "online")
	testcluster.Await(t, func() error { return write(topic, 1) })
	if got := len(c.Read(topic)[0].Records); got != 5000 {
		t.Errorf("the moved replica has %d records, want 5000", got)
	}
	c.StopAndCheck()
}

// TestReplacedFirstDirectory replaces the directory with the metadata log. Of the node's sole
// replicas, only the one that was in that directory is lost.
func TestReplacedFirstDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	n := c.Nodes[0]
	c.start("min.insync.replicas=1")
	for p := range int32(2) {
		c.MustRun("cluster", "move", topic, fmt.Sprint(p), "--to", "1")
		c.produce(p, 0, 10)
	}
	n.Stop()
	empty(t, n.Dir)
	n.Start()
	c.produce(1, 10, 20)
	c.awaitNoLeader(0)
	c.MustRun("cluster", "elect", topic, "0", "--unclean")
	c.wantRecords(0, 20)
	c.StopAndCheck()
}

func TestSingleNodeNeedsItsMetadataLog(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.start()
	c.produce(1, 0, 10)
	n.Stop()
	first := n.Dir
	n.Dir = t.TempDir()
	if status := n.RunUntilExit(); status != 1 {
		t.Errorf("exit status %d, want 1", status)
	}
	wantText(t, n.Log(), "is missing or truncated")
	n.Dir, n.MoreDirs = n.MoreDirs[0], nil // the first directory is left out of log.dirs
	if status := n.RunUntilExit(); status != 1 {
		t.Errorf("exit status %d, want 1", status)
	}
	n.Dir, n.MoreDirs = first, []string{n.Dir}
	n.Start()
	c.wantRecords(0, 10)
	c.StopAndCheck()
}

func TestNodeStopsWhenItsFirstDirectoryIsGone(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]bool{"moved": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testcluster.New(t, binary, 1)
			n := c.Nodes[0]
			n.Dir = filepath.Join(n.Dir, "data")
			c.Start()
			c.CreateTopic("orders", 1)
			c.AwaitOutput("online", "cluster", "dirs")
			must(t, errors.Join(os.Mkdir(n.Dir+".new", 0o700), os.WriteFile(filepath.Join(n.Dir+".new", ".lock"), nil, 0o600)))
			must(t, os.Rename(n.Dir, n.Dir+".old"))
			if replace {
				must(t, os.Rename(n.Dir+".new", n.Dir))
			}
			testcluster.Await(t, func() error {
				if !strings.Contains(n.Log(), "disk: ") {
					return errors.New("the node is still running")
				}
				return nil
			})
		})
	}
}
