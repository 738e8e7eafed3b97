// Package suites has the request generators and known differences of `make conformance`, which
// compares pawl's responses with Apache Kafka's. Most files register the suites of one group of APIs.
//
// The files import package differential as d. A d.Suite generates the requests for some APIs; its Weight is
// its share of all requests. A d.Sequence is one seeded series of requests that is sent to both brokers.
// Several sequences run at once, unless the suite is Serial. The main methods of a sequence are:
//   - Send sends a request to both brokers, compares the responses and returns Kafka's. SendEach takes a
//     separate form of the request for each broker. Start does not wait for the responses.
//   - SendUncompared returns both responses, Kafka's first, without comparing them.
//   - Await repeats a request on each broker until its response meets a condition.
//   - Name adds the sequence's unique prefix to a name.
//   - Version returns a random version of an API, no lower than the given one.
//   - Chance is true in the given percentage of calls.
//   - Mutate sets a random field of a request, other than the named ones, to a boundary value.
//
// d.New returns a request with default values and a random version. d.Pick chooses among values uniformly.
// d.Mostly returns its first value nine times in ten, and otherwise one of the unusual ones that follow.
// d.RandomSlice generates a slice whose length is between two inclusive bounds.
//
// A d.Field changes how a response field is compared: Convert transforms it first, and Symbol marks a value
// that each broker chooses for itself, so that the two need only correspond. d.ForPawl translates such a
// value from Kafka's to pawl's.
//
// A d.Rule accepts a known difference; docs/reference/compatibility.md has a table row with the reason for each. It
// matches if the response field Field has the values Kafka and Pawl, where "" matches any value, and When
// returns true. Diverges ends the sequence after a match, because the brokers' states now differ. Rare
// means that a full run need not trigger the rule. A situation is a label that a sequence sets so that a
// rule can match the brokers' state. The Keys of a d.Difference identify the array elements that enclose
// the field, outermost first.
//
// The fields and rules of one suite apply in all suites. A topic id that begins with 0xab belongs to no
// topic. Requests use Kafka's topic ids, member ids and producer ids, which Send translates for pawl.
package suites

import (
	"slices"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// All has the registered suites.
var All []differential.Suite

func register(suite differential.Suite) { All = append(All, suite) }

// nodeID is the id of the first, and usually only, node of each cluster.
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
	// ThreeNodes adds two brokers to each node, and selects the suites that need them.
	ThreeNodes bool
}

// Configurations are compared one after another.
var Configurations = []Configuration{
	{
		Name:       "secured",
		Listeners:  []string{differential.Plaintext, differential.SASL},
		Settings:   slices.Concat(securitySettings, coordinatorSettings, shareSettings),
		Exhaustive: true,
	},
	{Name: "default", Listeners: []string{differential.Plaintext}, Settings: slices.Concat(coordinatorSettings, shareSettings)},
	{
		Name:       "three-nodes",
		Listeners:  []string{differential.Plaintext},
		Settings:   slices.Concat(coordinatorSettings, shareSettings, replicaSettings),
		ThreeNodes: true,
	},
}

// replicaSettings keep the leaders in place on a busy machine, and let followers start on a new topic soon. They also give
// pawl Kafka's defaults for replication.
var replicaSettings = []string{
	"broker.session.timeout.ms=60000", "replica.fetch.wait.max.ms=100", "replica.fetch.backoff.ms=50",
	"default.replication.factor=1", "min.insync.replicas=1",
}

// coordinatorSettings keep the internal topics small, and the first rebalance of a group quick.
var coordinatorSettings = []string{
	"offsets.topic.num.partitions=1",
	"offsets.retention.minutes=10080", // Kafka's default
	"transaction.state.log.num.partitions=1",
	"group.initial.rebalance.delay.ms=0",
	"group.streams.initial.rebalance.delay.ms=0",
	"group.consumer.assignment.interval.ms=0", "group.share.assignment.interval.ms=0", "group.streams.assignment.interval.ms=0",
}

// PawlSettings give pawl the defaults of Kafka's share groups.
var PawlSettings = []string{"pawl.isolation.level=read_uncommitted", "pawl.dead.letters.enable=false"}

var shareSettings = []string{
	"share.coordinator.state.topic.num.partitions=1",
	"share.coordinator.state.topic.replication.factor=1",
	"share.coordinator.state.topic.min.isr=1",
}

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
	"controller.quorum.append.linger.ms=0", "group.coordinator.append.linger.ms=0", "share.coordinator.append.linger.ms=0",
	"group.share.assignor.offload.enable=false",
	"group.consumer.assignor.offload.enable=false",
	"group.streams.assignor.offload.enable=false",
}
