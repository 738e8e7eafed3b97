package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/partition"
	offline "github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// lostMajority checks the recovery from the permanent loss of the metadata quorum. It runs these steps:
//   - It picks one node, the survivor, and sometimes lets that node's metadata become stale. It may also lack
//     the latest uploads of a tiered topic.
//   - It replaces the disks of so many other voters that no majority is left.
//   - It stops the survivor, runs `pawl recover quorum` on its disk, and starts all nodes again.
//   - It waits until every partition that was in sync on the survivor is fully replicated again, at least
//     up to the survivor's earlier high watermark. The checker verifies the contents meanwhile.
//
// Other partitions may be lost, so this is the last scenario.
//
// e.Check is the replication checker, and its Newest method returns the newest metadata that any node has had. The
// recovery topic, which only runs with tiered storage have, keeps its records on disk until UploadRecoveryTopic moves
// them to the object store.
func lostMajority(e *env) {
	rng := e.Kernel.Stream("lost majority")
	// Run in a quarter of the runs that have an intact cluster and no operators, the clients that change replicas or
	// voters. Liveness is waived if the run has failed, or faults have destroyed more than the cluster can repair.
	if len(e.Machines) == 1 || e.LivenessWaived() || e.AnyCorrupted() || e.HasOperators() || !e.runs(swarm.LostMajority, rng.IntN(4) == 0) {
		return
	}
	if e.Group != nil { // the group's partition of __consumer_offsets may be lost
		for _, m := range e.Group.Members {
			m.LeaveForGood()
		}
		g := newGroup(e)
		g.awaitNoMembers(adminLimit + 3*g.sessionTimeout)
	}
	e.AwaitConvergence()
	e.CreateRecoveryTopic()
	if e.LivenessWaived() {
		return
	}

	voters := e.Machines[0].Voters()
	survivor := e.Machines[rng.IntN(len(e.Machines))]
	lost := drawLostVoters(rng, voters, survivor.NodeID())
	if len(lost) == 0 {
		return
	}

	committed := highWatermarks(survivor)
	imageBeforeUploads := uploadUnnoticed(e, survivor)
	// Half the time, keep the survivor down while the metadata changes. If records are appended meanwhile,
	// it no longer has them all, and the scenario is abandoned.
	if rng.IntN(2) == 0 && e.QuorumSurvives(survivor.NodeID()) {
		if !makeMetadataStale(e, survivor) {
			return
		}
	}

	e.Count("a majority of the voters is lost")
	before := e.Check.Newest()
	for _, node := range lost {
		e.Machine(node).HeldDown = true // no new process starts until ReleaseHold
		e.Machine(node).ReplaceAllDisks()
	}
	e.Check.QuorumLost()
	// Sometimes check the health report first. That needs a remaining voter and a running survivor.
	if len(lost) < len(voters) && !survivor.HeldDown && rng.IntN(2) == 0 {
		awaitDiagnosis(e, survivor, lost)
	}

	takeDown(e, survivor, killed)
	survivor.JustifyRepair("recover the quorum", exempt.Node(lost[0]), exempt.ReplacedDisk)
	// Run `pawl recover quorum`, which returns what it read from the survivor's disk.
	recovered := survivor.RecoverQuorum(rng, imageBeforeUploads)
	if e.Failed() {
		return
	}
	releaseInAnyOrder(e, rng)

	// Wait until the recovered quorum has passed the old metadata offset, and the voters and the replicas are back.
	awaitRecovery(e, "after", func() string {
		if !e.AllServing() || e.Controller() == nil || e.Check.Newest().Offset() <= before.Offset() {
			return "a node is fenced or not ready"
		}
		if current := e.Controller().Voters(); !slices.Equal(current, voters) {
			return fmt.Sprintf("the voters are %v, want %v", current, voters)
		}
		return pendingReplication(e, survivor.NodeID(), recovered, committed)
	})
	checkCountersSkipped(e, before)
	if e.unchecked = false; !e.Failed() {
		driver.CheckService(e.Cluster, e.Probe, func(p *metadata.Partition) bool { return len(p.ISR) < len(p.Replicas) })
	}
}

// drawLostVoters draws the voters whose disks are replaced. It returns none if the survivor is the only voter.
func drawLostVoters(rng *rand.Rand, voters []metadata.NodeID, survivor metadata.NodeID) []metadata.NodeID {
	lost := without(voters, survivor)
	if len(lost) == 0 {
		return nil
	}
	rng.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	// Lose at least enough voters that the rest are no majority, and at most all but the survivor.
	minLost := (len(voters) + 1) / 2
	return lost[:minLost+rng.IntN(len(lost)-minLost+1)]
}

// pendingReplication describes a partition that is not fully replicated yet although the survivor had all its
// committed records, or returns "". committed has the survivor's earlier high watermarks.
func pendingReplication(e *env, node metadata.NodeID, recovered *offline.Directory, committed map[storage.LogID]record.Offset) string {
	for p := range recovered.Image.PartitionsOf(node) {
		id := storage.LogID{Topic: p.Topic, Partition: p.Index}
		if recovered.HasAllCommitted(p) && !replicatedUpTo(e, id, committed[id]) {
			return fmt.Sprintf("%s is not replicated up to offset %d", id, committed[id])
		}
		// In a tiered partition, the metadata must also list the objects whose uploads the survivor has missed.
		if pending := e.Check.PendingAdoption(id); recovered.HasAllCommitted(p) && pending != "" {
			return pending
		}
	}
	return ""
}

