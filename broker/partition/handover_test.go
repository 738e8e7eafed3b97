package partition

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// script runs the commands of the data-driven tests, one per line.
func (c *cluster) script(text string) {
	for line := range strings.Lines(strings.TrimSpace(text)) {
		words := strings.Fields(line)
		d := &datadriven.TestData{Cmd: words[0]}
		for _, w := range words[1:] {
			key, value, _ := strings.Cut(w, "=")
			d.CmdArgs = append(d.CmdArgs, datadriven.CmdArg{Key: key, Vals: []string{value}})
		}
		c.command(d)
	}
}

// The leader is the only in-sync replica, and no follower has the damaged records.
func TestStalledCorruptLeaderHandsOverToAnEligibleReplica(t *testing.T) {
	for _, x := range []struct {
		elr           []metadata.NodeID
		stalled, want bool
	}{{[]metadata.NodeID{2}, true, true}, {[]metadata.NodeID{2}, false, false}, {nil, true, false}} {
		c := newCluster(t)
		c.script("assign leader=1 isr=1 replicas=1,2 nodes=1")
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.AddTopic{ID: clusterTopic.ID, Name: "t"},
			&metadata.Partition{Topic: clusterTopic.ID, Replicas: []metadata.NodeID{1, 2}, ISR: []metadata.NodeID{1}, ELR: x.elr, Leader: 1},
		})
		if err != nil {
			t.Fatal(err)
		}
		table := c.nodes[1].table
		table.SetImage(image)
		p := table.partition(clusterLog)
		table.repairer.addSuspect(p, suspectRange{to: 1}, &storage.DamageError{File: "f", What: "checksum"}, c.at)
		p.corruption().stalled = x.stalled
		if got := table.mustGoOffline(p, p.corruption().offlineAt); got != x.want {
			t.Errorf("ELR %v, stalled %t: goes offline: %t", x.elr, x.stalled, got)
		}
	}
}

// A record of epoch 0 that is committed in epoch 2 must be known as committed after a crash.
// Otherwise a copy of the log of epoch 1's leader would win a comparison with it.
func TestCommittingRecordsOfAnOldEpochRequestsACheckpoint(t *testing.T) {
	for epoch, want := range map[int]bool{1: false, 2: true} {
		c := newCluster(t)
		c.script(fmt.Sprintf(`
assign leader=1 isr=1,2 replicas=1,2 nodes=1,2
produce acks=1
run
fetch node=2
run node=2
assign leader=1 epoch=%d state=2 isr=1,2 replicas=1,2 nodes=1,2
fetch node=2
progress node=2
fetch node=2`, epoch))
		if n := c.nodes[1]; n.table.Status()[0].HighWatermark != 1 || n.wantsCheckpoint != want {
			t.Errorf("epoch %d: checkpoint %t after\n%s", epoch, n.wantsCheckpoint, &c.sb)
		}
	}
}

// The unreadable run includes the records to truncate, so the leader has no copy of it.
func TestFollowerThatCanNeitherTruncateNorRepairCopiesItsLog(t *testing.T) {
	c := newCluster(t)
	c.script(`
assign leader=1 isr=1,2
produce acks=1 records=2
run
assign leader=2 epoch=1 state=1 isr=2 elr=1 nodes=1,2
produce node=2
run node=2
fetch`)
	n, unreadable := c.nodes[1], fmt.Errorf("%w: %w", storage.ErrUnread, syscall.EIO)
	p := n.table.partition(clusterLog)
	n.table.repairer.addSuspect(p, p.wholeLog(), unreadable, c.at)
	p.corruption().stalled = true
	var out Out
	n.table.Done(job.Result{Job: n.queue[0].(job.Truncate), View: p.view, Err: unreadable}, c.at, &out)
	if p.offlineErr == nil || !p.corruption().wantsRecopy || len(out.Damaged) != 1 {
		t.Errorf("offline: %v, %d reports to the controller", p.offlineErr, len(out.Damaged))
	}
}
