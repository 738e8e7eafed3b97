package script

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// txnSession is a transactional producer in one epoch.
type txnSession struct {
	record.Producer
	name     string
	version2 bool // KIP-890
}

func (s txnSession) init(timeoutMillis int32) kmsg.Request {
	return &kmsg.InitProducerIDRequest{
		TransactionalID: &s.name, TransactionTimeoutMillis: timeoutMillis, ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch),
	}
}

// version returns the limit of a request's version, given the last one of the classic protocol.
func (s txnSession) version(classic int16) int16 {
	if s.version2 {
		return 0
	}
	return classic
}

func (s txnSession) addPartition() kmsg.Request {
	return &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: s.name, ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch),
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	}
}

func (s txnSession) addOffsets() kmsg.Request {
	return &kmsg.AddOffsetsToTxnRequest{TransactionalID: s.name, ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch), Group: group}
}

func (s txnSession) produce(e *env) *kmsg.ProduceRequest {
	req := kafka.ProduceRequest(firstPartition, e.drawBatch(record.Options{Producer: &s.Producer, Transactional: true}, e.Clocks.Now()), waitLimit)
	req.Version, req.TransactionID = s.version(11), &s.name
	return req
}

func (s txnSession) commitOffset(offset int64) kmsg.Request {
	return &kmsg.TxnOffsetCommitRequest{
		Version: s.version(4), TransactionalID: s.name, ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch), Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}
}

func (s txnSession) end(commit bool) kmsg.Request {
	return &kmsg.EndTxnRequest{Version: s.version(4), TransactionalID: s.name, ProducerID: int64(s.ID), ProducerEpoch: int16(s.Epoch), Commit: commit}
}

// txnProducer is the model of a transactional id.
type txnProducer struct {
	txnSession
	state   string
	earlier []txnSession // oldest first
	zombies int          // how many of those belong to replaced instances

	// The open transaction has these records, has added the group, and has this pending offset unless it is 0.
	records    []int64
	addedGroup bool
	offset     int64
}

// txnModel is the model of a partition and a committed offset, which two transactional ids write.
type txnModel struct {
	*env
	producers  [2]*txnProducer
	committed  []int64 // the offsets of the records of committed transactions
	lastOffset int64   // offsets increase, so the greater of two was written later
	offset     int64   // the group's
}

// epochLimit makes producers exhaust their epochs.
type epochLimit struct {
	cluster.NopObserver
	last record.ProducerEpoch
}

func (l epochLimit) Starting(_ *cluster.Machine, c *broker.Config) { c.MaxProducerEpoch = l.last }

const longTxnMillis = 600_000

var fencingErrors = []error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping}

