package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file follows replicas on nodes with several data directories. A node moves a replica to another
// directory (KIP-113) in three steps: CopyIn jobs write a copy there, an Import job turns the finished copy
// into a log, and a Delete job removes the source.
//
// A node can thus have logs of one partition in several directories. The replica model, the checker's list of the
// batches that a replica's disk must hold, describes only the log in replicaState.dir. Disk jobs for the others are
// called unmodelled, and the checker ignores them. When the node starts to use the log in another directory, relocate
// makes the model follow.

// dirState is what the checker has observed of one data directory.
type dirState struct {
	logUnread         bool // the latest process could not read a log during recovery
	unsyncedMayBeLost bool // writes without a sync may have been lost
	belowReserve      bool // the running process last measured less free space than the reserve
}

// logInDir identifies a log in one directory of a node.
type logInDir struct {
	dir job.Dir
	log storage.LogID
}

// maxDirs is the most directories that a simulated node has.
const maxDirs = 4

// modelledLog returns the log whose replica model a job changes or is checked against, or false if there is
// none. Those are appends, repairs in place (Patch), and the jobs that remove or replace segments. CopyIn
// and Import are excluded, because they write the copy of a move.
func modelledLog(j job.Job) (storage.LogID, bool) {
	switch j := j.(type) {
	case job.Append:
		return j.Log, true
	case job.Patch:
		return j.Log, true
	case job.CopyIn, job.Import:
		return storage.LogID{}, false
	}
	return job.DropsSegments(j)
}

// trackSubmission is called for each job that is submitted to dir. If the job shows that the replica has
// changed directories, it relocates the model. It then counts the job, so that trackResult can match its
// result. It returns false for an unmodelled job, which the caller must ignore.
func (c *Checker) trackSubmission(node *nodeState, dir job.Dir, j job.Job) bool {
	id, ok := modelledLog(j)
	if !ok {
		return true
	}
	replica := node.replica(id)
	switch j.(type) {
	case job.Delete:
		// Deleting the source completes a move, if the node's metadata assigns the replica to the
		// directory of the imported copy. The model then follows that copy.
		if replica.imported != nil && dir == replica.dir {
			assigned, ok := c.Host.AssignedDir(node.index(), c.Host.Image(node.index()), id)
			if ok && assigned == replica.imported.dir && c.hostsPartition(node, id) {
				replica = c.relocate(node, id, assigned)
			}
		}
		// Deleting the copy abandons the move.
		if replica.imported != nil && replica.imported.dir == dir {
			replica.imported = nil
		}
	case job.Append, job.Truncate, job.Reset, job.RaiseStart:
		// Only an open replica gets these jobs, so the replica is now in dir.
		replica = c.relocate(node, id, dir)
	}
	if dir != replica.dir {
		node.unmodelledJobs[logInDir{dir, id}]++
		return false
	}
	replica.outstandingJobs++
	return true
}

// hostsPartition reports whether a node's own metadata lists it as a replica of a partition.
func (c *Checker) hostsPartition(node *nodeState, id storage.LogID) bool {
	p, ok := c.Host.Image(node.index()).Partition(id.Topic, id.Partition)
	return ok && slices.Contains(p.Replicas, node.id)
}

// trackResult is called with each job's result. It notes a completed import, and takes the job off the
// count to which trackSubmission added it. It returns false for an unmodelled job, which the caller must
// ignore.
func (c *Checker) trackResult(node *nodeState, result *job.Result) bool {
	if j, ok := result.Job.(job.Import); ok && result.Err == nil {
		replica := node.replica(j.Log)
		replica.imported = &importedLog{result.Dir, result.View}
		replica.wasMoved = true
		replica.configAtMove = new(c.Host.TopicConfig(node.index(), j.Log.Topic))
	}
	id, ok := modelledLog(result.Job)
	if !ok {
		return true
	}
	key := logInDir{result.Dir, id}
	modelled := node.unmodelledJobs[key] == 0
	switch {
	case result.Early: // not the job's final result
	case modelled:
		node.replica(id).outstandingJobs--
	default:
		node.unmodelledJobs[key]--
	}
	return modelled
}

// importedLog is the complete copy of a log that is moving.
type importedLog struct {
	dir  job.Dir
	view storage.View
}

