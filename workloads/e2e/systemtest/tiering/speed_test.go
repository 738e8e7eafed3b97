//go:build s3

package tiering

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
	"github.com/pawlbroker/pawl/workloads/load"
)

var partitionMiB = flag.Int64("partition-mib", 1024, "size of the sealed segments of the partition that TestSpeed moves, uploads and reads")

const (
	benchTopic  = "bench"
	recordBytes = 64 << 10
	readRounds  = 3
	probeRate   = 200 // records per second
	// ingestRate is in bytes per second.
	ingestRate = 24 * mib
	// objectBytes is the default of pawl.remote.object.bytes.
	objectBytes = 32 * mib
)

// TestSpeed measures one partition with one replica: a move to another node, its upload, another move, and reads
// from the store. It compares the transfers with those of a plain S3 client. A probe writes to another topic on all
// nodes.
func TestSpeed(t *testing.T) {
	b := newBenchmark(t)
	defer b.probe.Stop()
	untiered := b.measure("untiered move", func() int64 { return b.move(2) })
	testcluster.Await(t, func() error {
		if used, err := b.Nodes[0].DiskBytes(); err != nil || used > b.size/2 {
			return fmt.Errorf("the former replica still has %d bytes: %v", used, err)
		}
		return nil
	})
	b.compareUploads(b.Nodes[1])
	tiered := b.measure("tiered move", func() int64 { return b.move(3) })
	t.Logf("tiered move / untiered move: %.1f", tiered/untiered)
	b.compareReads(b.Nodes[2])
}

type benchmark struct {
	cluster
	admin              *kadm.Client
	plain              plainClient
	size, segmentBytes int64
	probe              *traffic.Probe
	usualP99           time.Duration
}

// newBenchmark fills the partition on the first node, and starts the probe.
func newBenchmark(t *testing.T) benchmark {
	// With 10 GiB, the segments have their default size. The active one is half full, as it is on average.
	segmentBytes := *partitionMiB * mib / 10
	url := s3URL(t)
	c := newDefaultCluster(t, 3, url, "log.segment.delete.delay.ms=200", "follower.fetch.last.tiered.offset.enable=true")
	c.Start()
	c.CreateTopic(traffic.ProbeTopic, 3)
	c.CreateTopic(benchTopic, 1, "min.insync.replicas=1", "retention.ms=-1", fmt.Sprint("segment.bytes=", segmentBytes))
	b := benchmark{cluster: c, admin: kadm.NewClient(c.Client()), plain: newPlainClient(t, url)}
	b.size, b.segmentBytes = 10*segmentBytes+segmentBytes/2, segmentBytes
	b.move(1)
	b.produce(b.size, 0)
	for _, n := range c.Nodes { // a new SeaweedFS stalls requests for some time
		b.poll(func() bool { return b.metric(n, `pawl_remote_requests_total{operation="list"}`) > 0 })
	}
	b.probe = traffic.StartProbe(t, c.Cluster, 3)
	syscall.Sync()
	b.probe.Next(100) // opens the connections and files
	b.usualP99 = traffic.P99(b.probe.Next(4 * probeRate))
	t.Logf("usual produce p99: %v", b.usualP99)
	return b
}

// compareUploads measures the upload of a backlog, and a steady producer with and without tiering.
func (b benchmark) compareUploads(leader *testcluster.Node) {
	ingest := func() int64 { return b.produce(2*b.segmentBytes, time.Second*recordBytes/ingestRate) }
	b.measure("ingest", ingest)
	plain := b.measure("plain upload", func() int64 { return b.plain.put(min(b.size/4, 2048*mib)) })
	upload := b.measure("upload", func() int64 { return b.upload(leader) })
	b.t.Logf("upload / plain upload: %.2f", upload/plain)
	b.measure("tiered ingest", ingest)
	b.t.Logf("upload lag after it: %d MiB", b.metric(leader, "pawl_remote_upload_lag_bytes")/mib)
	b.upload(leader)
}

