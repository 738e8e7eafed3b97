// Package suites has the request generators and known differences of `make conformance`, which
// compares pawl's responses with Apache Kafka's. Most files register the suites of one group of APIs.
//
// The files import package differential as d. A d.Sequence is one seeded series of requests that is
// sent to both brokers. d.Pick chooses among values uniformly, and d.Mostly returns its first value
// nine times in ten, and otherwise one of the unusual ones that follow. A d.Rule accepts a known
// difference; docs/compatibility.md has a table row with the reason for each. A situation is a label
// that a sequence sets so that a rule can match the brokers' state.
package suites

import (
	"slices"

	"github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// All has the registered suites.
var All []differential.Suite

func register(suite differential.Suite) { All = append(All, suite) }

// nodeID is the id of the only node of each cluster.
const nodeID = 1

// The user that the SASL listener accepts with PLAIN.
const (
	plainUser     = "plain"
	plainPassword = "plain-password"
)

// Configuration is a way to start both brokers.
type Configuration struct {
	Name      string
	Listeners []string
	Settings  []string
	// Exhaustive says that a full run must trigger every rule and use every advertised version.
	Exhaustive bool
}

// Configurations are compared one after another.
var Configurations = []Configuration{
	{Name: "secured", Listeners: []string{differential.Plaintext, differential.SASL}, Settings: slices.Concat(securitySettings, coordinatorSettings), Exhaustive: true},
	{Name: "default", Listeners: []string{differential.Plaintext}, Settings: coordinatorSettings},
}

// coordinatorSettings keep the internal topics small, and the first rebalance of a group quick.
var coordinatorSettings = []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"}

var securitySettings = []string{
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "connection.failed.authentication.delay.ms=0",
	"listener.name.sasl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_" + plainUser + `="` + plainPassword + `";`,
	"listener.name.sasl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
	"listener.name.sasl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
}

// KafkaSettings remove delays that would make Kafka's responses depend on timing.
var KafkaSettings = []string{
	"controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0",
	"group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false",
}

// KafkaFeatures disable the features that pawl lacks.
var KafkaFeatures = []string{"share.version=0", "streams.version=0"}
