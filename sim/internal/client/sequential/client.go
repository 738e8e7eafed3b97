// Package sequential lets a simulated client be written as straight-line code, which blocks on requests and turns.
//
// The code runs in a thread, which is a coroutine. A thread continues within the event that it waits for, so checkers
// see the cluster as it is when a response arrives, and a panic on a malformed response is a violation. Routing
// and retries are those of kclient. Nothing is retried implicitly, so the client sees the outcome of every attempt.
package sequential

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Client has the connections, turns and threads of one client. Only its threads may call the methods that block.
type Client struct {
	Conns *kafka.Cluster
	// API is the client that pawl's commands use, on Conns.
	API kclient.Client
	// Rand is the random stream of the current turn.
	Rand *rand.Rand
	// MaxPause is the longest pause that EndTurn draws.
	MaxPause time.Duration
	// Unfinished, if set, reports whether a retired client needs further turns.
	Unfinished func() bool

	turns         *schedule.Turns
	turnScheduled bool
	awaitingTurn  *thread
	threads       []*thread // those that have not returned
	current       *thread   // nil unless one is running
	inFlight      int
	retired       bool
	halted        bool
}

// New returns a client without threads. Closing the schedule frees those that it has by then.
func New(conns *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *Client {
	c := &Client{Conns: conns, Rand: turns.Random(), MaxPause: maxPause, turns: turns}
	c.API = kclient.Client{Runtime: jittered{client: c}, Transport: transport{c}, Router: routes{c}, Cache: routes{c}}
	turns.OnClose(c.Halt)
	return c
}

// TakeTurns starts a thread that calls act in each turn until the client retires. Each turn follows a random pause,
// unless it has been scheduled already.
func (c *Client) TakeTurns(act func()) { c.TakeTurnsUntil(c.finished, act) }

// TakeTurnsUntil is like TakeTurns, but also ends if done holds when a turn is due.
func (c *Client) TakeTurnsUntil(done func() bool, act func()) {
	c.Go(func() {
		for c.AwaitTurn(); !done(); c.AwaitTurn() {
			c.BeginTurn()
			act()
		}
	})
}

// ScheduleTurn schedules the next turn. The thread must not block again before AwaitTurn.
func (c *Client) ScheduleTurn(pause time.Duration) {
	c.turnScheduled = true
	c.turns.Schedule(pause, c, 0)
}

// EndTurn is ScheduleTurn with a random pause.
func (c *Client) EndTurn() { c.ScheduleTurn(kernel.Between(c.Rand, 0, c.MaxPause)) }

// AwaitTurn blocks until the next turn is due. It calls EndTurn if none is scheduled. If the client has retired, it
// ends the thread instead.
func (c *Client) AwaitTurn() {
	if !c.turnScheduled {
		c.EndTurn()
	}
	if c.finished() {
		c.Exit()
	}
	c.awaitingTurn = c.current
	c.current.block()
}

// HandleEvent ends AwaitTurn. It implements kernel.Handler.
func (c *Client) HandleEvent(kernel.EventType, uint64) {
	t := c.awaitingTurn
	c.awaitingTurn, c.turnScheduled = nil, false
	if t != nil {
		t.resume()
	}
}

// BeginTurn takes the turn that is due.
func (c *Client) BeginTurn() { c.Rand = c.turns.Begin() }

// Describe notes in the run's plan what the client does in its turn. It must be called before the turn blocks.
func (c *Client) Describe(what string) { c.turns.Describe(what) }

// Retire lets the client finish its turn, and begin no other.
func (c *Client) Retire() {
	c.retired = true
	if c.awaitingTurn != nil && c.finished() {
		c.awaitingTurn.stop()
	}
}

func (c *Client) finished() bool { return c.retired && (c.Unfinished == nil || !c.Unfinished()) }

// Halt retires the client in mid-turn: no blocking call returns any more.
func (c *Client) Halt() {
	c.retired, c.halted = true, true
	for _, t := range slices.Clone(c.threads) {
		if t.blocked { // the others end when they next block
			t.stop()
		}
	}
}

// Retired reports whether Retire or Halt was called.
func (c *Client) Retired() bool { return c.retired }

// Idle reports whether no request is in flight, and no thread waits for anything but a turn.
func (c *Client) Idle() bool {
	return c.inFlight == 0 && !slices.ContainsFunc(c.threads, func(t *thread) bool { return t != c.awaitingTurn })
}

// Running reports whether one of the client's threads is running.
func (c *Client) Running() bool { return c.current != nil }

// Sleep blocks for a duration.
func (c *Client) Sleep(d time.Duration) {
	c.turns.Kernel().After(d, c.current, 0, 0)
	c.current.block()
}

// await blocks until the request that send starts has completed. The results are those of a kafka.Callback.
func (c *Client) await(send func(kafka.Callback)) (resp kmsg.Response, err error) {
	t := c.current
	c.inFlight++
	send(func(r kmsg.Response, e error) {
		resp, err = r, e
		c.inFlight--
		t.resume()
	})
	t.block()
	return resp, err
}
