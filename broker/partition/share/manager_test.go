package share

// These tests control when and how the share coordinator responds. Those in package broker use a whole node.

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

var topicID, stateTopicID = metadata.TopicID{1}, metadata.TopicID{2}

const sourceHeader = "source-header" // the first record of each batch has it

// testHost runs the manager of node 1. Every partition of its topic has the same log, of batches of ten records.
type testHost struct {
	testing.TB
	m          *Manager
	image      metadata.Image
	holder     *job.Holder
	view       storage.View
	lacksRoom  bool
	now        clock.Instant
	epochs     map[string]int32 // the next session epoch, by member
	reconnects uint64
	lastSeq    uint64
	replies    map[uint64]wire.Body

	holdWrites bool // writes wait in writes
	writes     []Call
	confirms   int
	jobs       int
	calls      int

	mayCreate bool                            // the controller responds to CreateTopics, but changes no metadata
	requested []kmsg.CreateTopicsRequestTopic // from the controller
	produced  []record.Batch
}

func newTestHost(tb testing.TB, partitions int32, batches int) *testHost {
	h := &testHost{TB: tb, holder: job.NewHolder(simdisk.New(), storage.DefaultConfig()), epochs: map[string]int32{}, replies: map[uint64]wire.Body{}}
	write := storage.Write{Log: storage.LogID{Topic: topicID}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp}
	for i := range batches {
		builder := record.NewBuilder()
		builder.Append(1, nil, []byte("value"), record.Header{Key: sourceHeader})
		for range 9 {
			builder.Append(1, nil, []byte("value"))
		}
		b := builder.Build(record.Options{})
		b.Assign(record.Offset(10*i), 0)
		write.Batches = append(write.Batches, b)
	}
	h.view = job.Run(h.holder, []job.Job{job.Recover{}, job.Append{Write: write}})[1].View
	h.m = New(Config{Self: 1, FetchMaxBytes: 1 << 20, LeaderLog: func(storage.LogID, record.LeaderEpoch) (partition.LeaderLog, error) {
		return partition.LeaderLog{HighWatermark: h.view.End(), LastStable: h.view.End(), View: h.view, LacksRoom: h.lacksRoom}, nil
	}})
	h.m.Start(h.image, metadata.BrokerConfig{})
	h.m.SetLeaseEnd(clock.Never)
	records := []metadata.Record{
		&metadata.RegisterBroker{Node: 2, Host: "two", Port: 9092},
		&metadata.AddTopic{ID: stateTopicID, Name: metadata.ShareGroupState}, ledBy(2, stateTopicID, 0, 0), &metadata.AddTopic{ID: topicID, Name: "t"},
	}
	for i := range partitions {
		records = append(records, ledBy(1, topicID, i, 0))
	}
	h.apply(records...)
	return h
}

func ledBy(leader metadata.NodeID, topic metadata.TopicID, index int32, epoch int) *metadata.Partition {
	nodes := []metadata.NodeID{1, 2}
	return &metadata.Partition{Topic: topic, Index: index, Replicas: nodes, ISR: nodes, Leader: leader, LeaderEpoch: record.LeaderEpoch(epoch), Epoch: metadata.PartitionEpoch(epoch)}
}

func (h *testHost) apply(records ...metadata.Record) {
	image, delta, err := metadata.Apply(h.image, h.image.Offset()+1, records)
	if err != nil {
		h.Fatal(err)
	}
	h.image, delta.Image = image, image
	h.m.SetImage(image, delta, metadata.BrokerConfig{}.WithDynamic(image, 1))
	h.flush()
}

func (h *testHost) at() component.EventTime { return component.EventTime{Now: h.now} }

func (h *testHost) flush() {
	for h.m.HasWork() {
		out := h.m.Flush(h.at())
		for _, r := range out.Replies {
			h.replies[r.Caller.Seq] = r.Response.Body
		}
		h.confirms += len(out.Confirm)
		h.jobs += len(out.Jobs)
		h.calls += len(out.Calls)
		for _, res := range job.Run(h.holder, out.Jobs) {
			h.m.JobDone(res, h.at())
		}
		for _, call := range out.Calls {
			if call.To == Controller {
				h.createTopics(call)
			} else if h.holdWrites && call.Request.Body.Key() == kmsg.WriteShareGroupState.Int16() {
				h.writes = append(h.writes, call)
			} else {
				h.respond(call, nil)
			}
		}
	}
}

func (h *testHost) createTopics(call Call) {
	h.requested = append(h.requested, call.Request.Body.(*kmsg.CreateTopicsRequest).Topics...)
	if h.mayCreate {
		h.respond(call, nil)
	} else {
		h.m.HandleResponse(call.Seq, nil, wire.ErrPeerGone, h.at())
	}
}

