package partition

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/candidate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

type idealRecord struct {
	*producer.Batch
	leaderEpoch record.LeaderEpoch
	key         string
	tombstone   bool
}

// idealLog is a replica's history by offset, without deletion or compaction. It is never changed in place.
type idealLog []idealRecord

func (l idealLog) end() record.Offset { return record.Offset(len(l)) }

func (l idealLog) common(other idealLog) (n record.Offset) {
	for n < min(l.end(), other.end()) && l[n].Batch == other[n].Batch {
		n++
	}
	return n
}

// batches returns the data batches of a producer that a replica must remember, newest first.
func (l idealLog) batches(id record.ProducerID) (list []*producer.Batch) {
	for i := l.end() - 1; i >= 0 && len(list) < producer.MaxCachedBatches; i = l[i].Base - 1 {
		if l[i].ID == id && !l[i].IsMarker {
			list = append(list, l[i].Batch)
		}
	}
	return list
}

func (l idealLog) status(id record.ProducerID) producer.Status {
	s := producer.Status{Epoch: -1, First: -1, LastMarker: -1, CoordinatorEpoch: -1}
	for _, r := range l {
		if r.ID != id {
			continue
		}
		if s.Epoch = r.Epoch; r.IsMarker {
			s = producer.Status{Epoch: r.Epoch, First: -1, LastMarker: r.Base, CoordinatorEpoch: r.Marker.CoordinatorEpoch, Decision: r.Marker.Decision}
		} else if r.Transactional && !s.Open {
			s.Open, s.First = true, r.Base
		}
	}
	return s
}

// markerAfter returns a producer's first marker from an offset on, or nil.
func (l idealLog) markerAfter(offset record.Offset, id record.ProducerID) *producer.Batch {
	for _, r := range l[min(offset, l.end()):] {
		if r.IsMarker && r.ID == id {
			return r.Batch
		}
	}
	return nil
}

// outcomes returns which records are committed data, and the first offset from a given one that is in an open transaction.
func (l idealLog) outcomes(from record.Offset) (visible []bool, stable record.Offset) {
	visible, stable = make([]bool, len(l)), l.end()
	var markers [forkProducers]*record.Marker
	for i := l.end() - 1; i >= from; i-- {
		switch r := l[i]; {
		case r.IsMarker:
			markers[r.ID] = &r.Marker
		case r.Transactional && markers[r.ID] == nil:
			stable = i
		default:
			visible[i] = !r.Transactional || markers[r.ID].Commit
		}
	}
	return visible, stable
}

func (f *forks) check() {
	for _, n := range f.nodes {
		f.checkLog(n)
		f.checkProducers(n)
	}
	if p := f.leader.partition(); p.Replica.HighWatermarkCurrent() {
		f.checkReadCommitted(f.leader)
	}
}

func (f *forks) checkLog(n *forkNode) {
	p := n.partition()
	n.must(p.OfflineErr)
	f.Require(p.View.End() == n.log.end(), "node %d ends at %d, want %d", n.id, p.View.End(), n.log.end())
	for offset := p.View.Start(); offset < p.View.End(); offset++ {
		if got, want := p.Replica.EpochOf(offset), n.log[offset].leaderEpoch; got != want {
			f.Fatalf("node %d has epoch %d at offset %d, want %d", n.id, got, offset, want)
		}
	}
	if from := max(p.View.Start(), p.View.Compaction().Reach); from < p.View.End() && f.OneIn(4) {
		n.must(p.View.Batches(from, func(b storage.BatchInfo) bool {
			got, want := batchOf(b), n.log[b.BaseOffset].Batch
			got.Last = want.Last // a marker has no sequences
			f.Require(got == *want || b.BaseOffset < from, "node %d stores %+v, want %+v", n.id, got, want)
			return true
		}))
	}
	if last := p.Replica.HighWatermark() - 1; last >= p.View.Start() {
		f.Require(f.everCommitted[n.log[last].Batch], "node %d takes offset %d for committed", n.id, last)
	}
}

