package liveness

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Inquirer sends describe requests to random nodes while faults are active. A response may
// be stale and a request may fail, but every response must be consistent in itself.
type Inquirer struct {
	Kernel  *kernel.Kernel
	Cluster *client.Cluster
	Every   time.Duration     // maximum interval between requests
	Topic   string            // topic for DescribeProducers
	Broken  func(what string) // reports a violation

	ticks    uint64 // timer callbacks so far; keys the random stream
	retired  bool
	inFlight bool
}

// Begin starts the periodic requests.
func (q *Inquirer) Begin() { q.Happen(0, 0) }

// Retire stops the periodic requests.
func (q *Inquirer) Retire() { q.retired = true }

// Idle reports whether no request is in flight.
func (q *Inquirer) Idle() bool { return !q.inFlight }

// Happen is the kernel's timer callback. It sends a request unless one is in flight, and
// sets the next timer.
func (q *Inquirer) Happen(kernel.What, uint64) {
	if q.retired {
		return
	}
	rng := q.Kernel.Stream("inquirer", q.ticks)
	// The first call comes from Begin, and only sets the timer.
	if q.ticks++; q.ticks > 1 && !q.inFlight {
		logDirs, producers := kmsg.NewPtrDescribeLogDirsRequest(), kmsg.NewPtrDescribeProducersRequest()
		producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: q.Topic, Partitions: []int32{0}}}
		topics := kmsg.NewPtrDescribeTopicPartitionsRequest()
		topics.ResponsePartitionLimit = int32(1 + rng.IntN(20))
		requests := []kmsg.Request{kmsg.NewPtrDescribeClusterRequest(), client.DescribeQuorum(), logDirs, producers, topics, kmsg.NewPtrListPartitionReassignmentsRequest()}
		q.inFlight = true
		q.Cluster.AskNode(rng.IntN(q.Cluster.Nodes()), requests[rng.IntN(len(requests))], func(resp kmsg.Response, err error) {
			q.inFlight = false
			if problem := inconsistency(resp, q.Cluster.Nodes()); err == nil && problem != "" {
				q.Broken(kmsg.Key(resp.Key()).Name() + " is inconsistent: " + problem)
			}
		})
	}
	q.Kernel.After(kernel.Between(rng, 0, q.Every), q, 0, 0)
}

// inconsistency describes what is impossible in a response. It returns "" for a consistent
// one.
func inconsistency(resp kmsg.Response, nodes int) string {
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
					return fmt.Sprintf("%s-%d has replicas %v, ISR %v, ELR %v, leader %d", *t.Topic, p.Partition, p.Replicas, p.ISR, p.EligibleLeaderReplicas, p.LeaderID)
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
					return fmt.Sprintf("%q-%d is reassigning on %v: adding %v, removing %v", t.Topic, p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas)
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
