package broker_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// tieredHost is a node whose topic "t" is tiered, with segments of a few batches and no local retention.
type tieredHost struct{ *queueHost }

func newTieredHost(t *testing.T, settings ...string) tieredHost {
	h := tieredHost{newQueueHost(t, append([]string{
		"remote.log.storage.system.enable=true", "pawl.remote.url=file:///unused", "remote.log.manager.task.interval.ms=500",
		"pawl.remote.object.bytes=400", "pawl.remote.chunk.bytes=200", "pawl.remote.manifest.objects=2", "pawl.remote.sweep.interval.ms=5000",
	}, settings...)...)}
	h.configureTopic("t", "remote.storage.enable=true", "segment.bytes=600", "local.retention.bytes=0")
	return h
}

func (h tieredHost) log() storage.LogID { return storage.LogID{Topic: h.topicID("t")} }

func (h tieredHost) remote() *metadata.RemoteLog { return h.node.Image().RemoteLog(h.topicID("t"), 0) }

func (h tieredHost) summary() partition.Summary {
	g, _ := h.node.Table().Summary(h.log())
	return g
}

// fill produces n batches of one record, and waits until only the object store has them.
func (h tieredHost) fill(n int) {
	h.enqueue(slices.Repeat([]int{1}, n)...)
	h.until(func() bool { return h.summary().View.Start() == h.summary().LogEnd })
}

func (h tieredHost) storedKeys() []string {
	return slices.DeleteFunc(h.objects.store.Keys(), func(key string) bool { return !strings.HasPrefix(key, remotelog.Prefix) })
}

// wantOnlyLiveObjects checks that the store has exactly the objects that the metadata leads to.
func (h tieredHost) wantOnlyLiveObjects() {
	h.tb.Helper()
	var live []string
	var visit func([]remotelog.Object)
	visit = func(objects []remotelog.Object) {
		for _, o := range objects[remotelog.Find(objects, h.remote().Start):] {
			key := remotelog.Partition(h.log()).Key(o.ID)
			data, _ := h.objects.store.Peek(key)
			contents, err := remotelog.Parse(data)
			if err != nil || contents.Object != o {
				h.tb.Fatalf("%s: %v", key, err)
			}
			live = append(live, key)
			visit(contents.Children)
		}
	}
	if h.remote() != nil {
		visit(h.remote().Objects)
	}
	if slices.Sort(live); !slices.Equal(h.storedKeys(), live) {
		h.tb.Fatalf("the store has\n%s\nwant\n%s", strings.Join(h.storedKeys(), "\n"), strings.Join(live, "\n"))
	}
}