// respond answers a read with an empty state at offset 0, and a write with success, or either with err.
func (h *testHost) respond(call Call, err error) {
	for _, entry := range call.Request.Produce {
		h.produced = append(h.produced, entry.Batch)
	}
	h.m.HandleResponse(call.Seq, wire.ErrorResponse(call.Request.Body, err), nil, h.at())
}

func (h *testHost) completeWrite(i int, err error) {
	call := h.writes[i]
	h.writes = slices.Delete(h.writes, i, i+1)
	h.respond(call, err)
	h.flush()
}

func (h *testHost) advance(d time.Duration) {
	end := h.now.Add(d)
	for h.m.NextWake() <= end {
		h.now = h.m.NextWake()
		h.m.Wake(h.now)
		h.flush()
	}
	h.now = end
}

// submit passes a request to the manager without a flush, and returns the key of its response in replies.
func (h *testHost) submit(req kmsg.Request) uint64 {
	h.lastSeq++
	h.m.HandleRequest(wire.Caller{Conn: 1 + h.reconnects, Seq: h.lastSeq}, &wire.Request{Body: req}, h.at())
	return h.lastSeq
}

func (h *testHost) fetchRequest(member string, maxRecords int32) *kmsg.ShareFetchRequest {
	req := &kmsg.ShareFetchRequest{Version: 2, GroupID: new("g"), MemberID: &member, ShareSessionEpoch: h.epochs[member], MaxBytes: 1 << 20, MaxRecords: maxRecords}
	if h.epochs[member] == 0 {
		t, _ := h.image.TopicByID(topicID)
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID}}
		for i := range t.Partitions {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: i})
		}
	}
	h.epochs[member]++
	return req
}

func (h *testHost) fetch(member string, maxRecords int32) uint64 {
	defer h.flush()
	return h.submit(h.fetchRequest(member, maxRecords))
}

func (h *testHost) ack(member string, index int32, first, last int64, kind ackType) uint64 {
	defer h.flush()
	h.epochs[member]++
	return h.submit(&kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: new("g"), MemberID: &member, ShareSessionEpoch: h.epochs[member] - 1, IsRenewAck: kind == ackRenew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			Partition: index, AcknowledgementBatches: []ackBatch{{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{int8(kind)}}},
		}}}},
	})
}

// want checks a response, which is described as "pending", or by its errors and its ranges "partition:first-last".
func (h *testHost) want(seq uint64, want ...string) {
	h.Helper()
	var got []string
	addError := func(code int16) {
		if code != 0 {
			got = append(got, kerr.TypedErrorForCode(code).Message)
		}
	}
	switch resp := h.replies[seq].(type) {
	case nil:
		got = []string{"pending"}
	case *kmsg.ShareAcknowledgeResponse:
		addError(resp.Topics[0].Partitions[0].ErrorCode)
	case *wire.ShareFetchResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				addError(p.ErrorCode)
				for _, r := range p.AcquiredRecords {
					got = append(got, fmt.Sprintf("%d:%d-%d", p.Partition, r.FirstOffset, r.LastOffset))
				}
			}
		}
	default:
		h.Fatalf("response %+v", resp)
	}
	if !slices.Equal(got, want) {
		h.Fatalf("got %q, want %q", got, want)
	}
}

func TestAcknowledgementsWaitForAWriteThatCoversThem(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.fetch("a", 30)
	h.holdWrites = true
	first, second := h.ack("a", 0, 0, 9, ackAccept), h.ack("a", 0, 20, 29, ackAccept)
	repeated := h.ack("a", 0, 0, 9, ackAccept) // below a start offset that is not stored yet
	for _, seq := range []uint64{first, second, repeated} {
		h.want(seq, "pending")
	}
	if len(h.writes) != 2 {
		t.Fatalf("%d writes in flight, want 2", len(h.writes))
	}
	h.completeWrite(1, nil)
	for _, seq := range []uint64{first, second, repeated} {
		h.want(seq)
	}
}

func TestOnlyReadUncommittedPassesAnOpenTransaction(t *testing.T) {
	for level, want := range map[string]string{"read_committed": "0:0-9", "read_uncommitted": "0:0-19"} {
		h := newTestHost(t, 1, 2)
		h.m.cfg.LeaderLog = func(storage.LogID, record.LeaderEpoch) (partition.LeaderLog, error) {
			return partition.LeaderLog{HighWatermark: 20, LastStable: 10, View: h.view}, nil
		}
		h.apply(&metadata.ConfigureGroup{Group: "g", Name: "share.isolation.level", Value: level})
		h.want(h.fetch("a", 20), want)
	}
}

