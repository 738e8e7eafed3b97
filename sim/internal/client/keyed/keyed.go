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
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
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
	// MayChangeTimestampType lets the admin change message.timestamp.type.
	MayChangeTimestampType bool
	// MixedBatches enables MixBatches.
	MixedBatches bool
	Timeout      time.Duration // the TimeoutMillis of requests
}

func (w *Workload) drawTopic(rng *rand.Rand) Topic { return w.Topics[rng.IntN(len(w.Topics))] }

// Client makes one request per turn.
type Client struct {
	*Workload
	*sequential.Client
}

func (w *Workload) startClient(cluster *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration, act func(*Client)) *Client {
	c := &Client{w, sequential.New(cluster, turns, maxPause)}
	c.ScheduleTurn(maxPause / 2)
	c.TakeTurns(func() { act(c) })
	return c
}

// sendToLeader makes the turn's request to a partition's leader. It returns nil if there is no response.
func (c *Client) sendToLeader(description string, p history.Partition, req kmsg.Request) kmsg.Response {
	c.Describe(description + " " + p.String())
	resp, _ := c.SendToLeader(p, req)
	c.EndTurn()
	return resp
}