// checkProducers compares the producer state with the whole history, or with the intact part if the node has seen no more.
func (f *forks) checkProducers(n *forkNode) {
	p, knownFrom := n.partition(), record.Offset(-1)
	start, reach := p.View.Start(), p.View.Compaction().Reach
	if n.partial {
		knownFrom = max(start, reach)
	}
	for id := range forkProducers {
		got, want := p.Producers.Status(id), n.log.status(id)
		f.Reached("open transaction", want.Open)
		f.Require(got == want || want.LastMarker < knownFrom, "node %d has producer %d as %+v, want %+v", n.id, id, got, want)
		for _, b := range n.log.batches(id) {
			if b.Base >= knownFrom && b.Epoch == want.Epoch {
				base, _, err := p.Producers.Check(*b, false)
				f.Require(err == nil && base == b.Base, "node %d takes a retry of %+v for offset %d: %v", n.id, b, base, err)
			}
		}
	}
	// Deletion or compaction may have applied a committed marker that this replica's high watermark has not reached.
	committed := n.log[:p.Replica.HighWatermark()]
	trails := committed.end() != f.committed.end() || committed.end() < n.log.end() && f.everCommitted[n.log[committed.end()].Batch]
	if max(start, reach) == 0 || !trails {
		_, lowest := committed.outcomes(0)
		_, highest := committed.outcomes(max(knownFrom, 0))
		f.Require(p.LastStable() >= lowest, "node %d has last stable offset %d, want %d", n.id, p.LastStable(), lowest)
		f.Require(p.LastStable() <= max(highest, start), "node %d has last stable offset %d, beyond the open offset %d", n.id, p.LastStable(), highest)
	}
}

// checkReadCommitted requires exactly the committed records, less those that compaction may have removed.
func (f *forks) checkReadCommitted(n *forkNode) {
	p := n.partition()
	stable, reach := p.LastStable(), p.View.Compaction().Reach
	f.Reached("compacted log", reach > 0)
	from := statetest.Pick(f.Case, p.View.Start(), statetest.Between(f.Case, p.View.Start(), stable))
	n.out.Replies = nil
	got, readKeys := n.readCommitted(from, 1+f.Int32N(1000)), map[string]bool{}
	visible, _ := n.log.outcomes(0)
	latest := map[string]record.Offset{}
	for offset := range reach {
		if visible[offset] {
			latest[n.log[offset].key] = offset
		}
	}
	for offset := from; offset < n.log.end(); offset++ {
		r, want := n.log[offset], visible[offset] && offset < stable
		_, isRead := slices.BinarySearch(got, offset)
		removable := offset < latest[r.key] || offset < reach && r.tombstone && !readKeys[r.key]
		if isRead != want && (isRead || !removable) {
			f.Fatalf("read %v from offset %d; offset %d should be visible: %t", got, from, offset, want)
		}
		readKeys[r.key] = readKeys[r.key] || isRead
	}
}

// checkCommittedRecordsStay lets a leader that lacks committed records lead without an unclean election, as a restored
// disk might. Its followers must keep those records.
func (f *forks) checkCommittedRecordsStay() {
	f.beginEpoch(f.leader.id, f.leader.id, witness)
	for _, n := range f.nodes {
		highWatermark := n.partition().Replica.HighWatermark()
		if f.deletes || n.log.common(f.leader.log) >= highWatermark || n.log[highWatermark-1].leaderEpoch < f.state.UncleanEpoch {
			continue
		}
		f.Reached("leader without committed records", true)
		f.fetch(n)
		f.Require(n.log.end() >= highWatermark, "node %d gives up committed records without an unclean election", n.id)
	}
}

// checkCandidacies compares what the replicas of a leaderless partition report with their logs.
func (f *forks) checkCandidacies() {
	f.beginEpoch(metadata.NoNode)
	for _, n := range f.nodes {
		logs, _ := candidate.Decode(n.out.Candidacies)
		f.Require(len(logs) > 0, "node %d reports %v", n.id, logs)
		for _, prefix := range logs[:len(logs)-1] {
			endsEpoch := n.log[prefix.End-1].leaderEpoch == prefix.LastEpoch && n.log[prefix.End].leaderEpoch > prefix.LastEpoch
			f.Require(endsEpoch, "node %d reports the prefix %+v", n.id, prefix)
		}
		got, p := logs[len(logs)-1], n.partition()
		want := got
		want.LeaderEpoch, want.Start, want.HighWatermark, want.End = f.state.LeaderEpoch, p.View.Start(), p.Replica.HighWatermark(), n.log.end()
		for i := want.End - 1; i >= want.Start && n.log[i].leaderEpoch == n.log[want.End-1].leaderEpoch; i-- {
			want.LastEpoch, want.LastEpochStart = n.log[i].leaderEpoch, i
			got.LastEpochStart = max(got.LastEpochStart, want.Start)
		}
		f.Require(got == want, "node %d reports %+v, want %+v", n.id, got, want)
	}
	f.beginEpoch(f.leader.id, f.leader.id, witness)
}
