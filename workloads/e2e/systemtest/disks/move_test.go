package disks

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/monitor/recording"
)

const throttleKey = "replica.alter.log.dirs.io.max.bytes.per.second"

func TestPlacement(t *testing.T) {
	t.Parallel()
	// With a budget, the free space does not depend on other users of the disk.
	c := newCluster(t, 1, "pawl.disk.max.bytes=268435456")
	n, metadataDir := c.Nodes[0], t.TempDir()
	n.Settings = append(n.Settings, "metadata.log.dir="+metadataDir)
	c.Start()
	c.CreateTopic(topic, 8)
	for p := range int32(8) {
		c.produce(p, 0, 3)
	}
	c.awaitDirs(n, "four replicas in each of log.dirs", func(dirs []dir) bool {
		return len(dirs) == 2 && len(dirs[0].Replicas) == 4 && len(dirs[1].Replicas) == 4
	})
	wantText(t, c.MustRun("cluster", "dirs"), n.Dir, n.MoreDirs[0], "online")
	n.Kill()
	n.Start()
	c.wantRecords(3, 3, 3, 3, 3, 3, 3, 3)
	c.StopAndCheck()
	if got := fmt.Sprint(len(segments(t, metadataDir)), len(segments(t, n.Dir)), len(segments(t, n.MoreDirs[0]))); got != "0 4 4" {
		t.Errorf("the directories have %s segments, want 0 4 4", got)
	}
}

func TestAddAndRemoveADirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	added := n.MoreDirs[0]
	n.MoreDirs = nil
	c.Start()
	c.CreateTopic(topic, 1)
	c.produce(0, 0, 10)
	n.Stop()

	must(t, os.Mkdir(filepath.Join(added, "lost+found"), 0o700))
	n.MoreDirs = []string{added}
	n.Start()
	c.wantRecords(10)
	wantText(t, c.mustFail(moveArgs(n, 0, "--to", added+"x")...), "is not one of the log.dirs", added)
	c.move(n, 0, added)
	c.produce(0, 10, 20)
	c.move(n, 0, n.Dir)
	n.Stop()

	n.MoreDirs = nil
	n.Start()
	c.produce(0, 20, 30)
	c.wantRecords(30)
	c.StopAndCheck()
}

func TestReplicaInTheTrashIsListedAndMoved(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "pawl.trash.retention.ms=3600000")
	n := c.Nodes[0]
	c.Start()
	c.CreateTopic(topic, 1)
	c.produce(0, 0, 10)
	c.move(n, 0, n.MoreDirs[0])
	c.MustRun("topic", "delete", topic)
	name := regexp.MustCompile(topic + `@\S+`).FindString(c.MustRun("topic", "list", "--deleted"))
	wantText(t, c.MustRun("cluster", "dirs", "--replicas"), name)
	described, err := kadm.NewClient(c.Client()).DescribeAllLogDirs(t.Context(), nil)
	must(t, err)
	described.Each(func(d kadm.DescribedLogDir) {
		if len(d.Topics[name]) > 0 {
			t.Errorf("a Kafka client sees %s", name)
		}
	})
	wantText(t, c.mustFail("cluster", "dirs", "move", name, "1", "--to", n.Dir), "no online replica")
	c.MustRun("cluster", "dirs", "move", name, "0", "--to", n.Dir)
	n.Stop()

	n.MoreDirs = nil
	n.Start()
	c.MustRun("topic", "undelete", topic)
	c.wantRecords(10)
	c.StopAndCheck()
}

