// Package ops has the simulated administrators, which change topics, replicas and voters.
package ops

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Operator reassigns and adds partitions, elects leaders and changes voters. It does not wait
// for a reassignment to complete.
type Operator struct {
	k       *kernel.Kernel
	cluster *kafka.Cluster
	cfg     OperatorConfig
	turns   *schedule.Turns
	rng     *rand.Rand // of this turn
	retired bool
	busy    bool

	// Done counts the accepted changes by kind.
	Done map[string]int64
}

// OperatorConfig configures an Operator.
type OperatorConfig struct {
	Every       time.Duration // longest pause between two changes
	Topic       string
	Partitions  int        // initial number of partitions of Topic
	Grown       func() int // current number of partitions
	Most        int        // maximum number of partitions
	Replication int        // replicas of a partition
	Offsets     int        // how many in ten reassignments and elections target __consumer_offsets
	OffsetParts int        // partitions of __consumer_offsets
	Voters      int        // target number of voters; 0 leaves them alone
	Hasty       bool       // other clients change the voters too
	// OtherTopics, if set, returns further topics. They are the target of half of the reassignments and elections.
	OtherTopics func() []kafka.NewTopic
}

// NewOperator starts an operator.
func NewOperator(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, cfg OperatorConfig) *Operator {
	o := &Operator{k: k, cluster: c, cfg: cfg, turns: turns, rng: turns.Random(), Done: map[string]int64{}}
	o.scheduleTurn()
	return o
}

// Retire makes the client begin no more operations.
func (o *Operator) Retire() { o.retired = true }

// Idle reports whether no request is in flight.
func (o *Operator) Idle() bool { return !o.busy }

func (o *Operator) scheduleTurn() { o.turns.Schedule(kernel.Between(o.rng, 0, o.cfg.Every), o, 0) }

// Happen runs one turn, in which the operator requests one random change. It implements kernel.Handler.
func (o *Operator) Happen(kernel.EventType, uint64) {
	if o.retired {
		return
	}
	o.rng = o.turns.Begin()
	roll := o.rng.IntN(10)
	switch {
	case (roll == 1 || roll == 5) && o.cfg.Grown() < o.cfg.Most:
		o.addPartition()
	case roll < 5:
		cancel := roll == 0
		o.reassign(cancel)
	case roll < 7 || o.cfg.Voters == 0:
		o.electPreferredLeader()
	default:
		o.changeVoters()
	}
}

// requestChange requests a change, counts it in Done under kind if it is accepted, and schedules the next turn. codeOf
// extracts the error code of the response. The operator's requests are well formed, so INVALID_REQUEST is a
// violation, except for a removal that may target the last voter. Other errors are expected under faults.
func (o *Operator) requestChange(kind string, req kmsg.Request, codeOf func(kmsg.Response) int16) {
	o.busy = true
	o.k.Trace.Event(o.cluster.Name, kind, 0, 0, 0)
	o.cluster.Send(req, func(resp kmsg.Response, err error) {
		o.busy = false
		o.scheduleTurn()
		if err != nil {
			return
		}
		code := codeOf(resp)
		_, isRemoval := req.(*kmsg.RemoveRaftVoterRequest)
		switch {
		case code == 0:
			o.Done[kind]++
		case isRemoval && (o.cfg.Hasty || o.cfg.Voters == 1): // it may be the last voter by now, which cannot be removed
		case code == kafka.CodeInvalidRequest:
			o.cluster.Violate("operator: " + kind + ": " + kafka.CodeName(code))
		}
		if o.k.Trace.Printing() {
			o.k.Trace.Line(o.cluster.Name, fmt.Sprintf("%s: %s", kind, kafka.CodeName(code)))
		}
	})
}

// drawTopic returns a topic and its number of partitions.
func (o *Operator) drawTopic() (topic string, partitions int) {
	if o.rng.IntN(10) < o.cfg.Offsets {
		return metadata.ConsumerOffsets, o.cfg.OffsetParts
	}
	if o.cfg.OtherTopics != nil && o.rng.IntN(2) == 0 {
		if others := o.cfg.OtherTopics(); len(others) > 0 {
			t := others[o.rng.IntN(len(others))]
			return t.Name, int(t.Partitions)
		}
	}
	return o.cfg.Topic, o.cfg.Partitions
}

