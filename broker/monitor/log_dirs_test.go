package monitor

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

var dirA, dirB = metadata.DirID{15: 1}, metadata.DirID{15: 2}

// newClusterWithDirs gives node 1 the directories /a, with orders/0, and /b, with orders/1.
func newClusterWithDirs(t *testing.T) (*testCluster, []telemetry.Dir) {
	c := newCluster(t, 2)
	c.recordDirs(metadata.LogDir{ID: dirB})
	c.apply(&metadata.ReplicaDir{Node: 1, Topic: ordersID, Index: 1, Dir: dirB})
	dirs := []telemetry.Dir{{Path: "/a", ID: dirA, Replicas: 1}, {Path: "/b", ID: dirB, Replicas: 1}}
	c.nodes[1].sample.Dirs = dirs
	c.expect(time.Minute)
	return c, dirs
}

// recordDirs sets the directories of node 1 after the first.
func (c *testCluster) recordDirs(more ...metadata.LogDir) {
	c.apply(&metadata.LogDirs{Node: 1, Dirs: append([]metadata.LogDir{{ID: dirA}}, more...)})
}

// setPartition changes one partition. The last node of the ISR leads.
func (c *testCluster) setPartition(index int32, isr, elr ids) {
	old, _ := c.image.Partition(ordersID, index)
	p := *old
	p.ISR, p.ELR, p.Leader, p.Epoch, p.LeaderEpoch = isr, elr, metadata.NoNode, p.Epoch+1, p.LeaderEpoch+1
	if len(isr) > 0 {
		p.Leader = isr[len(isr)-1]
	}
	c.apply(&p)
}

func (c *testCluster) failB() {
	c.nodes[1].sample.Dirs[1] = telemetry.Dir{Path: "/b", ID: dirB, Failure: "sync: input/output error"}
	c.recordDirs(metadata.LogDir{ID: dirB, Offline: true})
}

func TestOfflineDirIsOneAlert(t *testing.T) {
	c, dirs := newClusterWithDirs(t)
	c.failB()
	c.setPartition(1, ids{2, 3}, nil)
	c.expect(long, "log-dir-offline/node 1 firing")
	if p := c.problem(health.LogDirOffline); p.Text != "data directory /b of node 1 is offline (replicas: 1)" || p.Cause != "sync: input/output error" ||
		p.LogDir != "/b" || p.Severity != health.Critical || p.AffectsClients || !strings.Contains(p.NextStep, "log.dirs") {
		t.Errorf("%+v", p)
	}
	if p := c.problem(health.UnderReplicated); p.Cause != "data directory /b of node 1 is offline" {
		t.Errorf("%+v", p)
	}
	want := []health.LogDir{
		{ID: dirA.String(), Path: "/a", Replicas: 1}, {ID: dirB.String(), Path: "/b", Offline: true, Failure: "sync: input/output error", Replicas: 1},
	}
	for _, n := range c.nodes[1:] {
		if got := n.status.Nodes; !slices.Equal(got[0].LogDirs, want) || got[1].LogDirs != nil {
			t.Errorf("node %d: %+v", n.cfg.Node, got)
		}
	}

	c.setPartition(0, ids{2, 3}, nil) // in /a
	c.expect(long, "under-replicated/cluster firing")
	dirs[1].Failure = ""
	c.recordDirs(metadata.LogDir{ID: dirB})
	c.expect(long, "log-dir-offline/node 1 resolved")
}

func TestOfflineDirIsSeenInEitherSource(t *testing.T) {
	t.Run("report", func(t *testing.T) {
		c, dirs := newClusterWithDirs(t)
		dirs[1].Failure = "read-only file system"
		if c.expect(time.Minute, "log-dir-offline/node 1 firing"); !c.problem(health.LogDirOffline).AffectsClients {
			t.Error("the replica is still in the ISR, and blocks acks=all")
		}
	})
	t.Run("image", func(t *testing.T) {
		c, _ := newClusterWithDirs(t)
		c.failB()
		c.start(2)
		if p := c.problem(health.LogDirOffline); p.LogDir != dirB.String() || p.Cause == "" {
			t.Errorf("%+v", p)
		}
	})
	t.Run("unreadable id", func(t *testing.T) {
		c, dirs := newClusterWithDirs(t)
		dirs[1] = telemetry.Dir{Path: "/b", Failure: "permission denied"}
		c.recordDirs()
		c.setPartition(1, ids{2, 3}, nil)
		if c.expect(long, "log-dir-offline/node 1 firing"); !strings.Contains(c.problem(health.LogDirOffline).Text, "/b of node 1 is offline (replicas: 1)") {
			t.Errorf("%+v", c.problem(health.LogDirOffline))
		}
	})
}