func (h tieredHost) fetch(topic string, offset int64, isolation int8) kmsg.FetchResponseTopicPartition {
	req := h.fetchRequest(0, -1, topic)
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis, req.IsolationLevel = math.MaxInt32, 1, 3000, isolation
	req.Topics[0].Partitions[0].FetchOffset = offset
	return overTheWire(h.tb, req, h.call(req)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// consume returns the offsets and timestamps that a consumer sees from an offset on, and the error that stops it.
func (h tieredHost) consume(topic string, offset int64, isolation int8) (seen []string) {
	for {
		p := h.fetch(topic, offset, isolation)
		if p.ErrorCode != 0 {
			return append(seen, errorNames(p.ErrorCode)...)
		}
		aborting := map[record.ProducerID]bool{}
		for data := p.RecordBatches; len(data) > 0; {
			var b record.Batch
			b, data, _ = record.Cut(data)
			for len(p.AbortedTransactions) > 0 && p.AbortedTransactions[0].FirstOffset <= int64(b.LastOffset()) {
				aborting[record.ProducerID(p.AbortedTransactions[0].ProducerID)] = true
				p.AbortedTransactions = p.AbortedTransactions[1:]
			}
			if b.Control() {
				delete(aborting, b.ProducerID())
			} else if !aborting[b.ProducerID()] {
				seen = append(seen, fmt.Sprintf("%d-%d@%d", b.BaseOffset(), b.LastOffset(), b.MaxTimestamp()))
			}
			offset = int64(b.NextOffset())
		}
		if offset >= []int64{p.HighWatermark, p.LastStableOffset}[isolation] {
			return append(seen, fmt.Sprint("start ", p.LogStartOffset))
		}
	}
}

func (h tieredHost) listOffset(topic string, timestamp int64, isolation int8) kmsg.ListOffsetsResponseTopicPartition {
	return h.call(&kmsg.ListOffsetsRequest{Version: 11, ReplicaID: -1, IsolationLevel: isolation, TimeoutMillis: 20_000, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
}

func (h tieredHost) wantOffsets(want map[int64]int64) {
	h.tb.Helper()
	for timestamp, offset := range want {
		if got := h.listOffset("t", timestamp, 0); got.ErrorCode != 0 || got.Offset != offset {
			h.tb.Errorf("timestamp %d: got %+v, want offset %d", timestamp, got, offset)
		}
	}
}

func (h tieredHost) wantRecords(from int64, count int) {
	h.tb.Helper()
	if got := h.consume("t", from, 0); len(got) != count+1 || !strings.HasPrefix(got[count], "start") {
		h.tb.Fatalf("got %v, want %d records", got, count)
	}
}

func (h tieredHost) beginOutage() {
	h.objects.store.Faults = simstore.Faults{OutageUntil: math.MaxInt64}
}

// Topic "t" is tiered and "u" is not. Both get the same writes, and must give the same reads.
func TestTieredTopicReadsLikeALocalOne(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			h := newTieredHost(t, fmt.Sprint("pawl.remote.cache.bytes=", []int{1, 1 << 20}[seed%2]), "pawl.scrub.bytes.per.second=0")
			h.want(h.call(&kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1}}}))
			h.call(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "x", CoordinatorType: 1})
			h.advance(time.Second)
			h.configureTopic("t", fmt.Sprint("local.retention.bytes=", []int{0, 900, 900}[seed%3]))
			if seed >= 3 {
				h.objects.store.Faults = simstore.Faults{FailPercent: 5, LostResponsePercent: 10, LateWritePercent: 10, TruncatePercent: 5, ShortPagePercent: 30}
			}
			m := twinTopics{h, rng, []*txnProducer{h.newProducer("x", 5), h.newProducer("y", 5)}}
			for range 200 {
				m.step()
			}
			if h.summary().View.Start() <= h.summary().LogStart {
				t.Errorf("no record is only in the object store: %v", h.remote())
			}
			h.objects.store.Faults = simstore.Faults{}
			m.endTransactions() // an open one would keep a failed upload from being repeated
			h.advance(12 * time.Second)
			h.wantOnlyLiveObjects()
		})
	}
}

// twinTopics does the same to the topics "t" and "u".
type twinTopics struct {
	h         tieredHost
	rng       *rand.Rand
	producers []*txnProducer
}

func (m twinTopics) step() {
	h, rng := m.h, m.rng
	p, end := m.producers[rng.IntN(2)], int64(h.summary().LogEnd)
	timestamp, isolation := int64(h.Wall())-rng.Int64N(100_000), int8(rng.IntN(2))
	switch n := rng.IntN(100); {
	case n < 30:
		m.produce(nil)
	case n < 55:
		m.produce(p)
	case n < 65 && p.sequence > 0:
		p.end(rng.IntN(2) == 0)
		h.advance(100 * time.Millisecond)
	case n < 72:
		h.advance(time.Duration(rng.IntN(700)) * time.Millisecond)
	case n < 75:
		offset := rng.Int64N(end/3 + 1)
		m.compare("DeleteRecords", func(topic string) any {
			return h.call(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}},
			}}}).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
		})
	case n < 76:
		m.endTransactions()
		h.restart()
	case n < 82:
		m.endTransactions() // a slow read would outlast their timeout
		offset := rng.Int64N(end + 1)
		m.compare(fmt.Sprint("fetch from ", offset), func(topic string) any { return h.consume(topic, offset, isolation) })
	default:
		timestamp = []int64{-1, -2, -3, -3, timestamp, timestamp}[rng.IntN(6)]
		m.compare(fmt.Sprint("timestamp ", timestamp), func(topic string) any {
			found := h.listOffset(topic, timestamp, isolation)
			if timestamp == -2 && h.objects.store.Faults.FailPercent > 0 {
				found.LeaderEpoch = -1 // it is left out if the store is slow
			}
			return found
		})
	}
}

