// Package txn holds the transactional clients: writers of multi-partition transactions,
// consume-transform-produce processors, read_committed consumers and an administrator.
// They report to a transactions.Ledger, the checker of transactions, which knows what each partition has
// committed.
//
// Producers misbehave on purpose: they crash, stall and send late requests.
package txn

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// Group is the consumer group of the processors.
const Group = "processors"

// Workload is what the clients share.
type Workload struct {
	// Workload has the topics that expire or are compacted.
	keyed.Workload
	Ledger *transactions.Ledger
	// Processors read Inputs and write Outputs. Writers write to both.
	Inputs, Outputs []history.Partition
	// Recorded, unless it is nil, is the history of Inputs, to which the writers add their batches.
	Recorded *History
	// ScratchTopic is a topic that is deleted and created again while transactions include it.
	ScratchTopic kafka.NewTopic
	// Connect returns new connections, and Turns the turns of a client.
	Connect func() *kafka.Cluster
	Turns   func(name string) *schedule.Turns
	Count   func(event string)

	// TransactionTimeout is the producers' transaction.timeout.ms.
	TransactionTimeout time.Duration
	// LatePercent is the share of requests of which a delayed copy is sent on another connection.
	LatePercent int
	// Eager makes producers retry sooner, slow down less, and prefer partitions that have a leader.
	Eager bool
	// HasLeader reports whether a partition has a leader.
	HasLeader func(history.Partition) bool
	// BuildBatch builds a producer's batch.
	BuildBatch func(*record.Builder, record.Options, *rand.Rand) record.Batch
}

// Partitions lists the inputs and the outputs.
func (w *Workload) Partitions() []history.Partition { return slices.Concat(w.Inputs, w.Outputs) }

// Client runs one operation, such as a transaction, per turn. A turn starts when the run's schedule calls
// Happen, and ends when no request or timer of the operation is outstanding.
type Client struct {
	*Workload
	conns    *kafka.Cluster
	turns    *schedule.Turns
	rng      *rand.Rand // of the current turn
	act      func()     // starts the operation of a turn
	maxPause time.Duration

	outstanding   int  // requests and timers of the turn
	timers        int  // the timers among those
	lateRequests  int  // delayed copies of requests (see LatePercent), which may outlive their turn
	mayArriveLate bool // a request without a response may still arrive
	retired       bool
}

func (w *Workload) newClient(name string, maxPause time.Duration) *Client {
	c := &Client{Workload: w, conns: w.Connect(), turns: w.Turns(name), maxPause: maxPause}
	c.turns.Schedule(kernel.Between(c.turns.Random(), 0, maxPause), c, 0)
	return c
}

// Retire stops the client. It leaves its transaction to time out.
func (c *Client) Retire() { c.retired = true }

// Retired reports whether the client has stopped.
func (c *Client) Retired() bool { return c.retired }

// Idle reports whether no request is in flight.
func (c *Client) Idle() bool { return c.outstanding-c.timers+c.lateRequests == 0 }

// Happen starts a turn. The call of act counts as outstanding itself, so that resume ends the turn even if
// act sends nothing. It implements kernel.Handler.
func (c *Client) Happen(kernel.EventType, uint64) {
	if !c.retired {
		c.rng = c.turns.Begin()
		c.outstanding = 1
		c.resume(c.act)
	}
}

// resume is called when an outstanding request or timer has completed. It continues the operation with next,
// unless the client has retired, and schedules the next turn if nothing is outstanding any more.
func (c *Client) resume(next func()) {
	if !c.retired {
		next()
	}
	c.outstanding--
	if c.outstanding == 0 {
		c.turns.Schedule(kernel.Between(c.rng, 0, c.maxPause), c, 0)
	}
}

// timer adapts a function to kernel.Handler.
type timer func()

// Happen implements kernel.Handler.
func (t timer) Happen(kernel.EventType, uint64) { t() }

// sleep calls next after a random time.
func (c *Client) sleep(atMost time.Duration, next func()) {
	c.outstanding++
	c.timers++
	c.Kernel.After(kernel.Between(c.rng, 0, atMost), timer(func() {
		c.timers--
		c.resume(next)
	}), 0, 0)
}

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

// A sendFunc sends a new copy of one message whenever it is called.
type sendFunc func(*kafka.Cluster, kafka.Callback)

// noResponse is the error code of a request that got no response. Kafka's own codes start at -1.
const noResponse = -2

// errorCode returns the first error code in a response, 0 if it has none, or noResponse if resp is nil.
func errorCode(resp kmsg.Response) int16 {
	if resp == nil {
		return noResponse
	}
	if codes := kafka.ErrorCodes(resp); len(codes) > 0 {
		return codes[0]
	}
	return 0
}

func isRetriable(code int16) bool {
	switch code {
	case noResponse, kerr.ConcurrentTransactions.Code, kerr.OperationNotAttempted.Code:
		return true
	}
	return kerr.IsRetriable(kerr.ErrorForCode(code))
}

// maxAttempts is low, so that clients also give up requests that may yet succeed.
const maxAttempts = 6

// sendWithRetries sends a request up to attempts times, with a growing backoff, until its result is not retriable. done
// gets the last response, which may be nil, and its error code.
func (c *Client) sendWithRetries(send sendFunc, attempts int, done func(resp kmsg.Response, code int16)) {
	c.outstanding++
	send(c.conns, func(resp kmsg.Response, err error) {
		if err != nil && !errors.Is(err, kafka.ErrNotSent) {
			c.mayArriveLate = true
		}
		c.resume(func() {
			code := errorCode(resp)
			if attempts > 1 && isRetriable(code) {
				maxBackoff := 400 * time.Millisecond / time.Duration(attempts)
				if c.Eager && code == kerr.ConcurrentTransactions.Code {
					maxBackoff /= 4 // the previous transaction only has to write its markers
				}
				c.sleep(maxBackoff, func() { c.sendWithRetries(send, attempts-1, done) })
			} else {
				done(resp, code)
			}
		})
	})
}

func ignoreResponse(kmsg.Response, int16) {}

// message is a pointer to a request struct. toLeader and toCoordinator take the struct by value and send a
// new copy for each attempt, because a connection sets the version of the request that it sends.
type message[T any] interface {
	*T
	kmsg.Request
}

// toLeader returns a request that goes to the leader of p, and looks the leader up again after a
// retriable error.
func toLeader[T any, P message[T]](p history.Partition, req T) sendFunc {
	return func(conns *kafka.Cluster, callback kafka.Callback) {
		conns.SendToLeader(p, nil, P(new(req)), func(resp kmsg.Response, err error) {
			if isRetriable(errorCode(resp)) {
				conns.InvalidateLeader(p)
			}
			callback(resp, err)
		})
	}
}

// toCoordinator returns a request that goes to the coordinator of key, and looks it up again if it has
// moved.
func toCoordinator[T any, P message[T]](key kafka.CoordinatorKey, req T) sendFunc {
	return func(conns *kafka.Cluster, callback kafka.Callback) {
		conns.SendToCoordinatorOf(key, P(new(req)), func(resp kmsg.Response, err error) {
			if code := errorCode(resp); code == kafka.CodeNotCoordinator || code == kafka.CodeCoordinatorNotAvailable {
				conns.InvalidateCoordinatorOf(key)
			}
			callback(resp, err)
		})
	}
}
