package limits

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

const (
	budgetBytes = 24 << 20
	valueBytes  = 200 << 10
)

// Retention and file removal keep their default delays of minutes, which a full
// disk must not wait for.
var smallDisk = fmt.Sprint("pawl.disk.max.bytes=", budgetBytes)

func TestFullDisk(t *testing.T) {
	t.Parallel()
	binary := testcluster.Build(t, ".")
	for name, test := range map[string]func(*testing.T){
		"one node":     func(t *testing.T) { testAllFull(t, testcluster.New(t, binary, 1, smallDisk)) },
		"three nodes":  func(t *testing.T) { testAllFull(t, testcluster.New(t, binary, 3, smallDisk)) },
		"one segment":  func(t *testing.T) { testOneSegment(t, testcluster.New(t, binary, 3, smallDisk)) },
		"one of three": func(t *testing.T) { testOneFull(t, binary, testcluster.New(t, binary, 3)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// testAllFull fills the cluster three times and frees space in a different way each time.
func testAllFull(t *testing.T, c *testcluster.Cluster) {
	c.Start()
	admin := kadm.NewClient(c.Client())
	w := newWriter(t, c, "first")
	w.fill()
	w.verify()
	c.AwaitOutput("disk-full", "cluster", "health")
	commit(t, admin, w.topic, w.end)
	c.CreateTopic("created-while-full", 1)
	c.DeleteTopic(w.topic)

	w = newWriter(t, c, "second")
	w.fill()
	c.MustRun("topic", "config", w.topic, "--set", "retention.bytes=1048576")
	w.resume()

	w = newWriter(t, c, "third")
	w.fill()
	for _, n := range c.Nodes {
		n.Kill()
	}
	c.Start()
	w.verify()
	testcluster.Await(t, func() error {
		deleted, err := admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: w.topic, At: w.end}}.Offsets())
		return cmp.Or(err, deleted.Error())
	})
	w.resume()
	c.AwaitOutput("healthy: "+fmt.Sprint(len(c.Nodes), " node"), "cluster", "health")
	c.StopAndCheck()
}

// testOneSegment follows the advice for a full disk in partitions of one segment. Each keeps more
// than the reserve, so no replica has room for a copy of what remains.
func testOneSegment(t *testing.T, c *testcluster.Cluster) {
	c.Start()
	for name, remedy := range map[string]func(*writer){
		"trim": func(w *writer) {
			out := c.MustRun("topic", "trim", w.topic, "--partition", "0", "--before", fmt.Sprint(w.end/2))
			if t.Log(out); !strings.Contains(out, "\nfreed ") {
				t.Errorf("the output does not say what was freed: %s", out)
			}
		},
		"retention": func(w *writer) {
			c.MustRun("topic", "config", w.topic, "--set", fmt.Sprint("retention.bytes=", w.end/2*valueBytes))
		},
	} {
		w := newWriter(t, c, name)
		c.MustRun("topic", "config", w.topic, "--set", "segment.bytes=1073741824")
		w.fill()
		kept := w.end / 2
		remedy(w)
		w.resume()
		c.AwaitInSync()
		c.AwaitOutput("healthy: 3 node", "cluster", "health")
		if w.verifyLast(kept); w.start == 0 {
			t.Errorf("%s: nothing was deleted", name)
		}
		c.DeleteTopic(w.topic)
	}
	c.StopAndCheck()
}

// testOneFull checks that a full node hands its partitions over while writes go on,
// and returns to the ISR once retention has made room.
func testOneFull(t *testing.T, binary string, c *testcluster.Cluster) {
	small := c.Nodes[0]
	small.Settings = append(small.Settings, smallDisk)
	c.Start()
	topic := traffic.Topic{Name: "events", Partitions: 3, ValueBytes: 16 << 10}
	topic.Create(c, "segment.bytes=1048576")
	p := traffic.NewProducer(t, c, topic)
	p.Start(budgetBytes)
	p.AwaitAcked(budgetBytes * 5 / 4)
	p.Stop()
	p.Verify(topic.Cleanup)
	for partition := range int32(topic.Partitions) {
		c.AwaitPartition(topic.Name, partition, func(p kadm.PartitionDetail) bool { return !slices.Contains(p.ISR, small.ID) })
	}
	c.AwaitOutput("disk-full", "cluster", "health")
	checkBudget(t, small)
	for _, n := range c.Nodes {
		if full := reportsFull(t, c, n); full != (n == small) {
			t.Errorf("node %d reports a full disk: %t", n.ID, full)
		}
	}

	c.CreateTopic("moved", 1)
	c.MustRun("cluster", "move", "moved", "0", "--to", "2,3")
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "moved"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testBlockedMove(t, binary, c, "moved", fmt.Sprint("disk full on node ", small.ID))

	c.MustRun("topic", "config", topic.Name, "--set", "retention.bytes=4194304")
	c.AwaitInSync()
	c.Nodes[1].Kill() // acks=all now needs the node that was full
	p.Start(budgetBytes / 10)
	p.AwaitAcked(p.AckedBytes() + valueBytes)
	p.Stop()
	p.Verify(traffic.Cleanup{RetentionBytes: 4 << 20})
}

// testBlockedMove moves a partition to the full node 1, and cancels that as the command advises.
func testBlockedMove(t *testing.T, binary string, c *testcluster.Cluster, topic, cause string) {
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	move := exec.CommandContext(ctx, binary, "cluster", "move", topic, "0", "--to", "1,3", "--brokers", strings.Join(c.Addrs(), ","))
	stderr, err := move.StderrPipe()
	if err == nil {
		err = move.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	line, _ := bufio.NewReader(stderr).ReadString('\n')
	interrupt()
	move.Wait() // reports the signal
	_, advice, _ := strings.Cut(line, "cancel it with: pawl ")
	if !strings.Contains(line, cause) || advice == "" {
		t.Fatalf("the move said %q, want %q", line, cause)
	}
	c.AwaitOutput(cause, "cluster", "moves")
	c.MustRun(strings.Fields(advice)...)
}

// writer appends to a topic of one partition and sees each error. It is idempotent,
// so a batch that was appended despite an error is not duplicated.
type writer struct {
	t     *testing.T
	c     *testcluster.Cluster
	topic string
	id    record.ProducerID
	start int64 // the first offset that was last read
	end   int64 // records acknowledged
}

func newWriter(t *testing.T, c *testcluster.Cluster, topic string) *writer {
	c.CreateTopic(topic, 1, "segment.bytes=1048576")
	id, _, err := c.Client().ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return &writer{t: t, c: c, topic: topic, id: record.ProducerID(id)}
}

func valueAt(offset int64) []byte { return bytes.Repeat([]byte{byte(offset)}, valueBytes) }

func (w *writer) write() error {
	opts := record.Options{Producer: &record.Producer{ID: w.id, BaseSequence: record.Sequence(w.end)}}
	batch := record.NewBuilder().Append(record.Timestamp(time.Now().UnixMilli()), nil, valueAt(w.end)).Build(opts)
	r := w.c.Produce(w.c.Leader(w.topic, 0), w.topic, 0, batch)
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return fmt.Errorf("%w (%s)", err, *cmp.Or(r.ErrorMessage, new("")))
	}
	if r.BaseOffset != w.end {
		w.t.Fatalf("%s: appended at %d, want %d", w.topic, r.BaseOffset, w.end)
	}
	w.end++
	return nil
}

// fill writes until a node is full and produce requests are rejected for that reason.
func (w *writer) fill() {
	w.t.Helper()
	testcluster.Await(w.t, func() (err error) {
		for err == nil {
			if err = w.write(); w.end*valueBytes > budgetBytes {
				w.t.Fatalf("%d bytes were accepted", w.end*valueBytes)
			}
		}
		rejected := strings.Contains(err.Error(), kerr.KafkaStorageError.Message) && strings.Contains(err.Error(), "disk full on broker")
		full := slices.ContainsFunc(w.c.Nodes, func(n *testcluster.Node) bool { return reportsFull(w.t, w.c, n) })
		if !rejected || !full || w.end*valueBytes < budgetBytes/2 {
			return fmt.Errorf("%s after %d bytes, full=%t: %w", w.topic, w.end*valueBytes, full, err)
		}
		return nil
	})
	for _, n := range w.c.Nodes {
		checkBudget(w.t, n)
	}
}

// resume writes more than the reserve holds, which needs space to have been freed.
func (w *writer) resume() {
	w.t.Helper()
	for range budgetBytes / 8 / valueBytes {
		testcluster.Await(w.t, w.write)
	}
}

func (w *writer) verify() { w.verifyLast(w.end) }

// verifyLast checks that at least the last n acknowledged records remain.
func (w *writer) verifyLast(n int64) {
	w.t.Helper()
	records := w.c.Read(w.topic)[0].Records
	if int64(len(records)) < n || records[len(records)-1].Offset < w.end-1 {
		w.t.Fatalf("%s has %d records, want the last %d of %d", w.topic, len(records), n, w.end)
	}
	w.start = records[0].Offset
	for i, r := range records {
		if !bytes.Equal(r.Value, valueAt(w.start+int64(i))) {
			w.t.Fatalf("%s: wrong value at offset %d", w.topic, r.Offset)
		}
	}
}

func commit(t *testing.T, admin *kadm.Client, topic string, offset int64) {
	t.Helper()
	testcluster.Await(t, func() error {
		return admin.CommitAllOffsets(t.Context(), "group", kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: -1}}.Offsets())
	})
	if got, err := admin.FetchOffsets(t.Context(), "group"); err != nil || got[topic][0].At != offset {
		t.Fatalf("committed %d, fetched %v: %v", offset, got, err)
	}
}

// reportsFull reports whether DescribeLogDirs shows no usable space on the node.
func reportsFull(t *testing.T, c *testcluster.Cluster, n *testcluster.Node) bool {
	t.Helper()
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	var dirs kadm.DescribedLogDirs
	testcluster.Await(t, func() (err error) {
		dirs, err = admin.DescribeBrokerLogDirs(t.Context(), n.ID, nil)
		return err
	})
	dir := dirs.Sorted()[0]
	return dir.TotalBytes == budgetBytes && dir.UsableBytes == 0
}

func checkBudget(t *testing.T, n *testcluster.Node) {
	t.Helper()
	if used, err := n.DiskBytes(); err != nil || used > budgetBytes {
		t.Fatalf("node %d uses %d of %d bytes: %v", n.ID, used, budgetBytes, err)
	}
}