func (m twinTopics) endTransactions() {
	for _, p := range m.producers {
		if p.sequence > 0 {
			p.end(m.rng.IntN(2) == 0)
		}
	}
	m.h.advance(100 * time.Millisecond)
}

// produce writes a batch whose timestamps are not in order, in the transaction of p unless that is nil.
func (m twinTopics) produce(p *txnProducer) {
	h, b := m.h, record.NewBuilder()
	for range 1 + m.rng.IntN(3) {
		b.Append(h.Wall()-record.Timestamp(m.rng.IntN(100_000))+20_000, nil, make([]byte, m.rng.IntN(40)))
	}
	var options record.Options
	var name *string
	if p != nil {
		options = record.Options{Transactional: true, Producer: &record.Producer{ID: record.ProducerID(p.id), Epoch: record.ProducerEpoch(p.epoch), BaseSequence: p.sequence}}
		name = &p.name
		p.sequence += record.Sequence(b.Count())
	}
	req := h.produceRequest(b.Build(options), "t", "u")
	req.TransactionID = name
	h.want(h.as("ANONYMOUS", req))
}

func (m twinTopics) compare(what string, read func(topic string) any) {
	m.h.tb.Helper()
	if got, want := read("t"), read("u"); !reflect.DeepEqual(got, want) {
		m.h.tb.Fatalf("%s:\ngot  %+v\nwant %+v\n%v", what, got, want, m.h.remote())
	}
}

func TestListOffsetsOfBothTiers(t *testing.T) {
	h := newTieredHost(t)
	h.wantOffsets(map[int64]int64{-2: 0, -4: 0, -5: -1, -6: -1})
	h.fill(10)
	h.configureTopic("t", "local.retention.bytes=-1")
	h.enqueue(1, 1, 1, 1, 1, 1, 1, 1, 1) // a segment has 6
	h.advance(time.Second)
	h.wantOffsets(map[int64]int64{-1: 19, -2: 0, -4: 10, -5: 15, -6: 16})
}

func TestTotalRetentionCountsEachByteOnce(t *testing.T) {
	for _, local := range []string{"0", "-2"} {
		h := newTieredHost(t)
		h.configureTopic("t", "retention.bytes=5000", "local.retention.bytes="+local)
		h.enqueue(slices.Repeat([]int{1}, 200)...)
		h.restart()
		h.advance(time.Second)
		batchBytes := len(h.fetch("t", 199, 0).RecordBatches)
		if kept := (200 - int(h.summary().LogStart)) * batchBytes; kept < 5000 || kept > 5000+400 {
			t.Errorf("local.retention.bytes=%s: %d bytes are kept", local, kept)
		}
		h.wantOnlyLiveObjects()
	}
}

func TestRetentionByTimeRemovesAllObjects(t *testing.T) {
	h := newTieredHost(t)
	h.configureTopic("t", "retention.ms=20000")
	h.fill(40)
	h.advance(10 * time.Second)
	h.fill(5)
	h.advance(12 * time.Second)
	h.wantOffsets(map[int64]int64{-2: 40})
	h.wantOnlyLiveObjects()
	h.advance(10 * time.Second)
	h.wantOffsets(map[int64]int64{-2: 45, -5: -1})
	if keys := h.storedKeys(); len(keys) > 0 {
		t.Errorf("left: %v", keys)
	}
}

