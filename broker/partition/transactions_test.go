package partition

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestBatchesWaitForVerification(t *testing.T) {
	for _, c := range []struct{ result, want error }{
		{nil, nil}, {wire.ErrInvalidTxnState, wire.ErrInvalidTxnState}, {wire.ErrNotCoordinator, wire.ErrNotEnoughReplicas},
	} {
		s := newSingle(t)
		s.produce("k", transactional(1, 0))
		s.produce("k", transactional(1, 1))
		s.expect()
		s.verify(c.result)
		s.expect(c.want, c.want)
		if open := s.table.ProducerStatus("t", 0, 1).Open; open != (c.want == nil) {
			t.Errorf("after %v: transaction open: %t", c.result, open)
		}
	}
}

func TestMarkerInvalidatesVerification(t *testing.T) {
	s := newSingle(t)
	s.produce("k", transactional(1, 0))
	s.must(s.mark(1, 0, record.Marker{Decision: 1}))
	s.verify(nil)
	s.expect()
	s.verify(wire.ErrInvalidTxnState)
	s.expect(wire.ErrInvalidTxnState)
}

func TestBatchThatTimedOutDuringVerificationIsNotWritten(t *testing.T) {
	s := newSingle(t)
	s.produce("k", transactional(1, 0))
	s.wait(2000)
	s.produce("k", transactional(1, 1))
	s.verify(nil)
	s.expect(wire.ErrTimedOut, producer.ErrOutOfOrder)
}

func TestOnlyItsOwnMarkerEndsATransaction(t *testing.T) {
	s := newSingle(t)
	previous := record.Marker{CoordinatorEpoch: 2, Decision: 10}
	s.must(s.mark(1, 0, previous))
	s.produce("k", transactional(1, 0))
	s.verify(nil)
	s.assign(s.start())
	s.wait(2 * time.Hour.Milliseconds()) // beyond producer.id.expiration.ms
	s.must(s.mark(1, 0, previous))
	if err := s.mark(1, 0, record.Marker{CoordinatorEpoch: 1, Decision: 11}); !errors.Is(err, producer.ErrCoordinatorFenced) {
		t.Errorf("marker of a former coordinator: %v", err)
	}
	s.produce("k", idempotent(1, 1))
	s.expect(nil, wire.ErrInvalidTxnState)
	if stable, age := s.partition().LastStable(), s.table.OldestTransaction(); stable != 1 || age != 2*time.Hour {
		t.Fatalf("last stable offset %d, oldest transaction %v", stable, age)
	}
	s.must(s.mark(1, 1, record.Marker{CoordinatorEpoch: 2, Decision: 11}))
	s.produce("k", transactional(1, 1))
	s.expect(producer.ErrFenced)
	if s.wait(1000); s.partition().LastStable() != 3 || s.table.OldestTransaction() != 0 {
		t.Error("the transaction is still open")
	}
}

// readCommitted consumes as the Java client does, and returns the offsets of the records.
func (s *single) readCommitted(from record.Offset, maxBytes int32) (offsets []record.Offset) {
	for {
		s.table.Fetch(wire.Caller{}, &wire.Request{Peer: wire.NoPeer, Body: &kmsg.FetchRequest{
			Version: 11, IsolationLevel: readCommitted, MaxBytes: maxBytes, SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{
				{FetchOffset: int64(from), PartitionMaxBytes: maxBytes, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
			}}},
		}}, s.at, &s.out)
		s.run()
		p := s.out.Replies[0].Response.Body.(*wire.FetchResponse).Topics[0].Partitions[0]
		s.out.Replies = nil
		if s.must(wire.ErrorOf(p.ErrorCode)); p.Records.Len == 0 {
			return offsets
		}
		buf, aborted, skipping, afterEmpty := make([]byte, p.Records.Len), *p.Aborted, map[record.ProducerID]bool{}, true
		_, err := p.Records.File.ReadAt(buf, p.Records.Pos)
		for b := record.Batch(nil); len(buf) > 0; from, afterEmpty = b.NextOffset(), b.Count() == 0 {
			s.must(err)
			b, buf, err = record.Cut(buf)
			for ; len(aborted) > 0 && aborted[0].First <= b.LastOffset(); aborted = aborted[1:] {
				skipping[aborted[0].Producer] = true
			}
			switch m, isMarker := b.Marker(); {
			case isMarker:
				skipping[b.ProducerID()] = skipping[b.ProducerID()] && m.Commit
			case b.Count() == 0 && afterEmpty && b.NextOffset() < p.LastStableOffset:
				s.t.Fatalf("empty batch at offset %d does not follow records", b.BaseOffset())
			case b.Count() > 0 && !(b.Transactional() && skipping[b.ProducerID()]):
				for r, err := range codec.Records(b, 1<<20) {
					s.must(err)
					offsets = append(offsets, r.Offset)
				}
			}
		}
	}
}

