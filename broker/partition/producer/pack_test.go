package producer

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const second = clock.Instant(time.Second)

// packAll packs the producers that have been idle for a second, in slices of the given amount of work.
func packAll(s *State, now clock.Instant, sliceItems int) {
	for next, done := record.ProducerID(math.MinInt64), false; !done; {
		left := sliceItems
		_, next, done = s.PackFrom(next, now, time.Second, func(items int) bool { left -= items; return left > 0 })
	}
}

// idleProducers returns a packed state, in which each producer has written one batch.
func idleProducers(n record.Offset) *State {
	s := &State{}
	for i := range n {
		s.Add(Batch{ID: record.ProducerID(i), Base: i, Next: i + 1}, 0)
	}
	s.SetHighWatermark(n)
	s.StampLastWrites(second, 1e6)
	packAll(s, second, math.MaxInt)
	return s
}

func TestPackingChangesNoAnswer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var plain, packed State
		var log []Batch
		var now clock.Instant
		wallAtZero := record.Timestamp(1e9)
		clones := map[*State][]byte{}
		end := func() record.Offset { return record.Offset(len(log)) }
		both := func(f func(*State)) { f(&plain); f(&packed) }
		stamp := func(s *State) { s.StampLastWrites(now, wallAtZero+record.Timestamp(now.Sub(0).Milliseconds())) }
		transactional := rapid.Bool().Draw(t, "transactional")
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				first, step := rapid.IntRange(0, 200).Draw(t, "first"), rapid.IntRange(0, 3).Draw(t, "step")
				b := Batch{Transactional: transactional && rapid.Bool().Draw(t, "in a transaction")}
				b.IsMarker = b.Transactional && rapid.Bool().Draw(t, "marker")
				for i := range rapid.SampledFrom([]int{1, 7, 150}).Draw(t, "batches") {
					b.ID, b.Base, b.Next = record.ProducerID(first+i*step), end(), end()+1
					b.First, b.Last, b.AppendTime = record.Sequence(b.Base), record.Sequence(b.Base), record.Timestamp(b.Next)
					both(func(s *State) { s.Add(b, now) })
					log = append(log, b)
				}
			},
			"pack": func(t *rapid.T) {
				now += clock.Instant(rapid.SampledFrom([]int{1, 100}).Draw(t, "seconds")) * second
				// Some producers may be uncommitted or undated, and have more batches than they need.
				uncommitted := rapid.SampledFrom([]record.Offset{0, 0, 1, 100}).Draw(t, "uncommitted")
				both(func(s *State) { s.SetHighWatermark(end() - uncommitted) })
				if rapid.IntRange(0, 3).Draw(t, "stamp") > 0 {
					both(stamp)
				}
				clones[packed.Clone()] = packed.Snapshot()
				packAll(&packed, now, rapid.SampledFrom([]int{1, 70, 1000}).Draw(t, "slice"))
				both((*State).Trim)
			},
			"truncate": func(t *rapid.T) {
				to := record.Offset(rapid.IntRange(0, len(log)).Draw(t, "end"))
				if plain.CanTruncate(to) != packed.CanTruncate(to) || plain.HasMarkerFrom(to) != packed.HasMarkerFrom(to) {
					t.Fatal("the states differ on a truncation")
				}
				if plain.CanTruncate(to) {
					both(func(s *State) { s.Rollback(to) })
					log = log[:to]
				}
			},
			"step the clock": func(*rapid.T) { wallAtZero += 2 * maxClockStepMillis },
			"expire":         func(*rapid.T) { both(func(s *State) { s.Expire(now - 150*second) }) },
			"clone":          func(*rapid.T) { clones[packed.Clone()] = packed.Snapshot() },
			"restart": func(t *rapid.T) {
				var err error
				if plain, err = RestoreParts(plain.Snapshot(), nil, now); err != nil {
					t.Fatal(err)
				}
				parts := packed.SnapshotParts(nil)
				if packed, err = RestoreParts(parts[0].Data, parts[1:], now); err != nil {
					t.Fatal(err)
				}
			},
			"": func(t *rapid.T) {
				start := record.Offset(rapid.IntRange(0, len(log)).Draw(t, "start"))
				switch {
				case !bytes.Equal(plain.Snapshot(), packed.Snapshot()):
					t.Fatal("the snapshots differ")
				case !bytes.Equal(plain.SnapshotBelow(start), packed.SnapshotBelow(start)):
					t.Fatal("the snapshots at the log start differ")
				case plain.Len() != packed.Len(), !slices.Equal(plain.Active(), packed.Active()):
					t.Fatal("the producers differ")
				case plain.ExpiredBelow() != packed.ExpiredBelow(), !reflect.DeepEqual(plain.rejected, packed.rejected):
					t.Fatal("the expired or rejected producers differ")
				}
				for _, b := range log[start:min(start+20, end())] {
					base, _, err := plain.Check(b, false)
					if got, _, gotErr := packed.Check(b, false); got != base || (gotErr == nil) != (err == nil) {
						t.Fatalf("a retry of %+v gets %d and %v, want %d and %v", b, got, gotErr, base, err)
					}
					if err == nil && base >= 0 && plain.AppendTime(b.ID, base) != packed.AppendTime(b.ID, base) {
						t.Fatalf("a retry of %+v gets another append time", b)
					}
				}
			},
		})
		for clone, want := range clones {
			if !bytes.Equal(clone.Snapshot(), want) {
				t.Fatal("a clone differs from the state at the time of the copy")
			}
		}
	})
}