func TestMoveUnderLoad(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " replicas"), func(t *testing.T) {
			c := newCluster(t, size)
			c.start("segment.bytes=1048576")
			load := c.startLoad()
			for _, n := range c.Nodes { // the leader and the followers
				load.awaitProgress()
				c.move(n, 0, n.MoreDirs[0])
			}
			load.awaitProgress()

			// A kill during a move leaves the replica in either directory.
			n := c.Leader(topic, 0)
			c.MustRun(moveArgs(n, 0, "--to", n.Dir, "--no-wait")...)
			n.Kill()
			n.Start()
			load.awaitProgress()

			// A kill after a move leaves it in the target.
			c.move(n, 0, n.MoreDirs[0])
			c.move(n, 0, n.Dir)
			n.Kill()
			n.Start()
			if got := c.dirOf(n, 0); got != n.Dir {
				t.Errorf("the replica is in %s, want %s", got, n.Dir)
			}
			load.awaitProgress()
			count := load.stop()
			c.AwaitInSync(topic)
			c.wantRecords(count, 0)
			c.StopAndCheck()
		})
	}
}

func TestUnfinishedMove(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.start()
	c.produce(0, 0, 6000) // more than one step of the copy
	c.MustRun("cluster", "config", "--set", throttleKey+"=1000")
	begin := func() {
		c.MustRun(moveArgs(n, 0, "--to", n.MoreDirs[0], "--no-wait")...)
		c.awaitDirs(n, "a partial copy", func(dirs []dir) bool { return len(dirs[1].Incoming) == 1 && dirs[1].Incoming[0].Bytes > 0 })
	}
	wantNoMove := func() {
		c.awaitDirs(n, "no move", func(dirs []dir) bool { return len(dirs[0].Replicas) == 1 && len(dirs[1].Incoming) == 0 })
	}
	begin()
	wantText(t, c.MustRun("cluster", "dirs", "--replicas"), "moving in")
	n.Kill()
	if got := exported(c, n.MoreDirs[0]+","+n.Dir); got != 6000 {
		t.Errorf("exported %d records from the replica and its partial copy, want 6000", got)
	}
	n.Start()
	wantNoMove()
	begin()
	wantText(t, c.MustRun(moveArgs(n, 0, "--cancel")...), "cancelled")
	wantNoMove()
	wantText(t, c.mustFail(moveArgs(n, 0, "--cancel")...), "nothing to cancel")
	c.wantRecords(6000, 0)
	c.StopAndCheck()
	if left := segments(t, n.MoreDirs[0]); len(left) > 0 {
		t.Errorf("the partial copy remains: %v", left)
	}
}

func TestRecordedMoveReplays(t *testing.T) {
	t.Parallel()
	recordings := t.TempDir()
	c := newCluster(t, 1, "pawl.record.dir="+recordings)
	n := c.Nodes[0]
	c.start()
	load := c.startLoad()
	load.awaitProgress()
	c.move(n, 0, n.MoreDirs[0])
	load.awaitProgress()
	count := load.stop()
	n.Stop()
	n.Start()
	c.wantRecords(count, 0)
	n.Stop()

	names, err := filepath.Glob(filepath.Join(recordings, "*"+recording.Suffix))
	if err != nil || len(names) != 2 {
		t.Fatalf("recordings %v, %v", names, err)
	}
	for _, name := range names {
		f, err := os.Open(name)
		must(t, err)
		defer f.Close()
		if o, err := recording.Replay(bufio.NewReader(f), nil); err != nil || o.States == 0 || o.End != "the node shut down cleanly" {
			t.Errorf("%s: %d events, %d states, %s: %v", name, o.Events, o.States, o.End, err)
		}
	}
}

func TestEmptiedDirectoryIsCordoned(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.start()
	n := c.Nodes[2]
	cordon := func(path string) []string {
		return []string{"cluster", "config", "--node", "3", "--set", "cordoned.log.dirs=" + path}
	}
	wantText(t, c.mustFail(cordon("/unknown")...), "/unknown is not one of", n.MoreDirs[0])
	c.MustRun(cordon(n.MoreDirs[0])...)
	c.AwaitOutput("online (cordoned)", "cluster", "dirs")
	c.move(n, 1, n.Dir)
	c.MustRun("topic", "add-partitions", topic, "4")
	for partition := range int32(6) {
		if got := c.dirOf(n, partition); got != n.Dir {
			t.Errorf("partition %d is in %s", partition, got)
		}
	}
	wantText(t, c.mustFail(moveArgs(n, 0, "--to", n.MoreDirs[0])...), "is cordoned")
}
