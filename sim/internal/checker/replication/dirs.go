package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// This file follows replicas across data directories. A node moves a replica (KIP-113) in three steps: CopyIn jobs write
// a copy, an Import job turns it into a log, and a Delete job removes the source. The replica model describes only the
// log in replicaState.dir. Jobs for the others are called unmodelled, and are ignored.

const checkNameMove = "a move keeps the log"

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
func (c *jobChecker) trackSubmission(node *nodeState, dir job.Dir, j job.Job) bool {
	id, ok := modelledLog(j)
	if !ok {
		return true
	}
	replica := node.replica(id)
	switch j.(type) {
	case job.Delete:
		// Deleting the source completes a move, if the node's metadata assigns the replica to the
		// directory of the imported copy. The model then follows that copy.
		if replica.process.imported != nil && dir == replica.dir {
			assigned, ok := c.Host.AssignedDir(node.index(), c.Host.Image(node.index()), id)
			if ok && assigned == replica.process.imported.dir && c.hostsPartition(node, id) {
				replica = c.relocate(node, id, assigned)
			}
		}
		replica.process.abandonCopyIn(dir)
	case job.Append, job.Truncate, job.Reset, job.RaiseStart:
		// Only an open replica gets these jobs, so the replica is now in dir.
		replica = c.relocate(node, id, dir)
	}
	if dir != replica.dir {
		node.unmodelledJobs[logInDir{dir, id}]++
		return false
	}
	replica.process.outstandingJobs++
	return true
}

// abandonCopyIn forgets the imported copy of a move, if it is in dir.
func (p *processState) abandonCopyIn(dir job.Dir) {
	if p.imported != nil && p.imported.dir == dir {
		p.imported = nil
	}
}

func (c *jobChecker) hostsPartition(node *nodeState, id storage.LogID) bool {
	p, ok := c.Host.Image(node.index()).Partition(id.Topic, id.Partition)
	return ok && slices.Contains(p.Replicas, node.id)
}

// trackResult is called with each job's result. It notes a completed import, and takes the job off the
// count to which trackSubmission added it. It returns false for an unmodelled job, which the caller must
// ignore.
func (c *jobChecker) trackResult(node *nodeState, result *job.Result) bool {
	if j, ok := result.Job.(job.Import); ok && result.Err == nil {
		replica := node.replica(j.Log)
		replica.process.imported = &importedLog{result.Dir, result.View}
		replica.move.completed = true
		replica.move.config = new(c.Host.TopicConfig(node.index(), j.Log.Topic))
	}
	if j, ok := result.Job.(job.Export); ok {
		replica := node.replica(j.Log)
		replica.process.exportedWatermark = replica.watermark
	}
	// The deletion of a copy may have been submitted while its import was still running.
	if j, ok := result.Job.(job.Delete); ok {
		node.replica(j.Log).process.abandonCopyIn(result.Dir)
	}
	id, ok := modelledLog(result.Job)
	if !ok {
		return true
	}
	key := logInDir{result.Dir, id}
	modelled := node.unmodelledJobs[key] == 0
	switch {
	case result.Unsynced: // not the job's final result
	case modelled:
		node.replica(id).process.outstandingJobs--
	default:
		node.unmodelledJobs[key]--
	}
	return modelled
}

// relocate returns the model of a replica that is now open in dir. If it was in another
// directory before, there are two cases. After a move, the imported copy must equal the modelled
// log. Otherwise the node has opened a different log of the partition, and the model is rebuilt
// from that.
func (c *jobChecker) relocate(node *nodeState, id storage.LogID, dir job.Dir) *replicaState {
	replica := node.replica(id)
	switch {
	case replica.dir == dir:
		return replica
	case replica.process.imported != nil && replica.process.imported.dir == dir:
		view := replica.process.imported.view
		replica.dir = dir
		replica.process.imported = nil
		replica.move.releasesJobs = true
		replica.watermark = replica.process.exportedWatermark // the source may have saved a later one since
		offsetsDiffer := view.Start() != replica.log.start || view.End() != replica.log.end()
		if replica.process.outstandingJobs > 0 || !replica.loss.modelInvalid && offsetsDiffer {
			c.Violate(checkNameMove, "%s on node %d: [%d, %d) with %d jobs outstanding became [%d, %d)",
				replica.name(), node.id, replica.log.start, replica.log.end(), replica.process.outstandingJobs, view.Start(), view.End())
		}
		replica.log.markFlushed()
		c.cleanup.auditFiles(replica, view)
		c.files.compareFiles(replica, view, checkNameMove)
		return replica
	}

	// Start a new model, which has reported no corruption but remembers earlier data loss. The
	// results of the old log's outstanding jobs must not be applied to it.
	node.unmodelledJobs[logInDir{replica.dir, id}] += replica.process.outstandingJobs
	loss := replica.loss
	replica = node.newReplica(id, replica.topic, dir)
	replica.loss.mayLackCommitted, replica.loss.tailLost = loss.mayLackCommitted, loss.tailLost
	if recovered := node.recoveredLogs[logInDir{dir, id}]; recovered != nil {
		assert.Reached("checker: a log is opened in another directory after a restart")
		mark, _ := recovered.SalvageMark()
		replica.loss.modelInvalid = true
		replica.loss.mayBeRestored = node.volumeWasHidden && mark.AwaitsJournal
		if recovered.Corruption == nil || recovered.Incomplete || mark.Prefix {
			c.recovery.rebuildModel(replica, recovered.View.Start(), recovered.View.End(), recovered.View.Epochs())
			c.commits.checkLogMatching(replica, 0)
		}
	}
	return replica
}
