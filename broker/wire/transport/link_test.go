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
	connectTo(t, l, NewServer(DefaultConfig()))
	return l
}

func connectTo(t *testing.T, l *Link, s *Server) *Conn {
	t.Helper()
	if dial, _ := l.Expire(0); !dial {
		t.Fatal("not due to dial")
	}
	l.Connected(0)
	c := accept(t, s, 1, Endpoint{Self: &node1})
	feed(t, c, l.Take(nil)[0].AppendTo(nil))
	var f wire.Frame
	wantErr(t, c.Take(nil)[0].AppendTo(&f), nil)
	l.Feed(f.Bytes)
	if _, _, err := l.Next(0); err != nil || !l.Up() {
		t.Fatalf("handshake: %v", err)
	}
	return c
}

func TestSlowCallDelaysNoOther(t *testing.T) {
	for _, olderSender := range []bool{false, true} {
		l, s := newLink(wire.LinkForward), NewServer(DefaultConfig())
		want := []broker.CallID{1, 2, 0}
		if olderSender {
			l.self.Unordered, want = false, []broker.CallID{0, 1, 2}
		}
		c := connectTo(t, l, s)
		var requests []broker.Request
		for id := range broker.CallID(3) {
			l.Call(id, heartbeat(), 0)
			requests = append(requests, feed(t, c, l.Take(nil)[0].AppendTo(nil))...)
		}
		var got []broker.CallID
		for _, i := range []int{1, 2, 0} {
			s.Reply(requests[i].Caller, wire.Response{Body: heartbeat().ResponseKind()})
			for _, response := range c.Take(nil) {
				var f wire.Frame
				wantErr(t, response.AppendTo(&f), nil)
				l.Feed(f.Bytes)
				reply, _, err := l.Next(0)
				wantErr(t, err, nil)
				got = append(got, reply.(broker.PeerReply).Call)
			}
		}
		if !slices.Equal(got, want) || l.InFlight() > 0 {
			t.Errorf("calls completed in the order %v, want %v", got, want)
		}
	}
}

func TestCallsFailOnceThePeerHasRestarted(t *testing.T) {
	restarted := node1
	restarted.Incarnation[15]++
	for kind := range wire.Link(wire.LinkCount) {
		l := newLink(kind)
		l.deadline = 0
		connect(t, l).Call(7, heartbeat(), 0)
		receive := func(hello wire.PeerHello) error {
			c := accept(t, NewServer(DefaultConfig()), 1, Endpoint{Self: &node2, PeerConnected: l.PeerConnected})
			feed(t, c, Request{Body: &hello}.AppendTo(nil))
			_, err := l.Expire(0)
			return err
		}
		wantErr(t, receive(node1), nil)
		wantErr(t, receive(restarted), errPeerRestarted)
		want := []broker.Event{broker.PeerReply{From: 1, Call: 7, Err: wire.ErrPeerGone}}
		if got := l.Disconnect(0, errPeerRestarted, false); !slices.Equal(got, want) {
			t.Errorf("%s link: got %v, want %v", kind, got, want)
		}
		connect(t, l) // the first process is still there, so the other has a duplicate id
		wantErr(t, receive(restarted), nil)
	}
}

func TestLinkRedialsOnceThePeerHasRestarted(t *testing.T) {
	restarted := node1
	restarted.Incarnation[15]++
	for state := range linkUp {
		l, now := newLink(wire.LinkControl), clock.Instant(time.Second)
		for range 10 {
			l.Disconnect(now, ErrTimeout, false)
		}
		if state >= linkDialing {
			now = l.Deadline()
			l.Expire(now)
		}
		if state == linkHandshake {
			l.Connected(now)
		}
		l.PeerConnected(&restarted)
		if state != linkDown {
			_, err := l.Expire(now)
			wantErr(t, err, nil)
			now = now.Add(restartGrace)
			_, err = l.Expire(now)
			wantErr(t, err, errPeerRestarted)
			l.Disconnect(now, err, false)
		}
		if dial, _ := l.Expire(now); !dial {
			t.Errorf("state %d: the link waits for %v", state, l.Deadline().Sub(now))
		}
	}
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

func TestPartialResponsesKeepTheOrderAndTheirCall(t *testing.T) {
	l, s := newLink(wire.LinkFetch), NewServer(DefaultConfig())
	c := connectTo(t, l, s)
	var requests []broker.Request
	for id := range broker.CallID(2) {
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version, fetch.ReplicaState.ID = 17, int32(l.self.Node)
		l.Call(id, fetch, 0)
		requests = append(requests, feed(t, c, l.Take(nil)[0].AppendTo(nil))...)
	}
	for i, request := range []int{1, 0, 0, 1} {
		resp := &wire.FetchResponse{Version: 17, SessionID: int32(i), Partial: i != 2}
		s.Reply(requests[request].Caller, wire.Response{Body: resp})
	}
	var got []int32
	var now clock.Instant
	for _, response := range c.Take(nil) {
		now = now.Add(l.cfg.CallTimeout - 1) // a slow link does not time out while responses arrive
		_, err := l.Expire(now)
		wantErr(t, err, nil)
		var f wire.Frame
		wantErr(t, response.AppendTo(&f), nil)
		l.Feed(f.Bytes)
		reply, _, err := l.Next(now)
		wantErr(t, err, nil)
		got = append(got, reply.(broker.PeerReply).Response.(*wire.Fetched).SessionID)
	}
	if want := []int32{1, 2, 0, 3}; !slices.Equal(got, want) {
		t.Errorf("responses %v, want %v", got, want)
	}
	if l.InFlight() != 1 {
		t.Errorf("%d calls are open, want the second", l.InFlight())
	}
}

func TestLinkRejectsRequestThatCannotBeEncoded(t *testing.T) {
	l := connect(t, newLink(wire.LinkControl))
	failed, _ := l.Call(1, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: string(make([]byte, 1<<15))}, 0).(broker.PeerReply)
	wantErr(t, failed.Err, wire.ErrNotSent)
	if sent := l.Take(nil); len(sent) > 0 {
		t.Errorf("%d requests are sent", len(sent))
	}
}
