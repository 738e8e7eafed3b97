package objectqueue

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
)

// testTask makes one request.
type testTask struct {
	class  objstore.Class
	memory int64
	serial int
}

func (t testTask) Class() objstore.Class { return t.class }
func (t testTask) MemoryBytes() int64    { return t.memory }
func (testTask) String() string          { return "test" }
func (testTask) Run(s objstore.Store) (objstore.Output, error) {
	return objstore.Output{}, s.Delete("a")
}

// harness is a host whose out.Started holds the running tasks.
type harness struct {
	queue *Queue
	store *simstore.Store
	now   clock.Instant
	out   Output
}

func newHarness() *harness {
	h := &harness{queue: New("this", 5)}
	h.store = simstore.New(rand.New(rand.NewPCG(1, 2)), func() time.Duration { return time.Duration(h.now) })
	return h
}

func (h *harness) finish(i int) {
	s := h.out.Started[i]
	h.out.Started = slices.Delete(h.out.Started, i, i+1)
	h.queue.Done(objstore.Run(h.store, s.ID, s.Task), h.now, &h.out)
	h.queue.Poll(h.now, &h.out)
}

// runFor runs all tasks for a while, and calls each after every result.
func (h *harness) runFor(d time.Duration, each func()) {
	end := h.now.Add(d)
	for {
		h.queue.Poll(h.now, &h.out)
		for len(h.out.Started) > 0 {
			h.finish(0)
			each()
		}
		if h.now == end {
			return
		}
		h.now = min(end, max(h.now, h.queue.NextWake()))
	}
}

func TestLimitsHoldAndEveryTaskFinishesOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness()
		limit := rapid.IntRange(1, 4).Draw(t, "limit")
		for class := range objstore.Class(objstore.Classes) {
			h.queue.SetConcurrency(class, limit)
		}
		submitted := 0
		t.Repeat(map[string]func(*rapid.T){
			"submit": func(t *rapid.T) {
				class := objstore.Class(rapid.IntRange(0, objstore.Classes-1).Draw(t, "class"))
				h.queue.Submit(testTask{class, rapid.Int64Range(0, 200).Draw(t, "MiB") << 20, submitted})
				submitted++
				h.queue.Poll(h.now, &h.out)
			},
			"finish": func(t *rapid.T) {
				if n := len(h.out.Started); n > 0 {
					h.store.Faults.FailPercent = rapid.SampledFrom([]int{0, 0, 100}).Draw(t, "fail")
					h.finish(rapid.IntRange(0, n-1).Draw(t, "task"))
				}
			},
			"wait": func(t *rapid.T) {
				h.now = h.now.Add(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
				h.queue.Poll(h.now, &h.out)
			},
			"": func(t *rapid.T) {
				var running [objstore.Classes]int
				var memory [objstore.Classes]int64
				for _, s := range h.out.Started {
					if task, ok := s.Task.(checkedTask); ok {
						running[task.Class()]++
						memory[task.Class()] += task.MemoryBytes()
					}
				}
				for class, n := range running {
					if n > limit || n > 1 && memory[class] > maxMemoryBytes[class] {
						t.Fatalf("class %d runs %d tasks with %d bytes", class, n, memory[class])
					}
				}
			},
		})
		h.store.Faults.FailPercent = 0
		h.runFor(2*maxBackoff+retryGrace, func() {})
		finished := map[objstore.Task]bool{}
		for _, f := range h.out.Finished {
			finished[f.Task] = true
		}
		if len(h.out.Finished) != submitted || len(finished) != submitted || h.queue.Status(h.now).Err != nil {
			t.Fatalf("%d results for %d of %d tasks, status %+v", len(h.out.Finished), len(finished), submitted, h.queue.Status(h.now))
		}
	})
}

func TestOutage(t *testing.T) {
	const outage = 90 * time.Second
	h := newHarness()
	h.queue.SetConcurrency(objstore.Upload, 10)
	h.runFor(0, func() {})
	h.store.Faults.OutageUntil = outage
	for range 10 {
		h.queue.Submit(testTask{class: objstore.Upload})
	}
	retryAtOnce := func() {
		h.out.Finished = slices.DeleteFunc(h.out.Finished, func(f Finished) bool {
			if f.Err != nil {
				h.queue.Submit(f.Task)
			}
			return f.Err != nil
		})
	}
	h.runFor(outage-time.Second, retryAtOnce)
	s := h.queue.Status(h.now)
	if !errors.Is(s.Err, objstore.ErrUnavailable) || s.FailingFor != outage-time.Second || s.Traffic.Deletes > 60 || len(h.out.LogEntries) != 2 {
		t.Errorf("during the outage: status %+v, log %v", s, h.out.LogEntries)
	}
	h.runFor(time.Second+maxBackoff, retryAtOnce)
	if s := h.queue.Status(h.now); s.Err != nil || len(h.out.Finished) != 10 || !strings.Contains(h.out.LogEntries[len(h.out.LogEntries)-1].Text, "recovered") {
		t.Errorf("after the outage: status %+v, log %v", s, h.out.LogEntries)
	}
}

