package broker_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	txnPartitions = 2
	txnOffsets    = txnPartitions // the target of a write that commits an offset
)

// txnModel runs transactions on three whole nodes, which crash at any point of a request.
type txnModel struct {
	*statetest.Case
	w         *testCluster
	committed [txnOffsets + 1][]int64 // the offsets that committed transactions have written to each target
	lastValue int64
	stale     []func() // each sends a write of an aborted transaction
}

type txnClient struct {
	name      string
	version   int16 // 3 is the classic protocol, and 5 is transaction version 2
	id        int64
	epoch     int16
	sequences [txnPartitions]record.Sequence
	written   [txnOffsets + 1][]int64 // in the open transaction
}

func (p *txnClient) isOpen() bool { return len(slices.Concat(p.written[:]...)) > 0 }

func TestGeneratedTransactionsSurviveCrashes(t *testing.T) {
	statetest.Check(t, 1, func(c *statetest.Case) {
		m := newTxnModel(c)
		clients := []*txnClient{{name: "a", version: 3}, {name: "b", version: 5}}
		for _, p := range clients {
			m.init(p)
		}
		c.Run(30, func() {},
			statetest.Do("write", 8, func() { m.write(statetest.Pick(c, clients...), c.Int32N(txnOffsets+1)) }),
			statetest.Do("end", 4, func() { m.end(statetest.Pick(c, clients...)) }),
			statetest.Do("new instance", 1, func() { m.init(statetest.Pick(c, clients...)) }),
			statetest.Do("late request", 2, m.writeLate),
			statetest.Do("crash", 2, func() { m.crashSoon(clients) }),
		)
		for _, p := range clients {
			m.end(p)
		}
		m.writeLate()
		m.checkOutcome()
	}, "crash in an open transaction", "crash before a marker")
}

