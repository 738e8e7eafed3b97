package producer

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const modelProducers record.ProducerID = 3 // producer 0 is idempotent, and the others are transactional

// model drives a State beside a log of batches, from which it derives every answer by a scan.
type model struct {
	*statetest.Case
	transactional bool // otherwise all producers are idempotent
	live          State
	log           []Batch
	committed     int                         // batches of log
	rejected      map[record.ProducerID]Batch // the first batch of each producer whose batches were all rolled back
	// saved is the state at the last checkpoint. Its log agrees with the present one in the first savedBatches.
	saved        State
	savedBatches int
}

func TestGeneratedStateMatchesLog(t *testing.T) {
	statetest.Check(t, 10, func(c *statetest.Case) {
		m := &model{Case: c, transactional: !c.OneIn(4), rejected: map[record.ProducerID]Batch{}}
		c.Run(120, m.check,
			statetest.Do("produce", 16, m.produce),
			statetest.Do("marker", 5, m.mark),
			statetest.Do("commit", 4, m.commit),
			statetest.Do("roll back", 1, m.rollBack),
			statetest.Do("truncate", 1, m.truncate),
			statetest.Do("checkpoint", 2, m.checkpoint),
			statetest.Do("recover", 1, m.recover),
			statetest.Do("expire a copy", 1, m.checkExpiry),
			statetest.Do("delete from a copy", 1, m.checkSnapshotBelow),
		)
	}, "open transaction", "truncated marker", "snapshot with a lost tail", "duplicate batch", "duplicate marker", "rebuild")
}

// offset returns the end of the first n batches.
func (m *model) offset(n int) record.Offset {
	if n == 0 {
		return 0
	}
	return m.log[n-1].Next
}

// scan returns a producer's status and data batches.
func scan(log []Batch, id record.ProducerID) (s Status, batches []*Batch) {
	s = Status{Epoch: -1, First: -1, LastMarker: -1, CoordinatorEpoch: -1}
	for i := range log {
		switch b := &log[i]; {
		case b.ID != id:
		case b.IsMarker:
			s = Status{Epoch: b.Epoch, First: -1, LastMarker: b.Base, CoordinatorEpoch: b.Marker.CoordinatorEpoch, Decision: b.Marker.Decision}
		default:
			if s.Epoch, batches = b.Epoch, append(batches, b); b.Transactional && !s.Open {
				s.Open, s.First = true, b.Base
			}
		}
	}
	return s, batches
}

func (m *model) append(b Batch, records int32) {
	b.Base = m.offset(len(m.log))
	b.Next = b.Base + record.Offset(records)
	m.live.Add(b, 0)
	m.log = append(m.log, b)
	delete(m.rejected, b.ID)
}

// produce sends the next batch, a retry of any batch, or one that is nearly either.
func (m *model) produce() {
	id, records := statetest.Between(m.Case, 0, modelProducers-1), 1+m.Int32N(3)
	status, batches := scan(m.log, id)
	b := Batch{ID: id, Epoch: max(status.Epoch, 0), Transactional: id > 0 && m.transactional}
	switch n := len(batches); {
	case status.Epoch < 0 && m.OneIn(3):
		b.First = math.MaxInt32 - 4
	case m.OneIn(10):
		b.Epoch, b.First = max(0, b.Epoch+statetest.Between[record.ProducerEpoch](m.Case, -1, 1)), statetest.Between[record.Sequence](m.Case, 0, 2)
	case n > 0 && m.OneIn(4):
		old := batches[max(0, n-1-m.IntN(7))]
		b.Epoch, b.First, records = statetest.Pick(m.Case, b.Epoch, old.Epoch), old.First, statetest.Pick(m.Case, records, int32(old.Next-old.Base))
	case n > 0 && batches[n-1].Epoch == b.Epoch:
		b.First = (batches[n-1].Last + 1) & math.MaxInt32
	}
	b.Last = b.First.Add(records - 1)
	base, next, err := m.live.Check(b, len(m.log) == 0)
	original, wantErr := m.verdict(b, status, batches)
	m.Require(errors.Is(err, wantErr), "%+v gets %v, want %v", b, err, wantErr)
	if original != nil {
		m.Reached("duplicate batch", true)
		m.Require(base == original.Base && next == original.Next, "a retry of %+v gets [%d,%d)", original, base, next)
	} else if err == nil {
		m.Require(base < 0, "%+v is taken for a duplicate of offset %d", b, base)
		m.append(b, records)
	}
}