// A time from before the step would make the producer expire too early or too late after a restart.
func TestStepOfTheClockReachesPackedProducers(t *testing.T) {
	for _, step := range []record.Timestamp{2 * maxClockStepMillis, -2 * maxClockStepMillis} {
		s := idleProducers(1)
		want := s.producers.lastWrite(s.producers.get(0)) + step
		s.Add(Batch{ID: 1, Base: 1, Next: 2}, second)
		s.StampLastWrites(second, 1e6+step)
		restored, err := RestoreParts(s.Snapshot(), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := restored.producers.get(0).restoredWrite; got != want {
			t.Errorf("after a step of %d ms the last write is at %d, want %d", step, got, want)
		}
	}
}

func TestPackedProducerKeepsAMarkerThatPrecedesItsBatches(t *testing.T) {
	var s State
	s.Add(Batch{Epoch: 3, Next: 1, Transactional: true, IsMarker: true}, 0)
	s.Add(Batch{Epoch: 3, Base: 1, Next: 2}, 0)
	s.SetHighWatermark(2)
	s.StampLastWrites(second, 1e6)
	packAll(&s, second, math.MaxInt)
	if !s.IsPacked() {
		t.Fatal("the producer is not packed")
	}
	restored, err := RestoreParts(s.SnapshotBelow(1), nil, 0)
	if got := restored.Status(0).Epoch; err != nil || got != 3 {
		t.Errorf("the snapshot at the log start has the epoch %d, want 3: %v", got, err)
	}
}

func TestSnapshotIsValidWithoutItsSharedParts(t *testing.T) {
	s := idleProducers(200)
	s.Add(Batch{ID: 100, First: 1, Last: 1, Base: 200, Next: 201}, second)
	parts := slices.DeleteFunc(s.SnapshotPartsBelow(nil, 201), storage.Part.IsShared)
	got, err := RestoreParts(join(parts), nil, 0)
	if err != nil || got.Len() != 1 || got.Active()[0].ID != 100 {
		t.Errorf("restored %v, %v, want only the producer that is not idle", got.Active(), err)
	}
}

func TestAbortedTransactionsAreShared(t *testing.T) {
	s := idleProducers(100)
	for end := record.Offset(100); end < 2100; end += 2 {
		s.Add(Batch{ID: 50, Base: end, Next: end + 1, Transactional: true}, second)
		s.Add(Batch{ID: 50, Base: end + 1, Next: end + 2, Transactional: true, IsMarker: true}, second)
		s.SetHighWatermark(end + 2)
		parts := s.SnapshotParts(nil)
		got, err := RestoreParts(parts[0].Data, parts[1:], 0)
		if err != nil || got.Len() != 100 || !reflect.DeepEqual(got.Aborted(), s.Aborted()) {
			t.Fatalf("restored %d producers and %d aborted transactions at %d: %v", got.Len(), len(got.Aborted().Entries), end, err)
		}
	}
	s.StampLastWrites(second, 1e6)
	packAll(s, 10*second, math.MaxInt)
	if plain := join(slices.DeleteFunc(s.SnapshotParts(nil), storage.Part.IsShared)); len(plain) > 200*abortedBytes {
		t.Errorf("%d bytes are not shared", len(plain))
	}
}

func TestRegularProducerStaysUnpacked(t *testing.T) {
	s, packings := idleProducers(1), 0
	for i := range record.Offset(20) {
		now := clock.Instant(i+1) * 10 * second
		s.Add(Batch{Base: i + 1, Next: i + 2}, now)
		s.SetHighWatermark(i + 2)
		s.StampLastWrites(now, 1e6)
		packAll(s, now+9*second, math.MaxInt)
		packings += s.producers.packed
	}
	if packings != 1 {
		t.Errorf("packed %d more times, want once", packings)
	}
}

func FuzzRestoreParts(f *testing.F) {
	parts := idleProducers(maxRunProducers + 2).SnapshotParts(nil)
	f.Add(parts[0].Data, parts[1].Data, parts[2].Data)
	f.Add(parts[0].Data, parts[2].Data, parts[1].Data)
	f.Add(twoTransactions().Snapshot(), []byte{}, []byte{})
	f.Fuzz(func(t *testing.T, first, shared, last []byte) {
		s, err := RestoreParts(first, []storage.Part{storage.SharedPart(shared), {Data: last}}, 0)
		if err != nil {
			return
		}
		want, err := RestoreParts(slices.Concat(first, shared, last), nil, 0)
		if err != nil || want.Hash(1<<62) != s.Hash(1<<62) || want.Len() != s.Len() {
			t.Fatalf("the concatenation restores another state: %v", err)
		}
		for _, a := range want.Active() {
			s.producers.remove(a.ID)
		}
		if s.Len() != 0 {
			t.Fatalf("%d producers cannot be found", s.Len())
		}
	})
}

func TestOldProducersAreSharedBesideRecentOnes(t *testing.T) {
	s := idleProducers(50)
	s.Add(Batch{ID: 25, First: 1, Last: 1, Base: 50, Next: 51}, second)
	s.SetHighWatermark(51)
	s.StampLastWrites(second, 1e6)
	packAll(s, 10*second, math.MaxInt) // one run, which the log start at 50 divides
	parts := slices.DeleteFunc(s.SnapshotPartsBelow(nil, 50), storage.Part.IsShared)
	got, err := RestoreParts(join(parts), nil, 0)
	if err != nil || got.Len() != 1 {
		t.Errorf("%d producers are not shared, want only the recent one: %v", got.Len(), err)
	}
}

func TestRestoreChecksTheOrderOfProducers(t *testing.T) {
	// entries encodes producers as a part of a snapshot. A negative id stands for a producer without batches.
	entries := func(ids ...record.ProducerID) (data []byte) {
		for _, id := range ids {
			var batches []batchMetadata
			if id >= 0 {
				batches = []batchMetadata{{nextOffset: 1}}
			}
			data = appendList(kbin.AppendInt64(kbin.AppendInt64(data, 1e6), int64(id)), batches, appendBatch)
		}
		return data
	}
	plain := func(ids ...record.ProducerID) storage.Part { return storage.Part{Data: entries(ids...)} }
	shared := func(ids ...record.ProducerID) storage.Part { return storage.SharedPart(entries(ids...)) }
	const rejected = -1
	for name, c := range map[string]struct {
		parts  []storage.Part
		packed int
	}{
		"a run from producer 0":          {[]storage.Part{shared(0, 1), plain(2), shared(3)}, 3},
		"any order without runs":         {[]storage.Part{plain(2, 0, 1)}, 0},
		"a repeated producer":            {[]storage.Part{plain(1, 2, 2)}, rejected},
		"a repeated first producer":      {[]storage.Part{plain(0, 0)}, rejected},
		"a descending run":               {[]storage.Part{shared(0, 2, 1)}, rejected},
		"a lower producer after a run":   {[]storage.Part{shared(2), plain(1)}, rejected},
		"a run around an entry":          {[]storage.Part{plain(2, 0), shared(1, 3)}, rejected},
		"a producer without batches":     {[]storage.Part{plain(-1)}, rejected},
		"a list of 4 billion batches":    {[]storage.Part{{Data: kbin.AppendUint32(entries(1)[:16], math.MaxUint32)}}, rejected},
		"an entry that is cut off early": {[]storage.Part{{Data: entries(1)[:30]}}, rejected},
	} {
		s, err := RestoreParts([]byte{lastWriteVersion}, c.parts, 0)
		if errors.Is(err, ErrSnapshot) != (c.packed == rejected) {
			t.Errorf("%s: %v", name, err)
		} else if err == nil && s.producers.packed != c.packed {
			t.Errorf("%s: %d producers are packed, want %d", name, s.producers.packed, c.packed)
		}
	}
}

func TestSnapshotWithoutAKnownVersionIsRejected(t *testing.T) {
	empty := appendTransactions(nil, storage.AbortIndex{}, nil)
	for _, version := range []byte{baseVersion - 1, transactionalVersion + 1} {
		if _, err := RestoreParts(append([]byte{version}, empty...), nil, 0); !errors.Is(err, ErrSnapshot) {
			t.Errorf("version %d: %v", version, err)
		}
	}
	if _, err := RestoreParts(nil, idleProducers(2).SnapshotParts(nil)[1:], 0); !errors.Is(err, ErrSnapshot) {
		t.Errorf("without its first part: %v", err)
	}
}

// A snapshot that has nothing but its prefix and version is omitted. One whose last part has that size is not.
func TestSnapshotKeepsItsPartsAfterAnyPrefix(t *testing.T) {
	s := idleProducers(2)
	s.Add(Batch{ID: 9, Base: 2, Next: 3}, 10*second)
	want := s.Snapshot()
	for n := range 2 * minEntryBytes {
		if got := join(s.SnapshotParts(make([]byte, n)))[n:]; !slices.Equal(got, want) {
			t.Errorf("after %d bytes, the snapshot has %d bytes, want %d", n, len(got), len(want))
		}
	}
}

func TestSnapshotThatEndsInItsTransactionsIsRejected(t *testing.T) {
	s := twoTransactions()
	header := appendTransactions([]byte{transactionalVersion}, s.Aborted(), s.txns.below(math.MaxInt64))
	for n := 1; n < len(header); n++ {
		if _, err := RestoreParts(header[:n:n], nil, 0); !errors.Is(err, ErrSnapshot) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
}

// A run has room for the append times of only MaxCachedBatches batches.
func TestProducerWithAnUncommittedBatchIsNotPacked(t *testing.T) {
	var s State
	for i := range record.Offset(MaxCachedBatches + 1) {
		s.Add(Batch{First: record.Sequence(i), Last: record.Sequence(i), Base: i, Next: i + 1, AppendTime: 7}, 0)
	}
	s.SetHighWatermark(MaxCachedBatches)
	s.StampLastWrites(second, 1e6)
	packAll(&s, second, math.MaxInt)
	if got := s.AppendTime(0, MaxCachedBatches); got != 7 {
		t.Errorf("a retry of the last batch gets the append time %d", got)
	}
}
