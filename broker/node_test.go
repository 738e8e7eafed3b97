package broker_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// singleNode is a minimal host for one node. Disk jobs run only when the test calls run.
type singleNode struct {
	node    *broker.Node
	holder  *job.Holder
	jobs    [job.NumQueueKinds][]job.Job
	replies []wire.Response
	now     clock.Instant
	stopped bool
	reason  error
}

func newSingleNode(tb testing.TB, disk *simdisk.Disk, set ...metadata.Config) *singleNode {
	cfg := broker.DefaultConfig(1, "bench")
	var err error
	if cfg.Broker, err = metadata.NewBrokerConfig(set); err != nil {
		tb.Fatal(err)
	}
	if err := cfg.Validate(); err != nil {
		tb.Fatal(err)
	}
	return startSingleNode(tb, disk, cfg)
}

func startSingleNode(tb testing.TB, disk *simdisk.Disk, cfg broker.Config) *singleNode {
	b := &singleNode{holder: job.NewHolder(disk, storage.DefaultConfig())}
	b.node = broker.New(cfg, broker.Env{
		Clock: b, Disk: b, Network: b, Log: b, Rand: rand.New(rand.NewPCG(1, 2)),
		Stop: func(reason error) { b.stopped, b.reason = true, reason },
	})
	for range 20 { // recover, win the election, register
		b.run()
		if b.node.NextWake() <= b.now {
			b.node.Step(broker.Wake{})
		}
	}
	if missing, ok := b.node.Ready(); !ok {
		tb.Fatalf("the node is still %s", missing)
	}
	return b
}

func (b *singleNode) Now() clock.Instant                     { return b.now }
func (b *singleNode) Wall() record.Timestamp                 { return 1_700_000_000_000 }
func (b *singleNode) Submit(j job.Job)                       { b.jobs[j.Queue()] = append(b.jobs[j.Queue()], j) }
func (b *singleNode) Reply(_ broker.Caller, r wire.Response) { b.replies = append(b.replies, r) }
func (b *singleNode) Log(slog.Level, string, ...slog.Attr)   {}
func (b *singleNode) request(seq uint64, req wire.Request) {
	b.node.Step(broker.Request{Caller: broker.Caller{Conn: 1, Seq: seq}, Request: req})
}

// run executes all submitted jobs, one I/O queue after another.
func (b *singleNode) run() {
	for queueKind := range b.jobs {
		jobs := b.jobs[queueKind]
		b.jobs[queueKind] = nil
		for _, res := range job.Run(b.holder, jobs) {
			if !b.stopped {
				b.node.Step(broker.JobDone{Result: res})
			}
		}
	}
}

// createTopic creates a topic and waits until it exists.
func (b *singleNode) createTopic(tb testing.TB, name string, partitions int32) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 5
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	req.Topics = append(req.Topics, topic)
	b.request(0, wire.Request{Body: req})
	b.run()
	for _, r := range b.replies {
		if c, ok := r.Body.(*kmsg.CreateTopicsResponse); ok && c.Topics[0].ErrorCode == 0 {
			b.replies = nil
			return
		}
	}
	tb.Fatal("topic was not created")
}

func produceRequest(topic string, partition int32, batch record.Batch) wire.Request {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 30_000
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Partition = partition
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return wire.Request{Body: req, Produce: []wire.ProduceEntry{{
		Batch: batch, Facts: record.Facts{MinTimestamp: 1_700_000_000_000, MaxTimestamp: 1_700_000_000_000, NullKey: -1},
	}}}
}

func batchOf(n int) record.Batch {
	builder := record.NewBuilder()
	for range n {
		builder.Append(1_700_000_000_000, nil, make([]byte, 100))
	}
	return builder.Build(record.Options{})
}

