package extension

import (
	"iter"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

var (
	// ErrNotSent means that a request was not sent, so it has no effect.
	ErrNotSent = kafka.ErrNotSent
	// ErrNoResponse means that the connection closed or the setting patience_ms passed after a request
	// was sent. The request may have taken effect, or may still do so.
	ErrNoResponse = kafka.ErrNoResponse
)

// Client is a simulated Kafka client with connections of its own. The simulator passes it to the callbacks in
// [WorkloadFuncs]: Turn, which performs one operation, and Verify, which checks the result of the run. Its methods may
// be called only from the callback that received it. If the run ends while a method waits, the method does not return,
// but deferred functions run.
type Client struct {
	*Run
	// ID numbers the clients of a workload from 0. The client of Verify has the next number.
	ID int
	// Rand is the source of the current turn's random choices.
	Rand *rand.Rand

	conns *kafka.Cluster
	sent  *requestNames // the requests of the current turn, for its line in the plan; nil in Verify

	// A Turn or Verify runs as a coroutine, which the kernel's events resume. Only one side runs at a
	// time, so the run stays deterministic.
	resume  func()              // continues the coroutine; nil if there is none
	stop    func()              // unwinds it
	suspend func(struct{}) bool // returns to the caller of resume; nil unless the coroutine is running
}

// Send sends a request to any node and waits for the response. It does not retry, and does not treat an error
// code as an error. The error matches [ErrNotSent] or [ErrNoResponse]. With acks=0, both results are nil.
//
// The request is sent in the newest version that the node supports, or at most in its Version if that is
// not 0. Topics are given by name, and the client adds the ids that it knows.
func (c *Client) Send(req kmsg.Request) (kmsg.Response, error) {
	return c.exchange(req, func(done kafka.Callback) { c.conns.Send(req, done) })
}

// SendToNode is like Send for one node. It panics if the node does not exist.
func (c *Client) SendToNode(node int32, req kmsg.Request) (kmsg.Response, error) {
	index := c.machine(node).Index
	return c.exchange(req, func(done kafka.Callback) { c.conns.SendToNode(index, req, done) })
}

// SendToLeader is like Send for the leader of a partition. It looks the leader up again after an error or
// an error code.
func (c *Client) SendToLeader(topic string, partition int32, req kmsg.Request) (kmsg.Response, error) {
	p := history.Partition{Topic: topic, Index: partition}
	resp, err := c.exchange(req, func(done kafka.Callback) { c.conns.SendToLeader(p, nil, req, done) })
	if resp != nil && len(kafka.ErrorCodes(resp)) > 0 {
		c.conns.InvalidateLeader(p)
	}
	return resp, err
}

// SendToCoordinator is like SendToLeader for a coordinator. The arguments are those of FindCoordinator: keyType
// is 0 for a group and 1 for a transactional id.
func (c *Client) SendToCoordinator(keyType int8, key string, req kmsg.Request) (kmsg.Response, error) {
	coordinator := kafka.CoordinatorKey{Type: keyType, Name: key}
	resp, err := c.exchange(req, func(done kafka.Callback) { c.conns.SendToCoordinatorOf(coordinator, req, done) })
	if resp != nil && len(kafka.ErrorCodes(resp)) > 0 {
		c.conns.InvalidateCoordinatorOf(coordinator)
	}
	return resp, err
}

// Sleep lets simulated time pass.
func (c *Client) Sleep(d time.Duration) {
	c.await(func(wake func()) { c.cluster.Kernel.After(max(d, 0), timer(wake), 0, 0) })
}

// timer makes a function a kernel.Handler.
type timer func()

// Happen implements kernel.Handler.
func (f timer) Happen(kernel.EventType, uint64) { f() }

// exchange calls send, and suspends the coroutine until the response or an error arrives.
func (c *Client) exchange(req kmsg.Request, send func(kafka.Callback)) (resp kmsg.Response, err error) {
	defer req.SetVersion(req.GetVersion()) // sending overwrites it, and a retry may need another version
	if c.sent != nil {
		c.sent.names = append(c.sent.names, kmsg.NameForKey(req.Key()))
	}
	c.await(func(wake func()) {
		send(func(r kmsg.Response, e error) {
			resp, err = r, e
			wake()
		})
	})
	return resp, err
}

// runEnded is the panic that unwinds an abandoned coroutine.
type runEnded struct{}

// await calls start, and suspends the coroutine until a later event calls wake.
func (c *Client) await(start func(wake func())) {
	suspend := c.suspend
	if suspend == nil {
		panic("a Client was used outside its own Turn or Verify")
	}
	start(func() {
		if !c.idle() { // otherwise the coroutine was abandoned meanwhile
			c.resume()
		}
	})
	// While the coroutine waits, c.suspend is nil, so that a call from elsewhere panics above.
	c.suspend = nil
	resumed := suspend(struct{}{})
	c.suspend = suspend
	if !resumed {
		panic(runEnded{})
	}
}

// begin runs f as a coroutine until it first waits. done is called when f has returned.
func (c *Client) begin(f func(*Client), done func()) {
	next, stop := iter.Pull(func(suspend func(struct{}) bool) {
		c.suspend = suspend
		c.call(func() { f(c) })
		c.suspend = nil
	})
	c.stop = stop
	c.resume = func() {
		if _, waiting := next(); !waiting {
			c.resume = nil
			done()
		}
	}
	c.resume()
}

// idle reports whether no Turn or Verify is in progress.
func (c *Client) idle() bool { return c.resume == nil }

// abandon ends a coroutine that is waiting.
func (c *Client) abandon() {
	if !c.idle() {
		c.resume = nil
		c.stop()
	}
}
