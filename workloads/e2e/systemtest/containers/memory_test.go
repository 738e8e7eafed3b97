//go:build containers && linux

package containers

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const loadDuration = 4 * time.Second

// largeBatch has one record of nearly 1 MB.
var largeBatch = batchOf(1, make([]byte, 950_000))

func batchOf(count int, value []byte) record.Batch {
	b := record.NewBuilder()
	for i := range count {
		b.Append(record.Timestamp(time.Now().UnixMilli()), fmt.Append(nil, i), value)
	}
	return b.Build(record.Options{})
}

func produceRequest(topic string, partition int32, batch record.Batch) kmsg.Request {
	return &kmsg.ProduceRequest{Version: 8, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}}
}

func awaitProduce(t *testing.T, conn bareConn, req kmsg.Request) {
	testcluster.Await(t, func() error { return conn.produce(req) })
}

func fetchFrame(topic string, offset int) []byte {
	const maxBytes = 8 << 20
	return encode(&kmsg.FetchRequest{
		Version: 6, ReplicaID: -1, MinBytes: 1, MaxBytes: maxBytes, MaxWaitMillis: 30_000,
		Topics: []kmsg.FetchRequestTopic{{
			Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: int64(offset), PartitionMaxBytes: maxBytes}},
		}},
	})
}

// startSmall starts secured nodes with 256 MiB each.
func startSmall(t *testing.T, size int, variables ...string) *cluster {
	long(t)
	c := newCluster(t, size, slices.Concat(small, env(variables...))...)
	c.secure(t)
	c.start()
	return c
}

// fill creates a topic on a single node, and writes a batch count times.
func (c *cluster) fill(t *testing.T, topic string, batch record.Batch, count int, configs ...string) {
	c.CreateTopic(topic, 1, configs...)
	conn, err := c.dialBare(t.Context())
	must(t, err)
	for range count {
		awaitProduce(t, conn, produceRequest(topic, 0, batch))
	}
}

// wantSurvival requires that the nodes run, and that they have served some of a load.
func (c *cluster) wantSurvival(t *testing.T, load string, served int64) {
	t.Helper()
	for _, node := range c.containers {
		t.Logf("%s: %d served; %s has %d MiB of anonymous memory, and peaked at %d MiB with its program",
			load, served, node.name, node.memoryMiB("RssAnon"), node.memoryMiB("VmHWM"))
	}
	if served == 0 {
		t.Errorf("%s: nothing was served", load)
	}
}

// A pace is how clients behave. Fast ones repeat their requests. Slow ones pause in a request, and never read its response.
type pace string

const fast, slow pace = "fast", "slow"

// loadWith runs a new fleet at each pace, until loadDuration after its first response.
func (c *cluster) loadWith(t *testing.T, load string, frame func(client int) []byte, paces ...pace) {
	for _, pace := range paces {
		ctx, disconnect := context.WithTimeout(t.Context(), 2*time.Minute)
		defer disconnect()
		fleet := c.connectFleet(ctx, t)
		var served atomic.Int64
		together(len(fleet), func(i int) {
			for ctx.Err() == nil {
				rest := frame(i)
				if pace == slow {
					n, _ := fleet[i].Write(rest[:len(rest)/2]) // send reports a failure
					rest = rest[n:]
					time.Sleep(loadDuration / 8)
				}
				body, err := fleet[i].send(rest)
				if err != nil {
					return // the node may disconnect a slow client
				}
				if count := served.Add(1); count == 1 {
					time.AfterFunc(loadDuration, disconnect)
				}
				if pace == slow {
					<-ctx.Done()
				}
				io.Copy(io.Discard, body)
			}
		})
		c.wantSurvival(t, string(pace)+" "+load, served.Load())
	}
}

func (c *cluster) loadWithRequest(t *testing.T, load string, req kmsg.Request, paces ...pace) {
	frame := encode(req)
	c.loadWith(t, load, func(int) []byte { return frame }, paces...)
}

func TestMemoryOfConsumers(t *testing.T) {
	c := startSmall(t, 1)
	c.fill(t, "events", largeBatch, 20)
	c.loadWith(t, "consumers", func(i int) []byte { return fetchFrame("events", i%10) }, fast, slow)
}

