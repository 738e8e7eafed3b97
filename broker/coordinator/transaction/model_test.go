package transaction

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage/record"
)

const modelTimeoutMillis = 10_000

// model checks the coordinator against what clients and partitions observe. Requests come
// from any producer that ever owned the id, which covers zombies, retries and delays.
type model struct {
	*statetest.Case
	*harness
	version int16 // of EndTxn and AddPartitionsToTxn: 3 is classic, 5 is version 2

	producers  []Producer        // in the order granted
	instance   int               // the first of them that belongs to the newest instance
	outcomes   map[Producer]bool // in version 2 a producer has one transaction
	partitions [3]modelPartition
	delivered  []kmsg.Request // markers, which may arrive again

	// These describe the first logRead records of the committed log.
	logRead   int
	durable   state
	beganAt   record.Timestamp // of the last transaction
	decisions []bool           // whether each transaction commits
}

func TestGeneratedTransactionsAreAtomic(t *testing.T) {
	statetest.Check(t, 10, func(c *statetest.Case) {
		m := &model{Case: c, harness: newHarness(c), version: statetest.Pick[int16](c, 5, 3), producers: []Producer{noProducer}, outcomes: map[Producer]bool{}}
		m.coordinator.Config.MaxEpoch = statetest.Pick[record.ProducerEpoch](c, MaxEpoch, 1, 3)
		for i := range m.partitions {
			m.partitions[i].open = map[record.ProducerID]int{}
		}
		do := statetest.Do
		c.Run(200, m.check,
			do("init", 2, m.init),
			do("add", 8, m.add),
			do("end", 4, m.end),
			do("commit", 12, func() { m.commit() }),
			do("marker", 6, m.marker),
			do("repeat a marker", 2, m.repeatMarker),
			do("wait", 3, m.wait),
			do("change the coordinator", 2, m.changeCoordinator),
			do("change a leader", 1, func() { m.apply(m.leader(dataTopic, 0, statetest.Pick(c, 2, 3, metadata.NoNode))) }),
			do("exhaust the ids", 1, func() { m.noIDs = !m.noIDs && c.OneIn(2) }),
			do("retry", 1, m.retryAtNextCoordinator),
		)
		m.checkDrains()
	}, "open transaction in a failover", "missing marker in a failover", "lost tail", "truncated marker", "late marker in the next transaction")
}

func (m *model) newest() Producer { return m.producers[len(m.producers)-1] }

func (m *model) drawProducer() Producer {
	return m.producers[max(len(m.producers)-1-statetest.Pick(m.Case, 0, 0, 0, 0, 0, 1, 2, 1000), 0)]
}

// send calls succeeded for a response without an error.
func (m *model) send(req kmsg.Request, from Producer, succeeded func(Producer)) {
	before, wrote := len(m.log), false
	m.request(req, func(resp kmsg.Response) {
		codes, p := outcome(resp)
		if m.readLog(); codes[0] == 0 {
			m.Require(from == noProducer || slices.Index(m.producers, from) >= m.instance, "%T of the fenced %v succeeds", req, from)
			succeeded(p)
		} else if wrote && req.Key() != kmsg.InitProducerID.Int16() {
			m.Require(kerr.IsRetriable(kerr.ErrorForCode(codes[0])), "%T wrote a record and failed with %s", req, codeName(codes[0]))
		}
	})
	wrote = len(m.log) > before
}

func (m *model) granted(p Producer, mustBeNew bool) {
	order := cmp.Or(cmp.Compare(p.ID, m.newest().ID), cmp.Compare(p.Epoch, m.newest().Epoch))
	m.Require(order > 0 || order == 0 && !mustBeNew, "granted %v after %v", p, m.newest())
	m.Require(p.Epoch >= 0 && p.Epoch <= m.coordinator.Config.MaxEpoch, "granted %v, whose epoch is out of range", p)
	if order > 0 {
		m.producers = append(m.producers, p)
	}
}

