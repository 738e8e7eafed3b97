package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// AlterPartitionReassignments
//
// Behavior:
//   - Each partition succeeds or fails on its own. A partition may occur again with the
//     same replicas. With other valid replicas, the later entry is INVALID_REQUEST.
//   - Replicas must be registered brokers, none twice: else
//     INVALID_REPLICA_ASSIGNMENT. They may be more or fewer than before. They may
//     be fenced; then the reassignment waits for them.
//   - The reassignment is done as soon as all replicas that stay are in sync,
//     which may be at once.
//   - It replaces the partition's planned move, if there is one.
//   - Another reassignment takes the place of one that is under way: replicas
//     that it was bringing in, and that are not wanted any more, are given up. They
//     go at once unless they are in sync: then after a moment, in which they could
//     still be serving reads, and not before min.insync.replicas without them have
//     everything that was committed. The ones from before stay until it is done.
//     Kafka keeps the former as well.
//   - Null replicas cancel what is under way, which gives back the replicas from
//     before; without, NO_REASSIGNMENT_IN_PROGRESS. What is given up is listed as
//     under way until it is gone, and to cancel that again changes nothing. Kafka
//     has nothing under way once it is cancelled, and refuses what would leave none
//     in sync, with INVALID_REPLICA_ASSIGNMENT.
//   - A leader that is to go stays until another leads, and for a moment after
//     that.
//
// Versions:
//   - v1 can forbid another number of replicas (KIP-860):
//     INVALID_REPLICATION_FACTOR.

func init() { handle((*Controller).AlterPartitionReassignments) }

// AlterPartitionReassignments decides about other replicas for partitions.
func (c *Controller) AlterPartitionReassignments(m metadata.Image, req *kmsg.AlterPartitionAssignmentsRequest) Result {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version = req.Version
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange || len(req.Topics) == 0
	resp.Topics = []kmsg.AlterPartitionAssignmentsResponseTopic{}
	accepted := map[partitionName][]metadata.NodeID{}
	b := c.batch(m)
	for i := range req.Topics {
		t := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		t.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			asked := &req.Topics[i].Partitions[j]
			name := partitionName{t.Topic, asked.Partition}
			partition, target, err := b.reassignmentTarget(name, asked.Replicas, req.Version >= 1 && !req.AllowReplicationFactorChange)
			switch earlier, repeated := accepted[name]; {
			case err != nil:
			case !repeated:
				if err = b.reassignTo(partition, target); err == nil {
					accepted[name] = target
				}
			case !slices.Equal(earlier, target):
				err = errConflictingReassignment
			}
			p := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			p.Partition = asked.Partition
			p.ErrorCode, p.ErrorMessage = wire.Code(err), wire.Message(err)
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return Result{Records: b.done(), Response: resp}
}

var errConflictingReassignment = fmt.Errorf("%w: the request already assigns other replicas to the partition", metadata.ErrInvalidRequest)

// reassignmentTarget validates the requested replicas of a partition. Nil replicas cancel
// its reassignment.
func (b *batch) reassignmentTarget(name partitionName, replicas []int32, keepFactor bool) (*metadata.Partition, []metadata.NodeID, error) {
	t, p, err := b.find(name)
	switch {
	case err != nil:
		return nil, nil, err
	case replicas == nil && !p.Reassigning():
		return nil, nil, fmt.Errorf("%w: %s-%d", metadata.ErrNoReassignmentInProgress, t.Name, p.Index)
	case replicas == nil:
		return p, origin(p), nil
	}
	target := ids(replicas)
	if err := b.mayBeReplicas(p.Index, target, p.Replicas...); err != nil {
		return nil, nil, err
	}
	if n := len(origin(p)); keepFactor && len(target) != n {
		return nil, nil, fmt.Errorf("%w: %d, but the partition has %d replicas and the request does not allow a change", metadata.ErrInvalidReplicationFactor, len(target), n)
	}
	return p, target, nil
}

// reassignTo starts a reassignment, which replaces the partition's planned move.
func (b *batch) reassignTo(p *metadata.Partition, target []metadata.NodeID) error {
	if _, planned := b.image.PlannedMove(p.Topic, p.Index); planned {
		if err := b.add(unplanned(p)); err != nil {
			return err
		}
	}
	if q := b.change(p, b.reassigned(p, target), online); q != nil {
		return b.add(q)
	}
	return nil
}

// reassigned is p on its way to the replicas that it is to have in the end, for
// change to make something of. Of those that were being brought in and are not
// wanted any more, the ones that may have led a moment ago stay for now; and also
// those that have everything that was committed, if without them too few did.
func (d *draft) reassigned(p *metadata.Partition, target []metadata.NodeID) metadata.Partition {
	q, before := *p, origin(p)
	adding, removing := without(target, before), without(before, target)
	gone := without(p.Replicas, slices.Concat(target, removing))
	kept := slices.DeleteFunc(ordered(gone, p.ISR), func(n metadata.NodeID) bool { return !d.lives(n) })
	if tooFewWithout(d.image, p, gone, target) {
		kept = ordered(gone, slices.Concat(p.ISR, p.ELR))
	}
	gone = without(gone, kept)
	q.Adding, q.Removing = slices.Concat(adding, kept), slices.Concat(removing, kept)
	q.Replicas = slices.Concat(target, q.Removing)
	q.ISR, q.ELR, q.LastKnownELR = without(p.ISR, gone), without(p.ELR, gone), without(p.LastKnownELR, gone)
	return q
}
