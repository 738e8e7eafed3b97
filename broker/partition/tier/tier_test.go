package tier

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func (h *harness) setConfig(name, value string) {
	h.apply(&metadata.ConfigureTopic{Topic: testLog.Topic, Name: name, Value: value})
}

func TestObjectsAreAdoptedAfterTheMetadataIsRolledBack(t *testing.T) {
	for _, remembered := range []int{0, 30} {
		h := newHarness(t)
		h.append(remembered)
		h.settle()
		old := h.image
		h.store.Faults = simstore.Faults{LostResponsePercent: 30, FailPercent: 30} // leaves orphans
		h.append(200)
		h.settle()
		h.store.Faults = simstore.Faults{FailPercent: 3}
		h.image = old
		h.restart()
		h.append(10)
		h.advance(time.Second)
		for range 4 { // until the leader epoch passes that of the lost history
			h.elect()
		}
		h.checkSettled(0)
		if h.manager.Stats().AdoptedObjects == 0 {
			t.Error("no object was adopted")
		}
	}
}

func TestRecordsThatAFollowerLacksAreUploadedAtOnce(t *testing.T) {
	h := newHarness(t)
	h.setConfig("local.retention.bytes", "-1")
	h.setConfig("remote.copy.lag.ms", "3600000")
	h.followerStart = 13 // in the active segment
	h.append(13)
	if h.settle(); h.remote().End() != 13 {
		t.Errorf("%v, want it to end at 13", h.remote())
	}
}

func TestLostLocalRecordsDoNotCostTheUploadedOnes(t *testing.T) {
	h := newHarness(t)
	h.append(21)
	h.settle()
	end := h.remote().End()
	h.append(20)
	h.raiseStart(30)
	h.restart()
	h.settle()
	if gap := h.read(end); h.remote().Start != 0 || !gap.IsGap() || gap.NextOffset() != 30 || !bytes.Equal(h.read(0), h.batches[0]) {
		t.Fatalf("%v, with offsets up to %d after offset %d", h.remote(), gap.NextOffset(), end)
	}
	const skipEmpty = true
	h.read(30)
	if s, err := h.manager.Reader.Read(h.remote(), end, 40, skipEmpty, h.now); err != nil || s.View.Start() != 30 {
		t.Errorf("a consumer continues at %d: %v", s.View.Start(), err)
	}
}

func TestRecordsDeletedBeforeTieringStayDeleted(t *testing.T) {
	h := newHarness(t)
	h.append(30)
	h.raiseStart(7)
	h.checkSettled(7)
}

func TestCopyLagDelaysUploads(t *testing.T) {
	h := newHarness(t)
	h.setConfig("local.retention.bytes", "-1")
	h.setConfig("remote.copy.lag.ms", "5000")
	h.setConfig("remote.copy.lag.bytes", "600")
	wantEnd := func(want record.Offset) {
		t.Helper()
		if h.settle(); h.remote().End() != want {
			t.Fatalf("%v, want it to end at %d", h.remote(), want)
		}
	}
	h.append(13) // a segment has 5 batches of about 70 bytes
	wantEnd(0)
	h.append(1)
	wantEnd(5)
	h.advance(4 * time.Second)
	wantEnd(5)
	h.advance(2 * time.Second)
	wantEnd(10)
}

func TestLowSpaceFreesAllThatIsUploaded(t *testing.T) {
	h := newHarness(t)
	h.setConfig("local.retention.bytes", "-1")
	h.append(13)
	h.spaceLow = true
	h.checkSettled(0)
	if size := h.view.Size(); size != 0 {
		t.Errorf("%d bytes are on disk", size)
	}
}

// beginReads lowers the local retention of 200 uploaded records, and takes the task that reads their objects.
func (h *harness) beginReads() Task {
	h.setConfig("local.retention.bytes", "-1")
	h.append(200)
	h.settle()
	h.setConfig("local.retention.bytes", "300")
	h.flush()
	read := h.tasks[0]
	h.tasks = h.tasks[1:]
	return read
}

func TestLocalRecordsGoAsTheirObjectsAreRead(t *testing.T) {
	h := newHarness(t)
	h.tasks = append([]Task{h.beginReads()}, h.tasks...)
	h.runTask(0)
	if h.flush(); h.view.Start() == 0 || h.view.Start() > 20 {
		t.Errorf("the local start is %d after one task", h.view.Start())
	}
	if h.settle(); h.view.Start() < 190 {
		t.Errorf("the local start is %d in the end", h.view.Start())
	}
}

type countingStore struct {
	objstore.Store
	gets *int
}

func (s countingStore) Get(key string, offset, length int64) ([]byte, error) {
	*s.gets++
	return s.Store.Get(key, offset, length)
}