func TestMemoryOfReplicatedProducers(t *testing.T) {
	c := startSmall(t, 3)
	c.CreateTopic("events", 3)
	led := slices.IndexFunc([]int32{0, 1, 2}, func(p int32) bool { return c.Leader("events", p).ID == 1 })
	c.loadWithRequest(t, "producers", produceRequest("events", int32(led), batchOf(1, make([]byte, 200_000))), fast, slow)
}

func TestMemoryOfConversionAndCompaction(t *testing.T) {
	c := startSmall(t, 1, "PAWL_LOG_CLEANER_BACKOFF_MS=100")
	batch, err := codec.Recompress(batchOf(20_000, make([]byte, 300)), codec.Zstd, 0, 8<<20)
	must(t, err)
	c.fill(t, "table", batch, 1, "cleanup.policy=compact", "compression.type=lz4", "segment.bytes=1048576")
	c.loadWithRequest(t, "producers", produceRequest("table", 0, batch), fast)
}

func TestMemoryOfMetadata(t *testing.T) {
	c := startSmall(t, 1)
	c.CreateTopic("wide", 5000)
	c.loadWithRequest(t, "listings", &kmsg.MetadataRequest{Version: 8}, fast)
	c.loadWithRequest(t, "lookups", &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: new("wide")}}}, slow)
}

// The topic of fillTiered has this many batches, and its local log starts at uploaded or later.
const batches, uploaded = 440, 400

var tiered = []string{
	"PAWL_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true", "PAWL_REMOTE_URL=file:///var/lib/pawl/objects",
	"PAWL_LOG_DIRS=/var/lib/pawl/log", "PAWL_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=200", "PAWL_LOG_RETENTION_CHECK_INTERVAL_MS=200",
}

func (c *cluster) fillTiered(t *testing.T) {
	run(t, "mkdir", "-p", "-m", "777", "/proc/"+c.containers[0].state("Pid")+"/root/var/lib/pawl/objects")
	c.fill(t, "events", largeBatch, batches, "remote.storage.enable=true", "segment.bytes=33554432", "local.retention.bytes=1")
	admin := kadm.NewClient(c.Client())
	testcluster.Await(t, func() error {
		starts, err := admin.ListLocalLogStartOffsets(t.Context(), "events")
		if start, _ := starts.Lookup("events", 0); start.Offset < uploaded {
			return fmt.Errorf("the local log starts at %d: %v", start.Offset, err)
		}
		return nil
	})
}

// Unread responses may use spare memory, of which only a larger node has any. These would take more than its limit.
func TestMemoryToSpare(t *testing.T) {
	long(t)
	c := newCluster(t, 1, append(env(tiered...), "--memory=768m", "--memory-swap=768m")...)
	c.start()
	c.fillTiered(t)
	c.CreateTopic("wide", 5000)
	for load, frame := range map[string]func(int) []byte{
		"consumers": func(i int) []byte { return fetchFrame("events", 4*i%uploaded) },
		"listings":  func(int) []byte { return encode(&kmsg.MetadataRequest{Version: 8}) },
	} {
		const clients = 300
		ctx, disconnect := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer disconnect()
		for i := range clients {
			conn, err := c.dialBare(ctx)
			must(t, err)
			_, err = conn.send(bytes.Repeat(frame(i), 16))
			must(t, err)
		}
		c.wantSurvival(t, "stalled "+load, clients)
		disconnect()
	}
	c.containers[0].awaitLog("unread responses hold memory")
}

func TestMemoryOfTieredTopic(t *testing.T) {
	c := startSmall(t, 1, tiered...)
	c.fillTiered(t)
	replay := func(records int, group ...kgo.Opt) {
		consumer := c.Client(append(group, kgo.ConsumeTopics("events"))...)
		defer consumer.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		read := 0
		for read < records && ctx.Err() == nil {
			read += consumer.PollFetches(ctx).NumRecords()
		}
		c.wantSurvival(t, "one consumer", int64(read))
		must(t, ctx.Err())
	}
	replay(batches)
	c.loadWith(t, "consumers", func(i int) []byte { return fetchFrame("events", i%uploaded) }, fast, slow)

	// Consumers that never read hold more chunks than fit, but do not stop another.
	for i := range 16 {
		conn, err := c.dialBare(t.Context())
		must(t, err)
		_, err = conn.Write(bytes.Repeat(fetchFrame("events", 8*i), 4))
		must(t, err)
	}
	replay(batches/2, kgo.ConsumerGroup("replay"))
}

