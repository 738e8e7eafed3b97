// Package owed checks the liveness of a healed cluster. It calls each API and
// requires that the request completes in bounded time, that its effect is
// visible afterwards, and that the describe APIs are accurate.
package owed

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

// Customer asks for one thing after another, about a topic and a group that nobody else
// knows of.
type Customer struct {
	Kernel  *kernel.Kernel
	Cluster *client.Cluster
	// Wait lets time pass until something is so, and reports whether it came to that before
	// a limit.
	Wait    func(limit time.Duration, done func() bool) bool
	Violate func(check, format string, args ...any)
	Watch   client.Watcher
	Topic   client.NewTopic   // what its topic is like, and is called
	Nodes   []metadata.NodeID // those that are there
	Wall    record.Timestamp  // of its first record
	Limit   time.Duration     // that anything may take while a node is away

	stopped bool // something was not done, or there is no point in going on
	pausing bool
	placed  [][]int32       // replicas of the topic, by partition
	ends    []record.Offset // of its partitions
	epochs  []int32         // of their leaders, as last seen
	id      record.Producer // that it is
}

// Happen is for the kernel: a pause is over.
func (c *Customer) Happen(kernel.What, uint64) { c.pausing = false }

// pause is how long it is before something is asked for again.
const pause = 20 * time.Millisecond

// Patience is how long a customer waits for an answer. Requests have less time than that, so that
// there is one in any case.
const Patience = 2 * time.Second

// promptly is how long anything may take while all nodes are there.
const promptly = 5 * time.Second

// whole says whether all nodes are there.
func (c *Customer) whole() bool { return len(c.Nodes) == c.Cluster.Nodes() }

func (c *Customer) limit() time.Duration {
	if c.whole() {
		return promptly
	}
	return c.Limit
}

// errNotYet is for what is right, and not to be seen yet.
var errNotYet = errors.New("condition not met")

// way is how a request gets to who can answer it.
type way func(kmsg.Request, client.Answer)

func (c *Customer) group() string { return c.Topic.Name }

func (c *Customer) part(i int) history.Partition {
	return history.Partition{Topic: c.Topic.Name, Index: int32(i)}
}

func (c *Customer) anybody(req kmsg.Request, a client.Answer) { c.Cluster.Ask(req, a) }

func (c *Customer) coordinator(req kmsg.Request, a client.Answer) {
	c.Cluster.AskCoordinator(c.group(), req, a)
}

func (c *Customer) leader(p history.Partition) way {
	return func(req kmsg.Request, a client.Answer) { c.Cluster.AskLeader(p, nil, req, a) }
}

func (c *Customer) node(n metadata.NodeID) way {
	return func(req kmsg.Request, a client.Answer) { c.Cluster.AskNode(int(n)-1, req, a) }
}

// want asks until judge finds nothing wrong with the answer. What may pass is borne until
// the limit, and nothing else at all: nor, while all nodes are there, that there is no answer.
func want[R kmsg.Response](c *Customer, what string, to way, req kmsg.Request, judge func(R) error) {
	var err error
	asking, done := false, c.stopped
	if c.Wait(c.limit(), func() bool {
		if asking || done || c.pausing {
			return done
		}
		asking = true
		asked := c.Kernel.Now()
		to(req, func(resp kmsg.Response, failed error) {
			if err = failed; err == nil {
				err = judge(resp.(R))
			}
			ignored := errors.Is(err, client.ErrNoAnswer) && c.whole() && c.Kernel.Now().Sub(asked) >= Patience
			if asking, done = false, err == nil || ignored || !passes(err); !done {
				c.forget()
				c.pausing = true
				c.Kernel.After(pause, c, 0, 0)
			}
		})
		return false
	}) && err == nil {
		return
	}
	c.stopped = true
	c.Violate("requests succeed on a healthy cluster", "%s: %v", what, cmp.Or(err, client.ErrNoAnswer))
}

// forget finds out anew who leads what.
func (c *Customer) forget() {
	for i := range c.placed {
		c.Cluster.Moved(c.part(i))
	}
	c.Cluster.Moved(offsets)
	c.Cluster.Uncoordinated(c.group())
}

// passes says whether an error may not come again.
func passes(err error) bool {
	return errors.Is(err, errNotYet) || errors.Is(err, client.ErrNoAnswer) || errors.Is(err, client.ErrNotSent) || kerr.IsRetriable(err)
}

// code is the error of an answer, unless it is one of those that say that it was done before.
func code(got int16, done ...*kerr.Error) error {
	for _, e := range done {
		if got == e.Code {
			return nil
		}
	}
	return kerr.ErrorForCode(got)
}

// notYet is errNotYet with what there is and what there is to be.
func notYet(got, want any) error { return fmt.Errorf("%w: %v, want %v", errNotYet, got, want) }
