package replication

import (
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// faultTracker records in the models what exits and faults take from the nodes, and grants the exemptions that follow.
// It checks that a fault explains each report of corruption.
type faultTracker struct {
	*clusterModel
	damage map[history.Partition]string // Checker.Corruption
}

// ProcessExited records that a node's process has exited.
func (c *faultTracker) ProcessExited(nodeIndex int) {
	node := c.nodes[nodeIndex]
	c.meta.ProcessExited(nodeIndex)
	node.offsetsReplicas = nil
	node.lastStatuses = node.lastStatuses[:0]
	node.recovering = true
	node.quorum = nil
	for i := range node.dirs {
		node.dirs[i].belowReserve, node.dirs[i].lacksRoom = false, false
	}
	clear(node.writes[:])
	clear(node.unmodelledJobs)
	clear(node.recoveredLogs)
	if node.dataLoss == lostWhileRunning {
		node.dataLoss = lostUnreported
	}
	for _, replica := range node.replicas { //pawl:unordered entries are independent
		replica.loss.corruptAtExit = replica.process.corrupt
		replica.process = processState{}
		// In a cluster these need to be monotonic only within one process.
		if !c.isSingleNode() {
			replica.last.highWatermark, replica.last.epoch = 0, 0
		}
	}
}

// NodeServing records that a node is serving, so the controller knows of its restart. Its earlier losses no
// longer excuse anything, unless it serves with metadata from before the recovery of a lost quorum.
func (c *faultTracker) NodeServing(nodeIndex int) {
	node := c.nodes[nodeIndex]
	node.tailLost = false
	if node.dataLoss == lostUnreported && !c.meta.BeforeRecovery(c.meta.Offset(node.index())) {
		node.dataLoss = noUnreportedLoss
	}
}

// Unsynced records that a node may have lost its unsynced writes, by a power loss or a
// failed sync.
func (c *faultTracker) Unsynced(nodeIndex int) {
	for i := range maxDirs {
		c.nodes[nodeIndex].dirs[i].unsyncedMayBeLost = true
	}
}

// Wiped records that a node's disk was replaced with an empty one.
func (c *faultTracker) Wiped(nodeIndex int) {
	node := c.nodes[nodeIndex]
	for _, replica := range node.replicas { //pawl:unordered entries are independent
		c.noteLostReplica(replica)
	}
	node.replicas = map[storage.LogID]*replicaState{}
	node.dataLoss = lostUnreported
	node.altered = false
	c.Exempt.Revoke(node.id, exempt.CorruptFile, exempt.AlteredFiles, exempt.ReadError)
	*c.stats.losses++
}

// DirWiped records that one of a node's disks was replaced with an empty one.
func (c *faultTracker) DirWiped(nodeIndex int, dir job.Dir) {
	node := c.nodes[nodeIndex]
	for id, replica := range node.replicas { //pawl:unordered entries are independent
		if replica.dir == dir {
			c.noteLostReplica(replica)
			node.newReplica(id, replica.topic, dir)
		}
	}
	node.dataLoss = lostUnreported // the controller cannot know of the loss until the node serves again
	node.dirs[dir] = dirState{}
	*c.stats.losses++
}

// FilesAltered records that a node's files were altered. The models of its replicas no longer describe
// the disk, and the replicas may lack committed records.
func (c *faultTracker) FilesAltered(nodeIndex int) {
	node := c.nodes[nodeIndex]
	node.altered = true
	c.Exempt.Grant(exempt.AlteredFiles, exempt.Node(node.id))
	node.dataLoss = lostUnreported
	*c.stats.losses++
	c.meta.ForgetCandidacies(node.id)
	for _, replica := range node.replicas { //pawl:unordered entries are independent
		replica.loss.modelInvalid, replica.loss.mayLackCommitted = true, true
	}
}

// FileCorrupted records that a fault has changed a file, or made a part of it unreadable.
func (c *faultTracker) FileCorrupted(nodeIndex int, file string) {
	if c.nodes[nodeIndex].recovering && !c.isSingleNode() { // the next process may salvage its logs
		c.FilesAltered(nodeIndex)
	}
	scope := c.nodes[nodeIndex].scopeOfFile(file)
	c.Exempt.Grant(exempt.CorruptFile, scope)
	if strings.HasPrefix(file, "logs/") {
		c.Exempt.Grant(exempt.CorruptResponse, scope)
	}
}

// FileChanged records that a fault has changed bytes of a file, which may be ones that no CRC covers.
func (c *faultTracker) FileChanged(nodeIndex int, file string) {
	if strings.HasPrefix(file, "logs/") {
		c.Exempt.Grant(exempt.CorruptHeader, c.nodes[nodeIndex].scopeOfFile(file))
	}
}

// reserveChangeBytes is the most that a workload adds to Host.ReserveBytes during a run.
const reserveChangeBytes = 2000

// noteSpace records a measurement of a disk's free space.
func (c *faultTracker) noteSpace(node *nodeState, result job.Result) {
	journalIsFull := result.JournalSpace.Free < min(c.Host.ReserveBytes, result.JournalSpace.Total/10)
	node.dirs[result.Dir].belowReserve = journalIsFull || result.Space.Total > 0 && result.Space.Free < c.Host.ReserveBytes
	node.dirs[result.Dir].lacksRoom = lacksRoomForCopies(result, c.Host.ReserveBytes)
	if result.Space.Total > 0 && result.Space.Free-c.Host.ReserveBytes-reserveChangeBytes <= roomForNewRecords(result) {
		c.Exempt.Grant(exempt.LittleRoom, exempt.Node(node.id))
	}
	isLow := result.Space.Total > 0 && result.Space.Free/2 < c.Host.ReserveBytes+reserveChangeBytes
	if isLow {
		c.Exempt.Grant(exempt.LowSpace, exempt.Node(node.id))
	}
	if isLow || result.Space.Free < result.Space.Total/20 {
		for _, replica := range node.replicas { //pawl:unordered grants are independent
			if replica.dir == result.Dir && replica.topic != "" {
				c.Exempt.Grant(exempt.TrashEviction, replica.scope())
			}
		}
	}
}

// handleCorruptionReport handles a node's report that a log is corrupt. That is a violation unless an injected fault
// explains it: corrupted bytes, altered files or read errors.
func (c *faultTracker) handleCorruptionReport(replica *replicaState, problem string) {
	p := replica.name()
	c.noteLostReplica(replica)
	if part, ok := c.meta.Newest().Partition(replica.id.Topic, p.Index); ok {
		replica.loss.corruptionEpoch = part.Epoch
	}
	if !c.excusesCorruption(replica) {
		if c.Exempt.Excuses(exempt.Node(replica.node.id), exempt.ReadError) {
			return // only a transient read error explains the report, so no data is lost
		}
		c.Violate("no spurious corruption", "%s: %s", p, problem)
	}
	if c.isSingleNode() {
		c.damage[p] = problem
	} else {
		replica.node.dataLoss = lostWhileRunning
		*c.stats.losses++
	}
}

func (c *faultTracker) noteLostReplica(replica *replicaState) {
	if !c.isSingleNode() && c.noIntactCandidate(replica) {
		c.Exempt.Grant(exempt.LastCopyLost, exempt.Partition(replica.name()))
	}
}

// noIntactCandidate is called when an ISR or ELR member loses a log. It reports whether the partition
// has other such members, but none with an intact copy. That happens when faults hit several replicas
// before the controller has learned of any. It returns false if the node is not a member, or if an unclean
// election can replace it.
func (c *faultTracker) noIntactCandidate(replica *replicaState) bool {
	node, id := replica.node, replica.id
	part, ok := c.meta.Newest().Partition(id.Topic, id.Partition)
	if c.uncleanAllowed[replica.name()] {
		return false
	}
	if !ok || !slices.Contains(part.ISR, node.id) && !slices.Contains(part.ELR, node.id) {
		return false
	}
	others := 0
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		other := c.nodes[member-1]
		theirs := other.replica(id)
		if other == node {
			continue
		}
		era := c.partitionModel(id).newestEra()
		if theirs.hasCommitted(era, era.highWatermark) && !theirs.process.corrupt && theirs.loss.corruptionEpoch != part.Epoch {
			return false
		}
		others++
	}
	return others > 0
}
