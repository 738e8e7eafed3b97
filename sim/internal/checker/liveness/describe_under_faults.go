package liveness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// DescribeProbe sends describe requests to random nodes while faults are active. A response may
// be stale and a request may fail, but every response must be consistent in itself.
type DescribeProbe struct {
	Kernel  *kernel.Kernel
	Cluster *kafka.Cluster
	// Every is the longest pause between two requests.
	Every time.Duration
	// Topic is the topic to name in DescribeProducers.
	Topic string
	// Broken is called with a description of each violation.
	Broken func(problem string)

	ticks    uint64 // timer callbacks so far; keys the random stream
	retired  bool
	inFlight bool
}

// Start starts the periodic requests.
func (p *DescribeProbe) Start() { p.HandleEvent(0, 0) }

// Retire stops the periodic requests.
func (p *DescribeProbe) Retire() { p.retired = true }

// Idle reports whether no request is in flight.
func (p *DescribeProbe) Idle() bool { return !p.inFlight }

// HandleEvent is the kernel's timer callback. It sends a request unless one is in flight, and
// sets the next timer.
func (p *DescribeProbe) HandleEvent(kernel.EventType, uint64) {
	if p.retired {
		return
	}
	rng := p.Kernel.Stream("inquirer", p.ticks)
	p.ticks++
	// The first call comes from Start, and only sets the timer.
	if p.ticks > 1 && !p.inFlight {
		p.sendRandomRequest(rng)
	}
	p.Kernel.After(kernel.Between(rng, 0, p.Every), p, 0, 0)
}

// sendRandomRequest sends one of the describe requests to a random node, and checks the response.
func (p *DescribeProbe) sendRandomRequest(rng *rand.Rand) {
	producers := kmsg.NewPtrDescribeProducersRequest()
	producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: p.Topic, Partitions: []int32{0}}}
	topics := kmsg.NewPtrDescribeTopicPartitionsRequest()
	topics.ResponsePartitionLimit = int32(1 + rng.IntN(20))
	requests := []kmsg.Request{
		kmsg.NewPtrDescribeClusterRequest(),
		kafka.DescribeQuorumRequest(),
		kmsg.NewPtrDescribeLogDirsRequest(),
		producers,
		topics,
		kmsg.NewPtrListPartitionReassignmentsRequest(),
	}
	node := rng.IntN(p.Cluster.Nodes())
	req := requests[rng.IntN(len(requests))]
	p.inFlight = true
	p.Cluster.SendToNode(node, req, func(resp kmsg.Response, err error) {
		p.inFlight = false
		if problem := findInconsistency(resp, p.Cluster.Nodes()); err == nil && problem != "" {
			p.Broken(kmsg.Key(resp.Key()).Name() + " is inconsistent: " + problem)
		}
	})
}

// findInconsistency describes what is impossible in a response. It returns "" for a consistent
// one.
func findInconsistency(resp kmsg.Response, nodes int) string {
	validNode := func(n int32) bool { return n >= 1 && int(n) <= nodes }
	switch r := resp.(type) {
	case *kmsg.DescribeClusterResponse:
		for i, b := range r.Brokers {
			if !validNode(b.NodeID) || i > 0 && b.NodeID <= r.Brokers[i-1].NodeID {
				return fmt.Sprintf("broker %d of %d", b.NodeID, nodes)
			}
		}
	case *kmsg.DescribeTopicPartitionsResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				notReplica := func(n int32) bool { return !slices.Contains(p.Replicas, n) }
				if p.LeaderID >= 0 && notReplica(p.LeaderID) || slices.ContainsFunc(p.ISR, notReplica) || slices.ContainsFunc(p.EligibleLeaderReplicas, notReplica) {
					return fmt.Sprintf("%s-%d has replicas %v, ISR %v, ELR %v, leader %d",
						*t.Topic, p.Partition, p.Replicas, p.ISR, p.EligibleLeaderReplicas, p.LeaderID)
				}
			}
		}
	case *kmsg.DescribeLogDirsResponse:
		for _, d := range r.Dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					// A future replica is the target of a move between directories, so it needs a second
					// one.
					if p.Size < 0 || p.OffsetLag < 0 || p.IsFuture && len(r.Dirs) == 1 {
						return fmt.Sprintf("%s-%d has %d bytes and lags %d", t.Topic, p.Partition, p.Size, p.OffsetLag)
					}
				}
			}
		}
	case *kmsg.ListPartitionReassignmentsResponse:
		for _, t := range r.Topics {
			if len(t.Partitions) == 0 {
				return fmt.Sprintf("topic %q is listed without a reassignment", t.Topic)
			}
			for _, p := range t.Partitions {
				changing := slices.Concat(p.AddingReplicas, p.RemovingReplicas)
				notReplica := func(n int32) bool { return !slices.Contains(p.Replicas, n) }
				if t.Topic == "" || len(changing) == 0 || slices.ContainsFunc(changing, notReplica) {
					return fmt.Sprintf("%q-%d is reassigning on %v: adding %v, removing %v",
						t.Topic, p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas)
				}
			}
		}
	case *kmsg.DescribeProducersResponse:
		p := r.Topics[0].Partitions[0]
		if p.ErrorCode != 0 && !kerr.IsRetriable(kerr.ErrorForCode(p.ErrorCode)) {
			return kerr.ErrorForCode(p.ErrorCode).Error()
		}
	case *kmsg.DescribeQuorumResponse:
		if r.ErrorCode != 0 {
			return ""
		}
		p := &r.Topics[0].Partitions[0]
		for _, s := range slices.Concat(p.CurrentVoters, p.Observers) {
			if !validNode(s.ReplicaID) || s.LogEndOffset < -1 {
				return fmt.Sprintf("node %d has %d", s.ReplicaID, s.LogEndOffset)
			}
		}
		if p.ErrorCode == 0 && len(p.CurrentVoters) == 0 {
			return "no voters"
		}
	}
	return ""
}
