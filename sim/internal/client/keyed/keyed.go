// Package keyed is the retention and compaction workload: producers of keyed
// records and tombstones, consumers, and an administrator who changes the topics'
// settings. The clients report what they see to the checkers.
package keyed

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// Workload is what the clients share. Every topic has one partition.
type Workload struct {
	Kernel  *kernel.Kernel
	Watcher kafka.Watcher
	// Found receives the result of a timestamp lookup that was sent when clients
	// knew of the offsets below known.
	Found func(p history.Partition, target record.Timestamp, known record.Offset, f cleanup.Found)
	// Skipped receives the offsets between a fetch offset and the first batch returned.
	Skipped func(p history.Partition, from, to record.Offset)
	Wall    func() record.Timestamp

	Topics      []Topic
	Keys        int  // distinct keys of a topic
	Replication int  // replicas of a partition
	Reassign    bool // the administrator may reassign partitions
	// Recompress lets the admin change compression.type.
	Recompress bool
	Timeout    time.Duration
}

func (w *Workload) pick(rng *rand.Rand) Topic { return w.Topics[rng.IntN(len(w.Topics))] }

// Client sends one request per turn, and waits for its response. A turn is a time at which the
// run's schedule lets it act.
type Client struct {
	*Workload
	cluster  *kafka.Cluster
	turns    *schedule.Turns
	maxPause time.Duration
	act      func(*Client) // sends the request of a turn
	rng      *rand.Rand    // of the current turn
	busy     bool
	retired  bool
}

func (w *Workload) start(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, act func(*Client)) *Client {
	c := &Client{Workload: w, cluster: cluster, turns: turns, maxPause: maxPause, act: act}
	turns.Schedule(maxPause/2, c, 0)
	return c
}

// Retire makes the client send nothing more.
func (c *Client) Retire() { c.retired = true }

// Idle reports whether no request is in flight.
func (c *Client) Idle() bool { return !c.busy }

// Happen implements kernel.Handler.
func (c *Client) Happen(kernel.What, uint64) {
	if !c.retired {
		c.rng, c.busy = c.turns.Begin(), true
		c.act(c)
	}
}

func (c *Client) endTurn() {
	c.busy = false
	c.turns.Schedule(kernel.Between(c.rng, 0, c.maxPause), c, 0)
}

// ask sends a request to any node. It calls handle if a response arrives.
func (c *Client) ask(what string, req kmsg.Request, handle func(kmsg.Response)) {
	c.turns.Describe(what)
	c.cluster.Ask(req, func(resp kmsg.Response, err error) {
		if c.endTurn(); err == nil {
			handle(resp)
		}
	})
}

// askLeader is ask for a request to a partition's leader.
func (c *Client) askLeader(what string, p history.Partition, req kmsg.Request, handle func(kmsg.Response)) {
	c.turns.Describe(what + " " + p.String())
	c.cluster.AskLeader(p, nil, req, func(resp kmsg.Response, err error) {
		if c.endTurn(); err != nil {
			return
		}
		if len(kafka.Errors(resp)) > 0 {
			c.cluster.Moved(p)
		}
		handle(resp)
	})
}

// ignore handles the response to a request whose effect is observed on the nodes.
func ignore(kmsg.Response) {}