func TestOutageKeepsLocalRecordsUntilTheyExpire(t *testing.T) {
	h := newTieredHost(t)
	h.fill(30)
	h.beginOutage()
	h.enqueue(slices.Repeat([]int{1}, 30)...)
	h.advance(5 * time.Second)
	h.wantRecords(30, 30)
	if p := h.fetch("t", 0, 0); p.ErrorCode != kerr.NotLeaderForPartition.Code || p.HighWatermark != 60 {
		t.Errorf("remote fetch: %+v", p)
	}
	h.wantCode(h.listOffset("t", 0, 0).ErrorCode, kerr.RequestTimedOut)
	h.deleteRecords(3)
	h.wantOffsets(map[int64]int64{-2: 3, -4: 30})

	h.configureTopic("t", "retention.ms=1000")
	h.advance(2 * time.Second)
	if size := h.summary().View.Size(); size != 0 {
		t.Errorf("%d expired bytes are on disk", size)
	}
	h.objects.store.Faults = simstore.Faults{}
	h.advance(10 * time.Second)
	h.wantOnlyLiveObjects()
}

func TestCorruptObjectIsNamedAndNeverServed(t *testing.T) {
	h := newTieredHost(t, "pawl.remote.manifest.objects=64")
	h.fill(4)
	key := h.storedKeys()[0]
	intact, _ := h.objects.store.Peek(key)
	flipped := slices.Clone(intact)
	flipped[remotelog.HeaderBytes+70] ^= 1
	for name, data := range map[string][]byte{"changed": flipped, "truncated": intact[:len(intact)/2], "missing": nil} {
		h.objects.store.Set(key, data)
		h.restart()
		h.wantCode(h.fetch("t", 0, 0).ErrorCode, kerr.KafkaStorageError)
		if err := h.node.Table().Tier().Problem(h.log()); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: the problem is %v", name, err)
		}
		h.objects.store.Set(key, intact)
		h.advance(2 * time.Second)
		h.wantRecords(0, 4)
		if err := h.node.Table().Tier().Problem(h.log()); err != nil {
			t.Errorf("%s: %v after the object is restored", name, err)
		}
	}

	// Deleting the records ends the problem too.
	h.objects.store.Set(key, nil)
	h.fill(3)
	h.restart()
	h.wantCode(h.fetch("t", 0, 0).ErrorCode, kerr.KafkaStorageError)
	h.deleteRecords(4)
	h.wantRecords(4, 3)
	if err := h.node.Table().Tier().Problem(h.log()); err != nil {
		t.Error(err)
	}
}

