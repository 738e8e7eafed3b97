package disks

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// binary is pawl, as built by TestMain.
var binary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "pawl-disks")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "pawl")
	if err := testcluster.BuildTo(binary, "."); err != nil {
		panic(err)
	}
	m.Run()
}

const topic = "orders"

// cluster is a test cluster with one topic.
type cluster struct {
	*testcluster.Cluster
	t *testing.T
}

// newCluster configures nodes with two directories each, without starting them.
func newCluster(t *testing.T, size int, settings ...string) cluster {
	c := cluster{testcluster.New(t, binary, size, settings...), t}
	for _, n := range c.Nodes {
		n.MoreDirs = []string{t.TempDir()}
	}
	return c
}

// start starts the cluster. Each node has partition 0 in its first directory, and 1 in its second.
func (c cluster) start(configs ...string) {
	c.t.Helper()
	c.Start()
	c.CreateTopic(topic, 2, configs...)
	for _, n := range c.Nodes {
		c.move(n, 0, n.Dir)
		c.move(n, 1, n.MoreDirs[0])
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("no %q in:\n%s", part, text)
		}
	}
}

// mustFail runs a command that must fail, and returns its output.
func (c cluster) mustFail(args ...string) string {
	c.t.Helper()
	out, err := c.Run(args...)
	if err == nil {
		c.t.Fatalf("pawl %s succeeded:\n%s", strings.Join(args, " "), out)
	}
	return out
}

// dir is a line of pawl cluster dirs.
type dir struct {
	Dir, State         string
	Replicas, Incoming []struct {
		Topic     string
		Partition int32
		Bytes     int64
	}
}

// awaitDirs waits until the node's directories satisfy ok.
func (c cluster) awaitDirs(n *testcluster.Node, want string, ok func([]dir) bool) (dirs []dir) {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		out, err := c.Run("cluster", "dirs", "--json", "--node", fmt.Sprint(n.ID))
		if dirs = nil; err != nil || json.Unmarshal([]byte(out), &dirs) != nil || !ok(dirs) {
			return fmt.Errorf("node %d: want %s, got %s (%v)", n.ID, want, out, err)
		}
		return nil
	})
	return dirs
}

// dirOf returns the directory of a replica, once it is open.
func (c cluster) dirOf(n *testcluster.Node, partition int32) (path string) {
	c.t.Helper()
	c.awaitDirs(n, fmt.Sprint("partition ", partition), func(dirs []dir) bool {
		for _, d := range dirs {
			for _, r := range d.Replicas {
				if r.Topic == topic && r.Partition == partition {
					path = d.Dir
				}
			}
		}
		return path != ""
	})
	return path
}

func moveArgs(n *testcluster.Node, partition int32, flags ...string) []string {
	return append([]string{"cluster", "dirs", "move", topic, fmt.Sprint(partition), "--node", fmt.Sprint(n.ID)}, flags...)
}

func (c cluster) move(n *testcluster.Node, partition int32, to string) {
	c.t.Helper()
	if c.dirOf(n, partition) != to {
		c.MustRun(moveArgs(n, partition, "--to", to)...)
	}
	if got := c.dirOf(n, partition); got != to {
		c.t.Fatalf("partition %d of node %d is in %s after a move to %s", partition, n.ID, got, to)
	}
}

func value(partition int32, i int) string {
	return fmt.Sprintf("%d-%06d-%s", partition, i, strings.Repeat("x", 1000))
}

// produce writes the values numbered [from, to) to a partition.
func (c cluster) produce(partition int32, from, to int) {
	c.t.Helper()
	client := c.Client(kgo.RecordDeliveryTimeout(testcluster.Timeout))
	defer client.Close()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value(partition, i))})
	}
	must(c.t, client.ProduceSync(c.t.Context(), records...).FirstErr())
}

// wantRecords checks that each partition has exactly its first counts[p] values, in order.
func (c cluster) wantRecords(counts ...int) {
	c.t.Helper()
	for p, log := range c.Read(topic) {
		values := testcluster.Values(log)
		for i, v := range values {
			if v != value(int32(p), i) {
				c.t.Fatalf("partition %d: record %d is %.10s", p, i, v)
			}
		}
		if len(values) != counts[p] {
			c.t.Fatalf("partition %d has %d records, want %d", p, len(values), counts[p])
		}
	}
}

// load is an idempotent producer that writes consecutive values to partition 0.
type load struct {
	t        *testing.T
	acked    atomic.Int64
	stopping atomic.Bool
	done     chan error
}

func (c cluster) startLoad() *load {
	l, client := &load{t: c.t, done: make(chan error, 1)}, c.Client(kgo.ProducerLinger(0))
	ctx, cancel := context.WithTimeout(c.t.Context(), testcluster.Timeout)
	go func() {
		defer cancel()
		var err error
		for err == nil && !l.stopping.Load() {
			records := make([]*kgo.Record, 10)
			for i := range records {
				records[i] = &kgo.Record{Topic: topic, Value: []byte(value(0, int(l.acked.Load())+i))}
			}
			if err = client.ProduceSync(ctx, records...).FirstErr(); err == nil {
				l.acked.Add(int64(len(records)))
			}
		}
		l.done <- err
	}()
	return l
}

// awaitProgress waits until more records have been acknowledged.
func (l *load) awaitProgress() {
	l.t.Helper()
	want := l.acked.Load() + 100
	testcluster.Await(l.t, func() error {
		if len(l.done) > 0 {
			l.t.Fatalf("produce: %v", <-l.done)
		}
		if got := l.acked.Load(); got < want {
			return fmt.Errorf("%d records are acknowledged, want %d", got, want)
		}
		return nil
	})
}

// stop returns the number of acknowledged records.
func (l *load) stop() int {
	l.t.Helper()
	l.stopping.Store(true)
	must(l.t, <-l.done)
	return int(l.acked.Load())
}

// snapshot describes everything below the roots, including the files' contents.
func snapshot(t *testing.T, roots ...string) (entries []string) {
	t.Helper()
	for _, root := range roots {
		must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			var data []byte
			if err == nil && d.Type().IsRegular() {
				data, err = os.ReadFile(path)
			}
			entries = append(entries, fmt.Sprintf("%s %x", path, sha256.Sum256(data)))
			return err
		}))
	}
	return entries
}

// empty removes everything in a directory except the named entries.
func empty(t *testing.T, dir string, keep ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		if !slices.Contains(keep, e.Name()) {
			must(t, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
}

func segments(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "logs", "*.log"))
	must(t, err)
	return names
}