func (m *model) init() {
	p := statetest.Pick(m.Case, m.drawProducer(), noProducer)
	m.send(initRequest("x", p, 5, modelTimeoutMillis), p, func(next Producer) {
		m.Require(!m.hasOpen(), "initialized during a transaction")
		if m.granted(next, p == noProducer); p == noProducer {
			m.instance = len(m.producers) - 1
		}
	})
}

func (m *model) add() {
	p, indexes := m.drawProducer(), slices.Compact([]int32{m.Int32N(3), m.Int32N(3)})
	req := m.addRequest(TxnRef{"x", p, true}, m.version, indexes...)
	if m.OneIn(4) {
		indexes = indexes[:1]
		req = m.addRequest(TxnRef{"x", p, false}, 5, indexes...)
	}
	m.send(req, p, func(Producer) {
		_, ended := m.outcomes[p]
		m.Require(p == m.newest(), "%v may write, but the newest is %v", p, m.newest())
		m.Require(!ended, "%v may write after the end of its transaction", p)
		for _, index := range indexes {
			m.write(index, p)
		}
	})
}

func (m *model) end() {
	p, commit := m.drawProducer(), m.OneIn(2)
	m.send(endRequest("x", p, m.version, commit), p, func(next Producer) {
		m.Require((next == p) == (m.version < 5), "EndTxn v%d of %v returned %v", m.version, p, next)
		m.Require(m.durable.status != ongoing && m.decisions[len(m.decisions)-1] == commit, "commit=%t succeeds in state %v", commit, m.durable.status)
		was, ended := m.outcomes[p]
		if m.Require(!ended || was == commit, "the transaction of %v both committed and aborted", p); m.version == 5 {
			m.outcomes[p] = commit
		}
		m.granted(next, false)
	})
}

// retryAtNextCoordinator requires that the owner's request succeeds, whichever of its records survive a failover.
func (m *model) retryAtNextCoordinator() {
	m.heal()
	p, succeeded := m.newest(), false
	if m.durable.status != ongoing || m.durable.current != p || m.at.Wall >= m.beganAt+modelTimeoutMillis/2 {
		return
	}
	req := statetest.Pick(m.Case, endRequest("x", p, m.version, m.OneIn(2)), initRequest("x", p, 5, modelTimeoutMillis))
	m.request(req, func(kmsg.Response) {})
	for range m.IntN(5) {
		m.marker()
	}
	m.changeCoordinator()
	m.send(req, p, func(next Producer) { succeeded = true; m.granted(next, false) })
	m.finishCalls()
	m.Require(succeeded, "the retry of %T fails", req)
}

func (m *model) marker() {
	switch {
	case len(m.calls) == 0:
		m.commit()
	case m.OneIn(4): // the request may still arrive
		i := m.IntN(len(m.calls))
		m.delivered = append(m.delivered, m.calls[i].Request)
		m.respond(i, statetest.Pick(m.Case, replica.ErrNotLeader, wire.ErrPeerGone, producer.ErrCoordinatorFenced, metadata.ErrUnknownTopic,
			wire.ErrNotEnoughReplicas, replica.ErrUnderMinISR, wire.ErrTimedOut, wire.ErrNotCoordinator, wire.ErrCoordinatorLoading))
	default:
		m.deliver(m.IntN(len(m.calls)), true)
	}
}

func (m *model) deliver(i int, faults bool) {
	c := m.calls[i]
	m.calls, m.delivered = slices.Delete(m.calls, i, i+1), append(m.delivered, c.Request)
	m.rt.CallDone(c.Seq, m.writeMarkers(c.Request, faults), nil, m.at, &m.out)
	m.drain()
}

func (m *model) repeatMarker() {
	if n := len(m.delivered); n > 0 {
		m.writeMarkers(m.delivered[max(0, n-1-m.IntN(6))], true)
	}
}