func TestDisablingTieringDeletesTheObjects(t *testing.T) {
	h := newTieredHost(t)
	h.fill(20)
	h.configureTopic("t", "local.retention.bytes=-2", "remote.log.copy.disable=true")
	h.enqueue(slices.Repeat([]int{1}, 20)...)
	h.advance(2 * time.Second)
	h.wantOffsets(map[int64]int64{-2: 0, -5: 19})
	h.wantRecords(0, 40)

	h.want(h.call(setConfigs(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable=false")), kerr.InvalidConfig)
	h.beginOutage()
	h.configureTopic("t", "remote.storage.enable=false", "remote.log.delete.on.disable=true")
	h.wantOffsets(map[int64]int64{-2: 20, -5: -1})

	// The old objects are still in the store, and must not come back.
	h.configureTopic("t", "remote.storage.enable=true", "remote.log.copy.disable=false", "local.retention.bytes=0")
	h.objects.store.Faults = simstore.Faults{}
	h.fill(1)
	h.wantOffsets(map[int64]int64{-2: 20, -5: 40})
	h.advance(time.Second)
	h.wantOnlyLiveObjects()
}

func TestDeletedTopicLeavesNoObjects(t *testing.T) {
	h := newTieredHost(t, "pawl.remote.sweep.interval.ms=100000000")
	h.fill(30)
	h.beginOutage()
	h.want(h.call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 1000, TopicNames: []string{"t"}}))
	h.stop()
	h.objects.store.Faults = simstore.Faults{}
	unknown := remotelog.Partition{Topic: [16]byte{7}}.Key(remotelog.ID{Next: 1})
	h.objects.store.Set(unknown, []byte("of a topic that the metadata may have lost"))
	h.start()
	h.advance(5 * time.Second) // a restarted node first waits for the claims of other copies
	if keys := h.storedKeys(); !slices.Equal(keys, []string{unknown}) {
		t.Errorf("left: %v", keys)
	}
}

func TestLeaderWithoutItsLogContinuesAfterTheUploadedRecords(t *testing.T) {
	h := newTieredHost(t)
	batch := func() record.Batch {
		return record.NewBuilder().Append(h.Wall(), nil, []byte("v")).Build(record.Options{Producer: &record.Producer{ID: 7}})
	}
	h.configureTopic("t", "local.retention.bytes=-1")
	h.want(h.as("ANONYMOUS", h.produceRequest(batch(), "t")))
	h.enqueue(slices.Repeat([]int{1}, 20)...)
	h.advance(time.Second)
	end := h.remote().End()
	h.stop()
	store, _, err := storage.Open(h.fs, storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(h.log()); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(nil); err != nil {
		t.Fatal(err)
	}

	h.beginOutage()
	h.start()
	h.want(h.as("ANONYMOUS", h.produceRequest(batch(), "t")), kerr.NotLeaderForPartition)
	h.objects.store.Faults = simstore.Faults{}
	h.until(func() bool { return h.summary().Leads })
	h.restart()
	h.want(h.as("ANONYMOUS", h.produceRequest(batch(), "t"))) // a duplicate
	h.wantOffsets(map[int64]int64{-1: int64(end), -2: 0})
	h.wantRecords(0, int(end))
}

func TestShareGroupReadsBothTiers(t *testing.T) {
	h := newTieredHost(t)
	h.want(h.call(&kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "dlq.t", NumPartitions: 1, ReplicationFactor: 1}}}))
	h.configureTopic("dlq.t", queueEnable)
	h.configureGroup(fromEarliest, queueConfig, "errors.deadletterqueue.copy.record.enable=true")
	h.fill(12)
	h.configureTopic("t", "local.retention.bytes=-1")
	h.enqueue(1, 1)
	m := h.member("ANONYMOUS")
	for next := int64(0); next < 14; {
		var first, last int64
		got := m.beginFetch(waiting)()
		if _, err := fmt.Sscanf(strings.Join(got, " "), "%d-%d#1", &first, &last); err != nil || first != next {
			t.Fatalf("acquired %v, want offset %d", got, next)
		}
		next = last + 1
	}
	m.beginFetch(carrying(acks(0, 13, ackReject)))()
	h.wantProgress(14, 0)
	letters := h.deadLetters()
	if len(letters) != 14 || slices.ContainsFunc(letters, func(s string) bool { return !strings.HasPrefix(s, "key|value0") }) {
		t.Errorf("dead letters: %q", letters)
	}
}

func TestQuotasPaceUploadsAndRemoteReads(t *testing.T) {
	h := newTieredHost(t, "remote.log.manager.copy.max.bytes.per.second=1000", "remote.log.manager.fetch.max.bytes.per.second=500")
	began := h.now
	h.fill(100)
	bytes := h.node.Table().Tier().Stats().UploadedBytes
	for name, rate := range []int64{1000, 500} {
		want := time.Duration(bytes) * time.Second / time.Duration(rate)
		if took := h.now.Sub(began); took < want*9/10 || took > want*12/10 {
			t.Errorf("transfer %d of %d bytes took %v, want about %v", name, bytes, took, want)
		}
		began = h.now
		h.wantRecords(0, 100)
	}
}

