package metadata

import "slices"

// shareCoordinatorConfigs are the broker settings of the share coordinator, and of the membership of share
// groups (KIP-932). An inert setting is accepted but has no effect; the first argument of markInert says why.
var shareCoordinatorConfigs = slices.Concat(
	[]*ConfigDef{
		{Name: "group.share.assignors", Type: ListConfig, Default: "simple", ReadOnly: true,
			Check: oneOf("simple", "org.apache.kafka.coordinator.group.assignor.SimpleAssignor"),
			Doc:   "Assignor of share groups. The only one is simple."},
		{Name: "group.share.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), ReadOnly: true,
			Doc: "Heartbeat interval of share groups, in milliseconds."},
		{Name: "group.share.max.heartbeat.interval.ms", Type: IntConfig, Default: "15000", Check: atLeast(1), ReadOnly: true,
			Doc: "Upper bound on a group's share.heartbeat.interval.ms."},
		{Name: "group.share.max.session.timeout.ms", Type: IntConfig, Default: "60000", Check: atLeast(1), ReadOnly: true,
			Doc: "Upper bound on a group's share.session.timeout.ms."},
		{Name: "group.share.max.size", Type: IntConfig, Default: "200", Check: between(1, 1000), ReadOnly: true,
			Doc: "Maximum number of members of a share group."},
		{Name: "group.share.min.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), ReadOnly: true,
			Doc: "Lower bound on a group's share.heartbeat.interval.ms."},
		{Name: "group.share.min.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1), ReadOnly: true,
			Doc: "Lower bound on a group's share.session.timeout.ms."},
		{Name: "group.share.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1), ReadOnly: true,
			Doc: "Session timeout of share groups, in milliseconds."},
		{Name: "share.coordinator.append.linger.ms", Type: IntConfig, Default: "-1", Check: atLeast(-1), ReadOnly: true,
			Doc: "Time that the share coordinator collects writes for one append, in milliseconds. With -1 it collects them only while an earlier append is in flight."},
		{Name: "share.coordinator.load.buffer.size", Type: IntConfig, Default: "5242880", Check: atLeast(1), ReadOnly: true,
			Doc: "Bytes read at a time when loading __share_group_state."},
		{Name: "share.coordinator.state.topic.min.isr", Type: ShortConfig, Default: "2", Check: atLeast(1), ReadOnly: true,
			Doc: "min.insync.replicas of __share_group_state when it is created."},
		{Name: "share.coordinator.state.topic.num.partitions", Type: IntConfig, Default: "50", Check: atLeast(1), ReadOnly: true,
			Doc: "Partitions of __share_group_state when it is created."},
		{Name: "share.coordinator.state.topic.replication.factor", Type: ShortConfig, Default: "3", Check: atLeast(1), ReadOnly: true,
			Doc: "Replication factor of __share_group_state when it is created, capped at the number of nodes."},
		{Name: "share.coordinator.state.topic.segment.bytes", Type: IntConfig, Default: "104857600", Check: atLeast(14), ReadOnly: true,
			Doc: "segment.bytes of __share_group_state when it is created."},
		{Name: "share.coordinator.write.timeout.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), ReadOnly: true,
			Doc: "Time that the share coordinator waits for a write to be replicated, in milliseconds."},
	},
	markInert(noThreadPools, []*ConfigDef{
		{Name: "group.share.assignor.offload.enable", Type: BooleanConfig, Default: "true", Hidden: true},
		{Name: "share.coordinator.cached.buffer.max.bytes", Type: IntConfig, Default: "1048588", Check: atLeast(524288)},
		{Name: "share.coordinator.threads", Type: IntConfig, Default: "1", Check: atLeast(1), ReadOnly: true},
		{Name: "share.fetch.purgatory.purge.interval.requests", Type: IntConfig, Default: "1000", ReadOnly: true},
	}),
	markInert(ownPeerTimeouts, []*ConfigDef{
		{Name: "group.share.initialize.retry.interval.ms", Type: IntConfig, Default: "30000", Check: atLeast(1), ReadOnly: true, Hidden: true},
	}),
	markInert(ownStorageFormat, []*ConfigDef{
		{Name: "share.coordinator.state.topic.compression.codec", Type: IntConfig, Default: "0", ReadOnly: true},
	}),
	markInert("Every record of __share_group_state is a snapshot, and compaction removes the old ones.", []*ConfigDef{
		{Name: "share.coordinator.cold.partition.snapshot.interval.ms", Type: IntConfig, Default: "300000", Check: atLeast(1), ReadOnly: true, Hidden: true},
		{Name: "share.coordinator.snapshot.update.records.per.snapshot", Type: IntConfig, Default: "500", Check: atLeast(0), ReadOnly: true},
		{Name: "share.coordinator.state.topic.prune.interval.ms", Type: IntConfig, Default: "300000", Check: atLeast(1), ReadOnly: true, Hidden: true},
	}),
)

// shareMembershipConfigs are the group settings for the membership of a share group.
var shareMembershipConfigs = []*ConfigDef{
	{Name: "share.assignment.interval.ms", Type: IntConfig, Default: "1000", Check: atLeast(0), Inherits: inheritsFrom("group.share.assignment.interval.ms"),
		Doc: "Shortest time between two assignments of a share group, in milliseconds. Members that join in between share the next one."},
	{Name: "share.assignor.offload.enable", Type: BooleanConfig, Default: "true", Inherits: inheritsFrom("group.share.assignor.offload.enable"),
		Inert: true, Hidden: true, Doc: noThreadPools},
	{Name: "share.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), Inherits: inheritsFrom("group.share.heartbeat.interval.ms"),
		Doc: "Heartbeat interval of a share group, in milliseconds."},
	{Name: "share.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1), Inherits: inheritsFrom("group.share.session.timeout.ms"),
		Doc: "Session timeout of a share group, in milliseconds. It applies from each member's next heartbeat."},
}
