//go:build s3

package tiering

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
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
	"github.com/pawlbroker/pawl/workloads/internal/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/internal/systemtest/traffic"
)

var (
	partitionMiB = flag.Int64("partition-mib", 1024, "size of the sealed segments of the partition that TestSpeed moves, uploads and reads")
	quotaMiB     = flag.Int64("quota-mib", 32, "upload quota for the start of the upload in TestSpeed, in MiB/s")
)

const (
	benchTopic  = "bench"
	recordBytes = 64 << 10
	// objectBytes is the default of pawl.remote.object.bytes.
	objectBytes = 32 * mib
)

// TestSpeed measures one partition with one replica: a move to another node, its upload, another move, and a read
// from the store. It compares the transfers with those of a plain S3 client. Throughout, a probe writes to another
// topic on all nodes.
func TestSpeed(t *testing.T) {
	// With 10 GiB, the segments have their default size. The active one is half full, as it is on average.
	segmentBytes := *partitionMiB * mib / 10
	size := 10*segmentBytes + segmentBytes/2
	c := newDefaultCluster(t, 3, s3URL(t))
	c.Start()
	c.CreateTopic(traffic.ProbeTopic, 3)
	c.CreateTopic(benchTopic, 1, "min.insync.replicas=1", "retention.ms=-1", fmt.Sprint("segment.bytes=", segmentBytes))
	b := benchmark{cluster: c, admin: kadm.NewClient(c.Client())}
	b.move(1)
	b.preload(size)
	b.probe = traffic.StartProbe(t, c.Cluster, 3)
	defer b.probe.Stop()
	untieredMove := b.measure(func() { b.move(2) })
	testcluster.Await(t, func() error {
		if used, err := c.Nodes[0].DiskBytes(); err != nil || used > size/2 {
			return fmt.Errorf("the former replica still has %d bytes: %v", used, err)
		}
		return nil
	})
	syscall.Sync()
	usual := traffic.P99(b.probe.Next(2000))

	plain := newPlainClient(t, min(size/2, 2048*mib), min(segmentBytes, objectBytes))
	plainPut := b.measure(plain.put)
	plainGet := b.measure(plain.get)
	syscall.Sync()

	leader := c.Nodes[1]
	uploadedBytes := func() int64 { return b.metric(leader, "pawl_remote_size_bytes") }
	c.run(fmt.Sprint("cluster config --set remote.log.manager.copy.max.bytes.per.second=", *quotaMiB*mib))
	limited := b.measure(func() {
		c.run("topic config " + benchTopic + " --set remote.storage.enable=true")
		b.poll(func() bool { return uploadedBytes() >= min(size/8, 15**quotaMiB*mib) })
	})
	c.run("cluster config --delete remote.log.manager.copy.max.bytes.per.second")
	before := uploadedBytes()
	upload := b.measure(func() { b.poll(func() bool { return b.metric(leader, "pawl_remote_upload_lag_bytes") == 0 }) })
	uploaded := uploadedBytes() - before
	syscall.Sync()
	tieredMove := b.measure(func() { b.move(3) })
	syscall.Sync()

	localStart := c.awaitOffsets(benchTopic, func(o offsets) bool { return o.LocalStart > 0 }).LocalStart
	read := b.measure(func() { b.consume(localStart) })

	t.Logf("usual produce p99: %v", usual)
	report := func(name string, bytes int64, m measurement) (mibPerSecond float64) {
		mibPerSecond = float64(bytes) / mib / m.elapsed.Seconds()
		t.Logf("%-16s %6d MiB in %6.2f s, %6.1f MiB/s; produce p99 %v, %.2f times the usual",
			name, bytes/mib, m.elapsed.Seconds(), mibPerSecond, m.p99, m.p99.Seconds()/usual.Seconds())
		return mibPerSecond
	}
	report("limited upload", before, limited)
	uploadRatio := report("upload", uploaded, upload) / report("plain upload", plain.totalBytes(), plainPut)
	readRatio := report("remote read", localStart*recordBytes, read) / report("plain download", plain.totalBytes(), plainGet)
	moveRatio := report("tiered move", size, tieredMove) / report("untiered move", size, untieredMove)
	t.Logf("ratios of speed: upload %.2f, remote read %.2f, move %.1f", uploadRatio, readRatio, moveRatio)
}

// A plainClient writes and reads objects with minio-go, one at a time and each with one request.
type plainClient struct {
	t       *testing.T
	client  *minio.Client
	url     objstore.URL
	data    []byte
	objects int64
}

func newPlainClient(t *testing.T, totalBytes, objectBytes int64) plainClient {
	u := s3URL(t)
	client, err := minio.New(strings.TrimPrefix(u.Endpoint, "http://"), &minio.Options{Creds: credentials.NewEnvAWS(), Region: u.Region})
	must(t, err)
	data := make([]byte, objectBytes)
	rand.Read(data)
	return plainClient{t, client, u, data, totalBytes / objectBytes}
}

func (c plainClient) totalBytes() int64  { return c.objects * int64(len(c.data)) }
func (c plainClient) key(i int64) string { return fmt.Sprint(c.url.Prefix, "/", i) }

func (c plainClient) put() {
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true}
	for i := range c.objects {
		_, err := c.client.PutObject(c.t.Context(), c.url.Bucket, c.key(i), bytes.NewReader(c.data), int64(len(c.data)), options)
		must(c.t, err)
	}
}

func (c plainClient) get() {
	for i := range c.objects {
		object, err := c.client.GetObject(c.t.Context(), c.url.Bucket, c.key(i), minio.GetObjectOptions{})
		must(c.t, err)
		_, err = io.ReadFull(object, c.data)
		must(c.t, cmp.Or(err, object.Close()))
	}
}

type benchmark struct {
	cluster
	admin *kadm.Client
	probe *traffic.Probe
}

// A measurement has the duration of a step, and the probe's latency meanwhile.
type measurement struct{ elapsed, p99 time.Duration }

func (b benchmark) measure(step func()) measurement {
	b.probe.Take()
	start := time.Now()
	step()
	return measurement{time.Since(start), traffic.P99(b.probe.Take())}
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
func (b benchmark) move(node int32) {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(benchTopic, 0, []int32{node})
	resp, err := b.admin.AlterPartitionAssignments(b.t.Context(), req)
	must(b.t, cmp.Or(err, resp.Error()))
	b.poll(func() bool {
		topics, err := b.admin.ListTopics(b.t.Context(), benchTopic)
		p := topics[benchTopic].Partitions[0]
		return err == nil && p.Leader == node && slices.Equal(p.Replicas, []int32{node})
	})
}

// preload writes records that do not compress.
func (b benchmark) preload(size int64) {
	client := b.Client(kgo.MaxBufferedBytes(16 * mib))
	defer client.Close()
	values := make([]byte, objectBytes)
	rand.Read(values)
	var promise kgo.FirstErrPromise
	for pos := int64(0); pos < size; pos += recordBytes {
		client.Produce(b.t.Context(), &kgo.Record{Topic: benchTopic, Value: values[pos%objectBytes:][:recordBytes]}, promise.Promise())
	}
	must(b.t, promise.Err())
}

// consume reads the offsets below end.
func (b benchmark) consume(end int64) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 10*testcluster.Timeout)
	defer cancel()
	client := b.Client(kgo.ConsumeTopics(benchTopic), kgo.FetchMaxPartitionBytes(4*mib))
	defer client.Close()
	for read := int64(0); read < end; {
		fetches := client.PollFetches(ctx)
		must(b.t, fetches.Err())
		read += int64(fetches.NumRecords())
	}
}