// uploadUnnoticed sometimes moves all records of the recovery topic from the disks to the object store. It then
// returns the survivor's metadata from before that, and otherwise nil. Recovering the quorum from that metadata
// imitates a survivor that never learned of the uploads.
func uploadUnnoticed(e *env, survivor *cluster.Machine) *metadata.Image {
	if !e.HasRecoveryTopic() || e.Kernel.Stream("unnoticed uploads").IntN(2) == 0 {
		return nil
	}
	image := survivor.Node.Image()
	e.UploadRecoveryTopic()
	e.AwaitTiersSettled()
	e.Count("the survivor has missed uploads")
	return &image
}

// awaitRecovery requires that pending returns "" within HealLimit, even though data may be lost.
func awaitRecovery(e *env, when string, pending func() string) {
	what := ""
	if !e.RunUntil(cluster.HealLimit, e.RateLimited(func() bool { what = pending(); return what == "" })) {
		e.RequireLive(fmt.Errorf("%s pawl recover quorum: %s", when, what))
	}
}

func highWatermarks(m *cluster.Machine) map[storage.LogID]record.Offset {
	offsets := map[storage.LogID]record.Offset{}
	for _, s := range m.Node.Table().Status() {
		offsets[s.Log] = s.HighWatermark
	}
	return offsets
}

// makeMetadataStale makes a node's metadata stale: it keeps the node down while the others elect leaders and issue
// a new broker epoch. It then returns true and leaves the node down. If the others also append records that
// the node lacks, it restarts the node and returns false.
func makeMetadataStale(e *env, m *cluster.Machine) bool {
	committed := highWatermarks(m)
	restore := takeDown(e, m, killed)
	e.RunUntil(cluster.HealLimit, func() bool { return e.IsFenced(m.NodeID()) })
	e.UploadRecoveryTopic() // the node also misses these uploads, after which the others delete their local copies
	other := e.Machines[(m.Index+1)%len(e.Machines)]
	other.Kill() // it restarts and registers with a new broker epoch
	e.RunFor(3 * time.Second)

	hasGrown := func(s partition.Status) bool {
		end, ok := committed[s.Log]
		return ok && s.LogEnd > end
	}
	for _, other := range e.Machines {
		if other.Node != nil && slices.ContainsFunc(other.Node.Table().Status(), hasGrown) {
			restore()
			e.AwaitConvergence()
			return false
		}
	}
	e.Count("the survivor has missed metadata")
	return true
}

// awaitDiagnosis starts the nodes whose disks were replaced. They and the survivor must report the lost
// quorum as a health problem, and advise `pawl recover quorum`.
func awaitDiagnosis(e *env, survivor *cluster.Machine, lost []metadata.NodeID) {
	for _, node := range lost {
		e.Machine(node).ReleaseHold()
	}
	awaitRecovery(e, "before", func() string {
		for _, node := range append(slices.Clone(lost), survivor.NodeID()) {
			if m := e.Machine(node); m.Monitor == nil || !slices.ContainsFunc(m.Monitor.Status.Problems, reportsLostQuorum) {
				return m.Name + " does not report the lost quorum"
			}
		}
		return ""
	})
}

func reportsLostQuorum(p health.Problem) bool {
	return strings.HasPrefix(p.Cause, "a majority of the voters") && strings.Contains(p.NextStep, "pawl recover quorum")
}

func releaseInAnyOrder(e *env, rng *rand.Rand) {
	for _, i := range rng.Perm(len(e.Machines)) {
		if m := e.Machines[i]; m.HeldDown {
			m.ReleaseHold()
			e.RunFor(time.Duration(rng.IntN(1500)) * time.Millisecond)
		}
	}
}

// replicatedUpTo reports whether a partition has a leader, and every replica is in sync and knows
// that the records below offset are committed.
func replicatedUpTo(e *env, id storage.LogID, offset record.Offset) bool {
	p, ok := e.Check.Newest().Partition(id.Topic, id.Partition)
	if !ok || p.Leader == metadata.NoNode || len(p.ISR) != len(p.Replicas) {
		return false
	}
	isBehind := func(n metadata.NodeID) bool { return highWatermarks(e.Machine(n))[id] < offset }
	return !slices.ContainsFunc(p.Replicas, isBehind)
}

// checkCountersSkipped checks that the recovered quorum reuses no broker epoch or producer id that the
// lost one may have issued. The replication checker verifies the epochs of partitions.
func checkCountersSkipped(e *env, before metadata.Image) {
	if e.Failed() {
		return
	}
	after := e.Check.Newest()
	for b := range after.Brokers() {
		if b.Epoch < before.NextBrokerEpoch() || after.NextProducerID() < before.NextProducerID() {
			e.Check.Violate("a recovered quorum repeats no epoch or id",
				"%v and producer ids from %d, after broker epochs below %d and producer ids below %d",
				b, after.NextProducerID(), before.NextBrokerEpoch(), before.NextProducerID())
		}
	}
}
