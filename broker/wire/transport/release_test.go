package transport

import (
	"bytes"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The first produce of each connection waits for a follower. Later ones wait too, or are
// complete and wait for their turn.
func TestWaitingProducesDoNotBlockOtherConnections(t *testing.T) {
	const conns = 100
	cfg := DefaultConfig()
	cfg.RequestMemory = 1 << 20
	for _, size := range []int{10, 10_000, 50_000} {
		s, stream := NewServer(cfg), bytes.Repeat(request(0, size), cfg.InFlight)
		for id := range uint64(conns) {
			c := accept(t, s, id, Endpoint{})
			for got := feed(t, c, stream); len(got) > 0; got = feed(t, c, nil) {
				for _, r := range got {
					if r.Caller.Seq%2 == 1 {
						s.Reply(r.Caller, wire.Response{})
					} else if s.Release(r.Caller) == nil {
						t.Fatal("no frame to reuse")
					}
				}
			}
		}
		if used := s.Usage().MemoryBytes; used > cfg.RequestMemory/2 {
			t.Errorf("produces of %d bytes hold %d", size, used)
		}
		other := accept(t, s, conns, Endpoint{})
		for _, n := range []int{0, 10, 10_000, 400_000} {
			got := feed(t, other, request(0, n))
			if len(got) != 1 {
				t.Fatalf("a request of %d bytes waits behind produces of %d", n, size)
			}
			s.Reply(got[0].Caller, wire.Response{})
			other.Sent(other.Take(nil))
		}
	}
}

func TestProducesThatWaitForTheDiskDoNotBlockMetadata(t *testing.T) {
	cfg := DefaultConfig()
	cfg.RequestMemory = 256 << 10
	s := NewServer(cfg)
	send := func(id uint64, stream []byte) []broker.Request { return feed(t, accept(t, s, id, Endpoint{}), stream) }
	if len(send(1, bytes.Repeat(request(0, 10), 100))) == 100 || len(send(2, request(0, 0))) != 1 {
		t.Error("want some produces blocked and Metadata admitted")
	}
}
