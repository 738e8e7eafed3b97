package keyed

import (
	"math/rand/v2"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// Topic is one topic of the retention and compaction workload.
type Topic struct {
	Name string
	// Policy is the initial cleanup.policy.
	Policy string
	// UncleanElections allows unclean elections, so that replicas truncate what they have
	// compacted. The log start of such a topic never moves.
	UncleanElections bool
	// Unsynced says that the topic has pawl.flush=os.
	Unsynced bool
}

// MayLoseRecords reports whether the log may lose a tail that was acknowledged.
func (t Topic) MayLoseRecords() bool { return t.UncleanElections || t.Unsynced }

// Partition is the topic's only partition.
func (t Topic) Partition() history.Partition { return history.Partition{Topic: t.Name} }

const (
	cleanupPolicyKey = "cleanup.policy"
	policyIndex      = 0                     // of cleanup.policy in topicSettings
	unlimited        = "9223372036854775807" // math.MaxInt64
)

// topicSettings lists the values that a topic's settings are drawn from. The times are so short that
// an ordinary fault keeps a replica offline for longer than a retention period.
var topicSettings = []struct {
	name   string
	values []string
}{
	{cleanupPolicyKey, []string{"delete", "compact", "compact,delete"}},
	{"segment.bytes", []string{"200", "600", "2000", "8000"}},
	{"segment.ms", []string{"100", "700", "604800000"}},
	{"segment.jitter.ms", []string{"0", "80"}},
	{"retention.ms", []string{"-1", "50", "700", "3000"}},
	{"retention.bytes", []string{"-1", "-1", "0", "1000", "5000"}},
	{"delete.retention.ms", []string{"0", "100", "500", "2000"}},
	{"min.compaction.lag.ms", []string{"0", "0", "100", "500"}},
	{"max.compaction.lag.ms", []string{"500", "1500", unlimited}},
	{"min.cleanable.dirty.ratio", []string{"0", "0.1", "0.5", "0.9"}},
}

// DrawConfigs draws the settings that the topic is created with.
func (t Topic) DrawConfigs(rng *rand.Rand) map[string]string {
	configs := map[string]string{}
	for _, s := range topicSettings {
		configs[s.name] = s.values[rng.IntN(len(s.values))]
	}
	configs[cleanupPolicyKey] = t.Policy
	if t.UncleanElections {
		configs["unclean.leader.election.enable"] = "true"
		configs["min.insync.replicas"] = "1"
	}
	return configs
}

const timestampTypeKey = "message.timestamp.type"

// TimestampLimits are the settings that reject records for their timestamps.
var TimestampLimits = []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"}

func drawTimestampType(rng *rand.Rand) string {
	return []string{"CreateTime", "LogAppendTime"}[rng.IntN(2)]
}

// DrawTimestampConfigs draws a new topic's timestamp type, and each limit for a third of the topics. The limits reject
// boundary values and late retries.
func DrawTimestampConfigs(rng *rand.Rand) map[string]string {
	configs := map[string]string{timestampTypeKey: drawTimestampType(rng)}
	for _, name := range TimestampLimits {
		if rng.IntN(3) == 0 {
			configs[name] = "900"
		}
	}
	return configs
}

// LimitBatchSize adds max.message.bytes to the settings of a new topic if the run uses boundary values, with which the
// producers test that limit.
func (w *Workload) LimitBatchSize(configs map[string]string) {
	if w.Boundary.Enabled() {
		configs["max.message.bytes"] = strconv.Itoa(boundary.MaxBatchBytes)
	}
}

// AlterConfigsRequest returns a request that changes some of the topic's settings.
func (t Topic) AlterConfigsRequest(configs map[string]string) kmsg.Request {
	return kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeTopic, t.Name, configs)
}
