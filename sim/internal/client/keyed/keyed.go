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
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// Workload is what the clients share. Every topic has one partition.
type Workload struct {
	Kernel  *kernel.Kernel
	Watcher kafka.Watcher
	// OnTimestampLookup receives the result of a timestamp lookup that was sent when clients
	// knew of the offsets below knownEnd.
	OnTimestampLookup func(p history.Partition, target record.Timestamp, knownEnd record.Offset, result cleanup.LookupResult)
	// OnSkippedOffsets receives the offsets between a fetch offset and the first batch returned.
	OnSkippedOffsets func(p history.Partition, from, to record.Offset)
	WallClock        func() record.Timestamp
	Boundary         boundary.Generator

	Topics      []Topic
	Keys        int  // distinct keys of a topic
	Replication int  // replicas of a partition
	MayReassign bool // the administrator may reassign partitions
	// MayRecompress lets the admin change compression.type.
	MayRecompress bool
	Timeout       time.Duration // the TimeoutMillis of requests
}

func (w *Workload) drawTopic(rng *rand.Rand) Topic { return w.Topics[rng.IntN(len(w.Topics))] }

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

func (w *Workload) startClient(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, act func(*Client)) *Client {
	c := &Client{Workload: w, cluster: cluster, turns: turns, maxPause: maxPause, act: act}
	turns.Schedule(maxPause/2, c, 0)
	return c
}

// Retire makes the client send nothing more.
func (c *Client) Retire() { c.retired = true }

// Idle reports whether no request is in flight.
func (c *Client) Idle() bool { return !c.busy }

// Happen implements kernel.Handler. The simulation kernel calls it when the client's next turn is due.
func (c *Client) Happen(kernel.EventType, uint64) {
	if !c.retired {
		c.rng = c.turns.Begin()
		c.busy = true
		c.act(c)
	}
}

func (c *Client) endTurn() {
	c.busy = false
	c.turns.Schedule(kernel.Between(c.rng, 0, c.maxPause), c, 0)
}

// send sends a request to any node. It calls handle if a response arrives.
func (c *Client) send(description string, req kmsg.Request, handle func(kmsg.Response)) {
	c.turns.Describe(description)
	c.cluster.Send(req, func(resp kmsg.Response, err error) {
		c.endTurn()
		if err == nil {
			handle(resp)
		}
	})
}

// sendToLeader is send for a request to a partition's leader.
func (c *Client) sendToLeader(description string, p history.Partition, req kmsg.Request, handle func(kmsg.Response)) {
	c.turns.Describe(description + " " + p.String())
	c.cluster.SendToLeader(p, nil, req, func(resp kmsg.Response, err error) {
		c.endTurn()
		if err != nil {
			return
		}
		if len(kafka.ErrorCodes(resp)) > 0 {
			c.cluster.InvalidateLeader(p)
		}
		handle(resp)
	})
}

// ignoreResponse handles the response to a request whose effect is observed on the nodes.
func ignoreResponse(kmsg.Response) {}
