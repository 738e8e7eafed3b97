package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
)

type (
	endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartitions   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartitions  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// endpoints returns the input partitions of each member that has an endpoint, after the update. Applications
// route interactive queries by them.
func (u *memberUpdate) endpoints() []endpointPartitions {
	inputs := map[string][]string{} // the input topics, by subtopology id
	for i := range u.topology.Subtopologies {
		sub := &u.topology.Subtopologies[i]
		inputs[sub.SubtopologyID] = format.SortedUnique(topology.Inputs(sub))
	}
	// partitionsOf lists the input partitions of tasks. A topic may have fewer partitions than its reader has tasks.
	partitionsOf := func(tasks []kmsg.TaskIDs) (list []activePartitions) {
		for _, ids := range tasks {
			for _, topic := range inputs[ids.SubtopologyID] {
				// The indexes are ascending, so those that the topic has are a prefix.
				existing, _ := slices.BinarySearch(ids.Partitions, u.group.groups.partitionCount(topic))
				if existing > 0 {
					list = append(list, activePartitions{Topic: topic, Partitions: ids.Partitions[:existing]})
				}
			}
		}
		return list
	}
	list := []endpointPartitions{}
	// The group still has the updated member's old version, u.old, which u.member replaces.
	for _, m := range append(slices.Clone(u.group.members), &u.member) {
		if m == u.old || m.endpoint == nil {
			continue
		}
		entry := endpointPartitions{UserEndpoint: *m.endpoint, ActivePartitions: partitionsOf(m.Assigned.List(task.Active))}
		for _, p := range partitionsOf(m.Assigned.List(task.Standby)) {
			entry.StandbyPartitions = append(entry.StandbyPartitions, standbyPartitions(p))
		}
		list = append(list, entry)
	}
	return list
}