// BenchmarkProduce measures what one produce costs the event loop: the request, its share of a
// commit group of 16, and the response. It excludes the disk and the sockets. Two of its allocations are the
// events, which a host allocates off the loop.
func BenchmarkProduce(b *testing.B) {
	n := newSingleNode(b, simdisk.New())
	const partitions = 1000
	n.createTopic(b, "t", partitions)
	requests := make([]wire.Request, partitions)
	ends := make([]record.Offset, partitions)
	for i := range requests {
		requests[i] = produceRequest("t", int32(i), batchOf(1))
	}
	b.ReportAllocs()
	seq := uint64(0)
	for b.Loop() {
		p := seq % partitions
		n.request(seq, requests[p])
		ends[p]++
		if seq++; seq%16 == 0 {
			for _, j := range n.jobs[job.Logs] {
				if _, ok := j.(job.Append); ok { // fake the result without running the job
					n.node.Step(broker.JobDone{Result: job.Result{Job: j}})
				}
			}
			n.jobs[job.Logs] = n.jobs[job.Logs][:0]
			n.jobs[job.Background] = n.jobs[job.Background][:0]
			n.replies = n.replies[:0]
		}
	}
}

func TestCleanShutdownWritesTheMarker(t *testing.T) {
	disk := simdisk.New()
	n := newSingleNode(t, disk)
	n.createTopic(t, "t", 1)
	n.request(1, produceRequest("t", 0, batchOf(3)))
	n.node.Step(broker.Shutdown{})
	n.request(2, produceRequest("t", 0, batchOf(1))) // too late
	for range 5 {
		n.run()
	}
	if !n.stopped || n.reason != nil {
		t.Fatalf("stopped %v, reason %v", n.stopped, n.reason)
	}
	answered, refused := 0, 0
	for _, r := range n.replies {
		if p, ok := r.Body.(*kmsg.ProduceResponse); ok && p.Topics[0].Partitions[0].ErrorCode == 0 {
			answered++
		}
		if r.Close {
			refused++
		}
	}
	if answered != 1 || refused != 1 {
		t.Fatalf("%d produces answered and %d refused, want one each", answered, refused)
	}
	res := job.Run(job.NewHolder(disk, storage.DefaultConfig()), []job.Job{job.Recover{}})[0]
	if res.Err != nil || !res.Recovered.Clean || res.Recovered.Logs[0].View.End() != 3 {
		t.Fatalf("recovered %+v, %v", res.Recovered, res.Err)
	}
}

func TestShutdownSucceedsOnAFullDisk(t *testing.T) {
	disk := simdisk.New()
	n := newSingleNode(t, disk)
	n.createTopic(t, "t", 1)
	n.request(1, produceRequest("t", 0, batchOf(3)))
	n.run()
	disk.SetCapacity(disk.Used())
	n.node.Step(broker.Shutdown{})
	for range 5 {
		n.run()
	}
	if !n.stopped || n.reason != nil {
		t.Fatalf("stopped %v, reason %v", n.stopped, n.reason)
	}
	disk.SetCapacity(-1)
	res := job.Run(job.NewHolder(disk, storage.DefaultConfig()), []job.Job{job.Recover{}})[0]
	if res.Err != nil || res.Recovered.Clean || res.Recovered.Logs[0].View.End() != 3 {
		t.Fatalf("recovered %+v, %v", res.Recovered, res.Err)
	}
}

// Metadata that could not be saved was never acknowledged, so a shutdown need not wait for it.
func TestUnsavedMetadataDoesNotBlockShutdown(t *testing.T) {
	disk := simdisk.New()
	n := newSingleNode(t, disk)
	disk.SetCapacity(disk.Used())
	for i := range 100 { // some fit
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = fmt.Sprint("t", i), 100, 1
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.Topics = 5, append(req.Topics, topic)
		n.request(uint64(i), wire.Request{Body: req, Peer: wire.NoPeer})
		n.run()
	}
	n.node.Step(broker.Shutdown{})
	for range 100 {
		if n.run(); n.stopped {
			break
		}
		n.now += clock.Instant(100 * time.Millisecond)
		n.node.Step(broker.Wake{})
	}
	if !n.stopped || n.reason != nil {
		t.Errorf("stopped %v, reason %v", n.stopped, n.reason)
	}
}

func TestFailedSyncStopsTheNode(t *testing.T) {
	disk := simdisk.New()
	n := newSingleNode(t, disk)
	n.createTopic(t, "t", 1)
	n.request(1, produceRequest("t", 0, batchOf(1)))
	disk.FailSync(1, 0, false)
	n.run()
	if !n.stopped || n.reason == nil {
		t.Fatal("the node went on after a failed sync")
	}
	for _, r := range n.replies {
		if r.Body != nil {
			t.Fatalf("answered %T after a failed sync", r.Body)
		}
	}
}