func TestAReadOfObjectsDoesNotReadTheManifestsOfItsBacklog(t *testing.T) {
	h := newHarness(t)
	h.beginReads()
	task, gets := h.manager.leaders[testLog].newPresenceTask(0, h.remote().End()), 0
	task.maxReads = objectsPerRead
	if _, err := task.Run(countingStore{h.store, &gets}); err != nil || gets > 4*objectsPerRead {
		t.Errorf("%d requests for %d objects: %v", gets, objectsPerRead, err)
	}
}

func TestLowSpaceDoesNotWaitForAReadOfObjects(t *testing.T) {
	h := newHarness(t)
	h.beginReads() // never ends
	h.spaceLow = true
	h.manager.Check(testLog)
	if h.settle(); h.view.Start() < 190 {
		t.Errorf("the local start is %d", h.view.Start())
	}
}

// Two readers share a cache with room for one chunk. Neither may evict the other's chunk before it is read.
func TestReadersTakeTurnsInASmallCache(t *testing.T) {
	h := newHarness(t, metadata.Config{Name: "pawl.remote.cache.bytes", Value: "1"})
	h.append(50)
	h.settle()
	offsets, ends := []record.Offset{0, 20}, []record.Offset{20, 40}
	chunks := int64(0)
	for !slices.Equal(offsets, ends) {
		for i, offset := range offsets {
			if offset == ends[i] {
				continue
			}
			if s, err := h.manager.Reader.Read(h.remote(), offset, ends[i], false, h.now); err == nil {
				offsets[i] = s.View.End()
				chunks++
			}
		}
		h.advance(100 * time.Millisecond)
		if h.manager.Reader.chunks.count > 1 || time.Duration(h.now) > time.Minute {
			t.Fatalf("%d chunks are cached at offsets %v", h.manager.Reader.chunks.count, offsets)
		}
	}
	if loads := h.manager.Stats().ChunkLoads; loads != chunks {
		t.Errorf("%d loads for %d chunks", loads, chunks)
	}
	h.advance(maxIdle)
	if count := h.manager.Reader.chunks.count; count != 0 {
		t.Errorf("%d idle chunks are cached", count)
	}
}

// A consumer that fails on a record reads its offset again and again. A slow one moves on now and then.
func TestAReadersTurnEndsWhenItStalls(t *testing.T) {
	const advancesAfter = 20 * time.Second // one round of a consumer of many partitions
	for lastOffset, want := range []time.Duration{readerTurn.stalled, advancesAfter + readerTurn.stalled} {
		h := newHarness(t, metadata.Config{Name: "pawl.remote.cache.bytes", Value: "1"})
		h.append(50)
		h.settle()
		h.read(0)
		start := h.now
		served := func(offset record.Offset) bool {
			_, err := h.manager.Reader.Read(h.remote(), offset, 50, false, h.now)
			return err == nil
		}
		for h.now.Sub(start) < time.Minute {
			served(record.Offset(min(lastOffset, int(h.now.Sub(start)/advancesAfter))))
			if served(20) {
				break
			}
			h.advance(100 * time.Millisecond)
		}
		if waited := h.now.Sub(start); waited < want || waited > want+time.Second {
			t.Errorf("beside a reader that stalls at offset %d, another waited for %v, want %v", lastOffset, waited, want)
		}
	}
}

func TestSequentialReaderWaitsOnlyOnce(t *testing.T) {
	h := newHarness(t, metadata.Config{Name: "pawl.remote.manifest.objects", Value: "64"})
	h.append(50)
	h.settle()
	h.read(0)
	for offset := record.Offset(0); offset < h.remote().End(); offset++ {
		if _, err := h.manager.Reader.Read(h.remote(), offset, 50, false, h.now); err != nil {
			t.Fatalf("offset %d: %v", offset, err)
		}
		h.settle()
	}
}

// A cache of one entry stands for one that is shared by very many partitions.
func TestRetentionProceedsWhileManifestsAreEvicted(t *testing.T) {
	h := newHarness(t, metadata.Config{Name: "remote.log.index.file.cache.total.size.bytes", Value: "1"})
	h.manager.Reader.indexes.minEntries = 1
	h.append(100)
	h.settle()
	h.setConfig("retention.bytes", "6500")
	for loads := 0; len(h.commit) == 0; loads++ {
		if loads > int(h.remote().Objects[0].Level) {
			t.Fatalf("nothing has expired after %d loads", loads)
		}
		if h.flush(); len(h.tasks) > 0 {
			h.runTask(0)
		}
	}
	h.settle()
	loaded := h.manager.Stats().LoadedBytes
	if h.advance(5 * time.Second); h.remote().Start == 0 || h.manager.Stats().LoadedBytes != loaded {
		t.Errorf("%v, and %d bytes were loaded while idle", h.remote(), h.manager.Stats().LoadedBytes-loaded)
	}
}

