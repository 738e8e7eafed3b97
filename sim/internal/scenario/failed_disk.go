package scenario

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/job"
)

// failedDisk checks that a node survives the failure of one data disk. It moves a replica to the node's
// last disk, makes that disk read-only, and requests a second move to it so that a write fails. The node
// must keep running, and only the replicas on that disk may go offline or leave their ISRs.
func failedDisk(e *env) {
	rng := e.Kernel.Stream("failed disk")
	m := e.Machines[rng.IntN(len(e.Machines))]
	if e.LivenessWaived() || e.AnyCorrupted() || !e.AllServing() || e.HasOperators() {
		return
	}
	// The node needs two directories that may hold replicas, and must not be short of space. Sample(0)
	// returns its statistics without the details.
	dirs := m.Node.Sample(0).Dirs
	tooFewDirs := len(dirs) < 2 || len(dirs) == 2 && e.MetadataOnly()
	if tooFewDirs || e.Config.Cleanup.LowSpace == 1 {
		return
	}

	failingDir := job.Dir(len(dirs) - 1)
	generation := m.Generation // changes if the process ends
	// elsewhere lists the node's intact replicas on other disks.
	var elsewhere []partition.Summary
	m.Node.Table().Summaries(func(replica partition.Summary) {
		if replica.Dir != failingDir && replica.Corruption == nil {
			elsewhere = append(elsewhere, replica)
		}
	})
	if len(elsewhere) < 2 || !e.runs(swarm.FailedDisk, true) {
		return
	}
	rng.Shuffle(len(elsewhere), func(i, j int) { elsewhere[i], elsewhere[j] = elsewhere[j], elsewhere[i] })
	e.Count("failed disk")
	// A disk that a fault has filled rejects moves until the node measures its space again.
	// Without a reserve such a disk is not reported as full, so the replica must fit too.
	moved := elsewhere[0]
	e.RunUntil(cluster.SettleTime, func() bool {
		if m.Node == nil {
			return false
		}
		disk := m.Node.Table().Disk()
		return !disk.Full && (disk.TotalBytes == 0 || disk.FreeBytes > disk.ReserveBytes+moved.View.Size())
	})
	requestMove(e, m, moved, failingDir)
	e.AwaitMoves()
	if now, _ := m.Node.Table().Summary(moved.Log); now.Dir != failingDir && !e.Failed() {
		e.Check.Violate("a requested move completes", "%s-%d on %s", moved.Topic, moved.Log.Partition, m.Name)
	}

	m.DiskAt(failingDir).SetReadOnly(true)
	m.HoldDiskRepair = true // keeps the simulated operator from restarting the node
	if disk := m.Node.Sample(0).Dirs[failingDir]; disk.TotalBytes > 0 && disk.FreeBytes <= disk.ReserveBytes+elsewhere[1].View.Size() {
		e.Count("failed disk without room for a move") // the node rejects it without a write
	} else {
		requestMove(e, m, elsewhere[1], failingDir)
		checkFailover(e, m, moved)
		checkUnaffected(e, m, generation, elsewhere[1:])
	}

	// Only a restart brings the directory back.
	m.HoldDiskRepair = false
	m.DiskAt(failingDir).SetReadOnly(false)
	m.Kill()
	e.AwaitConvergence()
}

// checkFailover waits until the metadata has a replica on a failed disk as offline. Its partition must then get
// another leader, unless that was its only replica.
func checkFailover(e *env, m *cluster.Machine, replica partition.Summary) {
	isOffline := func() bool { return e.Check.Newest().Offline(m.NodeID(), partitionOf(e, replica)) }
	e.Await("the controller does not learn of a failed disk", isOffline)
	failedOver := func() bool {
		p := partitionOf(e, replica)
		return p.Leader != m.NodeID() && (p.Leader == metadata.NoNode) == (len(p.Replicas) == 1)
	}
	e.RunUntil(cluster.SettleTime, failedOver)
	e.RunFor(5 * heartbeatInterval) // the controller learns of any other consequence
	if !failedOver() && !e.Failed() {
		e.Check.Violate("replicas on other nodes take over from a failed disk", "%v", partitionOf(e, replica))
	}
}

// checkUnaffected checks that the process of the given generation still runs, with the replicas open and in sync.
func checkUnaffected(e *env, m *cluster.Machine, generation uint64, replicas []partition.Summary) {
	for _, replica := range replicas {
		if e.Failed() {
			break
		}
		p := partitionOf(e, replica)
		unaffected := m.Generation == generation && slices.Contains(p.ISR, m.NodeID()) && m.Node.Table().IsOpen(replica.Log)
		if !unaffected {
			e.Check.Violate("a failed disk affects only its replicas", "%s: %v", m.Name, p)
		}
	}
}

// partitionOf returns the newest metadata of a replica's partition. A Summary is the status of a replica.
func partitionOf(e *env, replica partition.Summary) *metadata.Partition {
	p, _ := e.Check.Newest().Partition(replica.Log.Topic, replica.Log.Partition)
	return p
}

// requestMove asks a node to move a replica, until it responds.
func requestMove(e *env, m *cluster.Machine, replica partition.Summary, to job.Dir) {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir:    cluster.DirPath(to),
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: replica.Topic, Partitions: []int32{replica.Log.Partition}}},
	}}
	client := driver.New(e.Cluster, e.Probe)
	e.RequireLive(driver.Retry{For: cluster.HealLimit, Strict: true}.Do(client.Runtime, func() error {
		_, err := client.Request(int32(m.NodeID()), req)
		return err
	}))
}
