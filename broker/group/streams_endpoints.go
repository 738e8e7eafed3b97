package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/group/internal/topology"
)

type (
	endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartitions   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartitions  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// endpoints returns the input partitions of each member that has an endpoint, after the update. Applications
// route interactive queries by them.
func (u *streamsUpdate) endpoints() []endpointPartitions {
	inputs := map[string][]string{}
	for i := range u.topology.Subtopologies {
		sub := &u.topology.Subtopologies[i]
		inputs[sub.SubtopologyID] = sortedUnique(topology.Inputs(sub))
	}
	// partitionsOf lists the input partitions of tasks. A topic may have fewer partitions than its reader has tasks.
	partitionsOf := func(tasks []kmsg.TaskIDs) (list []activePartitions) {
		for _, ids := range tasks {
			for _, topic := range inputs[ids.SubtopologyID] {
				if n, _ := slices.BinarySearch(ids.Partitions, u.group.shard.partitionCount(topic)); n > 0 {
					list = append(list, activePartitions{Topic: topic, Partitions: ids.Partitions[:n]})
				}
			}
		}
		return list
	}
	list := []endpointPartitions{}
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