// relocate returns the model of a replica that is now open in dir. If it was in another
// directory before, there are two cases. After a move, the imported copy must equal the modelled
// log. Otherwise the node has opened a different log of the partition, and the model is rebuilt
// from that.
func (c *Checker) relocate(node *nodeState, id storage.LogID, dir job.Dir) *replicaState {
	replica := node.replica(id)
	switch {
	case replica.dir == dir:
		return replica
	case replica.imported != nil && replica.imported.dir == dir:
		view := replica.imported.view
		// The move has completed. The old log must have no outstanding job. The copy must have the same offsets,
		// unless a fault has changed the old log's files so that the model no longer describes them.
		replica.dir = dir
		replica.imported = nil
		offsetsDiffer := view.Start() != replica.log.start || view.End() != replica.log.end()
		if replica.outstandingJobs > 0 || !replica.modelInvalid && offsetsDiffer {
			c.Violate(checkNameMove, "%s on node %d: [%d, %d) with %d jobs outstanding became [%d, %d)",
				replica.name(id), node.id, replica.log.start, replica.log.end(), replica.outstandingJobs, view.Start(), view.End())
		}
		replica.log.markFlushed()
		// Check the batches in the copy. auditFiles covers topics with retention or compaction, and compareFiles the
		// rest.
		c.auditFiles(node, id, view)
		c.compareFiles(node, id, view, checkNameMove)
		return replica
	}

	// Start a new model, which has reported no corruption (corruptionEpoch -1) but remembers earlier data loss. The
	// results of the old log's outstanding jobs must not be applied to it.
	node.unmodelledJobs[logInDir{replica.dir, id}] += replica.outstandingJobs
	replica = &replicaState{
		topic: replica.topic, corruptionEpoch: -1, dir: dir,
		mayLackCommitted: replica.mayLackCommitted, tailLost: replica.tailLost,
	}
	node.replicas[id] = replica
	if recovered := node.recoveredLogs[logInDir{dir, id}]; recovered != nil {
		assert.Reached("checker: a log is opened in another directory after a restart")
		mark, _ := recovered.SalvageMark()
		// Rebuild the model from the log that recovery found in dir. That needs valid offsets, which a log
		// has if it is intact, if it only lacks bytes that a repair can restore (Incomplete), or if its
		// intact batches were salvaged without a hole (Prefix). Otherwise the model stays invalid.
		replica.modelInvalid = true
		if recovered.Damage == nil || recovered.Incomplete || mark.Prefix {
			c.rebuildModel(node, id, recovered.View)
			c.checkLogMatching(node, id, replica, 0)
		}
	}
	return replica
}

const checkNameMove = "a move keeps the log"

// modelApplies reports whether the model of a replica describes the log that the newest image assigns to
// it. Otherwise the node has yet to open that log, or cannot. It is always true for a node that has only
// ever had one directory, for which LogDirs is nil.
func (c *Checker) modelApplies(node *nodeState, p *metadata.Partition) bool {
	if c.newestImage.LogDirs(node.id) == nil {
		return true
	}
	id := storage.LogID{Topic: p.Topic, Partition: p.Index}
	dir, ok := c.Host.AssignedDir(node.index(), c.newestImage, id)
	replica := node.replica(id)
	return ok && (dir == replica.dir || replica.imported != nil && dir == replica.imported.dir)
}

// DirWiped records that one of a node's disks was replaced with an empty one.
func (c *Checker) DirWiped(nodeIndex int, dir job.Dir) {
	node := c.nodes[nodeIndex]
	for id, replica := range node.replicas { //pawl:unordered entries are independent
		if replica.dir == dir {
			c.noteLostReplica(node, id)
			node.replicas[id] = &replicaState{topic: replica.topic, corruptionEpoch: -1, dir: dir}
		}
	}
	node.dataLoss = lostUnreported // the controller cannot know of the loss until the node serves again
	node.dirs[dir] = dirState{}
	c.Losses++
}

// readFile returns a file of a replica's log.
func (c *Checker) readFile(node *nodeState, id storage.LogID, name string) []byte {
	if c.Host.ReadFileIn != nil {
		return c.Host.ReadFileIn(node.index(), node.replica(id).dir, name)
	}
	if c.Host.ReadFile != nil {
		return c.Host.ReadFile(node.index(), name)
	}
	return nil
}

// MayKeepCopy reports whether a node may keep a log in dir although the replica is assigned to another
// directory. It may if recovery found that log to be longer than the one that the node has opened.
func (c *Checker) MayKeepCopy(nodeIndex int, dir job.Dir, id storage.LogID) bool {
	return c.nodes[nodeIndex].longerCopies[logInDir{dir, id}]
}

// noteLongerCopies records that the running process has opened the log in dir, which ends at end. It notes each other
// directory with a longer log of that partition, for MayKeepCopy.
func (n *nodeState) noteLongerCopies(id storage.LogID, dir job.Dir, end record.Offset) {
	for other := range job.Dir(maxDirs) {
		key := logInDir{other, id}
		if other != dir && n.recoveredLogs[key] != nil && n.recoveredLogs[key].View.End() > end {
			n.longerCopies[key] = true
		}
	}
}
