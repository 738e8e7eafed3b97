package monitor

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestLinkProblems(t *testing.T) {
	v := &view{rules: health.DefaultRules()}
	records := []metadata.Record{&metadata.Link{ID: 1, Name: "a", State: metadata.LinkActive}}
	for i, state := range []metadata.MirrorState{metadata.MirrorActive, metadata.MirrorFailed, metadata.MirrorFailedOver} {
		id := metadata.TopicID{1, byte(i)}
		records = append(records, &metadata.AddTopic{ID: id, Name: string(state)}, &metadata.Mirror{Topic: id, Link: 1, State: state})
	}
	v.Image, _, _ = metadata.Apply(metadata.Image{}, 1, records)
	var got []string
	for _, p := range append(failedMirrors(v), linkProblems(v, []health.ClusterLink{
		{Name: "a", BehindSeconds: 60}, {Name: "b", BehindSeconds: 61, Slowest: "t-0", Incomplete: "t-1", Error: "refused"},
	})...) {
		got = append(got, string(p.Kind)+" "+p.Name()+": "+p.Text)
	}
	want := []string{
		"mirror-failed failed: link a no longer copies the topic",
		"mirror-errors node 0: link b cannot copy everything",
		"mirror-lag node 0: link b has not caught up with t-0 for 1m1s",
		"mirror-incomplete node 0: link b lacks records of t-1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
