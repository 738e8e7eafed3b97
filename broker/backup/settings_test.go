package backup

import (
	"maps"
	"testing"
)

func TestReplicationThrottlesAreNotPortable(t *testing.T) {
	s := Settings{
		"retention.ms":                            "1000",
		"leader.replication.throttled.replicas":   "0:1",
		"follower.replication.throttled.replicas": "0:2",
		"leader.replication.throttled.rate":       "1000",
		"follower.replication.throttled.rate":     "1000",
	}
	if got, want := s.portable(), (Settings{"retention.ms": "1000"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
