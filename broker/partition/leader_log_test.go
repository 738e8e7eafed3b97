package partition

import (
	"errors"
	"testing"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/storage"
)

func TestALeaderLacksRoomIfAnyDirectoryWithReplicasDoes(t *testing.T) {
	for _, c := range []struct {
		name  string
		other logdir.Dir
		free  int64
		want  bool
	}{
		{name: "half empty", other: logdir.Dir{Replicas: 1}, free: 500},
		{name: "nearly full", other: logdir.Dir{Replicas: 1}, free: 50, want: true},
		{name: "offline", other: logdir.Dir{Replicas: 1, Err: errors.New("I/O error")}, free: 50},
		{name: "without replicas", free: 50},
		{name: "for metadata, but still has a replica", other: logdir.Dir{Replicas: 1, MetadataOnly: true}, free: 50, want: true},
	} {
		s := newStory(t)
		s.open("t", nil, nil)
		c.other.Space.EndMeasurement(1000, c.free)
		s.table.catalog.Dirs = append(s.table.catalog.Dirs, &local.Directory{Dir: &c.other})
		log, err := s.table.LeaderLog(storage.LogID{Topic: topicID("t")}, 3)
		if err != nil || log.LacksRoom != c.want {
			t.Errorf("beside a directory that is %s: LacksRoom is %t, error %v", c.name, log.LacksRoom, err)
		}
	}
}
