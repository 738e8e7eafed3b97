package metadata

// This file has the settings of streams groups (KIP-1071). An Inert setting is accepted but has no effect, and a Hidden
// one is described to clients only if it is set.

const noWarmupTasks = "Warm-up tasks are not assigned, as in Kafka 4.4."

// streamsGroupConfigs each take their default from the broker setting with the prefix "group.".
var streamsGroupConfigs = withStreamsDefaults([]*ConfigDef{
	{Name: "streams.acceptable.recovery.lag", Type: LongConfig, Default: "10000", Check: atLeast(0), Hidden: true,
		Doc: "Changelog lag, in records, at which members consider a task's state caught up. It is sent to them."},
	{Name: "streams.assignment.interval.ms", Type: IntConfig, Default: "1000", Check: atLeast(0),
		Doc: "Shortest time between two assignments of a streams group, in milliseconds. Members that join in between share the next one."},
	{Name: "streams.assignor.name", Type: StringConfig, Default: "sticky", Check: oneOf("sticky"), Inherits: inheritsFrom("group.streams.assignors"),
		Doc: "Task assignor of a streams group. Only sticky exists."},
	{Name: "streams.assignor.offload.enable", Type: BooleanConfig, Default: "true", Inert: true, Hidden: true, Doc: noThreadPools},
	{Name: "streams.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1),
		Doc: "Heartbeat interval of a streams group, in milliseconds."},
	{Name: "streams.initial.rebalance.delay.ms", Type: IntConfig, Default: "3000", Check: atLeast(0),
		Doc: "Time that the first assignment of an empty streams group waits for more members, in milliseconds."},
	{Name: "streams.num.standby.replicas", Type: IntConfig, Default: "0", Check: atLeast(0),
		Doc: "Number of standby tasks for each stateful task of a streams group."},
	{Name: "streams.num.warmup.replicas", Type: IntConfig, Default: "2", Check: atLeast(0), Inert: true, Hidden: true, Doc: noWarmupTasks},
	{Name: "streams.rack.aware.assignment.tags", Type: ListConfig, Check: checkNames,
		Doc: "Keys of the client tags, such as a zone, over whose values the copies of a task are spread."},
	{Name: "streams.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1),
		Doc: "Session timeout of a streams group, in milliseconds. It applies from each member's next heartbeat."},
	{Name: "streams.task.offset.interval.ms", Type: IntConfig, Default: "60000", Check: atLeast(1), Hidden: true,
		Doc: "Interval at which members report the changelog offsets of their tasks, in milliseconds."},
})

// withStreamsDefaults links each group setting to the broker setting that gives its default.
func withStreamsDefaults(defs []*ConfigDef) []*ConfigDef {
	for _, d := range defs {
		if d.Inherits == nil {
			d.Inherits = inheritsFrom("group." + d.Name)
		}
	}
	return defs
}

var streamsBrokerConfigs = []*ConfigDef{
	{Name: "group.streams.acceptable.recovery.lag", Type: LongConfig, Default: "10000", Check: atLeast(0), ReadOnly: true, Hidden: true,
		Doc: "Default of a group's streams.acceptable.recovery.lag."},
	{Name: "group.streams.assignor.offload.enable", Type: BooleanConfig, Default: "true", Inert: true, Hidden: true, Doc: noThreadPools},
	{Name: "group.streams.assignors", Type: ListConfig, Default: "sticky", ReadOnly: true,
		Check: oneOf("sticky", "org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor"),
		Doc:   "Task assignors of streams groups. Only sticky exists."},
	{Name: "group.streams.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), ReadOnly: true,
		Doc: "Default of a group's streams.heartbeat.interval.ms."},
	{Name: "group.streams.initial.rebalance.delay.ms", Type: IntConfig, Default: "3000", Check: atLeast(0), ReadOnly: true,
		Doc: "Default of a group's streams.initial.rebalance.delay.ms."},
	{Name: "group.streams.max.heartbeat.interval.ms", Type: IntConfig, Default: "15000", Check: atLeast(1), ReadOnly: true,
		Doc: "Upper bound on a group's streams.heartbeat.interval.ms."},
	{Name: "group.streams.max.session.timeout.ms", Type: IntConfig, Default: "60000", Check: atLeast(1), ReadOnly: true,
		Doc: "Upper bound on a group's streams.session.timeout.ms."},
	{Name: "group.streams.max.size", Type: IntConfig, Default: "2147483647", Check: atLeast(1), ReadOnly: true,
		Doc: "Maximum number of members of a streams group."},
	{Name: "group.streams.max.standby.replicas", Type: IntConfig, Default: "2", Check: atLeast(0), ReadOnly: true,
		Doc: "Upper bound on a group's streams.num.standby.replicas."},
	{Name: "group.streams.max.warmup.replicas", Type: IntConfig, Default: "20", Check: atLeast(0), ReadOnly: true, Inert: true, Hidden: true, Doc: noWarmupTasks},
	{Name: "group.streams.min.heartbeat.interval.ms", Type: IntConfig, Default: "5000", Check: atLeast(1), ReadOnly: true,
		Doc: "Lower bound on a group's streams.heartbeat.interval.ms."},
	{Name: "group.streams.min.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1), ReadOnly: true,
		Doc: "Lower bound on a group's streams.session.timeout.ms."},
	{Name: "group.streams.min.task.offset.interval.ms", Type: IntConfig, Default: "15000", Check: atLeast(1), ReadOnly: true, Hidden: true,
		Doc: "Lower bound on a group's streams.task.offset.interval.ms."},
	{Name: "group.streams.num.standby.replicas", Type: IntConfig, Default: "0", Check: atLeast(0), ReadOnly: true,
		Doc: "Default of a group's streams.num.standby.replicas."},
	{Name: "group.streams.num.warmup.replicas", Type: IntConfig, Default: "2", Check: atLeast(0), ReadOnly: true, Inert: true, Hidden: true, Doc: noWarmupTasks},
	{Name: "group.streams.rack.aware.assignment.tags", Type: ListConfig, Check: checkNames, ReadOnly: true,
		Doc: "Default of a group's streams.rack.aware.assignment.tags."},
	{Name: "group.streams.session.timeout.ms", Type: IntConfig, Default: "45000", Check: atLeast(1), ReadOnly: true,
		Doc: "Default of a group's streams.session.timeout.ms."},
	{Name: "group.streams.task.offset.interval.ms", Type: IntConfig, Default: "60000", Check: atLeast(1), ReadOnly: true, Hidden: true,
		Doc: "Default of a group's streams.task.offset.interval.ms."},
}
