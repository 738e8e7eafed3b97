package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
)

// fakeGroups is a further protocol, with the group g.
type fakeGroups struct{ shard.Protocol }

func (fakeGroups) Lookup(string) shard.Group { return fakeGroup{} }

type fakeGroup struct{ shard.Group }

func (fakeGroup) Summary() shard.Summary {
	return shard.Summary{TypeName: "fake", Members: 1, Epoch: 3}
}

func TestGroupOfAnotherTypeIsListedAndSampled(t *testing.T) {
	s := New(DefaultConfig(), nil, metadata.Image{})
	s.core.Protocols = append(s.core.Protocols, fakeGroups{})
	s.core.IDs.Add("g")
	var list kmsg.ListGroupsResponse
	s.List(nil, []string{"fake"}, &list)
	if len(list.Groups) != 1 || list.Groups[0].Group != "g" {
		t.Errorf("listed %+v, want g", list.Groups)
	}
	var sample telemetry.Sample
	s.Sample(&sample)
	if g := sample.Groups; len(g) != 1 || g[0].Members != 1 || g[0].Epoch != 3 {
		t.Errorf("sampled %+v, want one member at epoch 3", g)
	}
}