// Each of these clients has about four connections.
func TestMemoryOfGroupsAndTransactions(t *testing.T) {
	long(t)
	c := newCluster(t, 1, small...)
	c.start()
	c.CreateTopic("events", 12)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	roles := []func(string) kgo.GroupOpt{kgo.ConsumerGroup, kgo.ShareGroup}
	var consumed [2]atomic.Int64
	together(fleetSize/4, func(i int) {
		if role := i % 3; role < len(roles) {
			consumer := c.Client(roles[role](fmt.Sprint("group-", i%12)), kgo.ConsumeTopics("events"))
			defer consumer.Close()
			for ctx.Err() == nil {
				consumed[role].Add(int64(consumer.PollFetches(ctx).NumRecords()))
			}
			return
		}
		producer := c.Client(kgo.TransactionalID(fmt.Sprint(i)))
		for ctx.Err() == nil && producer.BeginTransaction() == nil {
			producer.ProduceSync(ctx, &kgo.Record{Topic: "events", Partition: int32(i / 3 % 12), Value: make([]byte, 50_000)})
			_ = producer.EndTransaction(ctx, kgo.TryCommit) // the consumers show the progress
			if min(consumed[0].Load(), consumed[1].Load()) >= 2*fleetSize {
				cancel()
			}
		}
	})
	c.wantSurvival(t, "groups and share groups", min(consumed[0].Load(), consumed[1].Load()))
}

func TestMemoryOfHTTPAndSchemas(t *testing.T) {
	c := startSmall(t, 1, "PAWL_PROXY_LISTEN=0.0.0.0:8082", "PAWL_REGISTRY_LISTEN=0.0.0.0:8081")
	c.fill(t, "events", largeBatch, 10)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls, MaxIdleConnsPerHost: fleetSize}}
	defer client.CloseIdleConnections()
	// call reads the response after a delay.
	call := func(ctx context.Context, method, portAndPath, mediaType, body string, delay time.Duration) error {
		req, err := http.NewRequestWithContext(ctx, method, "https://"+c.containers[0].ip+portAndPath, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.SetBasicAuth("admin", "secret")
		req.Header.Set("Content-Type", mediaType)
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		time.Sleep(delay)
		io.Copy(io.Discard, resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", portAndPath, resp.Status)
		}
		return nil
	}
	const binaryType, schemaType = "application/vnd.kafka.binary.v2+json", "application/vnd.schemaregistry.v1+json"
	const schema = `{"schemaType": "JSON", "schema": "{\"type\": \"array\"}"}`
	register := func(ctx context.Context) error {
		return call(ctx, "POST", ":8081/subjects/checked-value/versions", schemaType, schema, 0)
	}
	testcluster.Await(t, func() error { return register(t.Context()) })

	records := `{"records": [{"value": "` + strings.Repeat("AAAA", 300_000) + `"}]}`
	for _, delay := range []time.Duration{0, loadDuration} {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		var served atomic.Int64
		together(fleetSize, func(i int) {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				var err error
				switch i % 4 { // a listener keeps 512 connections
				case 0:
					err = call(ctx, "POST", ":8082/topics/events", binaryType, records, delay)
				case 1:
					err = call(ctx, "GET", ":8082/topics/events/partitions/0/records?offset=0&max_bytes=8000000", binaryType, "", delay)
				default:
					_ = register(ctx) // it only adds to the load
					continue
				}
				if err != nil {
					continue
				}
				if count := served.Add(1); count == 1 {
					time.AfterFunc(2*loadDuration, cancel)
				}
			}
		})
		cancel()
		c.wantSurvival(t, fmt.Sprint("HTTP clients that pause for ", delay), served.Load())
	}
	client.CloseIdleConnections()

	const firstSchemaID = "\x00\x00\x00\x00\x01"
	batch := batchOf(1, []byte(firstSchemaID+"["+strings.Repeat(`{"a":1},`, 20_000)+"1]"))
	c.fill(t, "checked", batch, 1, "confluent.value.schema.validation=true")
	c.loadWithRequest(t, "validated producers", produceRequest("checked", 0, batch), fast)
}
