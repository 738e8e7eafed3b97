package transaction

import (
	"cmp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// model checks the coordinator against what clients and partitions observe. Requests come
// from any producer that ever owned the id, which covers zombies, retries and delays.
type model struct {
	*harness
	version int16 // of EndTxn and AddPartitionsToTxn: 3 is classic, 5 is version 2

	producers []Producer                  // in the order granted
	open      map[Producer]map[int32]bool // acknowledged partitions that lack a marker
	outcomes  map[Producer]bool           // in version 2 a producer has one transaction
}

func TestModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{
			harness: newHarness(t), version: rapid.SampledFrom([]int16{5, 3}).Draw(t, "version"),
			producers: []Producer{noProducer}, open: map[Producer]map[int32]bool{}, outcomes: map[Producer]bool{},
		}
		m.coordinator.Config.MaxEpoch = rapid.SampledFrom([]record.ProducerEpoch{MaxEpoch, 1, 3}).Draw(t, "max epoch")
		for range 4 {
			t.Repeat(map[string]func(*rapid.T){
				"init": m.init, "add": m.add, "end": m.end, "commit": m.commitSome, "marker": m.marker, "fault": m.fault, "": m.check,
			})
		}
		m.checkDrains(t)
	})
}

func (m *model) newest() Producer { return m.producers[len(m.producers)-1] }

func (m *model) drawProducer(t *rapid.T) Producer {
	age := rapid.SampledFrom([]int{0, 0, 0, 0, 1, 2, 100}).Draw(t, "age")
	return m.producers[max(len(m.producers)-1-age, 0)]
}

// send calls succeeded for a response without an error.
func (m *model) send(t *rapid.T, req kmsg.Request, succeeded func(Producer)) {
	before, wrote := len(m.log), false
	m.request(req, func(resp kmsg.Response) {
		codes, p := outcome(resp)
		if codes[0] == 0 {
			succeeded(p)
		} else if wrote && req.Key() != kmsg.InitProducerID.Int16() && !kerr.IsRetriable(kerr.ErrorForCode(codes[0])) {
			t.Fatalf("%T wrote a record and failed with %s", req, codeName(codes[0]))
		}
	})
	wrote = len(m.log) > before
}

func (m *model) granted(t *rapid.T, p Producer, mustBeNew bool) {
	order := cmp.Or(cmp.Compare(p.ID, m.newest().ID), cmp.Compare(p.Epoch, m.newest().Epoch))
	if order < 0 || order == 0 && mustBeNew || p.Epoch < 0 || p.Epoch > m.coordinator.Config.MaxEpoch {
		t.Fatalf("granted %v after %v", p, m.newest())
	}
	if order > 0 {
		m.producers = append(m.producers, p)
	}
}

func (m *model) decided(t *rapid.T, p Producer, commit bool) {
	if was, ok := m.outcomes[p]; ok && was != commit && m.version == 5 {
		t.Fatalf("the transaction of %v both committed and aborted", p)
	}
	m.outcomes[p] = commit
}

func (m *model) init(t *rapid.T) {
	p := m.drawProducer(t)
	m.send(t, initRequest("x", p, 5, 10_000), func(next Producer) {
		if m.granted(t, next, p == noProducer); m.hasOpen(noProducer) {
			t.Fatalf("initialized while %v are open", m.open)
		}
	})
}

// hasOpen reports whether any producer but one lacks a marker.
func (m *model) hasOpen(except Producer) bool {
	for p, partitions := range m.open {
		if p != except && len(partitions) > 0 {
			return true
		}
	}
	return false
}

func (m *model) add(t *rapid.T) {
	p, index := m.drawProducer(t), rapid.Int32Range(0, 2).Draw(t, "partition")
	req := m.addRequest(TxnRef{"x", p, true}, m.version, index)
	if rapid.IntRange(0, 3).Draw(t, "verify") == 3 {
		req = m.addRequest(TxnRef{"x", p, false}, 5, index)
	}
	m.send(t, req, func(Producer) {
		if _, ended := m.outcomes[p]; p != m.newest() || ended && m.version == 5 || m.hasOpen(p) {
			t.Fatalf("%v may write: newest %v, ended %t, open %v", p, m.newest(), ended, m.open)
		}
		if m.open[p] == nil {
			m.open[p] = map[int32]bool{}
		}
		m.open[p][index] = true
	})
}