// verdict returns the batch that b repeats, or the error that it must get.
func (m *model) verdict(b Batch, status Status, batches []*Batch) (original *Batch, err error) {
	if b.Epoch < status.Epoch {
		return nil, ErrFenced
	}
	inOrder := b.First == 0
	if status.Epoch < 0 {
		r, ok := m.rejected[b.ID]
		ahead := (b.First - r.First) & math.MaxInt32
		skipsRejected := ok && r.Epoch == b.Epoch && ahead > 0 && ahead < 1<<30
		inOrder = (inOrder || len(m.log) > 0) && !skipsRejected
	}
	for i, old := range batches {
		isForgotten := i+MaxCachedBatches < len(batches) && batches[i+MaxCachedBatches].Next <= m.offset(m.committed)
		if old.Epoch != b.Epoch || isForgotten {
			continue
		}
		if old.First == b.First && old.Last == b.Last {
			return old, nil
		}
		inOrder = b.First == (old.Last+1)&math.MaxInt32
	}
	if !inOrder {
		return nil, ErrOutOfOrder
	}
	return nil, nil
}

// mark sends a marker whose epochs and decision are each older, the same or newer.
func (m *model) mark() {
	if !m.transactional {
		return
	}
	id := statetest.Between(m.Case, 1, modelProducers-1)
	s, _ := scan(m.log, id)
	step := func() int32 { return statetest.Pick[int32](m.Case, -1, 0, 0, 0, 1, 1) }
	b := Batch{ID: id, Epoch: max(0, s.Epoch+record.ProducerEpoch(step())), First: -1, Transactional: true, IsMarker: true}
	b.Marker = record.Marker{Commit: m.OneIn(2), CoordinatorEpoch: max(0, s.CoordinatorEpoch+step()), Decision: max(0, s.Decision+record.Offset(step()+m.Int32N(2)))}
	isOld := b.Marker.CoordinatorEpoch == s.CoordinatorEpoch && b.Marker.Decision != 0 && b.Marker.Decision <= s.Decision
	var want error
	if b.Marker.CoordinatorEpoch < s.CoordinatorEpoch {
		want = ErrCoordinatorFenced
	} else if b.Epoch < s.Epoch && !isOld {
		want = ErrFenced
	}
	duplicate, err := m.live.CheckMarker(b)
	m.Require(errors.Is(err, want), "%+v after %+v gets %v, want %v", b, s, err, want)
	m.Require(duplicate == isOld, "%+v after %+v is a duplicate: %t", b, s, duplicate)
	if m.Reached("duplicate marker", duplicate); err == nil && !duplicate {
		m.append(b, 1)
	}
}

func (m *model) commit() {
	m.committed = statetest.Between(m.Case, m.committed, len(m.log))
	m.live.SetHighWatermark(m.offset(m.committed))
	m.live.Trim() // the reference forgets at once
}

// keep shortens the log to n batches.
func (m *model) keep(n int) {
	m.Reached("truncated marker", slices.ContainsFunc(m.log[n:], func(b Batch) bool { return b.IsMarker }))
	if n < m.committed {
		m.saved, m.savedBatches = State{}, 0
	}
	m.log, m.committed, m.savedBatches = m.log[:n], min(m.committed, n), min(m.savedBatches, n)
}

