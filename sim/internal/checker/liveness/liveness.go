// Package liveness is the simulator's liveness checker: a probe client that calls each Kafka
// API on a healed cluster. It requires that valid requests complete in bounded time and
// take effect on every node, that invalid ones get the right error, and that the describe
// APIs are accurate.
//
// The probe client is Customer. It has a topic and a consumer group of its own, and tracks their expected
// state, such as each partition's replicas (assignment) and end offset (ends). Nearly every check is a
// call of eventually, which repeats a request until a callback accepts the response. The callback returns
// nil to accept it, notYet or a retriable Kafka error to try again, and any other error to report a
// violation at once. errorFor converts an error code, and treats the errors that are passed with it as
// success.
package liveness

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// Customer is the probe client. It sends one request at a time, about a topic and a
// consumer group that no other client uses, so it can predict every response. Its methods
// run the simulation until their check passes or times out. After the first failure they
// send no more checked requests.
type Customer struct {
	Kernel  *kernel.Kernel
	Cluster *client.Cluster
	// Wait runs the simulation until done returns true or the limit has passed, and reports
	// whether done returned true.
	Wait    func(limit time.Duration, done func() bool) bool
	Violate func(check, format string, args ...any)
	Watch   client.Watcher
	Topic   client.NewTopic   // name and settings of the probe's topic; the group has the same name
	Nodes   []metadata.NodeID // the nodes that are running
	Wall    record.Timestamp  // timestamp of offset 0; each later offset adds 1 ms
	Limit   time.Duration     // deadline of each check while a node is down
	// MayRoll says that the nodes may roll a segment without an append, as when space is low.
	MayRoll bool

	stopped    bool // a check has failed
	backingOff bool
	assignment [][]int32       // expected replicas, by partition; the first is the leader
	ends       []record.Offset // expected end offsets, by partition
	epochs     []int32         // leader epochs at the last SeePlaced, by partition
	producer   record.Producer // the probe's producer id and epoch
}

// Happen is the kernel's timer callback. It ends the retry backoff.
func (c *Customer) Happen(kernel.What, uint64) { c.backingOff = false }

// retryBackoff is the delay between two attempts of a request.
const retryBackoff = 20 * time.Millisecond

// Patience is the probe's client-side request timeout. The timeouts inside its requests are
// shorter, so a healthy broker always responds before it.
const Patience = 2 * time.Second

// healthyLimit is the deadline of each check while all nodes are running.
const healthyLimit = 5 * time.Second

func (c *Customer) allNodesUp() bool { return len(c.Nodes) == c.Cluster.Nodes() }

func (c *Customer) limit() time.Duration {
	if c.allNodesUp() {
		return healthyLimit
	}
	return c.Limit
}

// errNotYet marks a valid response that does not show the expected state yet. It is
// retriable.
var errNotYet = errors.New("condition not met")

// route sends a request to a broker that can serve it.
type route func(kmsg.Request, client.Answer)

func (c *Customer) group() string { return c.Topic.Name }

func (c *Customer) partition(i int) history.Partition {
	return history.Partition{Topic: c.Topic.Name, Index: int32(i)}
}

func (c *Customer) anyBroker(req kmsg.Request, a client.Answer) { c.Cluster.Ask(req, a) }

func (c *Customer) coordinator(req kmsg.Request, a client.Answer) {
	c.Cluster.AskCoordinator(c.group(), req, a)
}

func (c *Customer) leader(p history.Partition) route {
	return func(req kmsg.Request, a client.Answer) { c.Cluster.AskLeader(p, nil, req, a) }
}

func (c *Customer) node(n metadata.NodeID) route {
	return func(req kmsg.Request, a client.Answer) { c.Cluster.AskNode(int(n)-1, req, a) }
}

// eventually sends req until check accepts the response. It retries retriable errors until
// the deadline. It reports a violation at the deadline, on any other error, or if a request
// gets no response within Patience although all nodes are running.
func eventually[R kmsg.Response](c *Customer, what string, to route, req kmsg.Request, check func(R) error) {
	var err error
	inFlight, done := false, c.stopped
	// Wait calls this function after every simulator event. It sends the next attempt whenever none is in
	// flight and the backoff has ended.
	if c.Wait(c.limit(), func() bool {
		if inFlight || done || c.backingOff {
			return done
		}
		inFlight = true
		sentAt := c.Kernel.Now()
		to(req, func(resp kmsg.Response, failed error) {
			if err = failed; err == nil {
				err = check(resp.(R))
			}
			timedOut := errors.Is(err, client.ErrNoAnswer) && c.allNodesUp() && c.Kernel.Now().Sub(sentAt) >= Patience
			// The check ends on success, on a timeout, and on an error that is not retriable.
			if inFlight, done = false, err == nil || timedOut || !retriable(err); !done {
				c.invalidateLeaders()
				c.backingOff = true
				c.Kernel.After(retryBackoff, c, 0, 0)
			}
		})
		return false
	}) && err == nil {
		return
	}
	c.stopped = true
	c.Violate("requests succeed on a healthy cluster", "%s: %v", what, cmp.Or(err, client.ErrNoAnswer))
}

// invalidateLeaders drops the client's cached partition leaders and group coordinator.
func (c *Customer) invalidateLeaders() {
	for i := range c.assignment {
		c.Cluster.Moved(c.partition(i))
	}
	c.Cluster.Moved(offsetsPartition)
	c.Cluster.Uncoordinated(c.group())
}

func retriable(err error) bool {
	return errors.Is(err, errNotYet) || errors.Is(err, client.ErrNoAnswer) || errors.Is(err, client.ErrNotSent) || kerr.IsRetriable(err)
}

// errorFor converts an error code to an error. Tolerated codes count as success: a retry
// gets them if an earlier attempt took effect.
func errorFor(got int16, tolerated ...*kerr.Error) error {
	for _, e := range tolerated {
		if got == e.Code {
			return nil
		}
	}
	return kerr.ErrorForCode(got)
}

// notYet wraps errNotYet with the actual and the expected value.
func notYet(got, want any) error { return fmt.Errorf("%w: %v, want %v", errNotYet, got, want) }
