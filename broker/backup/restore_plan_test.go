package backup

import (
	"strings"
	"testing"
)

func TestRetentionWarnings(t *testing.T) {
	const now = 1000
	source := &Topic{Partitions: []Partition{{Chunks: []Chunk{{Bytes: 25, OldestMillis: 100}, {Bytes: 75, OldestMillis: 900}}}}}
	inherited := Settings{"cleanup.policy": "delete", "retention.ms": "500", "retention.bytes": "-1"}
	for _, test := range []struct {
		own  Settings
		want string
	}{
		{nil, "retention.ms=500 will delete up to 25%"},
		{Settings{"cleanup.policy": "compact,delete", "retention.ms": "0"}, "retention.ms=0 will delete up to 100%"},
		{Settings{"retention.ms": "-1", "retention.bytes": "60"}, "retention.bytes=60 will delete up to 40%"},
		{Settings{"retention.ms": "900"}, ""},
		{Settings{"cleanup.policy": "compact"}, ""},
	} {
		plan := TopicPlan{Bytes: source.Bytes(), source: source, settings: resourceSettings{test.own, inherited}}
		if got := strings.Join(plan.retentionWarnings(now), "\n"); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%v: %q, want %q", test.own, got, test.want)
		}
	}
}
