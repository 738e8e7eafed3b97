package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestOnlyRecordsThatTheLeaderSkippedExcuseAnEarlierStart(t *testing.T) {
	remote := &metadata.RemoteLog{Start: 10}
	remote.Skipped.Nodes, remote.Skipped.Below = []metadata.NodeID{1}, 20
	for _, c := range []struct {
		name   string
		remote *metadata.RemoteLog
		leader metadata.NodeID
		start  record.Offset
		want   bool
	}{
		{"skipped", remote, 1, 10, true},
		{"deleted", remote, 1, 9, false},
		{"copied", remote, 1, 20, false},
		{"another leader", remote, 2, 10, false},
		{"not tiered", nil, 1, 10, false},
	} {
		if got := hasSkipped(c.remote, c.leader, c.start); got != c.want {
			t.Errorf("%s: excused is %t, want %t", c.name, got, c.want)
		}
	}
}