func newTxnModel(c *statetest.Case) *txnModel {
	settings, err := metadata.NewBrokerConfig([]metadata.Config{
		{Name: "min.insync.replicas", Value: "2"}, {Name: metadata.CommitConfig, Value: statetest.Pick(c, "isr", "quorum")},
		{Name: "offsets.topic.num.partitions", Value: "1"}, {Name: "transaction.state.log.num.partitions", Value: "1"},
	})
	c.Require(err == nil, "%v", err)
	maxEpoch := statetest.Pick[record.ProducerEpoch](c, 0, 2)
	w := newTestCluster(c.T, 1, 3, func(cfg *broker.Config) {
		cfg.Broker, cfg.MaxProducerEpoch, cfg.CheckpointBytes = settings, maxEpoch, statetest.Pick[int64](c, 500, 1<<20)
	})
	w.ready()
	w.nodes[1].create("t", txnPartitions)
	for kind := range int8(2) {
		w.nodes[1].roundTrip(wire.Request{Body: &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g", CoordinatorType: kind}})
	}
	return &txnModel{Case: c, w: w}
}

// crashSoon cuts the power of a node during one of the next requests.
func (m *txnModel) crashSoon(clients []*txnClient) {
	n := statetest.Pick(m.Case, m.w.list()...)
	m.w.later(latency*clock.Instant(m.IntN(20)), func() {
		if n.down {
			return
		}
		isOpen := slices.ContainsFunc(clients, (*txnClient).isOpen)
		m.Reached("crash in an open transaction", isOpen)
		for _, s := range n.node.Table().Status() {
			m.Reached("crash before a marker", !isOpen && s.LastStable < s.HighWatermark)
		}
		n.kill()
		n.disk = n.disk.Crash(m.Rand)
		m.w.later(latency*statetest.Pick[clock.Instant](m.Case, 5, 5, 800), n.start)
	})
}

// untilSuccess repeats a request at a partition's leader while its error is retriable.
func untilSuccess[R any](m *txnModel, topic string, index int32, req wire.Request, code func(R) int16) R {
	var err error
	for deadline := m.w.now.Add(time.Minute); ; {
		if leader := m.w.leader(topic, index); leader != nil {
			if resp, ok := leader.roundTrip(withOwnBatch(req)).Body.(R); ok {
				if err = kerr.ErrorForCode(code(resp)); err == nil {
					return resp
				}
				m.Require(kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions), "%+v: %v", req.Body, err)
			}
		}
		m.Require(m.w.now < deadline, "%+v never succeeds: %v", req.Body, err)
		retryAt := m.w.now + 20*latency
		m.w.until("the next attempt", func() bool { return m.w.now >= retryAt })
	}
}

// withOwnBatch copies a request's batch, to which a leader assigns offsets in place.
func withOwnBatch(req wire.Request) wire.Request {
	req.Produce = slices.Clone(req.Produce)
	for i := range req.Produce {
		req.Produce[i].Batch = slices.Clone(req.Produce[i].Batch)
	}
	return req
}

func (m *txnModel) init(p *txnClient) {
	req := &kmsg.InitProducerIDRequest{TransactionalID: new(p.name), TransactionTimeoutMillis: 900_000}
	resp := untilSuccess(m, metadata.TransactionState, 0, wire.Request{Body: req}, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	m.retire(*p)
	*p = txnClient{name: p.name, version: p.version, id: resp.ProducerID, epoch: resp.ProducerEpoch}
}

// retire keeps the next writes of a producer epoch that has ended. They must have no effect, whenever they arrive.
func (m *txnModel) retire(p txnClient) {
	if p.isOpen() {
		m.stale = append(m.stale, func() {
			topic, index, req := m.writeRequest(&p, m.Int32N(txnOffsets+1))
			if leader := m.w.leader(topic, index); leader != nil {
				leader.roundTrip(req)
			}
		})
	}
}

func (m *txnModel) writeLate() {
	if len(m.stale) > 0 {
		statetest.Pick(m.Case, m.stale...)()
	}
}

func (m *txnModel) writeRequest(p *txnClient, target int32) (topic string, index int32, req wire.Request) {
	if m.lastValue++; target == txnOffsets {
		return metadata.ConsumerOffsets, 0, wire.Request{Body: &kmsg.TxnOffsetCommitRequest{
			Version: p.version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g", Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: m.lastValue}}}},
		}}
	}
	producer := &record.Producer{ID: record.ProducerID(p.id), Epoch: record.ProducerEpoch(p.epoch), BaseSequence: p.sequences[target]}
	batch := record.NewBuilder().Append(m.w.nodes[1].Wall(), nil, fmt.Append(nil, m.lastValue)).Build(record.Options{Transactional: true, Producer: producer})
	req = produceRequest("t", target, batch)
	body := req.Body.(*kmsg.ProduceRequest)
	body.Version, body.TransactionID = p.version+7, new(p.name)
	return "t", target, req
}

// add adds a target to the transaction, as the classic protocol requires.
func (m *txnModel) add(p *txnClient, target int32) {
	if target == txnOffsets {
		req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g"}
		untilSuccess(m, metadata.TransactionState, 0, wire.Request{Body: req}, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
		return
	}
	req := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{target}}},
	}
	untilSuccess(m, metadata.TransactionState, 0, wire.Request{Body: req}, func(r *kmsg.AddPartitionsToTxnResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (m *txnModel) write(p *txnClient, target int32) {
	if p.version < 5 && len(p.written[target]) == 0 {
		m.add(p, target)
	}
	topic, index, req := m.writeRequest(p, target)
	if target == txnOffsets {
		untilSuccess(m, topic, index, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		p.written[target] = append(p.written[target], m.lastValue)
		return
	}
	resp := untilSuccess(m, topic, index, req, func(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	p.written[target] = append(p.written[target], resp.Topics[0].Partitions[0].BaseOffset)
	p.sequences[target]++
}

func (m *txnModel) end(p *txnClient) {
	if !p.isOpen() {
		return
	}
	req := &kmsg.EndTxnRequest{Version: p.version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: m.OneIn(2)}
	resp := untilSuccess(m, metadata.TransactionState, 0, wire.Request{Body: req}, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	for target := 0; req.Commit && target <= txnOffsets; target++ {
		m.committed[target] = append(m.committed[target], p.written[target]...)
	}
	if p.version >= 5 {
		// Until its marker arrives, a partition cannot tell that the transaction has ended.
		ended := *p
		p.id, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, [txnPartitions]record.Sequence{}
		if !req.Commit {
			m.retire(ended)
		}
	}
	clear(p.written[:])
}

// checkOutcome waits until everything is stable, and requires exactly the writes of the committed transactions.
func (m *txnModel) checkOutcome() {
	for index := range int32(txnPartitions) {
		got, want := m.readCommitted(index), slices.Sorted(slices.Values(m.committed[index]))
		m.Require(slices.Equal(got, want), "partition %d has the committed offsets %v, want %v", index, got, want)
	}
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	resp := untilSuccess(m, metadata.ConsumerOffsets, 0, wire.Request{Body: req}, func(r *kmsg.OffsetFetchResponse) int16 {
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
	got, want := resp.Topics[0].Partitions[0].Offset, slices.Max(append(m.committed[txnOffsets], -1))
	m.Require(got == want, "the group has offset %d, want %d", got, want)
}

func (m *txnModel) readCommitted(index int32) (offsets []int64) {
	for next := record.Offset(0); ; {
		entry := kmsg.NewFetchRequestTopicPartition()
		entry.Partition, entry.FetchOffset, entry.PartitionMaxBytes = index, int64(next), 1 // one batch
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.IsolationLevel, req.Topics = 11, 1, []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{entry}}}
		p := untilSuccess(m, "t", index, wire.Request{Body: req}, func(r *wire.FetchResponse) int16 {
			if p := r.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.LastStableOffset == p.HighWatermark {
				return p.ErrorCode
			}
			return kerr.ConcurrentTransactions.Code
		}).Topics[0].Partitions[0]
		if p.Records.Len == 0 {
			return offsets
		}
		b := make(record.Batch, p.Records.Len)
		_, err := p.Records.File.ReadAt(b, p.Records.Pos)
		m.Require(err == nil, "%v", err)
		_, isHidden := b.Marker()
		for _, aborted := range *p.Aborted {
			isHidden = isHidden || aborted.Producer == b.ProducerID() && aborted.First <= next
		}
		if !isHidden {
			offsets = append(offsets, int64(next))
		}
		next = b.NextOffset()
	}
}