func TestUploadsYieldUnlessTheyFallBehind(t *testing.T) {
	const segmentBytes, segmentBatches = 1 << 20, 4
	h := newHarness(t, metadata.Config{Name: "pawl.remote.object.bytes", Value: "2000000"})
	h.setConfig("segment.bytes", "1048576")
	h.setConfig("local.retention.bytes", "-1")
	h.settle()
	for i, step := range []struct {
		newSegments      int
		spaceLow, yields bool
	}{
		{newSegments: 4, yields: true}, // a backlog
		{newSegments: 1, yields: true},
		{newSegments: 3},
		{},
		{yields: true},
		{spaceLow: true},
	} {
		for range step.newSegments * segmentBatches {
			b := record.NewBuilder().Append(h.at().Cluster, nil, make([]byte, segmentBytes/segmentBatches)).Build(record.Options{})
			b.Assign(h.view.End(), 0)
			result := h.disk.Commit([]storage.Write{{Log: testLog, Batches: []record.Batch{b}, SegmentBytes: segmentBatches * int64(len(b))}})[0]
			h.must(result.Err)
			h.view, h.batches = result.View, append(h.batches, b)
		}
		h.spaceLow = step.spaceLow
		h.manager.Check(testLog)
		h.flush()
		yields := 0
		h.tasks[0] = objstore.WithYield(h.tasks[0], func(int, int64) { yields++ }).(Task)
		if h.runTask(0); (yields > segmentBatches) != step.yields {
			t.Errorf("upload %d has yielded %d times", i, yields)
		}
	}
	h.checkSettled(0)
}

func TestLongestChainAvoidsDeadEnds(t *testing.T) {
	id := func(base, next record.Offset) remotelog.ID { return remotelog.ID{Base: base, Next: next} }
	ids := []remotelog.ID{id(10, 15), id(12, 20), id(10, 12), id(20, 22), id(30, 40)}
	for from, want := range map[record.Offset][]remotelog.ID{5: {ids[2], ids[1], ids[3]}, 10: {ids[2], ids[1], ids[3]}} {
		if got := longestChain(ids, from); !slices.Equal(got, want) {
			t.Errorf("from %d: got %v", from, got)
		}
	}
}

func TestPartsReader(t *testing.T) {
	r := partsReader{parts: [][]byte{[]byte("ab"), nil, []byte("cde"), nil}, ends: []int64{2, 2, 5, 5}}
	for pos := range 6 {
		for size := range 7 {
			p := make([]byte, size)
			n, err := r.ReadAt(p, int64(pos))
			if want := "abcde"[pos:min(pos+size, 5)]; string(p[:n]) != want || errors.Is(err, io.EOF) != (n < size) {
				t.Errorf("%d bytes at %d: got %q, %v", size, pos, p[:n], err)
			}
		}
	}
}

func TestNewFollowerSkipsUploadedRecordsThatItsLeaderIsDeleting(t *testing.T) {
	h := newHarness(t, metadata.Config{Name: "follower.fetch.last.tiered.offset.enable", Value: "true"})
	h.append(21)
	h.settle()
	h.raiseStart(h.remote().End())
	const follower, startBeforeDeletion = 2, 0
	if start, err := h.manager.FollowerStart(testLog, follower, startBeforeDeletion, h.now); err != nil || start != h.remote().End() {
		t.Errorf("the follower starts at %d with %v: %v", start, h.remote(), err)
	}
}

func TestSkipWaitsForItsCommitFromTheFirstObjectOn(t *testing.T) {
	const follower, from = 2, 1
	for objects, want := range []error{nil, ErrPending} {
		h := newHarness(t, metadata.Config{Name: "pawl.remote.object.bytes", Value: "1000"})
		h.setConfig("local.retention.bytes", "-1")
		h.append(1 + 6*objects)
		h.settle()
		if got := len(h.remote().Objects); got != objects {
			t.Fatalf("%d objects are uploaded, want %d", got, objects)
		}
		if _, err := h.manager.FollowerStart(testLog, follower, from, h.now); err != want {
			t.Errorf("with %d objects: got %v, want %v", objects, err, want)
		}
	}
}

func TestReadsOfObjectsLeaveRoomForListings(t *testing.T) {
	h := newHarness(t, metadata.Config{Name: "pawl.remote.object.bytes", Value: "33554432"})
	h.append(20)
	h.settle()
	m := h.manager
	for range 10 {
		m.readBacks.add(m, &readTask{*m.leaders[testLog].newPresenceTask(0, 1)})
	}
	if h.flush(); len(h.tasks) != 4 {
		t.Errorf("%d reads are submitted", len(h.tasks))
	}
}
