package transport

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

func heartbeat() kmsg.Request { return &kmsg.BrokerHeartbeatRequest{Version: 1, BrokerID: 2} }

func newLink(kind wire.Link) *Link {
	return NewLink(DefaultLinkConfig(), node2, wire.Peer{ID: 1}, kind, rand.New(rand.NewPCG(1, 1)))
}

// connect takes l through a handshake with a Conn.
func connect(t *testing.T, l *Link) *Link {
	t.Helper()
	if dial, _ := l.Expire(0); !dial {
		t.Fatal("not due to dial")
	}
	l.Connected(0)
	c := accept(t, NewServer(DefaultConfig()), 1, Endpoint{Self: &node1})
	feed(t, c, l.Take(nil)[0].AppendTo(nil))
	var f wire.Frame
	wantErr(t, c.Take(nil)[0].AppendTo(&f), nil)
	l.Feed(f.Bytes)
	if _, _, err := l.Next(0); err != nil || !l.Up() {
		t.Fatalf("handshake: %v", err)
	}
	return l
}

func TestLinkOnDemand(t *testing.T) {
	for _, reachable := range []bool{true, false} {
		l := newLink(wire.EagerLinkCount)
		if l.Deadline() != clock.Never || l.Call(7, heartbeat(), 0) != nil {
			t.Fatal("an unused link dials, or rejects its first call")
		}
		want := broker.PeerReply{From: 1, Call: 7, Err: wire.ErrPeerGone}
		if !reachable {
			l.Connected(0)
			want.Err = wire.ErrNotSent
		} else if len(connect(t, l).Take(nil)) != 1 {
			t.Fatal("the first call is not sent")
		}
		if got := l.Disconnect(0, ErrTimeout, false); !slices.Equal(got, []broker.Event{want}) {
			t.Errorf("got %v, want %v", got, want)
		}
		wantErr(t, l.Call(8, heartbeat(), 0).(broker.PeerReply).Err, wire.ErrNotSent)
	}
}

func TestLinkQueueIsBounded(t *testing.T) {
	l := connect(t, newLink(wire.LinkControl))
	l.Call(1, heartbeat(), 0)
	large := &wire.QuorumMessages{Messages: [][]byte{make([]byte, 1<<20)}}
	for range 200 {
		l.Call(0, large, 0)
	}
	if queued := l.Take(nil); len(queued) != l.cfg.MaxQueued>>20 || queued[0].oneWay() {
		t.Errorf("%d requests queued, the first a %T", len(queued), queued[0].Body)
	}
}

func TestLinkTimeoutAndBackoff(t *testing.T) {
	l := connect(t, newLink(wire.LinkFetch))
	l.Call(1, &kmsg.FetchRequest{MaxWaitMillis: 1000}, 0)
	now := clock.Instant(l.cfg.CallTimeout + time.Second)
	_, err := l.Expire(now - 1)
	wantErr(t, err, nil)
	_, err = l.Expire(now)
	wantErr(t, err, ErrTimeout)
	for _, millis := range []time.Duration{0, 20, 40, 80, 160, 320, 500, 500} {
		l.Disconnect(now, err, false)
		if got, most := l.Deadline().Sub(now), millis*time.Millisecond; got < most/2 || got > most {
			t.Errorf("backoff %v, want %v to %v", got, most/2, most)
		}
	}
}

func TestLinkForgetsFailedDialsOnceConnected(t *testing.T) {
	l := newLink(wire.LinkControl)
	for range 10 {
		l.Disconnect(0, ErrClosed, true)
	}
	for _, millis := range []time.Duration{0, 20, 40, 80} { // connections that do not last still back off
		l.deadline = 0
		connect(t, l).Disconnect(0, ErrClosed, true)
		if got, most := l.Deadline().Sub(0), millis*time.Millisecond; got < most/2 || got > most {
			t.Errorf("backoff %v, want %v to %v", got, most/2, most)
		}
	}
}

// Every call gets exactly one reply, whatever the peer sends.
func FuzzLink(f *testing.F) {
	var valid wire.Frame
	if err := valid.Append(1, heartbeat().ResponseKind()); err != nil {
		f.Fatal(err)
	}
	f.Add(valid.Bytes)
	f.Add([]byte{0, 0, 0, 4, 0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, stream []byte) {
		l := connect(t, newLink(wire.LinkControl))
		l.cfg.MaxResponse = 1 << 16
		l.Call(1, heartbeat(), 0)
		l.Call(2, heartbeat(), 0)
		l.Feed(stream)
		var events []broker.Event
		for ev, _, _ := l.Next(0); ev != nil; ev, _, _ = l.Next(0) {
			events = append(events, ev)
		}
		events = append(events, l.Disconnect(0, ErrClosed, false)...)
		if len(events) != 2 || events[0].(broker.PeerReply).Call != 1 || events[1].(broker.PeerReply).Call != 2 {
			t.Fatalf("replies: %v", events)
		}
	})
}