func TestLastEligibleReplicaInALostDir(t *testing.T) {
	c, dirs := newClusterWithDirs(t)
	c.failB()
	c.setPartition(1, nil, ids{1})
	c.expect(long, "log-dir-offline/node 1 firing", "no-leader/cluster firing") // the directory does not explain nodes 2 and 3
	if p := c.problem(health.LogDirOffline); !p.AffectsClients || !strings.Contains(p.Text, "without a leader: 1") || !strings.Contains(p.NextStep, "keep the disk") {
		t.Errorf("%+v", p)
	}
	expect := func(state string) {
		t.Helper()
		if p := c.problem(health.NoLeader); !strings.Contains(p.Cause, state+", and holds the last replica") ||
			!strings.Contains(p.NextStep, "restore that directory and restart node 1") || !strings.Contains(p.NextStep, "--unclean") {
			t.Errorf("%+v", p)
		}
	}
	expect("/b of node 1 is offline")
	c.nodes[1].sample.Dirs = dirs[:1]
	c.recordDirs()
	c.expect(long, "log-dir-offline/node 1 resolved")
	expect(dirB.String() + " of node 1 is gone")
}

func TestOfflineDirInhibitsCriticalAlerts(t *testing.T) {
	for kind, p := range map[health.Kind]metadata.Partition{
		health.NoLeader:    {Replicas: ids{1}, ELR: ids{1}, Leader: metadata.NoNode},
		health.UnderMinISR: {Replicas: ids{1, 2}, ISR: ids{2}, ELR: ids{1}, Leader: 2},
	} {
		c, _ := newClusterWithDirs(t)
		old, _ := c.image.Partition(ordersID, 1)
		p.Topic, p.Index, p.Epoch, p.LeaderEpoch = ordersID, 1, old.Epoch+1, old.LeaderEpoch+1
		c.failB()
		c.apply(&p)
		if c.expect(long, "log-dir-offline/node 1 firing"); !strings.Contains(c.problem(kind).Cause, "/b of node 1 is offline") || !c.problem(health.LogDirOffline).AffectsClients {
			t.Errorf("%+v", c.nodes[2].status.Problems)
		}
	}
}

func TestFullDirExplainsOnlyItsOwnProblems(t *testing.T) {
	c, dirs := newClusterWithDirs(t)
	dirs[0].TotalBytes, dirs[0].FreeBytes, dirs[0].Full, c.nodes[1].sample.Disk.Full = 100<<20, 1<<20, true, true
	c.set(health.RulesSetting, "disk-filling.enabled=false")
	c.expect(long, "disk-full/node 1 firing")
	if p := c.problem(health.DiskFull); p.Text != "disk full on node 1 (/a)" || !p.AffectsClients || !strings.Contains(p.Cause, "(partitions: 1)") {
		t.Errorf("%+v", p)
	}
	c.setPartition(0, ids{2, 3}, nil)
	if c.expect(long); c.problem(health.DiskFull).AffectsClients || c.problem(health.UnderReplicated).Cause != "data directory /a of node 1 is full" {
		t.Errorf("%+v", c.nodes[2].status.Problems)
	}
	c.setPartition(1, ids{2, 3}, nil)
	c.expect(long, "under-replicated/cluster firing")

	dirs[1].TotalBytes, dirs[1].FreeBytes = 1000<<20, 140<<20
	if c.expect(long, "disk-low/node 1 firing"); !strings.HasPrefix(c.problem(health.DiskLow).Text, "14% of the disk of /b is free") {
		t.Errorf("%+v", c.problem(health.DiskLow))
	}
}

func TestStalledDirIsNamed(t *testing.T) {
	c, dirs := newClusterWithDirs(t)
	dirs[1].Stalled, c.nodes[1].sample.Disk.Stalled = true, true
	c.setISR(2, 3)
	c.fence(1, true)
	if c.expect(long, "node-fenced/node 1 firing"); !strings.HasPrefix(c.problem(health.NodeFenced).Cause, "the disk of /b on node 1 has stopped") {
		t.Errorf("%+v", c.problem(health.NodeFenced))
	}
}

func TestSingleDirIsNotReported(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[1]
	n.sample.Disk = telemetry.Disk{TotalBytes: 100, FreeBytes: 1, Full: true}
	n.sample.Dirs = []telemetry.Dir{{Path: "/a", ID: dirA, TotalBytes: 100, FreeBytes: 1, Full: true}}
	c.expect(time.Minute, "disk-full/node 1 firing")
	if payload := n.localReport.encode(maxReportBytes); bytes.Contains(payload, []byte("/a")) || n.status.Nodes[0].LogDirs != nil {
		t.Errorf("%s", payload)
	}
}

func TestLowDiskNamesItsTrash(t *testing.T) {
	c, dirs := newClusterWithDirs(t)
	c.set(health.RulesSetting, "disk-filling.enabled=false")
	dirs[1].TotalBytes, dirs[1].FreeBytes = 1000<<20, 140<<20
	deleted := metadata.TrashName("old", metadata.TopicID{9})
	c.nodes[1].sample.Partitions = []telemetry.Partition{
		{Topic: deleted, SizeBytes: 5 << 20},
		{Topic: deleted, Index: 1, Dir: 1, SizeBytes: 800 << 20},
		{Topic: "orders", TopicID: ordersID, Index: 1, Dir: 1, SizeBytes: 60 << 20},
	}
	c.expect(long, "disk-low/node 1 firing")
	p := c.problem(health.DiskLow)
	if !strings.Contains(p.Cause, "800 MiB in the trash") || !strings.Contains(p.NextStep, "pawl topic purge") {
		t.Errorf("%+v", p)
	}
}
