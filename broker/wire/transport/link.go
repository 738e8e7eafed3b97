package transport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// minStableUptime is how long a connection must last to reset the backoff.
const minStableUptime = time.Second

// restartGrace replaces DialTimeout for an attempt during which the peer turns out to have restarted. A recent attempt
// has probably reached the new process.
const restartGrace = 100 * time.Millisecond

type linkState uint8

const (
	linkDown linkState = iota
	linkDialing
	linkHandshake
	linkUp
)

// Link is an outbound connection to a peer that is reopened when it fails. It carries two kinds of request. A
// call expects a response, and gets exactly one final broker.PeerReply. A one-way request gets none.
//
// A link starts in linkDown. When Expire tells the host to dial, it enters linkDialing. Connected moves it to
// linkHandshake, in which it sends the hello, the request that identifies this node. The response brings it
// to linkUp. The host writes whatever Take returns. After any error, and before it discards the link, the
// host closes the connection and calls Disconnect, which returns the link to linkDown until a backoff has
// passed.
type Link struct {
	cfg  LinkConfig
	self wire.PeerHello
	to   wire.Peer
	kind wire.Link
	rand *rand.Rand

	// These fields belong to the reader: the host's goroutine that reads responses and calls Expire and Disconnect.
	input
	current  pendingCall // whose response is being read
	response any         // once decoded

	// These fields are shared between goroutines, under the host's mutex. Only the reader changes state.
	state            linkState
	deadline         clock.Instant // when the backoff ends (linkDown) or the dial times out (linkDialing)
	dialedAt         clock.Instant
	upSince          clock.Instant
	backoff          time.Duration // delay after the next failed dial
	flapBackoff      time.Duration // delay if the next connection fails within minStableUptime
	helloDue         bool          // the handshake request has yet to be written
	onDemand         bool          // dial on the first Call and queue calls meanwhile; cleared by Disconnect
	queue            sendQueue
	calls            []pendingCall // awaiting a response, oldest first
	lastCorrelation  int32         // the last correlation id that was assigned
	duplicateAddress string        // see Duplicate

	// incarnation is the peer's process at the other end. stale is set once another, successor, has appeared.
	incarnation, successor metadata.IncarnationID
	stale                  bool
}

// pendingCall is a request that awaits its response.
type pendingCall struct {
	Request
	id       broker.CallID
	deadline clock.Instant
}

// NewLink returns a link that is not connected yet. A node has one link to each peer for each kind of
// traffic. The kinds that every cluster uses, which are numbered below wire.EagerLinkCount, dial at once. The others
// dial on the first Call. rng supplies the jitter of the backoff.
func NewLink(cfg LinkConfig, self wire.PeerHello, to wire.Peer, kind wire.Link, rng *rand.Rand) *Link {
	l := &Link{cfg: cfg, self: self, to: to, kind: kind, rand: rng}
	// The calls on the other links are independent, and one that is slow must not delay the rest.
	l.self.Unordered = kind != wire.LinkControl && kind != wire.LinkFetch
	if kind >= wire.EagerLinkCount {
		l.onDemand = true
		l.deadline = clock.Never
	}
	return l
}

// Up reports whether the handshake is complete.
func (l *Link) Up() bool { return l.state == linkUp }

// InFlight returns the number of requests that await a response.
func (l *Link) InFlight() int { return len(l.calls) }

// QueuedBytes returns roughly the size of the requests that Take would return.
func (l *Link) QueuedBytes() int { return l.queue.bytes }

// Duplicate returns the address of another process with this node's id, if the
// peer reported one in the last handshake.
func (l *Link) Duplicate() string { return l.duplicateAddress }

// PeerConnected reports the hello of an inbound connection. If it shows that the link's peer has restarted, the
// link reconnects without a backoff. A machine without power neither resets nor refuses connections, so calls and
// connection attempts would wait for their timeouts. Each process has this effect once, so that one with a duplicate
// node id cannot keep the link down.
func (l *Link) PeerConnected(hello *wire.PeerHello) {
	if hello.Node != l.to.ID || hello.Incarnation == l.incarnation || hello.Incarnation == l.successor {
		return
	}
	l.successor, l.backoff, l.flapBackoff = hello.Incarnation, 0, 0
	switch {
	case l.state != linkDown:
		l.stale = true
	case !l.onDemand:
		l.deadline = l.dialedAt
	}
}

// Call queues a request and returns nil. If the link is down or full, or the request cannot be encoded, it instead returns the failed
// broker.PeerReply, which the host passes to the node. One-way requests never fail: they wait for a
// connection and may be lost.
func (l *Link) Call(id broker.CallID, body kmsg.Request, now clock.Instant) (failed broker.Event) {
	r := Request{Body: body, correlation: l.lastCorrelation + 1, size: estimateSize(body)}
	if l.onDemand && l.state == linkDown {
		l.deadline = now // the next Expire dials
	}
	usable := l.Up() || l.onDemand
	if !wire.OneWay(body) {
		tooManyCalls := len(l.calls) >= l.cfg.MaxOpen
		// An empty queue takes a request of any size.
		queueFull := l.queue.bytes > 0 && l.queue.bytes+r.size > l.cfg.MaxQueued
		// Only requests without bulk data carry arbitrary strings, such as a group id from the HTTP proxy.
		if !usable || tooManyCalls || queueFull || r.size == baseBytes && !wire.Encodable(body) {
			return broker.PeerReply{From: l.to.ID, Call: id, Err: wire.ErrNotSent}
		}
		l.calls = append(l.calls, pendingCall{r, id, l.callDeadline(body, now)})
	}
	l.lastCorrelation++
	l.queue.push(r, l.cfg.MaxQueued)
	if !usable {
		l.queue.keepForReconnect() // bounds the one-way requests that wait while the link is down
	}
	return nil
}

