package cluster

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

func TestDerivedHealthHasOfflineDirectories(t *testing.T) {
	s := clusterState{offlineDirs: []probe.OfflineDir{{Node: 2, Dir: "/b"}}}
	found := s.problems(nil, time.Now())
	if p := found[len(found)-1]; p.Kind != health.LogDirOffline || *p.Node != 2 || p.LogDir != "/b" {
		t.Errorf("%+v", found)
	}
}
