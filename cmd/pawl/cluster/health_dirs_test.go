package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

func TestUpgradeNoticeMentionsUnusedDirectories(t *testing.T) {
	levels := featureLevels{finalized: metadata.LevelLogDirs - 1, supported: map[int32]metadata.FeatureLevel{1: metadata.LevelLogDirs}}
	for _, several := range []bool{false, true} {
		if text := levels.notices(several)[0].Text; strings.Contains(text, "first data directory") != several || !strings.Contains(text, "pawl cluster upgrade") {
			t.Errorf("with several directories = %t: %s", several, text)
		}
	}
}

func TestDerivedHealthHasOfflineDirectories(t *testing.T) {
	s := clusterState{offlineDirs: []probe.OfflineDir{{Node: 2, Dir: "/b"}}}
	found := s.problems(nil, time.Now())
	if p := found[len(found)-1]; p.Kind != health.LogDirOffline || *p.Node != 2 || p.LogDir != "/b" {
		t.Errorf("%+v", found)
	}
}
