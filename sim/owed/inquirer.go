package owed

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Inquirer asks nodes how things are while they go wrong. What it is told may be old, and
// nobody may be able to say, but it must make sense.
type Inquirer struct {
	Kernel  *kernel.Kernel
	Cluster *client.Cluster
	Every   time.Duration // longest pause
	Topic   string        // that it asks about
	Broken  func(what string)

	n       uint64 // questions so far
	retired bool
	asking  bool
}

// Begin has it ask from here on.
func (q *Inquirer) Begin() { q.Happen(0, 0) }

// Retire makes it ask nothing more.
func (q *Inquirer) Retire() { q.retired = true }

// Idle says whether it waits for no answer.
func (q *Inquirer) Idle() bool { return !q.asking }

// Happen is for the kernel.
func (q *Inquirer) Happen(kernel.What, uint64) {
	if q.retired {
		return
	}
	rng := q.Kernel.Stream("inquirer", q.n)
	if q.n++; q.n > 1 && !q.asking {
		logDirs, producers := kmsg.NewPtrDescribeLogDirsRequest(), kmsg.NewPtrDescribeProducersRequest()
		producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: q.Topic, Partitions: []int32{0}}}
		topics := kmsg.NewPtrDescribeTopicPartitionsRequest()
		topics.ResponsePartitionLimit = int32(1 + rng.IntN(20))
		requests := []kmsg.Request{kmsg.NewPtrDescribeClusterRequest(), client.DescribeQuorum(), logDirs, producers, topics, kmsg.NewPtrListPartitionReassignmentsRequest()}
		q.asking = true
		q.Cluster.AskNode(rng.IntN(q.Cluster.Nodes()), requests[rng.IntN(len(requests))], func(resp kmsg.Response, err error) {
			q.asking = false
			if wrong := nonsense(resp, q.Cluster.Nodes()); err == nil && wrong != "" {
				q.Broken(kmsg.Key(resp.Key()).Name() + " is inconsistent: " + wrong)
			}
		})
	}
	q.Kernel.After(kernel.Between(rng, 0, q.Every), q, 0, 0)
}

// nonsense is what cannot be in an answer, or empty.
func nonsense(resp kmsg.Response, nodes int) string {
	node := func(n int32) bool { return n >= 1 && int(n) <= nodes }
	switch r := resp.(type) {
	case *kmsg.DescribeClusterResponse:
		for i, b := range r.Brokers {
			if !node(b.NodeID) || i > 0 && b.NodeID <= r.Brokers[i-1].NodeID {
				return fmt.Sprintf("broker %d of %d", b.NodeID, nodes)
			}
		}
	case *kmsg.DescribeTopicPartitionsResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				other := func(n int32) bool { return !slices.Contains(p.Replicas, n) }
				if p.LeaderID >= 0 && other(p.LeaderID) || slices.ContainsFunc(p.ISR, other) || slices.ContainsFunc(p.EligibleLeaderReplicas, other) {
					return fmt.Sprintf("%s-%d has replicas %v, ISR %v, ELR %v, leader %d", *t.Topic, p.Partition, p.Replicas, p.ISR, p.EligibleLeaderReplicas, p.LeaderID)
				}
			}
		}
	case *kmsg.DescribeLogDirsResponse:
		for _, d := range r.Dirs {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					if p.Size < 0 || p.OffsetLag < 0 || p.IsFuture {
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
				some := slices.Concat(p.AddingReplicas, p.RemovingReplicas)
				other := func(n int32) bool { return !slices.Contains(p.Replicas, n) }
				if t.Topic == "" || len(some) == 0 || slices.ContainsFunc(some, other) {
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
			if !node(s.ReplicaID) || s.LogEndOffset < -1 {
				return fmt.Sprintf("node %d has %d", s.ReplicaID, s.LogEndOffset)
			}
		}
		if p.ErrorCode == 0 && len(p.CurrentVoters) == 0 {
			return "no voters"
		}
	}
	return ""
}