// reassign starts or cancels a reassignment.
func (o *Operator) reassign(cancel bool) {
	name, partitions := o.drawTopic()
	o.turns.Describe("reassign a partition of " + name)
	part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition = int32(o.rng.IntN(partitions))
	kind := "move cancelled"
	if !cancel {
		kind = "partition moved"
		for _, i := range o.rng.Perm(o.cluster.Nodes())[:o.cfg.Replication] {
			part.Replicas = append(part.Replicas, int32(i+1))
		}
	}
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic = name
	topic.Partitions = append(topic.Partitions, part)
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	o.requestChange(kind, req, func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.AlterPartitionAssignmentsResponse)
		if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
}

// addPartition adds a partition.
func (o *Operator) addPartition() {
	o.turns.Describe("add a partition to " + o.cfg.Topic)
	topic := kmsg.NewCreatePartitionsRequestTopic()
	topic.Topic, topic.Count = o.cfg.Topic, int32(o.cfg.Grown()+1)
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	o.requestChange("partition added", req, func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.CreatePartitionsResponse)
		if len(r.Topics) != 1 {
			return kafka.CodeUnknownServer
		}
		return r.Topics[0].ErrorCode
	})
}

// electPreferredLeader requests a preferred leader election.
func (o *Operator) electPreferredLeader() {
	name, partitions := o.drawTopic()
	o.turns.Describe("elect a preferred leader in " + name)
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic = name
	topic.Partitions = []int32{int32(o.rng.IntN(partitions))}
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 5000
	req.Topics = append(req.Topics, topic)
	o.requestChange("leader elected", req, func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.ElectLeadersResponse)
		if r.ErrorCode != 0 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
}

// changeVoters describes the quorum, and then adds or removes a voter.
func (o *Operator) changeVoters() {
	o.busy = true
	o.turns.Describe("change the voters")
	o.cluster.Send(kafka.DescribeQuorumRequest(), func(resp kmsg.Response, err error) {
		o.busy = false
		voters, observers, ok := decodeQuorum(resp)
		if !ok || o.retired {
			o.scheduleTurn()
			return
		}
		o.addOrRemoveVoter(voters, observers)
	})
}

// decodeQuorum decodes a DescribeQuorum response, if it has directory ids.
func decodeQuorum(resp kmsg.Response) (voters, observers []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, ok bool) {
	r, ok := resp.(*kmsg.DescribeQuorumResponse)
	if !ok || r.Version < 2 || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil, nil, false
	}
	p := &r.Topics[0].Partitions[0]
	return p.CurrentVoters, p.Observers, true
}

// voterChangeCode returns the error code of a voter change.
func voterChangeCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.AddRaftVoterResponse:
		return r.ErrorCode
	case *kmsg.RemoveRaftVoterResponse:
		return r.ErrorCode
	}
	return kafka.CodeUnknownServer
}

// addOrRemoveVoter removes a random voter if there are more than the target, and otherwise promotes a random
// observer.
func (o *Operator) addOrRemoveVoter(voters, observers []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
	isVoter := map[int32]bool{}
	for _, v := range voters {
		isVoter[v.ReplicaID] = true
	}
	// A node whose disk was replaced can be listed both as a voter and as an observer. It is not promoted.
	observers = slices.DeleteFunc(observers, func(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
		return isVoter[r.ReplicaID]
	})
	switch {
	case len(isVoter) > o.cfg.Voters:
		v := voters[o.rng.IntN(len(voters))]
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID = v.ReplicaID, v.ReplicaDirectoryID
		o.requestChange("voter removed", req, voterChangeCode)
	case len(observers) > 0:
		v := observers[o.rng.IntN(len(observers))]
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.TimeoutMillis = 5000
		req.VoterID, req.VoterDirectoryID = v.ReplicaID, v.ReplicaDirectoryID
		o.requestChange("voter added", req, voterChangeCode)
	default:
		o.scheduleTurn()
	}
}