func (m *model) rollBack() {
	n := statetest.Between(m.Case, m.committed, len(m.log))
	for _, b := range slices.Backward(m.log[n:]) {
		if s, _ := scan(m.log[:n], b.ID); s.Epoch < 0 && !b.IsMarker {
			m.rejected[b.ID] = b
		}
	}
	m.keep(n)
	m.live.Rollback(m.offset(n))
}

// truncate may remove committed batches too, as after an unclean election.
func (m *model) truncate() {
	n := statetest.Between(m.Case, max(0, m.committed-3), len(m.log))
	if m.keep(n); m.live.CanTruncate(m.offset(n)) {
		m.live.Truncate(m.offset(n))
		return
	}
	m.Reached("rebuild", true)
	m.saved, m.savedBatches = State{}, 0
	m.recover()
}

func (m *model) checkpoint() {
	if m.OneIn(2) {
		m.live.StampLastWrites(0, 1000)
	}
	m.saved, m.savedBatches = *m.live.Clone(), len(m.log)
}

func (m *model) restore(snapshot []byte) State {
	s, err := RestoreParts(snapshot, nil, 0)
	m.Require(err == nil, "restore: %v", err)
	return s
}

// recover loses any uncommitted tail, and replays the rest of the log over the last checkpoint.
func (m *model) recover() {
	n := statetest.Between(m.Case, m.committed, len(m.log))
	m.Reached("snapshot with a lost tail", n < m.savedBatches)
	m.keep(n)
	m.live = m.restore(m.saved.Snapshot())
	m.live.Truncate(m.offset(m.savedBatches))
	for _, b := range m.log[m.savedBatches:] {
		m.live.Add(b, 0)
	}
	clear(m.rejected)
	m.commit()
}

func (m *model) checkExpiry() {
	s := m.restore(m.live.Snapshot())
	s.Expire(0)
	m.Require(s.Len() == m.live.Len(), "producers expire early")
	s.Expire(1)
	for id := range modelProducers {
		want, _ := scan(m.log, id)
		if !want.Open {
			want, _ = scan(nil, id)
		}
		m.Require(s.Status(id) == want, "after the expiry producer %d is %+v, want %+v", id, s.Status(id), want)
	}
}

func (m *model) checkSnapshotBelow() {
	s := m.restore(m.live.SnapshotBelow(m.offset(m.committed)))
	m.checkProducers(&s, m.log[:m.committed])
}

func (m *model) checkProducers(s *State, log []Batch) {
	for id := range modelProducers {
		want, batches := scan(log, id)
		m.Reached("open transaction", want.Open)
		m.Require(s.Status(id) == want, "producer %d is %+v, want %+v", id, s.Status(id), want)
		for _, b := range batches[max(0, len(batches)-MaxCachedBatches):] {
			if b.Epoch == want.Epoch {
				base, _, err := s.Check(*b, false)
				m.Require(err == nil && base == b.Base, "a retry of %+v gets offset %d: %v", b, base, err)
			}
		}
	}
}

func (m *model) check() {
	m.checkProducers(&m.live, m.log)
	var aborted []storage.AbortedTxn
	const none record.Offset = math.MaxInt64
	unstable := slices.Repeat([]record.Offset{none}, int(modelProducers)) // the first such offset of each producer
	for i, b := range m.log {
		if b.IsMarker && i < m.committed {
			if unstable[b.ID] != none && !b.Marker.Commit {
				aborted = append(aborted, storage.AbortedTxn{Producer: b.ID, First: unstable[b.ID], Marker: b.Base})
			}
			unstable[b.ID] = none
		} else if b.Transactional && !b.IsMarker {
			unstable[b.ID] = min(unstable[b.ID], b.Base)
		}
	}
	first, _, ok := m.live.FirstUnstable()
	if !ok {
		first = none
	}
	m.Require(first == slices.Min(unstable), "first unstable offset %d, want the lowest of %v", first, unstable)
	m.Require(slices.Equal(m.live.Aborted().Entries, aborted), "aborted %v, want %v", m.live.Aborted().Entries, aborted)
}