func (m *model) end(t *rapid.T) {
	p, commit := m.drawProducer(t), rapid.Bool().Draw(t, "commit")
	m.send(t, endRequest("x", p, m.version, commit), func(next Producer) {
		if (next == p) != (m.version < 5) {
			t.Fatalf("EndTxn v%d of %v returned %v", m.version, p, next)
		}
		m.decided(t, p, commit)
		m.granted(t, next, false)
	})
}

func (m *model) commitSome(t *rapid.T) {
	for range rapid.IntRange(1, 4).Draw(t, "appends") {
		m.commit()
	}
}

func (m *model) marker(t *rapid.T) {
	if len(m.calls) == 0 {
		m.commit()
		return
	}
	errs := []error{nil, nil, nil, replica.ErrNotLeader, wire.ErrPeerGone, producer.ErrCoordinatorFenced, metadata.ErrUnknownTopic}
	m.deliver(t, rapid.IntRange(0, len(m.calls)-1).Draw(t, "call"), rapid.SampledFrom(errs).Draw(t, "result"))
}

func (m *model) deliver(t *rapid.T, i int, err error) {
	for _, marker := range m.calls[i].Request.(*kmsg.WriteTxnMarkersRequest).Markers {
		p := producerOf(marker.ProducerID, marker.ProducerEpoch)
		if marker.TransactionVersion == ProtocolV2 {
			p.Epoch--
		}
		if m.decided(t, p, marker.Committed); err == nil {
			for _, index := range marker.Topics[0].Partitions {
				delete(m.open[p], index)
			}
		}
	}
	m.respond(i, err)
}

func (m *model) fault(t *rapid.T) {
	switch rapid.IntRange(0, 3).Draw(t, "fault") {
	case 0:
		m.advance(rapid.SampledFrom([]time.Duration{20, 600, 11_000}).Draw(t, "ms") * time.Millisecond)
	case 1:
		m.failOver(rapid.IntRange(0, len(m.appends)).Draw(t, "surviving"))
	case 2:
		m.apply(m.leader(dataTopic, 0, rapid.SampledFrom([]metadata.NodeID{2, 3, metadata.NoNode}).Draw(t, "leader")))
	case 3:
		m.noIDs = !m.noIDs && len(m.producers) > 1
	}
}

// check verifies that every marker follows a committed decision, and that the shard's
// indexes match its state.
func (m *model) check(t *rapid.T) {
	for _, c := range m.calls {
		for _, marker := range c.Request.(*kmsg.WriteTxnMarkersRequest).Markers {
			decision, _ := wire.GetTag(&marker.UnknownTags, tagDecision)
			st, _ := decodeState(m.log[decision-1].Value)
			if int(decision) > m.committed || !st.isPrepared() || marker.Committed != (st.status == prepareCommit) {
				t.Fatalf("marker %+v for record %+v, with %d records committed", marker, st, m.committed)
			}
		}
	}
	s := m.shard()
	if e := s.entries["x"]; e != nil && (e.isPrepared() != (len(s.completions) == 1) || (e.status == ongoing) != (len(s.deadlines) == 1)) {
		t.Fatalf("%v with %d completions and %d deadlines", e.status, len(s.completions), len(s.deadlines))
	}
}

// checkDrains verifies that without faults every transaction ends and the id expires.
func (m *model) checkDrains(t *rapid.T) {
	m.noIDs = false
	m.apply(m.leader(dataTopic, 0, 2))
	for range 4 {
		m.advance(2 * time.Hour)
		for m.commit() || len(m.calls) > 0 {
			if len(m.calls) > 0 {
				m.deliver(t, 0, nil)
			}
		}
	}
	if m.hasOpen(noProducer) || len(m.waiting) > 0 || len(m.compacted()) > 0 || len(m.shard().entries) > 0 {
		t.Fatalf("open: %v, %d requests without a response, state: %+v", m.open, len(m.waiting), DescribeAll(m.rt))
	}
}
