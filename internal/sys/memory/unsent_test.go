package memory

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

// testClient reads at the lowest accepted pace unless it stalls. Its responses have been sent after readTime.
type testClient struct {
	responses                []Item
	stalls, wantDisconnected bool
}

const readTime = 10 * time.Second

func TestAdmit(t *testing.T) {
	a, b, c := Item{"a", 200}, Item{"b", 200}, Item{"c", 200}
	for name, test := range map[string]struct {
		spareBytes int64
		clients    []testClient
		wantWait   time.Duration
	}{
		"plenty of memory":   {1, []testClient{{responses: []Item{a}, stalls: true}, {responses: []Item{b, c}}}, 0},
		"one large response": {0, []testClient{{responses: []Item{a}, stalls: true}}, 0},
		"a shared item":      {0, []testClient{{responses: []Item{a}, stalls: true}, {responses: []Item{a}}}, 0},
		"slow readers":       {0, []testClient{{responses: []Item{a}}, {responses: []Item{b}}}, readTime},
		"a stalled reader":   {0, []testClient{{responses: []Item{a}}, {responses: []Item{b}, stalls: true, wantDisconnected: true}}, maxLag},
		"a hoarder":          {0, []testClient{{responses: []Item{a}}, {responses: []Item{b, c}, wantDisconnected: true}}, maxLag},
		"a release ends the shortage without a collection": {-100, []testClient{
			{responses: []Item{a}}, {responses: []Item{b}}, {responses: []Item{c}, stalls: true, wantDisconnected: true},
		}, maxLag},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := newUnsent(Budget{100, 1}, new(remedy.Counter))
				u.readSpare = func() (int64, uint64) { return test.spareBytes, 1 }
				var clients sync.WaitGroup
				for _, client := range test.clients {
					clients.Go(func() { client.run(t, u) })
				}
				synctest.Wait()
				start := time.Now()
				u.Admit(nil)
				if waited := time.Since(start); waited != test.wantWait {
					t.Errorf("admitted after %v, want %v", waited, test.wantWait)
				}
				if got := u.waits.Load(); got != int64(min(test.wantWait, 1)) {
					t.Errorf("%d waits were counted", got)
				}
				clients.Wait()
				if u.usedBytes != 0 || len(u.held)+len(u.refs) > 0 {
					t.Errorf("%d bytes remain: %v, %v", u.usedBytes, u.held, u.refs)
				}
			})
		})
	}
}

func (c testClient) run(t *testing.T, u *Unsent) {
	var disconnected atomic.Bool
	r := new(Recipient)
	r.Disconnect = func() {
		disconnected.Store(true)
		u.ReleaseAll(r)
	}
	for _, item := range c.responses {
		u.Hold(r, item)
		defer u.Release(r, item)
	}
	for range readTime / time.Second {
		time.Sleep(time.Second)
		if !c.stalls {
			r.Received(minBytesPerSecond)
		}
	}
	if disconnected.Load() != c.wantDisconnected {
		t.Errorf("%+v: disconnected is %t", c, disconnected.Load())
	}
}

func TestSpareMemoryFollowsTheHeap(t *testing.T) {
	SetLimit(1 << 30)
	defer SetLimit(0)
	runtime.GC()
	if spare, _ := readSpare(); spare <= 0 {
		t.Errorf("an idle process has %d bytes to spare", spare)
	}
	held := make([]byte, 640<<20)
	runtime.GC()
	if spare, _ := readSpare(); spare > 0 {
		t.Errorf("a process near its limit has %d bytes to spare", spare)
	}
	runtime.KeepAlive(held)
}
