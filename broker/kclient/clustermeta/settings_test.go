package clustermeta

import (
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestReleasedSettingsAreCopiedAsBefore(t *testing.T) {
	check := func(what string, selects func(string) bool, want string) {
		var got []string
		for _, d := range metadata.TopicConfigs() {
			if selects(d.Name) {
				got = append(got, d.Name)
			}
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("the %s settings are %v, want %s", what, got, want)
		}
	}
	check("cleanup", func(name string) bool { return slices.Contains(CleanupSettings, name) }, "cleanup.policy retention.bytes retention.ms")
	check("record", func(name string) bool { return slices.Contains(RecordSettings, name) },
		`cleanup.policy compression.type delete.retention.ms max.compaction.lag.ms max.decompressed.message.bytes max.message.bytes
		message.timestamp.after.max.ms message.timestamp.before.max.ms message.timestamp.type min.compaction.lag.ms retention.bytes retention.ms`)
	check("local", func(name string) bool { return !IsPortable(name) },
		"follower.replication.throttled.replicas leader.replication.throttled.replicas pawl.restore.id pawl.restore.pending")
}