func TestTieringNeedsAStore(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New())}
	h.want(h.call(setConfigs(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable=true")), kerr.InvalidConfig)
}

// A node that restarts with another store, as when its directory is not mounted, must keep its records on disk.
func TestNodeWithAnotherStoreUploadsNothing(t *testing.T) {
	h := newTieredHost(t)
	h.fill(8)
	saved := map[string][]byte{}
	for _, key := range h.objects.store.Keys() {
		saved[key], _ = h.objects.store.Peek(key)
		h.objects.store.Set(key, nil)
	}
	h.restart()
	h.enqueue(slices.Repeat([]int{1}, 20)...)
	h.advance(10 * time.Second)
	if keys := h.objects.store.Keys(); len(keys) > 0 || h.summary().View.Start() != 8 {
		t.Fatalf("the other store has %v, and the local log starts at %d", keys, h.summary().View.Start())
	}
	for key, data := range saved {
		h.objects.store.Set(key, append([]byte{}, data...))
	}
	h.fill(1)
	h.wantRecords(0, 29)
}

func TestBrieflyUnmountedStoreLosesNothing(t *testing.T) {
	for _, uploaded := range []int{0, 8} {
		h := newTieredHost(t)
		h.advance(time.Second)
		if uploaded > 0 {
			h.fill(uploaded)
		}
		store, mounted := h.objects.store, *h.objects.store
		*store = *simstore.New(rand.New(rand.NewPCG(1, 2)), func() time.Duration { return 0 })
		h.enqueue(slices.Repeat([]int{1}, 20)...)
		h.advance(6 * time.Second)
		*store = mounted
		h.fill(1)
		h.wantRecords(0, uploaded+21)
	}
}

func TestReadDuringAFailureOfTheStoreBlamesNoObject(t *testing.T) {
	for name, fail := range map[string]func(tieredHost){
		"unmounted": func(h tieredHost) { h.objects.store.Faults.EmptyUntil = math.MaxInt64 },
		"denied":    func(h tieredHost) { h.objects.denies = func(string) bool { return true } },
	} {
		h := newTieredHost(t, "pawl.remote.manifest.objects=64")
		h.fill(4)
		fail(h)
		p := h.fetch("t", 0, 0)
		if err := h.node.Table().Tier().Problem(h.log()); p.ErrorCode != kerr.NotLeaderForPartition.Code || err != nil {
			t.Errorf("%s: error code %d, %d bytes, problem %v", name, p.ErrorCode, len(p.RecordBatches), err)
		}
	}
}

func TestDeniedObjectFailsAlone(t *testing.T) {
	h := newTieredHost(t, "pawl.remote.manifest.objects=64", "pawl.remote.sweep.interval.ms=60000")
	h.fill(4)
	h.fill(3)
	held, attempts := h.storedKeys()[0], 0
	h.objects.denies = func(key string) bool {
		if key == held {
			attempts++
		}
		return key == held
	}
	h.wantCode(h.fetch("t", 0, 0).ErrorCode, kerr.KafkaStorageError)
	h.want(h.call(wire.SkipLostRequest("t", 0, 0, 4)), kerr.OffsetNotAvailable)
	h.advance(time.Second)
	h.want(h.call(wire.SkipLostRequest("t", 0, 0, 4)), kerr.OffsetOutOfRange) // the object is not lost
	h.wantRecords(4, 3)
	attempts = 0
	h.deleteRecords(7)
	h.advance(10 * time.Second)
	if keys := h.storedKeys(); len(keys) != 1 || attempts != 1 {
		t.Errorf("%d attempts to delete the object; the store has %v", attempts, keys)
	}
	h.objects.denies = nil
	h.advance(2 * time.Minute)
	h.wantOnlyLiveObjects()
}
