package partition

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// raiseFalseAlarms fails as many reads of node 1 as are tolerated. Each starts an inspection, which finds the log intact.
func (c *cluster) raiseFalseAlarms() {
	table := c.nodes[1].table
	for range 3 {
		table.ReadFailed(clusterLog, syscall.EIO, c.at, &Output{})
		c.script("pass ms=500\nrun\npass ms=500")
		if err := table.catalog.Partition(clusterLog).OfflineErr; err != nil {
			c.t.Fatalf("offline after a false alarm: %v", err)
		}
	}
}

// After the false alarms, what the disk does not give is given up where another replica
// is in sync, and nowhere else; nor is a log for another error.
func TestAReadThatFailsIsDamageWhereOthersAreInSync(t *testing.T) {
	for _, c := range []struct {
		isr     []metadata.NodeID
		err     error
		damaged bool
	}{
		{[]metadata.NodeID{1, 2}, syscall.EIO, true},
		{[]metadata.NodeID{1}, syscall.EIO, false},
		{[]metadata.NodeID{1, 2}, syscall.EMFILE, false},
		{[]metadata.NodeID{1}, &storage.CorruptionError{File: "f", What: "rot"}, true},
	} {
		t.Run(fmt.Sprint(c.isr, c.err), func(t *testing.T) {
			cl := newCluster(t)
			cl.script("assign leader=1 isr=1 replicas=1,2\nproduce acks=1\nrun")
			cl.setImage(cl.nodes[1], metadata.Partition{Replicas: []metadata.NodeID{1, 2}, ISR: c.isr, Leader: 1})
			cl.raiseFalseAlarms()
			table := cl.nodes[1].table
			var out Output
			table.ReadFailed(clusterLog, &storage.RegionError{Region: storage.Region{Log: clusterLog}, Err: c.err}, cl.at, &out)
			if damage := table.catalog.Partition(clusterLog).OfflineErr; c.damaged != errors.Is(damage, c.err) {
				t.Errorf("damage %v", damage)
			}
			if c.damaged != slices.Contains(out.Corrupt, wire.CorruptLog{Topic: clusterTopic.ID}) || len(out.LogEntries) != 1 {
				t.Errorf("damaged %v, %d lines", out.Corrupt, len(out.LogEntries))
			}
			table.ReadFailed(storage.LogID{Partition: 9}, c.err, cl.at, &out) // of a log that is gone
			if len(out.LogEntries) != 1 {
				t.Errorf("a line of a log that is not here: %v", out.LogEntries)
			}
		})
	}
}

// That something was deleted or cut after a read was asked for it is nothing for an operator.
func TestAReadOfWhatIsGoneIsNoFailure(t *testing.T) {
	s := newStory(t)
	s.open("t", nil, nil)
	s.produce("t", 1, record.NewBuilder().Append(1, nil, []byte("v")).Build(record.Options{}))
	s.run(1)
	job.Run(s.jobs, []job.Job{job.BeginCheckpoint{}, job.FinishCheckpoint{}})
	s.open("t", nil, s.start())
	s.fetch(0, 0, 1, 1<<20, 1<<20, "t")
	s.sb.Reset()
	var out Output
	s.table.Done(job.Result{Job: s.queue[0], Err: fmt.Errorf("read: %w", storage.ErrGone)}, s.at, &out)
	s.act(out)
	if want := "reply to 2: fetch error=0 [error=6 hw=-1 start=-1 batches=none]\n"; s.sb.String() != want {
		t.Errorf("%s, want %s", s.sb.String(), want)
	}
}

// After the false alarms, a follower whose log cannot be cut, since the disk does not give where, begins
// anew, as one whose log is damaged. So does one that cannot learn what its producers have left.
func TestAFollowerThatCannotBeCutIsDamaged(t *testing.T) {
	const diverge = `
assign leader=1 isr=1,2
produce acks=1 records=2
run
assign leader=2 epoch=1 state=1 isr=2 nodes=1,2
produce node=2
run node=2
`
	for _, c := range []struct {
		replay int
		isr    metadata.NodeID
	}{{0, 2}, {5, 2}, {5, 1}} {
		cl := newCluster(t)
		cl.script(diverge)
		n := cl.nodes[1]
		cl.setImage(n, metadata.Partition{Replicas: []metadata.NodeID{1, 2}, ISR: []metadata.NodeID{c.isr}, Leader: c.isr})
		cl.raiseFalseAlarms()
		cl.script("run\nfetch")
		cut, ok := n.queue[0].(job.Truncate)
		if !ok {
			t.Fatalf("it is to %v", n.queue[0])
		}
		var out Output
		cut.Replay = c.replay
		n.table.Done(job.Result{Job: cut, View: n.table.catalog.Partition(clusterLog).View, Err: fmt.Errorf("%w: %w", storage.ErrUnread, syscall.EIO)}, cl.at, &out)
		if p := n.table.catalog.Partition(clusterLog); p.OfflineErr == nil || len(out.Corrupt) != 1 {
			t.Errorf("%+v: damage %v, of which %d are told", c, p.OfflineErr, len(out.Corrupt))
		}
	}
}

// The ISR changes after the read errors when other replicas fail at the same time.
func TestReadErrorsKeepALogOfflineOnlyIfOthersCanTakeOver(t *testing.T) {
	type state struct {
		isr         []metadata.NodeID
		quorum      metadata.QuorumCommit
		replaceable bool
	}
	oneBehind := metadata.QuorumCommit{MaxBehind: 1, Leader: 1, NextLeader: 1}
	states := []state{
		{isr: []metadata.NodeID{1}},
		{isr: []metadata.NodeID{1, 2}, replaceable: true},
		{isr: []metadata.NodeID{1, 2}, quorum: oneBehind},
		{isr: []metadata.NodeID{1, 2, 3}, quorum: oneBehind, replaceable: true},
	}
	check := func(t *testing.T, before, after state, corrupt bool) {
		cl := newCluster(t)
		cl.script("assign leader=1 isr=1 replicas=1,2,3 nodes=1\nproduce acks=1\nrun")
		n := cl.nodes[1]
		p := n.table.catalog.Partition(clusterLog)
		setState := func(s state) {
			cl.setImage(n, metadata.Partition{Replicas: []metadata.NodeID{1, 2, 3}, ISR: s.isr, Leader: 1, Quorum: s.quorum})
		}
		failRead := func() { n.table.ReadFailed(clusterLog, syscall.EIO, cl.at, &Output{}) }
		inspect := func() { cl.script("pass ms=500\nrun\npass ms=500") }

		setState(before)
		cl.raiseFalseAlarms()
		failRead()
		if offline := p.OfflineErr != nil; offline != before.replaceable {
			t.Fatalf("offline after the read errors: %t\n%s", offline, &cl.sb)
		}
		if corrupt {
			cl.script("spoil")
			failRead()
		}
		setState(after)
		inspect()
		if offline := p.OfflineErr != nil; offline != (corrupt || before.replaceable && after.replaceable) {
			t.Errorf("offline after the ISR change: %t\n%s", offline, &cl.sb)
		}
	}
	for i, before := range states {
		for j, after := range states {
			for _, corrupt := range []bool{false, true} {
				t.Run(fmt.Sprintf("state %d to %d, corrupt %t", i, j, corrupt), func(t *testing.T) { check(t, before, after, corrupt) })
			}
		}
	}
}