func TestWritesAreRetriedAfterTheirRequestHasTimedOut(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.fetch("a", 10)
	h.holdWrites = true
	ack := h.ack("a", 0, 0, 9, ackAccept)
	for range 10 {
		h.completeWrite(0, wire.ErrNotCoordinator)
		h.advance(maxStoreRetryDelay)
	}
	h.want(ack, "REQUEST_TIMED_OUT")
	h.m.ConnClosed(1)
	h.flush()
	if start := h.writes[0].Request.Body.(*kmsg.WriteShareGroupStateRequest).Topics[0].Partitions[0].StartOffset; start != 10 {
		t.Fatalf("the write has start offset %d, want 10", start)
	}
	h.completeWrite(0, nil)
	if s := h.m.Sample(h.now); len(s.Partitions) != 0 || s.Sessions != 0 {
		t.Errorf("still loaded: %+v", s)
	}
}

func TestRetainedSessionMovesToTheNextConnection(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.fetch("a", 20)
	h.m.RetainSessions(1, h.now)
	h.want(h.fetch("a", 10)) // its response would be lost
	h.m.ConnClosed(1)
	h.reconnects++
	h.advance(20 * time.Second)
	h.want(h.ack("a", 0, 0, 9, ackAccept))
	h.want(h.ack("a", 0, 10, 19, ackRenew))
	h.advance(20 * time.Second)
	h.want(h.fetch("a", 10), "0:20-29")
	h.reconnects++
	h.fetch("b", 10) // keeps the partition loaded
	h.m.ConnClosed(2)
	h.want(h.fetch("b", 10), "0:10-19")
}

func TestRetainedSessionEndsWithItsLocks(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.fetch("a", 10)
	h.m.RetainSessions(1, h.now)
	h.m.ConnClosed(1)
	h.advance(30 * time.Second)
	if s := h.m.Sample(h.now); len(s.Partitions) != 0 || s.Sessions != 0 {
		t.Errorf("still loaded: %+v", s)
	}
}

func TestWritesInFlightAreBounded(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.fetch("a", 50)
	h.holdWrites = true
	var last uint64
	for offset := range int64(50) {
		last = h.ack("a", 0, offset, offset, ackAccept)
	}
	h.completeWrite(0, nil)
	if len(h.writes) != maxWritesInFlight {
		t.Fatalf("%d writes in flight, want %d", len(h.writes), maxWritesInFlight)
	}
	h.completeWrite(maxWritesInFlight-1, nil)
	h.want(last)
}

func TestDeposedLeaderConfirmsNothing(t *testing.T) {
	for _, kind := range []ackType{ackAccept, ackRenew} {
		h := newTestHost(t, 1, 5)
		h.fetch("a", 10)
		h.m.SetLeaseEnd(0)
		h.holdWrites = true
		ack := h.ack("a", 0, 0, 9, kind)
		h.completeWrite(0, metadata.ErrFencedLeaderEpoch)
		h.want(ack, "NOT_LEADER_FOR_PARTITION")
	}
}

func TestFetchWithoutALeaseNeedsAConfirmation(t *testing.T) {
	h := newTestHost(t, 1, 5)
	h.m.SetLeaseEnd(0)
	h.advance(time.Second)
	fetch := h.fetch("a", 10)
	h.m.LeadershipConfirmed(partition.Confirmation{Topic: "t", AsOf: h.now - 1})
	h.flush()
	h.want(fetch, "pending")
	h.m.LeadershipConfirmed(partition.Confirmation{Topic: "t", AsOf: h.now})
	h.flush()
	h.want(fetch, "0:0-9")

	h.advance(time.Second)
	fetch = h.fetch("a", 10)
	h.advance(gracePeriod)
	h.want(fetch, "NOT_LEADER_FOR_PARTITION")
	if h.confirms != 2 {
		t.Errorf("asked for %d confirmations, want one for each fetch", h.confirms)
	}
}

func TestFormerLeaderNamesTheNewOne(t *testing.T) {
	h := newTestHost(t, 1, 1)
	h.fetch("a", 10)
	h.holdWrites = true
	ack := h.ack("a", 0, 0, 4, ackAccept)
	req := h.fetchRequest("b", 10)
	req.MaxWaitMillis = 10_000
	fetch := h.submit(req)
	h.apply(ledBy(2, topicID, 0, 1))
	h.want(ack, "NOT_LEADER_FOR_PARTITION")
	h.want(fetch, "NOT_LEADER_FOR_PARTITION")
	resp := h.replies[fetch].(*wire.ShareFetchResponse)
	if leader := resp.Topics[0].Partitions[0].CurrentLeader; leader.LeaderID != 2 || leader.LeaderEpoch != 1 || resp.NodeEndpoints[0].Host != "two" {
		t.Errorf("leader %+v at %+v", leader, resp.NodeEndpoints)
	}
}

