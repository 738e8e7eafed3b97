package candidate

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestUncleanElectionOutlastsSilentReplicas(t *testing.T) {
	var u Unclean
	p := &metadata.Partition{Replicas: []metadata.NodeID{1, 2, 3}, Leader: metadata.NoNode}
	var got metadata.NodeID
	elect := func() { got = u.Choose(metadata.Image{}, p, []metadata.NodeID{3, 2}, false) }
	elect()
	var now clock.Instant
	for i, want := range []metadata.NodeID{metadata.NoNode, metadata.NoNode, 3, 3, 3} {
		now = now.Add(UncleanWait / 2)
		if u.Retry(now, elect); got != want {
			t.Errorf("retry %d elects %d, want %d", i, got, want)
		}
	}
	if len(u.waits) != 0 {
		t.Error("the wait is not forgotten")
	}
}

func TestUncleanElectionRevivesNoGivenUpLog(t *testing.T) {
	reported := []Candidate{{1, Log{LastEpoch: 1, Start: 50, End: 90}}, {2, Log{LastEpoch: 2, End: 10}}}
	if got := mostAdvanced(&metadata.Partition{UncleanEpoch: 2}, 1, reported); got != 2 {
		t.Errorf("elected %d", got)
	}
}
