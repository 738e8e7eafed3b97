package controller

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Quorum is a node's view of the metadata quorum. Only the active controller knows the
// replication progress of the other members.
type Quorum struct {
	Leading   bool  // this node is the active controller
	Term      int32 // the Raft term; Kafka: leader epoch
	Committed metadata.Offset
	Members   []QuorumMember // sorted by node id
}

// QuorumMember is a voter or observer of the metadata quorum.
type QuorumMember struct {
	Node metadata.NodeID
	// Incarnation is chosen at random for each data directory, and is never 0.
	Incarnation uint32
	Voter       bool
	Awaited     bool            // it becomes a voter once it has caught up
	Match       metadata.Offset // the last offset that it is known to have replicated
	// Heard is the time of its last message, and CaughtUp the last time that it had the
	// whole log. Each is -1 if unknown.
	Heard, CaughtUp record.Timestamp
}

// Directory returns the member's directory id, which distinguishes a voter from the same
// node with a replaced disk (KIP-853). The id is never one that Kafka reserves, and never
// starts with a dash.
func (m *QuorumMember) Directory() (id [16]byte) {
	binary.BigEndian.PutUint32(id[:], m.Incarnation)
	return id
}

// ClusterMetadata is the topic name of the metadata log in requests.
const ClusterMetadata = "__cluster_metadata"

// DescribeQuorum
//
// Behavior:
//   - The active controller serves the request. Another node returns
//     NOT_LEADER_OR_FOLLOWER, and its host forwards the request. While there is no
//     controller, any broker responds with leader -1 and what it knows: when it last
//     heard from each voter, but not their log end offsets.
//   - The request must name exactly partition 0 of __cluster_metadata.
//   - Offsets are exclusive, as elsewhere in Kafka: the high watermark is the first
//     uncommitted offset.
//   - The log end offset is -1 for a node that has not responded since the controller was
//     elected.
//   - Observers are the nodes that replicate the log without voting.
//
// Versions:
//   - v1 adds timestamps (KIP-836). v2 adds directory ids, error messages and node
//     endpoints (KIP-853).

func init() { handleView((*View).DescribeQuorum) }

// DescribeQuorum handles a DescribeQuorum request.
func (v *View) DescribeQuorum(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{}
	valid := len(req.Topics) == 1 && req.Topics[0].Topic == ClusterMetadata &&
		len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0
	unknown := fmt.Errorf("%w: request only the metadata log, %s-0", metadata.ErrUnknownTopic, ClusterMetadata)
	for i := range req.Topics {
		t := kmsg.NewDescribeQuorumResponseTopic()
		t.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			dp := kmsg.DescribeQuorumResponseTopicPartition{Partition: p.Partition, ErrorCode: wire.Code(unknown), ErrorMessage: wire.Message(unknown)}
			if valid {
				dp = v.describeQuorum()
			}
			t.Partitions = append(t.Partitions, dp)
		}
		resp.Topics = append(resp.Topics, t)
	}
	if valid && v.knowsQuorum() {
		resp.Nodes = v.quorumNodes()
	}
	return resp
}

func (v *View) describeQuorum() kmsg.DescribeQuorumResponseTopicPartition {
	dp := kmsg.NewDescribeQuorumResponseTopicPartition()
	dp.LeaderID, dp.LeaderEpoch, dp.HighWatermark = int32(metadata.NoNode), -1, -1
	if !v.knowsQuorum() {
		err := fmt.Errorf("%w: this is node %d", metadata.ErrNotQuorumLeader, v.Self)
		dp.ErrorCode, dp.ErrorMessage = wire.Code(err), wire.Message(err)
		return dp
	}
	dp.LeaderID, dp.LeaderEpoch, dp.HighWatermark = int32(v.Controller), v.Quorum.Term, int64(v.Quorum.Committed)+1
	for i := range v.Quorum.Members {
		m := &v.Quorum.Members[i]
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.ReplicaDirectoryID = int32(m.Node), m.Directory()
		// Match is inclusive, and Kafka's end offset exclusive. It is unknown (-1) if the member has not
		// responded yet, and for all other members if this node is not the leader.
		if s.LogEndOffset = int64(m.Match) + 1; m.Match == 0 || !v.Quorum.Leading && m.Node != v.Self {
			s.LogEndOffset = -1
		}
		s.LastFetchTimestamp, s.LastCaughtUpTimestamp = int64(m.Heard), int64(m.CaughtUp)
		if m.Voter {
			dp.CurrentVoters = append(dp.CurrentVoters, s)
		} else {
			dp.Observers = append(dp.Observers, s)
		}
	}
	return dp
}

// knowsQuorum reports whether this node should describe the quorum itself, because it is
// the active controller or there is none.
func (v *View) knowsQuorum() bool { return v.Quorum.Leading || v.Controller == metadata.NoNode }

// quorumNodes returns the peer addresses of the quorum members that have registered.
func (v *View) quorumNodes() []kmsg.DescribeQuorumResponseNode {
	var list []kmsg.DescribeQuorumResponseNode
	for i := range v.Quorum.Members {
		b, ok := v.Image.Broker(v.Quorum.Members[i].Node)
		// A node with a replaced disk may be a member twice. Members are sorted, so a duplicate follows
		// directly.
		if !ok || b.PeerHost == "" || len(list) > 0 && list[len(list)-1].NodeID == int32(b.Node) {
			continue
		}
		n := kmsg.NewDescribeQuorumResponseNode()
		n.NodeID = int32(b.Node)
		l := kmsg.NewDescribeQuorumResponseNodeListener()
		l.Name, l.Host, l.Port = "CONTROLLER", b.PeerHost, uint16(b.PeerPort)
		n.Listeners = append(n.Listeners, l)
		list = append(list, n)
	}
	return list
}
