package metadata

import "slices"

// Reasons that settings of several resource types share.
const (
	immediateDecisions = "Elections and the matching of patterns follow their cause without an interval or a threshold."
	noThreadPools      = "Kafka's threads, queues and buffers have no counterpart; pawl.memory.max limits requests."
	oneMessageFormat   = "As in Kafka 4, there is only one message format."
	ownPeerTimeouts    = "Requests between nodes have pawl's own timeouts, retries and sizes."
	ownStorageFormat   = "pawl has its own storage format, and its own handling of data directories."
)

// ignoredBrokerConfigs are the settings of Kafka that have no meaning in pawl, grouped by
// the reason. None affects data, topology or security.
var ignoredBrokerConfigs = slices.Concat(
	markInert(noThreadPools, []*ConfigDef{
		{Name: "background.threads", Type: IntConfig, Default: "10", Check: atLeast(1)},
		{Name: "delete.records.purgatory.purge.interval.requests", Type: IntConfig, Default: "1", ReadOnly: true},
		{Name: "fetch.purgatory.purge.interval.requests", Type: IntConfig, Default: "1000", ReadOnly: true},
		{Name: "group.consumer.assignor.offload.enable", Type: BooleanConfig, Default: "true", Hidden: true},
		{Name: "group.coordinator.append.linger.ms", Type: IntConfig, Default: "-1", Check: atLeast(-1), ReadOnly: true},
		{Name: "group.coordinator.background.threads", Type: IntConfig, Default: "2", Check: atLeast(1), ReadOnly: true},
		{Name: "group.coordinator.cached.buffer.max.bytes", Type: IntConfig, Default: "1048588", Check: atLeast(524288)},
		{Name: "group.coordinator.threads", Type: IntConfig, Default: "4", Check: atLeast(1), ReadOnly: true},
		{Name: "log.cleaner.io.buffer.load.factor", Type: DoubleConfig, Default: "0.9"},
		{Name: "num.io.threads", Type: IntConfig, Default: "8", Check: atLeast(1)},
		{Name: "num.network.threads", Type: IntConfig, Default: "3", Check: atLeast(1)},
		{Name: "num.recovery.threads.per.data.dir", Type: IntConfig, Default: "2", Check: atLeast(1)},
		{Name: "num.replica.fetchers", Type: IntConfig, Default: "1", Check: atLeast(1)},
		{Name: "producer.purgatory.purge.interval.requests", Type: IntConfig, Default: "1000", ReadOnly: true},
		{Name: "queued.max.request.bytes", Type: LongConfig, Default: "-1", ReadOnly: true},
		{Name: "queued.max.requests", Type: IntConfig, Default: "500", Check: atLeast(1), ReadOnly: true},
	}),
	markInert("The operating system sizes socket buffers and backlogs.", []*ConfigDef{
		{Name: "replica.socket.receive.buffer.bytes", Type: IntConfig, Default: "65536", ReadOnly: true},
		{Name: "socket.listen.backlog.size", Type: IntConfig, Default: "50", Check: atLeast(1), ReadOnly: true},
		{Name: "socket.receive.buffer.bytes", Type: IntConfig, Default: "102400", Check: atLeast(-1), ReadOnly: true},
		{Name: "socket.send.buffer.bytes", Type: IntConfig, Default: "102400", Check: atLeast(-1), ReadOnly: true},
	}),
	markInert(ownPeerTimeouts, []*ConfigDef{
		{Name: "add.partitions.to.txn.retry.backoff.max.ms", Type: IntConfig, Default: "100", Check: atLeast(0), ReadOnly: true},
		{Name: "add.partitions.to.txn.retry.backoff.ms", Type: IntConfig, Default: "20", Check: atLeast(1), ReadOnly: true},
		{Name: "control.plane.listener.name", Type: StringConfig, Null: true, ReadOnly: true, Hidden: true},
		{Name: "controller.quorum.append.linger.ms", Type: IntConfig, Default: "25", Check: atLeast(0), ReadOnly: true},
		{Name: "controller.quorum.election.backoff.max.ms", Type: IntConfig, Default: "1000", Check: atLeast(0), ReadOnly: true},
		{Name: "controller.quorum.fetch.max.bytes", Type: IntConfig, Default: "1048576", Check: atLeast(1), ReadOnly: true},
		{Name: "controller.quorum.fetch.snapshot.max.bytes", Type: IntConfig, Default: "1048576", Check: atLeast(1), ReadOnly: true},
		{Name: "controller.quorum.fetch.timeout.ms", Type: IntConfig, Default: "2000", Check: atLeast(0), ReadOnly: true},
		{Name: "controller.quorum.request.timeout.ms", Type: IntConfig, Default: "2000", Check: atLeast(0), ReadOnly: true},
		{Name: "controller.quorum.retry.backoff.ms", Type: IntConfig, Default: "20", Check: atLeast(0), ReadOnly: true},
		{Name: "controller.socket.timeout.ms", Type: IntConfig, Default: "30000", ReadOnly: true},
		{Name: "replica.socket.timeout.ms", Type: IntConfig, Default: "30000", ReadOnly: true},
		{Name: "replication.quota.window.num", Type: IntConfig, Default: "11", Check: atLeast(1), ReadOnly: true},
		{Name: "replication.quota.window.size.seconds", Type: IntConfig, Default: "1", Check: atLeast(1), ReadOnly: true},
		{Name: "request.timeout.ms", Type: IntConfig, Default: "30000", ReadOnly: true},
		{Name: "socket.connection.setup.timeout.max.ms", Type: LongConfig, Default: "30000", ReadOnly: true},
		{Name: "socket.connection.setup.timeout.ms", Type: LongConfig, Default: "10000", ReadOnly: true},
	}),
	markInert("A node waits for the controller without limit, and always hands over leadership before it stops.", []*ConfigDef{
		{Name: "controlled.shutdown.enable", Type: BooleanConfig, Default: "true", ReadOnly: true},
		{Name: "controlled.shutdown.max.retries", Type: IntConfig, Default: "3", ReadOnly: true, Hidden: true},
		{Name: "controlled.shutdown.retry.backoff.ms", Type: LongConfig, Default: "5000", ReadOnly: true, Hidden: true},
		{Name: "early.start.listeners", Type: ListConfig, Null: true, ReadOnly: true},
		{Name: "initial.broker.registration.timeout.ms", Type: IntConfig, Default: "60000", ReadOnly: true},
		{Name: "server.max.startup.time.ms", Type: LongConfig, Default: maxLong, Check: atLeast(0), ReadOnly: true, Hidden: true},
	}),
	markInert(immediateDecisions, []*ConfigDef{
		{Name: "group.consumer.regex.refresh.interval.ms", Type: IntConfig, Default: "600000", Check: atLeast(10000), ReadOnly: true, Hidden: true},
		{Name: "leader.imbalance.per.broker.percentage", Type: IntConfig, Default: "10", ReadOnly: true, Hidden: true},
		{Name: "unclean.leader.election.interval.ms", Type: LongConfig, Default: "300000", Check: atLeast(1), ReadOnly: true, Hidden: true},
	}),
	markInert(ownStorageFormat, []*ConfigDef{
		{Name: "alter.log.dirs.replication.quota.window.num", Type: IntConfig, Default: "11", Check: atLeast(1), ReadOnly: true},
		{Name: "alter.log.dirs.replication.quota.window.size.seconds", Type: IntConfig, Default: "1", Check: atLeast(1), ReadOnly: true},
		{Name: "log.dir.failure.timeout.ms", Type: LongConfig, Default: "30000", Check: atLeast(1), ReadOnly: true},
		{Name: "log.flush.offset.checkpoint.interval.ms", Type: IntConfig, Default: "60000", Check: atLeast(0), ReadOnly: true},
		{Name: "log.flush.start.offset.checkpoint.interval.ms", Type: IntConfig, Default: "60000", Check: atLeast(0), ReadOnly: true},
		{Name: "log.index.size.max.bytes", Type: IntConfig, Default: "10485760", Check: atLeast(4)},
		{Name: "log.initial.task.delay.ms", Type: LongConfig, Default: "30000", Check: atLeast(0), ReadOnly: true, Hidden: true},
		{Name: "log.preallocate", Type: BooleanConfig, Default: "false"},
		{Name: "num.replica.alter.log.dirs.threads", Type: IntConfig, Null: true, ReadOnly: true},
		{Name: "offsets.topic.compression.codec", Type: IntConfig, Default: "0", ReadOnly: true},
		{Name: "replica.high.watermark.checkpoint.interval.ms", Type: LongConfig, Default: "5000", ReadOnly: true},
	}),
	markInert("pawl behaves as Kafka 4 does, and pawl.version gates its features.", []*ConfigDef{
		{Name: "broker.id.generation.enable", Type: BooleanConfig, Default: "true", ReadOnly: true, Hidden: true},
		{Name: "eligible.leader.replicas.enable", Type: BooleanConfig, Default: "false", ReadOnly: true, Hidden: true},
		{Name: "group.coordinator.new.enable", Type: BooleanConfig, Default: "false", ReadOnly: true, Hidden: true},
		{Name: "inter.broker.protocol.version", Type: StringConfig, Default: "3.9-IV0", ReadOnly: true, Hidden: true},
		{Name: "log.message.downconversion.enable", Type: BooleanConfig, Default: "true", ReadOnly: true, Hidden: true},
		{Name: "log.message.format.version", Type: StringConfig, Default: "3.0-IV1", ReadOnly: true, Hidden: true},
		{Name: "offsets.commit.required.acks", Type: ShortConfig, Default: "-1", ReadOnly: true, Hidden: true},
		{Name: "reserved.broker.max.id", Type: IntConfig, Default: "1000", Check: atLeast(0), ReadOnly: true, Hidden: true},
		{Name: "unstable.api.versions.enable", Type: BooleanConfig, Default: "false", ReadOnly: true, Hidden: true},
		{Name: "unstable.feature.versions.enable", Type: BooleanConfig, Default: "false", ReadOnly: true, Hidden: true},
	}),
	markInert("Metrics are served to Prometheus, not through JMX or reporters.", []*ConfigDef{
		{Name: "auto.include.jmx.reporter", Type: BooleanConfig, Default: "true", ReadOnly: true, Hidden: true},
		{Name: "controller.performance.always.log.threshold.ms", Type: LongConfig, Default: "2000", Check: atLeast(0), ReadOnly: true, Hidden: true},
		{Name: "controller.performance.sample.period.ms", Type: LongConfig, Default: "60000", Check: atLeast(100), ReadOnly: true, Hidden: true},
		{Name: "metric.reporters", Type: ListConfig},
	}),
)

// markInert marks settings as inert, that is, accepted but without effect. reason becomes their Doc.
func markInert(reason string, defs []*ConfigDef) []*ConfigDef {
	for _, d := range defs {
		d.Inert, d.Doc = true, reason
	}
	return defs
}
