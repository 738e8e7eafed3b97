package transport

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

var node1, node2 = wire.PeerHello{ClusterID: "c", Node: 1}, wire.PeerHello{ClusterID: "c", Node: 2}

func wantErr(t rapid.TB, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// request is a Produce with a value of the given size, or Metadata for size 0.
func request(correlation int32, size int) []byte {
	if size == 0 {
		return wire.AppendRequest(nil, correlation, "c", &kmsg.MetadataRequest{Version: 1})
	}
	batch := record.NewBuilder().Append(1, nil, make([]byte, size)).Build(record.Options{})
	return wire.AppendRequest(nil, correlation, "c", &kmsg.ProduceRequest{Version: 7, Acks: -1,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}})
}

func accept(t rapid.TB, s *Server, id uint64, e Endpoint) *Conn {
	c, err := s.Accept(id, e)
	wantErr(t, err, nil)
	return c
}

func feed(t rapid.TB, c *Conn, p []byte) (requests []broker.Request) {
	t.Helper()
	for c.Feed(p); ; {
		var r broker.Request
		ok, err := c.Next(0, &r)
		if wantErr(t, err, nil); !ok {
			return requests
		}
		requests = append(requests, r)
	}
}

// Under any interleaving the limits hold, every request on an open connection
// gets its response, in order, and all memory is released.
func TestAdmission(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := DefaultConfig()
		cfg.RequestMemory, cfg.InFlight = rapid.SampledFrom([]int64{1024, 32 << 10, 128 << 10}).Draw(t, "memory"), 2
		const conns, each = 4, 5
		s := NewServer(cfg)
		var (
			all       [conns]*Conn
			unsent    [conns][]byte
			responded [conns]int32
			atNode    []broker.Request
		)
		for i := range all {
			all[i] = accept(t, s, uint64(i), Endpoint{Unordered: i == 0})
			for n := range int32(each) {
				unsent[i] = append(unsent[i], request(n, rapid.SampledFrom([]int{0, 10, 5000, 20_000}).Draw(t, "size"))...)
			}
		}
		send := func(i, n int) {
			if n = min(n, len(unsent[i])); n > 0 && !all[i].closed {
				atNode, unsent[i] = append(atNode, feed(t, all[i], unsent[i][:n])...), unsent[i][n:]
			}
		}
		reply := func(i int) {
			if i < len(atNode) {
				s.Reply(atNode[i].Caller, wire.Response{})
				atNode = slices.Delete(atNode, i, i+1)
			}
		}
		write := func(i int) {
			responses := all[i].Take(nil)
			for _, r := range responses {
				if i > 0 && r.request.correlation != responded[i] {
					t.Fatalf("response %d, want %d", r.request.correlation, responded[i])
				}
				responded[i]++
			}
			all[i].Sent(responses)
		}
		resume := func(*rapid.T) {
			for id, ok := s.Resumed(); ok; id, ok = s.Resumed() {
				if !all[id].closed {
					atNode = append(atNode, feed(t, all[id], nil)...)
				}
			}
		}
		pick := rapid.IntRange(0, conns-1)
		t.Repeat(map[string]func(*rapid.T){
			"send":   func(t *rapid.T) { send(pick.Draw(t, "conn"), 1<<rapid.IntRange(0, 16).Draw(t, "bits")) },
			"reply":  func(t *rapid.T) { reply(pick.Draw(t, "request")) },
			"write":  func(t *rapid.T) { write(pick.Draw(t, "conn")) },
			"resume": resume,
			"release": func(t *rapid.T) {
				if i := pick.Draw(t, "request"); i < len(atNode) && atNode[i].Produce != nil {
					s.Release(atNode[i].Caller)
				}
			},
			"close": func(t *rapid.T) {
				if c := all[pick.Draw(t, "conn")]; !c.Idle() {
					c.Close()
				}
			},
			"": func(t *rapid.T) {
				wait := s.admission.pools[waitPool]
				overdraft := max(wait.used-wait.size, 0)
				if s.Usage().MemoryBytes-overdraft > cfg.RequestMemory || overdraft > conns*int64(cfg.InFlight)*1500 || slices.ContainsFunc(all[:], func(c *Conn) bool { return c.InFlight() > cfg.InFlight }) {
					t.Fatalf("limit exceeded: %+v", s.Usage())
				}
			},
		})
		for turn := range 2 * conns * conns * each {
			send(turn%conns, 1<<20)
			reply(0)
			write(turn % conns)
			resume(t)
		}
		for i, c := range all {
			if c.Close() && responded[i] != each {
				t.Fatalf("connection %d got %d responses", i, responded[i])
			}
		}
		if s.Usage() != (Usage{}) {
			t.Fatalf("leak: %+v", s.Usage())
		}
	})
}

func TestMemoryIsGrantedInOrder(t *testing.T) {
	cfg := DefaultConfig()
	cfg.RequestMemory = 220_000
	s := NewServer(cfg)
	var conns []*Conn
	for i, x := range []struct{ size, admitted int }{{60_000, 1}, {80_000, 0}, {10_000, 0}, {10, 1}} {
		conns = append(conns, accept(t, s, uint64(i), Endpoint{}))
		if got := len(feed(t, conns[i], request(0, x.size))); got != x.admitted {
			t.Fatalf("%d requests of %d bytes admitted", got, x.size)
		}
	}
	if conns[2].Deadline(0) != clock.Never {
		t.Error("waiting for memory counts against the client")
	}
	conns[1].Close()
	if id, _ := s.Resumed(); id != 2 || len(feed(t, conns[2], nil)) != 1 {
		t.Error("the request behind a closed connection still waits")
	}
}

