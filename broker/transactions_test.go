package broker_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/record"
)

// txnProducer is a transactional producer that writes to t-0 and commits offsets of t-0
// for group "g". At version 5 it uses transaction version 2.
type txnProducer struct {
	h        *coordinatorHost
	name     string
	version  int16
	id       int64
	epoch    int16
	sequence record.Sequence
}

func newTxnHost(t *testing.T, settings ...string) *coordinatorHost {
	settings = append(settings, "transaction.state.log.num.partitions=2", "group.initial.rebalance.delay.ms=0")
	h := newCoordinatorHost(t, simdisk.New(), settings...)
	h.call(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "x", CoordinatorType: 1})
	return h
}

func (h *coordinatorHost) wantCode(code int16, want error) {
	h.tb.Helper()
	if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
		h.tb.Fatalf("got %v, want %v", got, want)
	}
}

func (h *coordinatorHost) newProducer(name string, version int16) *txnProducer {
	resp := h.call(&kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 60_000}).(*kmsg.InitProducerIDResponse)
	h.wantCode(resp.ErrorCode, nil)
	return &txnProducer{h: h, name: name, version: version, id: resp.ProducerID, epoch: resp.ProducerEpoch}
}

func (p *txnProducer) produce() int16 {
	batch := record.NewBuilder().Append(p.h.Wall(), nil, []byte("v")).Build(record.Options{
		Transactional: true, Producer: &record.Producer{ID: record.ProducerID(p.id), Epoch: record.ProducerEpoch(p.epoch), BaseSequence: p.sequence},
	})
	r := produceRequest("t", 0, batch)
	req := r.Body.(*kmsg.ProduceRequest)
	req.Version, req.TransactionID = p.version+7, &p.name
	p.sequence++
	return p.h.send(r)().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}

func (p *txnProducer) sendOffset(offset int64, member string, generation int32) func() int16 {
	wait := p.h.send(wire.Request{Body: &kmsg.TxnOffsetCommitRequest{
		Version: p.version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g", MemberID: member, Generation: generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}})
	return func() int16 { return wait().(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode }
}

// write writes a record and an offset.
func (p *txnProducer) write(offset int64) {
	p.h.tb.Helper()
	if p.version < 5 {
		p.h.call(&kmsg.AddPartitionsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
		p.h.call(&kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g"})
	}
	p.h.wantCode(p.produce(), nil)
	p.h.wantCode(p.sendOffset(offset, "", -1)(), nil)
}

func (p *txnProducer) end(commit bool) {
	p.h.tb.Helper()
	resp := p.h.call(&kmsg.EndTxnRequest{Version: p.version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}).(*kmsg.EndTxnResponse)
	if p.h.wantCode(resp.ErrorCode, nil); p.version >= 5 {
		p.id, p.epoch, p.sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
}

// wantStable checks the last stable offset of t-0 and the result of a stable OffsetFetch.
func (h *coordinatorHost) wantStable(lastStable int64, fetch error) {
	h.tb.Helper()
	list := &kmsg.ListOffsetsRequest{Version: 5, ReplicaID: -1, IsolationLevel: 1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}}}}
	if got := h.call(list).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset; got != lastStable {
		h.tb.Fatalf("last stable offset %d, want %d", got, lastStable)
	}
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	h.wantCode(h.call(req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].ErrorCode, fetch)
}

func (h *coordinatorHost) writeMarker(p *txnProducer, topic string, commit bool) int16 {
	req := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: p.id, ProducerEpoch: p.epoch, Committed: commit, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}}}}}
	return h.call(req).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode
}

func TestTxnOffsetCommitByTopicID(t *testing.T) {
	h := newTxnHost(t)
	p := h.newProducer("x", 5)
	described := h.call(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).(*kmsg.MetadataResponse)
	commit := func(generation int32, want error) {
		t.Helper()
		partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7}}
		resp := h.call(&kmsg.TxnOffsetCommitRequest{
			Version: 6, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g", Generation: generation,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{TopicID: described.Topics[0].TopicID, Partitions: partitions}, {TopicID: [16]byte{1}, Partitions: partitions}},
		}).(*kmsg.TxnOffsetCommitResponse)
		h.wantCode(resp.Topics[0].Partitions[0].ErrorCode, want)
		h.wantCode(resp.Topics[1].Partitions[0].ErrorCode, kerr.UnknownTopicID)
	}
	commit(3, kerr.GroupIDNotFound)
	commit(-1, nil)
	p.end(true)
	h.wantOffset("g", 7)
}

func TestRejectedOffsetCommitBeginsNoTransaction(t *testing.T) {
	h := newTxnHost(t)
	p := h.newProducer("x", 5)
	for _, c := range []struct {
		group, topic string
		want         error
	}{{"", "t", kerr.InvalidGroupID}, {"g", "missing", kerr.UnknownTopicOrPartition}} {
		resp := h.call(&kmsg.TxnOffsetCommitRequest{
			Version: 5, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: c.group, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: c.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}},
		}).(*kmsg.TxnOffsetCommitResponse)
		h.wantCode(resp.Topics[0].Partitions[0].ErrorCode, c.want)
	}
	described := h.call(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}).(*kmsg.DescribeTransactionsResponse)
	if state := described.TransactionStates[0].State; state != "Empty" {
		t.Errorf("the transaction is %s", state)
	}
}