// A read error in one log must not stop the node, since a restart would hit it again. A write
// error must.
func TestReadErrorInTruncationDoesNotStopTheNode(t *testing.T) {
	n := newSingleNode(t, simdisk.New())
	unread := fmt.Errorf("%w: %w", storage.ErrUnread, syscall.EIO)
	n.node.Step(broker.JobDone{Result: job.Result{Job: job.Truncate{Log: storage.LogID{Partition: 9}, End: 1}, Err: unread}})
	if n.stopped {
		t.Fatalf("it stopped: %v", n.reason)
	}
	n.node.Step(broker.JobDone{Result: job.Result{Job: job.Truncate{Log: storage.LogID{Partition: 9}, End: 1}, Err: syscall.EIO}})
	if !n.stopped {
		t.Fatal("it goes on after a write that failed")
	}
}

// TestDeletedTopicLeavesNothing deletes and re-creates a topic, with a restart at each step.
func TestDeletedTopicLeavesNothing(t *testing.T) {
	for crash := range 3 {
		disk := simdisk.New()
		n := newSingleNode(t, disk)
		n.createTopic(t, "t", 1)
		n.request(1, produceRequest("t", 0, batchOf(3)))
		n.run()
		del := kmsg.NewPtrDeleteTopicsRequest()
		del.Version, del.TopicNames = 4, []string{"t"}
		n.request(2, wire.Request{Body: del})
		switch crash {
		case 0: // the log's removal has not run
			n.jobs[job.Logs] = nil
			jobs := n.jobs[job.Quorum]
			n.jobs[job.Quorum] = nil
			for _, res := range job.Run(n.holder, jobs) {
				n.node.Step(broker.JobDone{Result: res})
			}
			n = newSingleNode(t, disk)
		case 1:
			n.run()
			n = newSingleNode(t, disk)
		case 2:
			n.run()
			n.run()
		}
		n.run()
		n.createTopic(t, "t", 1)
		if st := n.node.Table().Status(); len(st) != 1 || st[0].LogEnd != 0 {
			t.Fatalf("crash %d: new topic has %+v", crash, st)
		}
		n.run()
		res := job.Run(job.NewHolder(disk, storage.DefaultConfig()), []job.Job{job.Recover{}})[0]
		if res.Err != nil || len(res.Recovered.Logs) != 0 {
			t.Fatalf("crash %d: logs left: %+v, %v", crash, res.Recovered.Logs, res.Err)
		}
	}
}

// deleteTopic deletes a topic.
func (b *singleNode) deleteTopic(name string) {
	del := kmsg.NewPtrDeleteTopicsRequest()
	del.Version, del.TopicNames = 4, []string{name}
	b.request(2, wire.Request{Body: del})
	for range 3 {
		b.run()
	}
}

// An operator may delete a topic because the disk is full, when the journal has no space to
// record the deletion. The node must retry instead of stopping.
func TestDeletionIsRetriedOnAFullDisk(t *testing.T) {
	n := newSingleNode(t, simdisk.New())
	n.createTopic(t, "t", 1)
	n.request(1, produceRequest("t", 0, batchOf(3)))
	n.run()
	deletions := func() (found []job.Job) {
		n.jobs[job.Logs] = slices.DeleteFunc(n.jobs[job.Logs], func(j job.Job) bool {
			_, is := j.(job.Delete)
			if is {
				found = append(found, j)
			}
			return is
		})
		return found
	}
	del := kmsg.NewPtrDeleteTopicsRequest()
	del.Version, del.TopicNames = 4, []string{"t"}
	n.request(2, wire.Request{Body: del})
	n.run()
	for range 3 {
		refused := deletions()
		if len(refused) != 1 {
			t.Fatalf("%d deletions", len(refused))
		}
		n.node.Step(broker.JobDone{Result: job.Result{Job: refused[0], Err: storage.ErrNoSpace}})
		if n.stopped {
			t.Fatalf("it stopped: %v", n.reason)
		}
		if again := deletions(); len(again) > 0 {
			t.Fatal("it does not wait")
		}
		n.now += clock.Instant(time.Second)
		n.node.Step(broker.Wake{})
	}
}