// transactionModel is what the producers of a partition have done.
type transactionModel struct {
	*single
	keys      []string // by offset; empty for markers and aborted records
	open      [4][]record.Offset
	sequences [4]record.Sequence
}

// act makes a producer write a record or end its transaction.
func (m *transactionModel) act(rng *rand.Rand) {
	id, key := record.ProducerID(rng.IntN(len(m.open))), ""
	if offset := record.Offset(len(m.keys)); rng.IntN(2+int(id)) > 0 {
		key = fmt.Sprint(rng.IntN(15))
		m.produce(key, transactional(id, m.sequences[id]))
		m.verify(nil)
		m.expect(nil)
		m.open[id] = append(m.open[id], offset)
		m.sequences[id]++
	} else {
		commit := rng.IntN(2) == 0
		m.must(m.mark(id, 0, record.Marker{Commit: commit, Decision: offset + 1}))
		for i := 0; !commit && i < len(m.open[id]); i++ {
			m.keys[m.open[id][i]] = ""
		}
		m.open[id] = nil
	}
	m.keys = append(m.keys, key)
}

func (m *transactionModel) check(rng *rand.Rand) {
	p, stable := m.partition(), record.Offset(len(m.keys))
	start := p.View.Start()
	for _, offset := range slices.Concat(m.open[:]...) {
		stable = min(stable, max(offset, start))
	}
	if p.LastStable() != stable || len(p.Producers.Aborted().Entries) > 4 {
		m.t.Fatalf("last stable offset %d, want %d; index %v", p.LastStable(), stable, p.Producers.Aborted())
	}
	from := start + record.Offset(rng.IntN(2)*rng.IntN(int(stable-start)+1))
	got := m.readCommitted(from, 1+rng.Int32N(600))
	for offset := from; int(offset) < len(m.keys); offset++ {
		visible := offset < stable && m.keys[offset] != ""
		removable := visible && m.topic.Config.Compact && slices.Contains(m.keys[offset+1:stable], m.keys[offset])
		if slices.Contains(got, offset) != visible && !removable {
			m.t.Fatalf("read %v from offset %d; offset %d should be visible: %t", got, from, offset, visible)
		}
	}
}

func TestGeneratedReadCommittedMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		policy := rapid.SampledFrom([]string{"delete", "compact,delete"}).Draw(t, "policy")
		m := &transactionModel{single: newSingle(t, "cleanup.policy="+policy, "delete.retention.ms=100", "min.cleanable.dirty.ratio=0.1")}
		t.Repeat(map[string]func(*rapid.T){
			"write": func(*rapid.T) {
				for range rng.IntN(40) {
					m.act(rng)
				}
			},
			"wait":    func(*rapid.T) { m.wait(100) },
			"restart": func(*rapid.T) { m.assign(m.start()) },
			"checkpoint": func(*rapid.T) {
				m.out.Jobs = []job.Job{job.BeginCheckpoint{Snapshots: m.table.Snapshots()}, job.FinishCheckpoint{}}
				m.run()
			},
			"delete": func(*rapid.T) {
				p := m.partition()
				m.table.deletions.advanceStart(p, min(p.View.Start()+record.Offset(rng.IntN(8)), p.View.End()), &m.out)
				m.run()
			},
			"rebuild": func(t *rapid.T) {
				p := m.partition()
				j := job.Truncate{Log: p.LogID(), End: p.View.End(), Replay: producer.MaxCachedBatches, Committed: record.Offset(rng.IntN(len(m.keys) + 1))}
				before := p.Producers.Hash(j.End)
				m.must(m.table.follower.rollBackProducers(p, j, job.Run(m.jobs, []job.Job{j})[0], m.at))
				if m.table.propagateHighWatermark(p); p.Producers.Hash(j.End) != before {
					t.Fatal("the rebuilt producer state differs")
				}
			},
			"": func(*rapid.T) { m.check(rng) },
		})
	})
}
