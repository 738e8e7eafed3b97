package metadata

import (
	"slices"
	"strings"
)

// The host, which is the process that runs the node, reads some broker settings at startup, such as those of TLS,
// SASL and HTTP. They are not in brokerConfigs, but clients may ask to change them.

// hostPrefixes begin the names of those settings.
var hostPrefixes = []string{
	"alter.config.policy.", "client.quota.callback.", "cluster.id", "config.providers", "connection.failed.authentication.", "create.topic.policy.",
	"delegation.token.", "errors.deadletterqueue.", "group.share.", "group.streams.", "internal.metadata.", "java.security.", "kafka.metrics.",
	"leader.imbalance.", "listener.name.", "metadata.log.", "metadata.max.", "metrics.", "password.encoder.", "remote.fetch.", "remote.list.", "remote.log.",
	"rlmm.config.", "rsm.config.", "sasl.", "security.", "share.coordinator.", "share.fetch.", "ssl.", "telemetry.", "zookeeper.",
	"pawl.authentication.", "pawl.checkpoint.", "pawl.http.", "pawl.link.", "pawl.memory.", "pawl.peer.", "pawl.proxy.", "pawl.record.", "pawl.registry.listen",
	"pawl.ssl.",
}

func isHostConfig(name string) bool {
	return slices.ContainsFunc(hostPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// ignoredHostConfigs are the host's settings that are dynamic in Kafka and have no effect in
// pawl. Clients may set them. The host's other settings are read-only. markInert gives each group of them
// the reason why it has no effect.
var ignoredHostConfigs = markHidden(slices.Concat(
	markInert("pawl loads no Java classes or providers.", []*ConfigDef{
		{Name: "config.providers", Type: ListConfig},
		{Name: "principal.builder.class", Type: ClassConfig, Check: oneOf("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")},
		{Name: "ssl.keymanager.algorithm", Type: StringConfig, Check: oneOf("SunX509", "PKIX")},
		{Name: "ssl.protocol", Type: StringConfig, Check: oneOf("TLS", "TLSv1.2", "TLSv1.3")},
		{Name: "ssl.secure.random.implementation", Type: StringConfig},
		{Name: "ssl.trustmanager.algorithm", Type: StringConfig, Check: oneOf("SunX509", "PKIX")},
	}),
	markInert("pawl obtains Kerberos tickets itself, when it needs them.", []*ConfigDef{
		{Name: "sasl.kerberos.kinit.cmd", Type: StringConfig},
		{Name: "sasl.kerberos.min.time.before.relogin", Type: LongConfig},
		{Name: "sasl.kerberos.ticket.renew.jitter", Type: DoubleConfig},
		{Name: "sasl.kerberos.ticket.renew.window.factor", Type: DoubleConfig},
	}),
	markInert("pawl has its own schedule for renewing a node's token.", []*ConfigDef{
		{Name: "sasl.login.refresh.buffer.seconds", Type: ShortConfig},
		{Name: "sasl.login.refresh.min.period.seconds", Type: ShortConfig},
		{Name: "sasl.login.refresh.window.factor", Type: DoubleConfig},
		{Name: "sasl.login.refresh.window.jitter", Type: DoubleConfig},
	}),
	markInert("A fetch's own max wait decides how long it waits for the object store.", []*ConfigDef{
		{Name: "remote.fetch.max.wait.ms", Type: IntConfig, Check: atLeast(1)},
	}),
	markInert("Followers do not use the object store.", []*ConfigDef{
		{Name: "remote.log.manager.follower.thread.pool.size", Type: IntConfig, Check: atLeast(1)},
	}),
))

// markHidden makes DescribeConfigs list these settings only once they are set dynamically. The node does not
// know their static values, which only the host reads.
func markHidden(defs []*ConfigDef) []*ConfigDef {
	for _, d := range defs {
		d.Hidden, d.Null = true, true
	}
	return defs
}

// alterableBrokerConfigs is the table of AlterConfigs and DescribeConfigs, sorted by name.
var alterableBrokerConfigs = sortedConfigs(brokerConfigs, ignoredHostConfigs)
