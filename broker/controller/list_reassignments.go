package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ListPartitionReassignments
//
// Behavior:
//   - Null topics select all. The response omits partitions that do not exist or are not
//     being reassigned, and topics without any remaining partition. A topic's partitions
//     are sorted by index and listed once.
//   - Replicas includes the replicas that are being added and removed. An abandoned
//     replica, which a cancelled or replaced reassignment was adding, is listed as
//     removing, not as adding.

func init() { handleView((*View).ListPartitionReassignments) }

// ListPartitionReassignments handles a ListPartitionReassignments request.
func (v *View) ListPartitionReassignments(req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{}
	addTopic := func(name string, partitions []kmsg.ListPartitionReassignmentsResponseTopicPartition) {
		if len(partitions) > 0 {
			t := kmsg.NewListPartitionReassignmentsResponseTopic()
			t.Topic, t.Partitions = name, partitions
			resp.Topics = append(resp.Topics, t)
		}
	}
	if req.Topics == nil {
		for t := range v.Image.Topics() {
			var list []kmsg.ListPartitionReassignmentsResponseTopicPartition
			for p := range v.Image.Partitions(t.ID) {
				list = appendReassignment(list, p)
			}
			addTopic(t.Name, list)
		}
		return resp
	}
	for i := range req.Topics {
		entry := &req.Topics[i]
		t, ok := v.Image.Topic(entry.Topic)
		if !ok {
			continue
		}
		var list []kmsg.ListPartitionReassignmentsResponseTopicPartition
		indexes := slices.Sorted(slices.Values(entry.Partitions))
		for _, index := range slices.Compact(indexes) {
			if p, ok := v.Image.Partition(t.ID, index); ok {
				list = appendReassignment(list, p)
			}
		}
		addTopic(t.Name, list)
	}
	return resp
}

func appendReassignment(
	list []kmsg.ListPartitionReassignmentsResponseTopicPartition, p *metadata.Partition,
) []kmsg.ListPartitionReassignmentsResponseTopicPartition {
	if !p.Reassigning() {
		return list
	}
	r := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	r.Partition = p.Index
	r.Replicas = toInt32s(p.Replicas)
	r.AddingReplicas = toInt32s(without(p.Adding, p.Removing))
	r.RemovingReplicas = toInt32s(p.Removing)
	return append(list, r)
}