func TestFencingPrecedesSequenceErrors(t *testing.T) {
	h := newTxnHost(t)
	old := h.newProducer("x", 5)
	h.newProducer("x", 5)
	old.sequence = 3
	h.wantCode(old.produce(), kerr.InvalidProducerEpoch)
	h.wantCode(h.call(&kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1}).(*kmsg.InitProducerIDResponse).ErrorCode, kerr.InvalidRequest)
}

func TestTransactionLifecycle(t *testing.T) {
	for version, late := range map[int16]error{3: kerr.InvalidTxnState, 4: kerr.TransactionAbortable, 5: kerr.InvalidProducerEpoch} {
		t.Run(fmt.Sprint("v", version), func(t *testing.T) {
			h := newTxnHost(t)
			p := h.newProducer("x", version)
			p.write(10)
			h.restart()
			h.wantStable(0, kerr.UnstableOffsetCommit)
			h.wantOffset("g", -1)
			p.end(true)
			h.wantStable(2, nil)

			p.write(20)
			delayed := *p
			p.end(false)
			h.wantCode(delayed.produce(), late)
			h.wantCode(delayed.sendOffset(21, "", -1)(), late)
			h.wantStable(4, nil)

			p.write(30)
			next := h.newProducer("x", version)
			h.wantCode(p.sendOffset(31, "", -1)(), kerr.InvalidProducerEpoch)
			h.wantStable(6, nil)

			next.write(40)
			h.advance(75 * time.Second)
			if got, want := h.node.TransactionStats(), (broker.TransactionStats{Committed: 1, Aborted: 3, TimedOut: 1, Fenced: 1}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			h.restart()
			h.wantStable(8, nil)
			h.wantOffset("g", 10)
		})
	}
}

func TestTransactionalOffsetsSurviveCompaction(t *testing.T) {
	h := newTxnHost(t, "log.cleaner.delete.retention.ms=1000")
	a, b := h.newProducer("a", 5), h.newProducer("b", 3)
	a.write(1)
	b.write(2)
	b.end(true)
	a.end(true) // its record is older, so it loses
	a.write(3)
	a.end(false)
	h.wantOffset("g", 2)
	for offset := range int64(60) {
		h.commit(offset, "busy")
	}
	h.advance(time.Minute)
	if h.node.Stats().Compactions == 0 {
		t.Fatal("the log was not compacted")
	}
	h.restart()
	h.wantStable(6, nil)
	h.wantOffset("g", 2)
}

func TestTransactionalOffsetsAreFencedByGeneration(t *testing.T) {
	for name, join := range map[string]func(*coordinatorHost) (string, int32){
		"classic": func(h *coordinatorHost) (string, int32) {
			resp := h.call(&kmsg.JoinGroupRequest{Group: "g", SessionTimeoutMillis: 10_000, ProtocolType: "p",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}).(*kmsg.JoinGroupResponse)
			return resp.MemberID, resp.Generation
		},
		"consumer": func(h *coordinatorHost) (string, int32) {
			resp := h.call(&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 1000,
				SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}).(*kmsg.ConsumerGroupHeartbeatResponse)
			return "m", resp.MemberEpoch
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTxnHost(t)
			p := h.newProducer("x", 5)
			h.wantCode(p.sendOffset(1, "m", 1)(), kerr.IllegalGeneration)
			member, generation := join(h)
			h.wantCode(p.sendOffset(2, "", -1)(), nil)
			h.wantCode(p.sendOffset(3, member, generation)(), nil)
			h.wantCode(p.sendOffset(4, member, generation-1)(), kerr.IllegalGeneration)
			h.wantCode(p.sendOffset(5, "other", generation)(), kerr.UnknownMemberID)
			p.end(true)
			h.wantOffset("g", 3)
		})
	}
}

func TestMarkerInvalidatesOffsetVerification(t *testing.T) {
	h := newTxnHost(t)
	p := h.newProducer("x", 5)
	wait := p.sendOffset(1, "", -1) // its verification waits for the disk
	p.epoch++
	h.wantCode(h.writeMarker(p, metadata.ConsumerOffsets, false), nil)
	h.wantCode(wait(), kerr.InvalidProducerEpoch)
	h.wantStable(0, nil)
}

func TestAdministratorAbortsHangingTransaction(t *testing.T) {
	h := newTxnHost(t, "transaction.partition.verification.enable=false")
	p := h.newProducer("x", 3)
	h.wantCode(p.produce(), nil)
	h.wantCode(p.sendOffset(1, "", -1)(), nil)
	h.wantCode(h.writeMarker(p, "t", true), kerr.ClusterAuthorizationFailed)
	h.wantCode(h.writeMarker(p, "missing", false), kerr.UnknownTopicOrPartition)
	h.wantStable(0, kerr.UnstableOffsetCommit)
	for _, topic := range []string{"t", metadata.ConsumerOffsets, metadata.TransactionState} {
		h.wantCode(h.writeMarker(p, topic, false), nil)
	}
	h.wantStable(2, nil)
	h.wantOffset("g", -1)
}