// upload enables tiering, and waits until the sealed segments are in the store.
func (b benchmark) upload(leader *testcluster.Node) (uploaded int64) {
	b.run("topic config " + benchTopic + " --set remote.storage.enable=true")
	b.poll(func() bool {
		uploaded = b.metric(leader, "pawl_remote_size_bytes")
		return uploaded > 0 && b.metric(leader, "pawl_remote_upload_lag_bytes") == 0
	})
	return uploaded
}

// compareReads has the readers take turns on the same objects. A first read beside the probe warms the store's cache.
// The others run without the probe, whose CPU time would count only against the reader that needs several cores.
func (b benchmark) compareReads(leader *testcluster.Node) {
	b.run("topic config " + benchTopic + " --set local.retention.ms=1")
	b.awaitOffsets(benchTopic, func(o offsets) bool { return o.LocalStart == o.End })
	b.measure("remote read", func() int64 { return b.fetch(leader) })
	b.probe.Stop()
	b.probe = nil
	var ofDownload, ofRelay []float64
	for range readRounds {
		download := b.measure("plain download", func() int64 { return b.plain.get(io.Discard) })
		relay := b.measure("plain relay", b.plain.relay)
		read := b.measure("remote read", func() int64 { return b.fetch(leader) })
		ofDownload, ofRelay = append(ofDownload, read/download), append(ofRelay, read/relay)
	}
	b.t.Logf("remote read / plain download: %.2f", slices.Sorted(slices.Values(ofDownload)))
	b.t.Logf("remote read / plain relay: %.2f", slices.Sorted(slices.Values(ofRelay)))
}

// fetch reads the partition into one buffer, like the plain client. It counts no bytes that the leader had cached.
func (b benchmark) fetch(leader *testcluster.Node) int64 {
	before := b.metric(leader, "pawl_remote_read_bytes_total")
	result, err := load.Fetch(b.t.Context(), load.Config{Brokers: b.Addrs(), Topic: benchTopic, Once: true})
	must(b.t, err)
	return min(result.Bytes, b.metric(leader, "pawl_remote_read_bytes_total")-before)
}

// measure logs the speed of a step, which returns the bytes that it has moved, and the probe's latency meanwhile.
func (b benchmark) measure(name string, step func() int64) (mibPerSecond float64) {
	syscall.Sync()
	if b.probe != nil {
		b.probe.Next(100) // until the records that the sync has delayed are acknowledged
	}
	start, startCPU := time.Now(), b.nodesCPU()
	moved := float64(step()) / mib
	elapsed, cpu := time.Since(start).Seconds(), (b.nodesCPU() - startCPU).Seconds()
	line := fmt.Sprintf("%-14s %5.0f MiB in %5.2f s, %4.0f MiB/s; nodes' CPU %.2f s", name, moved, elapsed, moved/elapsed, cpu)
	if b.probe != nil {
		latencies := b.probe.Take()
		p99 := traffic.P99(latencies)
		line += fmt.Sprintf("; produce p99 %v, %.1f times the usual", p99, p99.Seconds()/b.usualP99.Seconds())
		line += "; in ms by second:" // tells one stall from a lasting slowdown
		for second := range slices.Chunk(latencies, probeRate) {
			line += fmt.Sprint(" ", traffic.P99(second).Milliseconds())
		}
	}
	b.t.Log(line)
	return moved / elapsed
}

func (b benchmark) nodesCPU() (total time.Duration) {
	for _, n := range b.Nodes {
		cpu, _ := procstat.CPU(n.PID()) // 0 except on Linux
		total += cpu
	}
	return total
}

// poll waits for a condition, more precisely and for longer than testcluster.Await.
func (b benchmark) poll(done func() bool) {
	deadline := time.Now().Add(10 * testcluster.Timeout)
	for tick := time.Tick(100 * time.Millisecond); !done(); <-tick {
		if time.Now().After(deadline) {
			b.t.Fatal("timed out")
		}
	}
}