// wait requires that an open transaction is aborted after its timeout, and not before, whichever coordinator began it.
func (m *model) wait() {
	watched := len(m.appends) == 0 && m.durable.status == ongoing && !m.noIDs
	d := statetest.Pick[time.Duration](m.Case, 20, 20, 600, 4000, 7000) * time.Millisecond
	if m.advance(d); !watched {
		return
	}
	overdue, aborted := m.at.Wall >= m.beganAt+modelTimeoutMillis, len(m.appends) > 0
	m.Reached("timeout", aborted)
	m.Require(overdue || !aborted, "the transaction times out early")
	m.Require(aborted || !overdue || d < m.coordinator.Config.TimeoutCheckInterval, "the transaction does not time out")
	m.Require(!aborted || m.shard().entries["x"].status == prepareAbort, "a timeout does not abort")
	m.Require(!aborted || m.shard().entries["x"].current != m.durable.current, "a timeout does not fence the producer")
}

func (m *model) changeCoordinator() {
	surviving := m.IntN(len(m.appends) + 1)
	m.Reached("lost tail", surviving < len(m.appends))
	m.uncompacted = m.OneIn(2)
	m.failOver(surviving)
	m.readLog()
	m.Reached("open transaction in a failover", m.hasOpen() && m.durable.status == ongoing)
	m.Reached("missing marker in a failover", m.hasOpen() && m.durable.isPrepared())
}

// readLog follows the committed log, and checks each transition.
func (m *model) readLog() {
	for ; m.logRead < m.committed; m.logRead++ {
		old := m.durable
		m.durable, _ = decodeState(m.log[m.logRead].Value) // a tombstone gives the zero state
		switch st := m.durable; {
		case old.isPrepared():
			want := map[bool]kmsg.TransactionState{true: completeCommit, false: completeAbort}[old.status == prepareCommit]
			m.Require(st.status == want, "%v follows %v", st.status, old.status)
			m.Require(!m.hasOpen(), "the transaction completes without all its markers")
		case st.isPrepared():
			m.decisions = append(m.decisions, st.status == prepareCommit)
		case old.status == ongoing:
			m.Require(st.status == ongoing, "an open transaction becomes %v", st.status)
		default:
			m.beganAt = st.updatedAt
		}
	}
}

// check verifies that every marker follows a committed decision, and that the shard's
// indexes match its state.
func (m *model) check() {
	m.readLog()
	for _, c := range m.calls {
		for _, marker := range c.Request.(*kmsg.WriteTxnMarkersRequest).Markers {
			decision, _ := wire.GetTag(&marker.UnknownTags, tagDecision)
			m.Require(int(decision) <= m.committed, "a marker precedes the commit of its decision")
			st, _ := decodeState(m.log[decision-1].Value)
			m.Require(st.isPrepared() && marker.Committed == (st.status == prepareCommit), "commit=%t for the record %v", marker.Committed, st.status)
			m.Require(producerOf(marker.ProducerID, marker.ProducerEpoch) == st.current, "a marker is not that of %v", st.current)
		}
	}
	s := m.shard()
	if e := s.entries["x"]; e != nil {
		m.Require(e.isPrepared() == (len(s.completions) == 1), "%v with %d completions", e.status, len(s.completions))
		m.Require(e.status == ongoing == (len(s.deadlines) == 1), "%v with %d deadlines", e.status, len(s.deadlines))
	}
}

func (m *model) finishCalls() {
	for m.commit() || len(m.calls) > 0 {
		if len(m.calls) > 0 {
			m.deliver(0, false)
		}
	}
	m.readLog()
}

func (m *model) heal() {
	m.noIDs = false
	if p, _ := m.image.Partition(dataTopic, 0); p.Leader == metadata.NoNode {
		m.apply(m.leader(dataTopic, 0, 2))
	}
	m.finishCalls()
}

// checkDrains verifies that without faults every transaction ends and the id expires.
func (m *model) checkDrains() {
	for range 5 {
		m.advance(2 * time.Hour)
		m.heal()
	}
	m.Require(!m.hasOpen(), "a transaction never ends")
	m.Require(len(m.waiting) == 0, "%d requests have no response", len(m.waiting))
	m.changeCoordinator()
	m.Require(len(m.compacted())+len(m.shard().entries) == 0, "the id does not expire")
}
