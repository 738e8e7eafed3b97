package controller

import (
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// CreatePartitions
//
// Behavior:
//   - Each topic succeeds or fails on its own.
//   - A repeated topic has one entry in the response, with INVALID_REQUEST.
//   - Count is the new total, and must exceed the current one: INVALID_PARTITIONS.
//   - Assignments, if given, list the new partitions in order, each with the topic's
//     replication factor: INVALID_REPLICA_ASSIGNMENT. Without them the partitions are
//     placed as for a new topic, so that the whole topic is balanced.
//   - An internal topic cannot grow, because groups and transactional ids would map to
//     partitions without their records: INVALID_PARTITIONS. Kafka allows it (KIP-895).
//   - With validate-only the response is the same, but there are no records.
//   - A topic that would exceed the request's record limits is POLICY_VIOLATION.

func init() { handleWithRand((*Controller).CreatePartitions) }

// CreatePartitions adds partitions to existing topics.
func (c *Controller) CreatePartitions(image metadata.Image, req *kmsg.CreatePartitionsRequest, rng *rand.Rand) Result {
	resp := kmsg.NewPtrCreatePartitionsResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.CreatePartitionsResponseTopic{}
	d := c.newDraft(image)
	for entry, err := range distinctTopics(req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		if err == nil {
			err = d.createPartitions(entry, rng)
		}
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic = entry.Topic
		t.ErrorCode, t.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.Topics = append(resp.Topics, t)
	}
	if req.ValidateOnly {
		return Result{Response: resp}
	}
	return Result{Records: d.records, Response: resp}
}

// createPartitions validates one topic of the request, and adds the records of its new partitions to the
// draft, which collects the records of the whole request.
func (d *draft) createPartitions(entry *kmsg.CreatePartitionsRequestTopic, rng *rand.Rand) error {
	t, ok := d.image.Topic(entry.Topic)
	if !ok {
		return fmt.Errorf("%w: %s", metadata.ErrUnknownTopic, entry.Topic)
	}
	if err := d.checkMayAddPartitions(t); err != nil {
		return err
	}
	added := int(entry.Count) - int(t.Partitions)
	switch {
	case metadata.IsInternal(t.Name):
		return fmt.Errorf("%w: the partition count of %s cannot change, because it determines the coordinator of each key",
			metadata.ErrInvalidPartitions, t.Name)
	case added <= 0:
		return fmt.Errorf("%w: %d, but the topic has %d", metadata.ErrInvalidPartitions, entry.Count, t.Partitions)
	case entry.Assignment != nil && len(entry.Assignment) != added:
		return fmt.Errorf("%w: %d partitions to add, %d assignments", metadata.ErrInvalidReplicaAssignment, added, len(entry.Assignment))
	case added > d.cfg.MaxRecords:
		return fmt.Errorf("%w: %d partitions; the limit per request is %d", metadata.ErrPolicyViolation, added, d.cfg.MaxRecords)
	}
	if err := d.checkPartitionPolicy(t, int(entry.Count)); err != nil {
		return err
	}
	placed, err := d.placeAdditional(t, entry, added, rng)
	if err != nil {
		return err
	}
	records := make([]metadata.Record, 0, added)
	for i, replicas := range placed {
		records = append(records, d.newPartition(t, t.Partitions+int32(i), replicas))
	}
	return d.addWithQuota(added, records...)
}

// placeAdditional returns the replicas of the partitions that are added to a topic.
func (d *draft) placeAdditional(t *metadata.Topic, entry *kmsg.CreatePartitionsRequestTopic, added int, rng *rand.Rand) ([][]metadata.NodeID, error) {
	first, ok := d.image.Partition(t.ID, 0)
	if !ok {
		return nil, fmt.Errorf("%w: %s has no partitions", metadata.ErrInvalidPartitions, t.Name)
	}
	// The topic's replication factor is that of partition 0, after any reassignment that is planned or in progress.
	replicationFactor := len(plannedReplicas(d.image, first))
	if entry.Assignment == nil {
		p := newPlacer(d.image, rng)
		for old := range d.image.Partitions(t.ID) {
			p.addExisting(targetReplicas(old))
		}
		if t.FollowsSize { // the new partitions grow once more brokers can take replicas
			replicationFactor = p.atMost(replicationFactor)
		}
		return p.place(added, replicationFactor)
	}
	placed := make([][]metadata.NodeID, added)
	for i := range placed {
		index := t.Partitions + int32(i)
		placed[i] = toNodeIDs(entry.Assignment[i].Replicas)
		if err := d.checkReplicas(index, placed[i]); err != nil {
			return nil, err
		}
		if n := len(placed[i]); n != replicationFactor {
			return nil, fmt.Errorf("%w: partition %d has %d replicas, but existing partitions have %d",
				metadata.ErrInvalidReplicaAssignment, index, n, replicationFactor)
		}
		if !d.anyActive(placed[i]) {
			return nil, errNoActiveReplica(index)
		}
	}
	return placed, nil
}

func toNodeIDs(list []int32) []metadata.NodeID {
	nodes := make([]metadata.NodeID, len(list))
	for i, n := range list {
		nodes[i] = metadata.NodeID(n)
	}
	return nodes
}