// interleaveTransactions has two producers write, end, abandon and retry transactions, and send requests of earlier epochs.
func interleaveTransactions(e *env) {
	e.observers = append(e.observers, epochLimit{last: pick[record.ProducerEpoch](e.rng, 0, 1, 2)})
	e.bootForClients(1, cluster.Setting("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10))
	m := &txnModel{env: e, offset: -1}
	for i, name := range (boundary.Generator{Percent: 100}).IDs(e.rng, [2]string{topic, "other"}) {
		m.producers[i] = &txnProducer{txnSession: txnSession{Producer: record.Producer{ID: record.NoProducer}, name: name}}
		m.replace(m.producers[i])
	}
	for range 50 {
		p := pick(e.rng, m.producers[:]...)
		rare := pick(e.rng, m.replace, m.timeOut, func(p *txnProducer) { m.bump(p, longTxnMillis) })
		pick(e.rng, m.write, m.write, m.commitOffset, m.commitOffset, m.end, m.end, m.overwriteOffset, rare)(p)
		e.maybeReload()
		m.sendStale(p)
		m.checkState(p)
		m.checkReads()
	}
}

// adopt moves a producer to an epoch, which must be new.
func (m *txnModel) adopt(p *txnProducer, id int64, epoch int16) {
	if p.ID != record.NoProducer {
		p.earlier = append(p.earlier, p.txnSession)
	}
	p.Producer = record.Producer{ID: record.ProducerID(id), Epoch: record.ProducerEpoch(epoch)}
	isReused := slices.ContainsFunc(p.earlier, func(old txnSession) bool { return old.ID == p.ID && old.Epoch >= p.Epoch })
	m.require(!isReused, "an epoch is granted again: %+v", p.Producer)
}

func (p *txnProducer) finish(state string) {
	p.state, p.records, p.addedGroup, p.offset = state, nil, false, 0
}

// replace starts a new instance of a producer.
func (m *txnModel) replace(p *txnProducer) {
	instance := txnSession{Producer: record.Producer{ID: record.NoProducer, Epoch: -1}, name: p.name}
	r := m.request(1, instance.init(longTxnMillis)).(*kmsg.InitProducerIDResponse)
	m.adopt(p, r.ProducerID, r.ProducerEpoch)
	p.zombies, p.version2 = len(p.earlier), m.oneIn(2)
	p.finish("Empty")
	if p.zombies > 0 { // this resembles a retry of the new instance's request
		m.rejects(p.earlier[p.zombies-1].init(longTxnMillis), fencingErrors...)
	}
}

// bump gets a new epoch for the same instance (KIP-360), and repeats the request.
func (m *txnModel) bump(p *txnProducer, timeoutMillis int32) {
	r := m.request(1, p.init(timeoutMillis)).(*kmsg.InitProducerIDResponse)
	m.maybeReload()
	m.requireEqual("a retry of InitProducerId", m.request(1, p.init(timeoutMillis)), r)
	m.adopt(p, r.ProducerID, r.ProducerEpoch)
	p.finish("Empty")
}

func (m *txnModel) write(p *txnProducer) {
	if !p.version2 && len(p.records) == 0 {
		m.request(1, p.produce(m.env), kerr.TransactionAbortable)
		m.request(1, p.addPartition())
	}
	base := m.request(1, p.produce(m.env)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
	p.state, p.records = "Ongoing", append(p.records, base)
	p.BaseSequence++
	m.request(1, kafka.ProduceRequest(firstPartition, m.sequencedBatch(p.Producer, 1), waitLimit), kerr.InvalidTxnState)
}

func (m *txnModel) commitOffset(p *txnProducer) {
	m.lastOffset++
	if !p.version2 && !p.addedGroup {
		m.request(1, p.commitOffset(m.lastOffset), kerr.TransactionAbortable)
		m.request(1, p.addOffsets())
	}
	m.request(1, p.commitOffset(m.lastOffset))
	p.state, p.addedGroup, p.offset = "Ongoing", true, m.lastOffset
}

// overwriteOffset commits or deletes the offset outside a transaction. Either overrides the pending ones.
func (m *txnModel) overwriteOffset(p *txnProducer) {
	if (m.offset > 0 || p.offset > 0) && m.oneIn(2) {
		m.request(1, offsetDeletion(m.oneIn(2)))
		m.offset, m.producers[0].offset, m.producers[1].offset = -1, 0, 0
		return
	}
	m.lastOffset++
	m.offset = m.lastOffset
	m.request(1, kafka.OffsetCommitRequest(group, firstPartition, m.offset, ""))
}

// end ends the transaction, and repeats the request with the same and the opposite outcome.
func (m *txnModel) end(p *txnProducer) {
	if p.state == "Empty" {
		m.request(1, p.end(true), kerr.InvalidTxnState)
	}
	if p.state != "Ongoing" && (!p.version2 || m.oneIn(2)) { // version 2 may abort without a transaction
		m.write(p)
	}
	if m.oneIn(4) {
		pick(m.rng, m.overwriteOffset, m.commitOffset)(pick(m.rng, m.producers[:]...))
	}
	commit := p.state == "Ongoing" && m.oneIn(2)
	r := m.request(1, p.end(commit)).(*kmsg.EndTxnResponse)
	m.maybeReload()
	m.requireEqual("a retry of EndTxn", m.request(1, p.end(commit)), r)
	m.request(1, p.end(!commit), kerr.InvalidTxnState)
	if p.version2 {
		m.adopt(p, r.ProducerID, r.ProducerEpoch)
	}
	if !commit {
		p.finish("CompleteAbort")
	} else {
		m.committed = append(m.committed, p.records...)
		if p.offset > 0 {
			m.offset = max(m.offset, p.offset)
		}
		p.finish("CompleteCommit")
	}
	m.await("the markers are written", func() bool {
		return !slices.ContainsFunc(m.Machine(1).Node.Transactions(), func(t kmsg.DescribeTransactionsResponseTransactionState) bool {
			return strings.HasPrefix(t.State, "Prepare")
		})
	})
}

// timeOut lets a transaction expire. Adding to it must not extend its timeout, and its producer can recover.
func (m *txnModel) timeOut(p *txnProducer) {
	const timeoutMillis = 600
	m.bump(p, timeoutMillis)
	m.write(p)
	if m.maybeReload() {
		m.untilTimeout(timeoutMillis, func() {})
	} else {
		m.RunFor(timeoutMillis / 3 * time.Millisecond)
		m.untilTimeout(timeoutMillis*2/3, func() { m.commitOffset(p) })
	}
	m.rejects(p.end(true), append(fencingErrors, kerr.InvalidTxnState)...)
	m.rejects(p.produce(m.env), fencingErrors...)
	m.bump(p, longTxnMillis)
}

// sendStale sends a request of an earlier epoch, usually the last.
func (m *txnModel) sendStale(p *txnProducer) {
	if len(p.earlier) == 0 {
		return
	}
	i := pick(m.rng, len(p.earlier)-1, m.rng.IntN(len(p.earlier)))
	old := p.earlier[i]
	m.rejects(pick[kmsg.Request](m.rng, old.produce(m.env), old.addPartition(), old.addOffsets(), old.commitOffset(0)), fencingErrors...)
	if i < p.zombies || p.state == "Ongoing" { // otherwise these may count as retries
		m.rejects(pick(m.rng, old.init(longTxnMillis), old.end(m.oneIn(2))), fencingErrors...)
	}
}

func (m *txnModel) checkState(p *txnProducer) {
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}
	got := m.request(1, req).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
	m.requireEqual("the state, producer and epoch, and whether there are partitions",
		[]any{got.State, got.ProducerID, got.ProducerEpoch, len(got.Topics) > 0}, []any{p.state, p.ID, p.Epoch, p.state == "Ongoing"})
}

// checkReads checks the group's offset, and what a read_committed consumer gets from a random offset on.
func (m *txnModel) checkReads() {
	stable := kafka.OffsetFetchRequest(group, firstPartition)
	stable.RequireStable = true
	m.request(1, stable, errorIf(m.producers[0].offset+m.producers[1].offset > 0, kerr.UnstableOffsetCommit))
	m.requireEqual("the committed offset", m.committedOffset(firstPartition), m.offset)

	end := m.listOffset(firstPartition, kafka.LatestTimestamp, 0)
	lastStable := slices.Min(slices.Concat(m.producers[0].records, m.producers[1].records, []int64{end}))
	m.requireEqual("the last stable offset", m.listOffset(firstPartition, kafka.LatestTimestamp, kafka.ReadCommitted), lastStable)
	from := m.rng.Int64N(end + 1)
	req := kafka.FetchRequest(firstPartition, record.Offset(from), pick[int32](m.rng, 1, 200, 1<<20))
	req.IsolationLevel = kafka.ReadCommitted
	got := m.request(1, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	m.requireEqual("a fetch has records", len(got.RecordBatches) > 0, from < lastStable)
	filter := kafka.NewAbortFilter(got.AbortedTransactions)
	for data := got.RecordBatches; len(data) > 0; from++ {
		b, rest, err := record.Cut(data)
		m.require(err == nil && int64(b.BaseOffset()) == from && from < lastStable, "a fetch has an unexpected batch: at %d, %v", from, err)
		m.requireEqual("a record is delivered", !filter.Drops(b) && !b.Control(), slices.Contains(m.committed, from))
		data = rest
	}
}
