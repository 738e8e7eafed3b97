package admin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

func otherClient(r *http.Request) { r.RemoteAddr = "127.0.0.2:4000" }

func within(ctx context.Context) option { return func(r *http.Request) { *r = *r.WithContext(ctx) } }

var asJSON = header("Content-Type", "application/json")

// newSite returns a site of the fixture's broker that is closed when the test ends.
func (f *fixture) newSite() *site {
	s := newSite(f.broker, Config{ConsoleWrite: true}, newAuthority(f.broker), quiet)
	f.t.Cleanup(s.close)
	return s
}

// goroutinesIn counts the occurrences of a function in the stacks of all goroutines.
func goroutinesIn(function string) int {
	stacks := make([]byte, 4<<20)
	return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), function+"(")
}

func awaitGoroutinesIn(t *testing.T, function string, want int) {
	t.Helper()
	eventually(t, func() error {
		if n := goroutinesIn(function); n < want {
			return fmt.Errorf("%d goroutines are in %s, want %d", n, function, want)
		}
		return nil
	})
}

// stalledClient neither sends its body nor reads the response, until ctx ends.
type stalledClient struct {
	http.ResponseWriter
	ctx context.Context
}

func (c stalledClient) Read(p []byte) (int, error) { return c.Write(p) }

func (c stalledClient) Write([]byte) (int, error) {
	<-c.ctx.Done()
	return 0, io.ErrClosedPipe
}

func TestStalledClientLeavesSlotsForOthers(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.createTopics(1, "t")
	f.handler = f.newSite().routes()
	for _, request := range []string{"GET /metrics", "GET /debug/pprof/cmdline", "GET /api/v1/topics", "GET /api/v1/topics/t/records", "POST /api/v1/topics/t/records"} {
		method, path, _ := strings.Cut(request, " ")
		stalledCtx, hangUp := context.WithCancel(t.Context())
		var stalled sync.WaitGroup
		for range 20 {
			c := stalledClient{httptest.NewRecorder(), stalledCtx}
			r := httptest.NewRequestWithContext(stalledCtx, method, "http://localhost"+path, c)
			asJSON(r)
			otherClient(r)
			stalled.Go(func() { f.handler.ServeHTTP(c, r) })
		}
		awaitGoroutinesIn(t, "(*ServeMux).ServeHTTP", 20)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		if w := f.do(method, path, "{}", asJSON, within(ctx)); w.Code != 200 || w.Body.Len() == 0 {
			t.Errorf("%s: got %d %s", request, w.Code, w.Body)
		}
		cancel()
		hangUp()
		stalled.Wait()
	}
}

func TestHangUpFailsNoOtherProduce(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.createTopics(1, "t")
	f.handler = f.newSite().routes()
	produce := func(ctx context.Context) {
		if w := f.do("POST", "topics/t/records", "{}", asJSON, within(ctx)); w.Code != 200 && ctx.Err() == nil {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	}
	produce(t.Context())
	var requests sync.WaitGroup
	defer requests.Wait()
	defer f.broker.Pause()(false)
	abandoned, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	for i, ctx := range []context.Context{abandoned, t.Context()} {
		requests.Go(func() { produce(ctx) })
		awaitGoroutinesIn(t, "ProduceSync", i+1)
	}
}

func TestConcurrentRequestsShareNoKafkaConnection(t *testing.T) {
	caller, err := newFixture(t, "PLAINTEXT", nil).newSite().guard.Identify(httptest.NewRequest("GET", "/", nil))
	if err != nil {
		t.Fatal(err)
	}
	acquire := func() (any, func()) {
		client, release, err := caller.Client()
		if err != nil {
			t.Fatal(err)
		}
		return client, release
	}
	first, releaseFirst := acquire()
	second, releaseSecond := acquire()
	defer releaseSecond()
	releaseFirst()
	third, releaseThird := acquire()
	defer releaseThird()
	if second == first || third != first {
		t.Errorf("a client in use was shared: %t; a released one was reused: %t", second == first, third == first)
	}
}

func TestAbandonedRegistryRequestsDoNotPileUp(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.serveRegistry()
	f.expect("/subjects", 200, "[]")
	defer f.broker.Pause()(false)
	for range 200 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		f.do("GET", "/subjects", "", within(ctx))
		cancel()
	}
	if n := goroutinesIn("kgo.(*Broker).Request"); n == 0 || n > 64 {
		t.Errorf("%d requests wait for the node, want 1 to 64", n)
	}
}

func TestConsumerLimitAppliesToOneClientAndWarns(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil, "pawl.monitor.interval.ms=100")
	s := f.newSite()
	f.handler = s.service("proxy", "application/json", s.proxyHandler())
	create := func(from, to, status int, opts ...option) {
		t.Helper()
		for i := from; i < to; i++ {
			if w := f.do("POST", "/consumers/g", fmt.Sprintf(`{"name":"%d"}`, i), append(opts, asJSON)...); w.Code != status {
				t.Fatalf("instance %d: got %d %s, want %d", i, w.Code, w.Body, status)
			}
		}
	}
	awaitNotice := func(text string, want bool) {
		t.Helper()
		eventually(t, func() error {
			if notices := fmt.Sprint(f.broker.ClusterHealth().Notices); strings.Contains(notices, text) != want {
				return fmt.Errorf("the notices are %s; want %q: %t", notices, text, want)
			}
			return nil
		})
	}
	create(0, 128, 200)
	create(128, 129, 429)
	create(128, 129, 200, otherClient)
	for i := range 30 {
		if i == 20 {
			awaitNotice("consumer instances of 127.0.0.1: 108 of at most 128", true)
		}
		f.do("DELETE", fmt.Sprint("/consumers/g/instances/", i), "")
	}
	awaitNotice("consumer instances", false)
}