func TestStoreOfAnotherCluster(t *testing.T) {
	h := newHarness()
	h.store.Set(objstore.OwnerKey("other", 1), []byte("other\n"))
	h.queue.Submit(testTask{class: objstore.Cleanup})
	h.runFor(time.Minute, func() {})
	if len(h.out.Finished) != 1 || !errors.Is(h.out.Finished[0].Err, objstore.ErrForeign) || !strings.Contains(h.out.Finished[0].Err.Error(), "cluster other") {
		t.Errorf("results: %+v", h.out.Finished)
	}
	if traffic := h.queue.Status(h.now).Traffic; traffic.Puts+traffic.Deletes > 0 {
		t.Errorf("the store was changed: %+v", traffic)
	}

	h.store.Set(objstore.OwnerKey("other", 1), nil)
	h.runFor(maxBackoff, func() {})
	if keys := h.store.Keys(); h.queue.Status(h.now).Err != nil || !slices.Equal(keys, []string{"owners/this/0000000000000005"}) {
		t.Errorf("after the marker's removal: keys %v, status %+v", keys, h.queue.Status(h.now))
	}
}

func TestStoreWithBackupsIsNotMarked(t *testing.T) {
	h := newHarness()
	h.store.Set(objstore.BackupPrefix+"1", []byte{1})
	h.runFor(time.Second, func() {})
	if err := h.queue.Status(h.now).Err; !errors.Is(err, objstore.ErrForeign) || len(h.store.Keys()) != 1 {
		t.Errorf("error %v, keys %v", err, h.store.Keys())
	}
}

func TestConcurrentClaims(t *testing.T) {
	h := newHarness()
	h.store.OnPut = func(string, []byte) { h.store.Set(objstore.OwnerKey("other", 1), []byte("other\n")) }
	h.runFor(0, func() {})
	if err := h.queue.Status(h.now).Err; !errors.Is(err, objstore.ErrForeign) {
		t.Errorf("got %v", err)
	}
}

func TestStoreWithoutTheClustersObjects(t *testing.T) {
	for _, when := range []string{"before the probe", "during the probe", "after the probe"} {
		h := newHarness()
		switch when {
		case "during the probe":
			h.queue.Poll(h.now, &h.out)
		case "after the probe":
			h.runFor(0, func() {})
		}
		h.queue.RequireStore(7)
		h.queue.Submit(testTask{class: objstore.Cleanup})
		h.runFor(time.Second, func() {})
		marker := objstore.OwnerKey("this", 7)
		if f := h.out.Finished; len(f) != 1 || !errors.Is(f[0].Err, objstore.ErrWrongStore) || !strings.Contains(f[0].Err.Error(), marker) {
			t.Errorf("%s: results %+v", when, f)
		}
		h.store.Set(marker, []byte{})
		h.runFor(maxBackoff, func() {})
		if err := h.queue.Status(h.now).Err; err != nil || h.queue.StoreID() != 7 {
			t.Errorf("%s: with the marker, id %d and error %v", when, h.queue.StoreID(), err)
		}
	}
}

func TestHungStore(t *testing.T) {
	h := newHarness()
	h.queue.Poll(h.now, &h.out)
	if s := h.queue.Status(h.now.Add(probeInterval)); !errors.Is(s.Err, objstore.ErrUnavailable) || s.FailingFor != probeInterval {
		t.Errorf("status %+v", s)
	}
}

func TestMarkerThatIsNotListedClaimsNothing(t *testing.T) {
	h := newHarness()
	h.store.Faults.EmptyUntil = time.Hour
	h.runFor(time.Second, func() {})
	if err := h.queue.Status(h.now).Err; !errors.Is(err, objstore.ErrUnavailable) || h.queue.StoreID() != 0 {
		t.Errorf("id %d, error %v", h.queue.StoreID(), err)
	}
}

// The node has claimed a bare mount point, over which the cluster's store is then mounted.
func TestNodeChangesStoresOnlyByARestart(t *testing.T) {
	for _, want := range []objstore.StoreID{0, 7} {
		h := newHarness()
		h.runFor(0, func() {})
		h.store.Set(objstore.OwnerKey("this", 5), nil)
		h.store.Set(objstore.OwnerKey("this", 7), []byte{})
		h.queue.RequireStore(want)
		h.runFor(probeInterval, func() {})
		if err := h.queue.Status(h.now).Err; !errors.Is(err, objstore.ErrWrongStore) || !strings.Contains(err.Error(), "restart") || h.queue.StoreID() != 5 {
			t.Errorf("id %d, error %v", h.queue.StoreID(), err)
		}
		h.queue = New("this", 9)
		h.queue.RequireStore(want)
		h.runFor(0, func() {})
		if h.queue.StoreID() != 7 {
			t.Errorf("id %d after the restart", h.queue.StoreID())
		}
	}
}

func TestUploadTakesOneMoreRequest(t *testing.T) {
	for class, want := range map[objstore.Class]int64{objstore.Upload: 2, objstore.Download: 1, objstore.Cleanup: 1} {
		h := newHarness()
		h.runFor(0, func() {})
		before := h.queue.traffic.Requests()
		h.queue.Submit(testTask{class: class})
		h.runFor(time.Second, func() {})
		if got := h.queue.traffic.Requests() - before; got != want {
			t.Errorf("%v: %d requests, want %d", class, got, want)
		}
	}
}

func TestFailedCleanupIsNoFailureOfTransfers(t *testing.T) {
	for class := range objstore.Class(objstore.Classes) {
		h := newHarness()
		h.runFor(0, func() {})
		h.store.Faults.OutageUntil = time.Minute
		h.queue.Submit(testTask{class: class})
		h.runFor(0, func() {})
		transfers, all := h.queue.TransferStatus(h.now).Err, h.queue.Status(h.now).Err
		if all == nil || (transfers == nil) != (class == objstore.Cleanup) {
			t.Errorf("class %d: the error is %v, and that of transfers %v", class, all, transfers)
		}
	}
}