func (b benchmark) metric(n *testcluster.Node, name string) (value int64) {
	_, line, _ := strings.Cut(b.get(n, "/metrics"), "\n"+name+" ")
	_, err := fmt.Sscan(line, &value)
	must(b.t, err)
	return value
}

// move reassigns the partition to one node, without a throttle.
func (b benchmark) move(node int32) (size int64) {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(benchTopic, 0, []int32{node})
	resp, err := b.admin.AlterPartitionAssignments(b.t.Context(), req)
	must(b.t, cmp.Or(err, resp.Error()))
	b.poll(func() bool {
		topics, err := b.admin.ListTopics(b.t.Context(), benchTopic)
		p := topics[benchTopic].Partitions[0]
		return err == nil && p.Leader == node && slices.Equal(p.Replicas, []int32{node})
	})
	return b.size
}

// produce writes records that do not compress, one in each interval.
func (b benchmark) produce(size int64, interval time.Duration) int64 {
	client := b.Client(kgo.MaxBufferedBytes(16 * mib))
	defer client.Close()
	values := randomBytes(2 * mib)
	var promise kgo.FirstErrPromise
	for pos, due := int64(0), time.Now(); pos < size; pos, due = pos+recordBytes, due.Add(interval) {
		time.Sleep(time.Until(due))
		client.Produce(b.t.Context(), &kgo.Record{Topic: benchTopic, Value: values[pos%(2*mib):][:recordBytes]}, promise.Promise())
	}
	must(b.t, promise.Err())
	return size
}

// A plainClient writes and reads objects with minio-go, one at a time and each with one request.
type plainClient struct {
	t      *testing.T
	client *minio.Client
	url    objstore.URL // of the cluster's objects
}

func newPlainClient(t *testing.T, u objstore.URL) plainClient {
	client, err := minio.New(strings.TrimPrefix(u.Endpoint, "http://"), &minio.Options{Creds: credentials.NewEnvAWS(), Region: u.Region})
	must(t, err)
	return plainClient{t, client, u}
}

// put writes at least size bytes outside the cluster's prefix.
func (c plainClient) put(size int64) (written int64) {
	data := bytes.Repeat(randomBytes(mib), objectBytes/mib)
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	for ; written < size; written += objectBytes {
		_, err := c.client.PutObject(c.t.Context(), c.url.Bucket, rand.Text(), bytes.NewReader(data), objectBytes, options)
		must(c.t, err)
	}
	return written
}

// get copies the cluster's objects to w.
func (c plainClient) get(w io.Writer) (read int64) {
	buf := make([]byte, mib)
	for o := range c.client.ListObjects(c.t.Context(), c.url.Bucket, minio.ListObjectsOptions{Prefix: c.url.Prefix + "/topics/", Recursive: true}) {
		body, _, _, err := minio.Core{Client: c.client}.GetObject(c.t.Context(), c.url.Bucket, o.Key, minio.GetObjectOptions{})
		must(c.t, cmp.Or(o.Err, err))
		n, err := io.CopyBuffer(struct{ io.Writer }{w}, body, buf) // a ReadFrom method would ignore buf
		must(c.t, cmp.Or(err, body.Close()))
		read += n
	}
	return read
}

// relay is get over a second connection, which is the least that a broker must do.
func (c plainClient) relay() int64 {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(c.t, err)
	defer listener.Close()
	sender, err := net.Dial("tcp", listener.Addr().String())
	must(c.t, err)
	defer sender.Close()
	receiver, err := listener.Accept()
	must(c.t, err)
	go func() {
		defer receiver.Close()
		io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{receiver}, make([]byte, mib))
	}()
	return c.get(sender)
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	rand.Read(data)
	return data
}