// callDeadline returns when a call times out that begins to wait now.
func (l *Link) callDeadline(body kmsg.Request, now clock.Instant) clock.Instant {
	// The peer may hold a Fetch for MaxWaitMillis, so its timeout starts after that.
	if f, ok := body.(*kmsg.FetchRequest); ok {
		now = now.Add(time.Duration(max(f.MaxWaitMillis, 0)) * time.Millisecond)
	}
	return addSaturating(now, l.cfg.CallTimeout)
}

// Take returns the requests to write, reusing spare. During the handshake that is only the hello; queued
// requests wait until the link is up.
func (l *Link) Take(spare []Request) []Request {
	clear(spare)
	taken := spare[:0]
	switch {
	case l.helloDue:
		l.helloDue = false
		taken = append(taken, l.calls[0].Request)
	case l.Up():
		// Swap the queue's slice with the empty spare one.
		taken, l.queue = l.queue.requests, sendQueue{requests: taken}
	}
	return taken
}

// Deadline returns when to call Expire, or clock.Never.
func (l *Link) Deadline() clock.Instant {
	switch {
	case l.stale && l.Up():
		return l.upSince
	case l.stale:
		return l.dialedAt.Add(restartGrace)
	case l.state <= linkDialing:
		return l.deadline
	case len(l.calls) > 0:
		return l.calls[0].deadline
	}
	return clock.Never
}

// Expire reports whether the backoff has ended, so that the host is to dial now. It returns ErrTimeout if
// the dial, the handshake or the oldest call has timed out, and another error if the peer has restarted.
func (l *Link) Expire(now clock.Instant) (dial bool, err error) {
	switch {
	case now < l.Deadline():
		return false, nil
	case l.state == linkDown:
		l.state, l.dialedAt = linkDialing, now
		l.deadline = addSaturating(now, l.cfg.DialTimeout)
		return true, nil
	case l.stale:
		return false, errPeerRestarted
	case l.Up():
		return false, fmt.Errorf("%s request %w", kmsg.NameForKey(l.calls[0].Body.Key()), ErrTimeout)
	}
	return false, fmt.Errorf("connection attempt %w", ErrTimeout)
}

// Connected starts the handshake after a successful dial. The hello becomes the first call, with correlation
// id 0, ahead of any that were queued on demand.
func (l *Link) Connected(now clock.Instant) {
	l.state = linkHandshake
	l.helloDue = true
	l.calls = slices.Insert(l.calls, 0, pendingCall{Request: Request{Body: &l.self}, deadline: addSaturating(now, l.cfg.DialTimeout)})
}

// Disconnect fails the outstanding calls, schedules the next dial and returns
// the events for the node. reset means that the peer's machine refused or reset
// the connection, so that its process has probably ended.
func (l *Link) Disconnect(now clock.Instant, cause error, reset bool) (events []broker.Event) {
	// Calls are written only while the link is up, so in any other state they cannot have had an effect.
	err := wire.ErrNotSent
	switch l.state {
	case linkHandshake:
		l.calls = l.calls[1:] // the hello is not one of the node's calls
	case linkUp:
		err = wire.ErrPeerGone
		if now.Sub(l.upSince) >= minStableUptime {
			l.flapBackoff = 0
		}
		// flapBackoff is zero after a stable connection, so the link redials at once. It doubles while
		// connections keep failing early. It replaces the backoff of the dials that failed before this
		// connection, because the controller fences a broker that is slow to reconnect.
		l.backoff = l.flapBackoff
		l.flapBackoff = l.nextBackoff(l.flapBackoff)
	}
	for _, c := range l.calls {
		events = append(events, broker.PeerReply{From: l.to.ID, Call: c.id, Err: err})
	}
	// Report the reset of an established connection on any link, but a failed attempt only on the control
	// link: a dead peer refuses the dials of all links, and one report is enough.
	if reset && (l.Up() || l.kind == wire.LinkControl) {
		events = append(events, broker.PeerDown{Peer: l.to.ID})
	}

	l.state = linkDown
	l.scheduleDial(now, cause)

	l.input = input{}
	l.current, l.response = pendingCall{}, nil
	l.calls = nil
	l.helloDue, l.onDemand, l.stale = false, false, false
	l.queue.keepForReconnect()
	return events
}

// scheduleDial sets the time of the next dial after a failure, and raises the backoff for the one after it.
func (l *Link) scheduleDial(now clock.Instant, cause error) {
	delay := l.backoff
	l.backoff = l.nextBackoff(l.backoff)
	if errors.Is(cause, ErrHandshake) {
		delay = l.cfg.RefusedBackoff
	}
	// The jitter picks a time between half of the delay and all of it.
	jitter := time.Duration(l.rand.Int64N(int64(delay/2) + 1))
	l.deadline = addSaturating(now, delay/2+jitter)
}

func (l *Link) nextBackoff(backoff time.Duration) time.Duration {
	return min(max(2*backoff, l.cfg.MinBackoff), l.cfg.MaxBackoff)
}