// Deleted logs take up space until the next checkpoint. That checkpoint must not wait for
// further appends, and must succeed on a full disk.
func TestADeletedTopicGivesItsSpaceBack(t *testing.T) {
	for _, full := range []bool{false, true} {
		disk := simdisk.New()
		n := newSingleNode(t, disk)
		n.createTopic(t, "t", 1)
		n.request(1, produceRequest("t", 0, batchOf(3)))
		n.run()
		if full {
			disk.SetCapacity(disk.Used())
		}
		n.deleteTopic("t")
		for range 3 {
			n.now = n.now.Add(time.Minute)
			n.node.Step(broker.Wake{})
			n.run()
		}
		for _, f := range disk.Files() {
			if strings.HasPrefix(f.Name, "logs/") {
				t.Errorf("%s is still there, on a disk that is full: %t", f.Name, full)
			}
		}
	}
}

// configure sets a cluster-wide dynamic broker setting.
func (b *singleNode) configure(name, value string) {
	config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Value = name, &value
	all := kmsg.NewIncrementalAlterConfigsRequestResource()
	all.ResourceType, all.Configs = kmsg.ConfigResourceTypeBroker, append(all.Configs, config)
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = append(alter.Resources, all)
	b.request(1, wire.Request{Body: alter})
	b.run()
}

// A cluster-wide dynamic setting becomes the default of existing topics (KIP-226).
func TestTopicsFollowDynamicBrokerDefaults(t *testing.T) {
	n := newSingleNode(t, simdisk.New())
	n.createTopic(t, "t", 1)
	appended := func() int64 {
		n.replies = nil
		n.request(2, produceRequest("t", 0, batchOf(1)))
		n.run()
		return n.replies[0].Body.(*kmsg.ProduceResponse).Topics[0].Partitions[0].LogAppendTime
	}
	if at := appended(); at != -1 {
		t.Errorf("with the producer's timestamps the answer has %d", at)
	}
	n.configure("log.message.timestamp.type", "LogAppendTime")
	if at := appended(); at != int64(n.Wall()) {
		t.Errorf("with LogAppendTime the answer has %d", at)
	}
}

func TestProducerExpirationIsDynamic(t *testing.T) {
	n := newSingleNode(t, simdisk.New())
	n.createTopic(t, "t", 1)
	n.request(2, produceRequest("t", 0, record.NewBuilder().Append(1, nil, nil).Build(record.Options{Producer: &record.Producer{ID: 7}})))
	n.run()
	later := func() int {
		n.now = n.now.Add(time.Hour)
		n.node.Step(broker.Wake{})
		n.run()
		return n.node.Table().Status()[0].Producers
	}
	if known := later(); known != 1 {
		t.Errorf("%d producers are known after an hour", known)
	}
	n.configure("producer.id.expiration.ms", "60000")
	if known := later(); known != 0 {
		t.Errorf("%d producers are known that are to be forgotten after a minute", known)
	}
}

// A user may have created __consumer_offsets with a max.message.bytes below the size of one
// batch of the group coordinator. The commit must still succeed.
func TestOffsetCommitMayExceedMaxMessageBytes(t *testing.T) {
	n := newSingleNode(t, simdisk.New(), metadata.Config{Name: "offsets.topic.num.partitions", Value: "1"})
	n.createTopic(t, "t", 300)
	n.createTopic(t, metadata.ConsumerOffsets, 1)
	for range 3 { // the coordinator loads it
		n.run()
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, "g", -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t"}}
	text := strings.Repeat("x", 4000)
	for i := range int32(300) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i, Metadata: &text})
	}
	n.replies = nil
	n.request(3, wire.Request{Body: req})
	n.run()
	if len(n.replies) != 1 {
		t.Fatalf("%d answers", len(n.replies))
	}
	if code := n.replies[0].Body.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Errorf("the commit of 300 partitions is refused: error %d", code)
	}
}
