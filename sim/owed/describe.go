package owed

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

// Truth is what there is to say of a cluster.
type Truth struct {
	Image      func() metadata.Image
	Controller func() metadata.NodeID
	Voters     func() []metadata.NodeID
	Logs       func(metadata.NodeID) []string // each topic, partition and size
}

// Describe asks each node for what people ask for, and holds the answers against the truth.
func (c *Customer) Describe(t Truth) {
	for _, n := range c.Nodes {
		want(c, "DescribeCluster is accurate", c.node(n), kmsg.NewPtrDescribeClusterRequest(), func(r *kmsg.DescribeClusterResponse) error {
			var got, is []string
			for _, b := range r.Brokers {
				got = append(got, endpoint(b.NodeID, b.Host, b.Port, b.Rack))
			}
			for _, n := range c.Nodes {
				is = append(is, c.address(n))
			}
			return same(r.ErrorCode, fmt.Sprint(got, r.ControllerID), fmt.Sprint(is, t.Controller()))
		})
		want(c, "DescribeLogDirs is accurate", c.node(n), kmsg.NewPtrDescribeLogDirsRequest(), func(r *kmsg.DescribeLogDirsResponse) error {
			return same(r.ErrorCode, logs(r), t.Logs(n))
		})
		c.pages(n, t)
	}
	want(c, "DescribeQuorum is accurate", c.anybody, client.DescribeQuorum(), func(r *kmsg.DescribeQuorumResponse) error {
		p, err := quorum(r)
		if err != nil {
			return err
		}
		var voters []int32
		for _, v := range p.CurrentVoters {
			voters = append(voters, v.ReplicaID)
		}
		members := slices.Concat(p.CurrentVoters, p.Observers)
		for _, s := range members {
			if s.LogEndOffset != p.HighWatermark {
				return notYet(s.LogEndOffset, p.HighWatermark)
			}
		}
		if r.Version >= 1 && !recent(members) {
			return notYet(members, "recent timestamps")
		}
		listening := c.Nodes
		if len(listening) == 1 {
			listening = nil // there is nobody to listen for
		}
		if r.Version >= 2 && !reachable(r.Nodes, listening) {
			return notYet(r.Nodes, "an endpoint for each node")
		}
		return same(0, fmt.Sprint(p.LeaderID, voters), fmt.Sprint(t.Controller(), t.Voters()))
	})
}

// recent says whether the members of the quorum were heard of, and had everything, not long ago:
// the leader, which is one of them, always has.
func recent(members []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
	last := int64(0)
	for _, m := range members {
		last = max(last, m.LastFetchTimestamp)
	}
	return !slices.ContainsFunc(members, func(m kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
		return last-min(m.LastFetchTimestamp, m.LastCaughtUpTimestamp) > silence.Milliseconds()
	})
}

// silence is how long nobody is silent in a quorum where nothing is in the way.
const silence = 2 * time.Second

// reachable says whether it is told where nodes are for each other.
func reachable(told []kmsg.DescribeQuorumResponseNode, nodes []metadata.NodeID) bool {
	return slices.EqualFunc(told, nodes, func(t kmsg.DescribeQuorumResponseNode, n metadata.NodeID) bool {
		return t.NodeID == int32(n) && len(t.Listeners) == 1 && t.Listeners[0].Host == fmt.Sprintf("n%d", n) && t.Listeners[0].Port == 9093
	})
}

// ElectAll has every partition be led by its first replica, if that is in sync.
func (c *Customer) ElectAll(t Truth) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 1000
	want(c, "elect all leaders", c.anybody, req, func(r *kmsg.ElectLeadersResponse) error {
		if r.ErrorCode != 0 {
			return code(r.ErrorCode)
		}
		m := t.Image()
		for t := range m.Topics() {
			for p := range m.Partitions(t.ID) {
				if p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0]) {
					return notYet(p, "the preferred leader")
				}
			}
		}
		return nil
	})
}

// pages asks a node for all partitions, some at a time.
func (c *Customer) pages(n metadata.NodeID, t Truth) {
	var got []string
	limit := 1 + c.Kernel.Stream("pages", uint64(n)).IntN(7)
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = int32(limit)
	want(c, "DescribeTopicPartitions is accurate", c.node(n), req, func(r *kmsg.DescribeTopicPartitionsResponse) error {
		before := len(got)
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				got = append(got, fmt.Sprint(*t.Topic, p.Partition, p.LeaderID, p.LeaderEpoch, p.Replicas, p.ISR, p.EligibleLeaderReplicas))
			}
		}
		if n := len(got) - before; n > limit || n < limit && r.NextCursor != nil {
			return fmt.Errorf("%d partitions, want %d", n, limit)
		}
		if next := r.NextCursor; next != nil {
			req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: next.Topic, Partition: next.Partition}
			return notYet(next.Topic, "the end")
		}
		all := got
		got, req.Cursor = nil, nil
		return same(0, all, partitions(t.Image()))
	})
}

// partitions is what there is to say of each.
func partitions(m metadata.Image) (list []string) {
	for t := range m.Topics() {
		for p := range m.Partitions(t.ID) {
			list = append(list, fmt.Sprint(t.Name, p.Index, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.ELR))
		}
	}
	return list
}

// logs is what an answer says of each log, as in Truth.
func logs(r *kmsg.DescribeLogDirsResponse) (list []string) {
	for _, d := range r.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				list = append(list, fmt.Sprintf("%s-%d %d", t.Topic, p.Partition, p.Size+p.OffsetLag))
			}
		}
	}
	return list
}

// same says whether an answer is what it is to be.
func same(failed int16, got, is any) error {
	if failed == 0 && fmt.Sprint(got) != fmt.Sprint(is) {
		return notYet(got, is)
	}
	return code(failed)
}

// Unregister has a broker forgotten that is gone, and sees that it is.
func (c *Customer) Unregister(gone metadata.NodeID) {
	c.seeFenced(gone, true)
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = int32(gone)
	want(c, "unregister a stopped broker", c.anybody, req, func(r *kmsg.UnregisterBrokerResponse) error {
		return code(r.ErrorCode, kerr.BrokerIDNotRegistered)
	})
	c.refused("unregistering a broker twice", c.anybody, req, kerr.BrokerIDNotRegistered)
	c.seeFenced(gone, false)
}

// seeFenced waits until every node lists a broker that is gone, if asked for those, or does not.
func (c *Customer) seeFenced(gone metadata.NodeID, registered bool) {
	for _, asked := range []bool{true, false} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = asked
		for _, n := range c.Nodes {
			want(c, fmt.Sprintf("include fenced brokers: %t, node %d registered: %t", asked, gone, registered), c.node(n), req, func(r *kmsg.DescribeClusterResponse) error {
				is := registered && asked && r.Version >= 2
				got := slices.ContainsFunc(r.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == int32(gone) })
				return same(r.ErrorCode, got, is)
			})
		}
	}
}