func TestOneConnectionLeavesMemoryToOthers(t *testing.T) {
	wide := &kmsg.MetadataRequest{Version: 1, Topics: slices.Repeat([]kmsg.MetadataRequestTopic{{Topic: new("topic")}}, 600)}
	for pool, frame := range map[string][]byte{
		"small requests": wire.AppendRequest(nil, 0, "c", &kmsg.MetadataRequest{Version: 1, Topics: wide.Topics[:20]}),
		"decoding":       wire.AppendRequest(nil, 0, "c", wide),
	} {
		cfg := DefaultConfig()
		cfg.RequestMemory = 1 << 20
		s := NewServer(cfg)
		hoarder := accept(t, s, 1, Endpoint{})
		feed(t, hoarder, slices.Repeat(frame, cfg.InFlight))
		if _, forResponses := hoarder.Waits(); !forResponses {
			t.Errorf("%s: the first connection does not wait for its responses", pool)
		}
		if len(feed(t, accept(t, s, 2, Endpoint{}), frame)) != 1 {
			t.Errorf("%s: the second connection waits", pool)
		}
	}
}

func TestProducerWaitsForMemoryAndNotForItsResponses(t *testing.T) {
	cfg := DefaultConfig()
	cfg.RequestMemory = 1 << 20
	c := accept(t, NewServer(cfg), 1, Endpoint{})
	feed(t, c, slices.Repeat(request(0, 60_000), cfg.InFlight))
	if forMemory, _ := c.Waits(); !forMemory {
		t.Error("the producer is not queued for memory")
	}
}

func TestContextAndFrameReuse(t *testing.T) {
	s := NewServer(DefaultConfig())
	c := accept(t, s, 1, Endpoint{RemoteHost: "h"})
	for _, inUse := range []bool{false, true} {
		r := feed(t, c, request(0, 10))[0]
		if r.Context() != (wire.RequestContext{Listener: "PLAINTEXT", ClientHost: "h"}) {
			t.Errorf("context %+v", r.Context())
		}
		s.Reply(r.Caller, wire.Response{InUse: inUse})
		if reusable := c.Take(nil)[0].Reusable() != nil; reusable == inUse {
			t.Errorf("in use %t, reusable %t", inUse, reusable)
		}
	}
}

func TestTimeouts(t *testing.T) {
	cfg, hello := DefaultConfig(), wire.AppendRequest(nil, 0, "", &node2)
	for name, x := range map[string]struct {
		self        *wire.PeerHello
		first, late []byte // late bytes must not extend the deadline
		after       time.Duration
		want        error
	}{
		"idle":          {after: cfg.IdleTimeout, want: ErrIdle},
		"pending":       {first: request(0, 0), after: cfg.IdleTimeout},
		"partial":       {first: request(0, 0)[:9], late: []byte{0}, after: cfg.FrameTimeout, want: ErrTimeout},
		"partial hello": {self: &node1, late: hello[:9], after: cfg.FrameTimeout, want: ErrTimeout},
		"idle peer":     {self: &node1, first: hello, after: cfg.IdleTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			c := accept(t, NewServer(cfg), 1, Endpoint{Self: x.self})
			feed(t, c, x.first)
			c.Deadline(0)
			feed(t, c, x.late)
			wantErr(t, c.Expire(clock.Instant(x.after-1)), nil)
			wantErr(t, c.Expire(clock.Instant(x.after)), x.want)
		})
	}
}

func TestDuplicateNodeID(t *testing.T) {
	var k knownPeers
	for i, x := range []struct {
		at   time.Duration
		want string
	}{{0, ""}, {livePeerWindow - 1, "a"}, {livePeerWindow, ""}} {
		hello := &wire.PeerHello{Node: 7, Incarnation: [16]byte{byte(i)}, Address: string(rune('a' + i))}
		if got := k.add(&Conn{}, hello, clock.Instant(x.at)); got != x.want {
			t.Errorf("process %d is told of %q, want %q", i, got, x.want)
		}
	}
}

// The outcome does not depend on how a stream is split, and nothing leaks.
func FuzzConn(f *testing.F) {
	f.Add(append(request(0, 0), request(1, 10)...), false)
	f.Add(wire.AppendRequest(wire.AppendRequest(nil, 0, "", &node2), 1, "", heartbeat()), true)
	f.Fuzz(func(t *testing.T, stream []byte, peer bool) {
		run := func(piece int) (requests int, failed bool) {
			cfg, e := DefaultConfig(), Endpoint{}
			if cfg.MaxRequestBytes = 1 << 16; peer {
				e.Self = &node1
			}
			s := NewServer(cfg)
			c := accept(t, s, 1, e)
			var err error
			for p := range slices.Chunk(stream, piece) {
				c.Feed(p)
				for ok := true; ok && err == nil; {
					var r broker.Request
					if ok, err = c.Next(0, &r); ok && !wire.OneWay(r.Body) {
						requests++
						s.Reply(r.Caller, wire.Response{})
					}
				}
			}
			if c.Close(); s.Usage() != (Usage{}) {
				t.Fatalf("leak: %+v", s.Usage())
			}
			return requests, err != nil
		}
		n, failed := run(1)
		if m, again := run(1 << 20); n != m || failed != again {
			t.Fatalf("bytewise: %d, %t; whole: %d, %t", n, failed, m, again)
		}
	})
}
