package broker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/storage/record"
)

// firstPartition returns partition 0 of a topic in the node's image, or nil.
func (n *testNode) firstPartition(topic string) *metadata.Partition {
	image := n.node.Image()
	t, ok := image.Topic(topic)
	if !ok {
		return nil
	}
	p, _ := image.Partition(t.ID, 0)
	return p
}

func (n *testNode) readAsSurvivor() *quorumrecovery.Directory {
	n.disk = n.disk.Kill()
	d, err := quorumrecovery.Read(n.disk)
	if err != nil {
		n.t.Fatal(err)
	}
	return d
}

// The operator rebuilds the quorum from a node that is out of sync, starts an empty node, and only later rejoins the node that
// has all records.
func TestRecoveredQuorumWaitsForTheReplicaThatWasInSync(t *testing.T) {
	const records = 200
	w := newTestCluster(t, 3, 3)
	stale, lost, intact := w.nodes[1], w.nodes[2], w.nodes[3]
	w.ready()
	lost.create("t", 1)
	w.produce("t", 0)
	stale.kill()
	for range records - 1 {
		w.produce("t", 0)
	}
	stale.start()
	w.until("node 1 has saved that it is out of sync", func() bool {
		_, ready := stale.node.Ready()
		p := stale.firstPartition("t")
		return ready && p != nil && !slices.Contains(p.ISR, stale.id)
	})
	for _, n := range w.list() {
		n.kill()
	}

	if err := stale.readAsSurvivor().Recover(stale.Wall()); err != nil {
		t.Fatal(err)
	}
	lost.disk = lost.disk.Wipe()
	stale.start()
	lost.start()
	w.ready()
	for end := w.now.Add(2 * time.Minute); w.now < end; w.advance() { // far beyond pawl.recovery.wait.ms
		if p := stale.firstPartition("t"); p.Leader != metadata.NoNode {
			t.Fatalf("a replica that was out of sync is elected: %v", p)
		}
	}

	if err := intact.readAsSurvivor().DiscardMetadataLog(); err != nil {
		t.Fatal(err)
	}
	intact.start()
	if got := w.produce("t", 0); got < record.Offset(records) {
		t.Errorf("the next offset is %d, but %d records were acknowledged", got, records)
	}
}

func TestNodeWithTopicsStopsBesideARecoveredQuorum(t *testing.T) {
	w := newTestCluster(t, 3, 3)
	recovered, left := w.nodes[1], w.nodes[2]
	w.ready()
	recovered.create("t", 1)
	w.produce("t", 0)
	recovered.kill()
	w.nodes[3].kill()
	if err := recovered.readAsSurvivor().Recover(recovered.Wall()); err != nil {
		t.Fatal(err)
	}
	recovered.start()
	left.awaitStop(broker.ErrSuperseded)
}

// All voters lose their disks and bootstrap a new quorum, before the operator recovers the old one from an observer.
func TestQuorumWithoutTopicsGivesWayToARecoveredOne(t *testing.T) {
	w := newTestCluster(t, 3, 4)
	survivor, emptied := w.nodes[4], w.list()[:3]
	w.ready()
	survivor.create("t", 1)
	w.produce("t", 0)
	for _, n := range w.list() {
		n.kill()
	}
	for _, n := range emptied {
		n.disk = n.disk.Wipe()
		n.start()
	}
	w.runFor(5 * time.Second)
	if err := survivor.readAsSurvivor().Recover(survivor.Wall()); err != nil {
		t.Fatal(err)
	}
	survivor.start()
	for _, n := range emptied {
		n.wantStop = broker.ErrRestart
	}
	for _, n := range emptied {
		n.awaitStop(broker.ErrRestart)
	}
	for _, n := range emptied {
		n.start()
		w.until("an emptied node has the recovered topic", func() bool { return n.firstPartition("t") != nil })
	}
}
