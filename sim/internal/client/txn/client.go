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

	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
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

// Client runs one operation, such as a transaction, per turn.
type Client struct {
	*Workload
	*sequential.Client
	act   func()                // the operation of a turn
	reads *sequential.WaitGroup // those that overlap the operation; the turn waits for them

	lateRequests  int  // delayed copies of requests (see LatePercent), which may outlive their turn
	mayArriveLate bool // a request without a response may still arrive
}

func (w *Workload) newClient(name string, maxPause time.Duration) *Client {
	c := &Client{Workload: w, Client: sequential.New(w.Connect(), w.Turns(name), maxPause)}
	c.reads = c.NewWaitGroup()
	c.TakeTurns(func() {
		c.act()
		c.reads.Wait()
	})
	return c
}

// Retire stops the client. It leaves its transaction to time out.
func (c *Client) Retire() { c.Halt() }

// Idle reports whether no request is in flight.
func (c *Client) Idle() bool { return c.Client.Idle() && c.lateRequests == 0 }

// timer adapts a function to kernel.Handler.
type timer func()

// Happen implements kernel.Handler.
func (t timer) Happen(kernel.EventType, uint64) { t() }

func (c *Client) sleepUpTo(limit time.Duration) { c.Sleep(kernel.Between(c.Rand, 0, limit)) }

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

// A sendFunc sends a new copy of one message whenever it is called.
type sendFunc func(*kafka.Cluster, kafka.Callback)

func isRetriable(code int16) bool {
	switch code {
	case kafka.CodeNoResponse, kerr.ConcurrentTransactions.Code, kerr.OperationNotAttempted.Code:
		return true
	}
	return kclient.Retriable(kerr.ErrorForCode(code))
}

// maxAttempts is low, so that clients also give up requests that may yet succeed.
const maxAttempts = 6

// sendWithRetries sends a request up to attempts times, with a growing backoff, until its result is not retriable. It
// returns the last response, which may be nil, and its error code.
func (c *Client) sendWithRetries(send sendFunc, attempts int) (kmsg.Response, int16) {
	for ; ; attempts-- {
		resp, err := c.Await(func(done kafka.Callback) { send(c.Conns, done) })
		if err != nil && !errors.Is(err, kafka.ErrNotSent) {
			c.mayArriveLate = true
		}
		code := kafka.ErrorCode(resp)
		if attempts <= 1 || !isRetriable(code) {
			return resp, code
		}
		maxBackoff := 400 * time.Millisecond / time.Duration(attempts)
		if c.Eager && code == kerr.ConcurrentTransactions.Code {
			maxBackoff /= 4 // the previous transaction only has to write its markers
		}
		c.sleepUpTo(maxBackoff)
	}
}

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
			if isRetriable(kafka.ErrorCode(resp)) {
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
			if code := kafka.ErrorCode(resp); code == kafka.CodeNotCoordinator || code == kafka.CodeCoordinatorNotAvailable {
				conns.InvalidateCoordinatorOf(key)
			}
			callback(resp, err)
		})
	}
}