func TestConcurrentFetchesOfABacklogShareAJob(t *testing.T) {
	h := newTestHost(t, 1, 200)
	var fetches []uint64
	for i := range 5 {
		fetches = append(fetches, h.submit(h.fetchRequest(fmt.Sprint(i), 20)))
	}
	h.flush()
	for i, fetch := range fetches {
		h.want(fetch, fmt.Sprintf("0:%d-%d", 20*i, 20*i+19))
	}
	if h.jobs != 1 {
		t.Errorf("%d jobs, want 1", h.jobs)
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	h := newTestHost(t, 3, 200)
	for _, want := range []string{"0:0-9", "1:0-9", "2:0-9", "0:10-19"} {
		h.want(h.fetch("a", 10), want)
	}
}

func TestFetchDoesNotWaitForItsOwnMembersAcknowledgements(t *testing.T) {
	h := newTestHost(t, 1, 201)
	delayedFetch := func(member string) uint64 {
		defer h.flush()
		req := h.fetchRequest(member, 2000)
		req.MaxWaitMillis = 60_000
		return h.submit(req)
	}
	h.want(delayedFetch("a"), "0:0-1999")
	other, polls := delayedFetch("b"), 0
	for h.now < clock.Instant(10*time.Second) {
		fetch := delayedFetch("a")
		h.want(fetch, "pending")
		h.advance(max(time.Duration(h.now)/4, minShortenedWait))
		h.want(fetch)
		polls++
	}
	if h.want(other, "pending"); polls > 50 {
		t.Errorf("%d empty fetches in ten seconds", polls)
	}
	h.ack("a", 0, 0, 1999, ackAccept)
	h.want(other, "0:2000-2009")
}

func TestSessionsHaveBoundedPartitions(t *testing.T) {
	h := newTestHost(t, 1, 1)
	h.fetch("a", 10)
	req := h.fetchRequest("a", 10)
	req.Topics = []kmsg.ShareFetchRequestTopic{{Partitions: make([]kmsg.ShareFetchRequestTopicPartition, maxConnectionEntries)}}
	seq := h.submit(req)
	h.flush()
	if code := h.replies[seq].(*kmsg.ShareFetchResponse).ErrorCode; code != kerr.ShareSessionLimitReached.Code {
		t.Errorf("error code %d", code)
	}
	h.epochs["a"]-- // the request has changed nothing
	h.want(h.ack("a", 0, 0, 9, ackAccept))
}

func TestDrainCompletesWaitingRequests(t *testing.T) {
	h := newTestHost(t, 1, 1)
	h.fetch("a", 10)
	req := h.fetchRequest("a", 10)
	req.MaxWaitMillis = 10_000
	fetch := h.submit(req)
	h.flush()
	h.want(fetch, "pending")
	h.m.Drain()
	h.flush()
	h.want(fetch)
}

func TestIdleSharePartitionIsSmall(t *testing.T) {
	const partitions, maxBytes = 5000, 2 << 10
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	h := newTestHost(t, partitions, 1)
	before := heap()
	h.fetch("a", 10*partitions)
	for i := range int32(partitions) {
		h.want(h.ack("a", i, 0, 9, ackAccept))
	}
	h.advance(time.Minute)
	clear(h.replies)
	size := (heap() - before) / partitions
	if loaded := len(h.m.Sample(h.now).Partitions); loaded != partitions || size > maxBytes {
		t.Errorf("%d share partitions of %d bytes, want %d of at most %d", loaded, size, partitions, maxBytes)
	}
	t.Logf("%d bytes for each idle share partition, with its entry in one session", size)
}

// BenchmarkFetchAndAccept measures the event loop's work for 500 records, without the coordinator's.
func BenchmarkFetchAndAccept(b *testing.B) {
	h := newTestHost(b, 1, 50)
	for b.Loop() {
		h.fetch("a", 500)
		h.ack("a", 0, 0, 499, ackAccept)
		p, _ := h.m.partitions.find("g", storage.LogID{Topic: topicID})
		p.window.start = 0
		clear(h.replies)
	}
}

func TestCurrentLeaderIsZeroWithoutALeaderError(t *testing.T) {
	if got := new(Manager).leaderHint(nil, &result{}, nil); got.LeaderID != 0 || got.LeaderEpoch != 0 {
		t.Errorf("got %+v", got)
	}
}
