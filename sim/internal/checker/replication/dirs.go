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
// A node can thus have logs of one partition in several directories. The replica model describes only the
// one in replicaState.dir. Jobs for the others are called unmodelled, and the checker ignores them. When
// the node starts to use the log in another directory, relocate makes the model follow.

// dirState is what the checker has observed of one data directory.
type dirState struct {
	logUnread bool // the latest process could not read a log during recovery
	unsynced  bool // writes without a sync may have been lost
	full      bool // the running process last measured less free space than the reserve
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

// followSubmission is called for each job that is submitted to dir. If the job shows that the replica has
// changed directories, it relocates the model. It then counts the job, so that followResult can match its
// result. It returns false for an unmodelled job, which the caller must ignore.
func (c *Checker) followSubmission(n *node, dir job.Dir, j job.Job) bool {
	id, ok := modelledLog(j)
	if !ok {
		return true
	}
	l := n.replica(id)
	switch j.(type) {
	case job.Delete:
		// Deleting the source completes a move, if the node's metadata assigns the replica to the
		// directory of the imported copy. The model then follows that copy.
		if l.imported != nil && dir == l.dir {
			if to, ok := c.Host.AssignedDir(n.index(), c.Host.Image(n.index()), id); ok && to == l.imported.dir && c.hosts(n, id) {
				l = c.relocate(n, id, to)
			}
		}
		// Deleting the copy abandons the move.
		if l.imported != nil && l.imported.dir == dir {
			l.imported = nil
		}
	case job.Append, job.Truncate, job.Reset, job.RaiseStart:
		// Only an open replica gets these jobs, so the replica is now in dir.
		l = c.relocate(n, id, dir)
	}
	if dir != l.dir {
		n.unmodelled[logInDir{dir, id}]++
		return false
	}
	l.outstanding++
	return true
}

// hosts reports whether a node's own metadata lists it as a replica of a partition.
func (c *Checker) hosts(n *node, id storage.LogID) bool {
	p, ok := c.Host.Image(n.index()).Partition(id.Topic, id.Partition)
	return ok && slices.Contains(p.Replicas, n.id)
}

// followResult is called with each job's result. It notes a completed import, and takes the job off the
// count to which followSubmission added it. It returns false for an unmodelled job, which the caller must
// ignore.
func (c *Checker) followResult(n *node, r *job.Result) bool {
	if j, ok := r.Job.(job.Import); ok && r.Err == nil {
		n.replica(j.Log).imported = &importedLog{r.Dir, r.View}
	}
	id, ok := modelledLog(r.Job)
	if !ok {
		return true
	}
	key := logInDir{r.Dir, id}
	modelled := n.unmodelled[key] == 0
	switch {
	case r.Early: // not the job's final result
	case modelled:
		n.replica(id).outstanding--
	default:
		n.unmodelled[key]--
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
func (c *Checker) relocate(n *node, id storage.LogID, dir job.Dir) *replicaState {
	l := n.replica(id)
	switch {
	case l.dir == dir:
		return l
	case l.imported != nil && l.imported.dir == dir:
		view := l.imported.view
		// The move has completed. The old log must have no outstanding job, and the copy must have its
		// offsets, unless altered files have made the model unknown.
		if l.dir, l.imported = dir, nil; l.outstanding > 0 || !l.unknown && (view.Start() != l.log.start || view.End() != l.log.end()) {
			c.Violate(checkMove, "%s on node %d: [%d, %d) with %d jobs outstanding became [%d, %d)",
				l.name(id), n.id, l.log.start, l.log.end(), l.outstanding, view.Start(), view.End())
		}
		l.log.flushed()
		c.audit(n, id, view)
		c.compareFiles(n, id, view, checkMove)
		return l
	}
	// Start a new model. The results of the old log's outstanding jobs must not be applied to it.
	n.unmodelled[logInDir{l.dir, id}] += l.outstanding
	l = &replicaState{topic: l.topic, damageEpoch: -1, dir: dir, incomplete: l.incomplete, tailLost: l.tailLost}
	n.replicas[id] = l
	if rec := n.copies[logInDir{dir, id}]; rec != nil {
		assert.Reached("checker: a log is opened in another directory after a restart")
		mark, _ := rec.SalvageMark()
		// Rebuild the model from the log that recovery found in dir. That needs valid offsets, which a log
		// has if it is intact, if it only lacks bytes that a repair can restore (Incomplete), or if its
		// intact batches were salvaged without a hole (Prefix). Otherwise the model stays marked as
		// unknown.
		if l.unknown = true; rec.Damage == nil || rec.Incomplete || mark.Prefix {
			c.relearn(n, id, rec.View)
			c.checkLogMatching(n, id, l, 0)
		}
	}
	return l
}

const checkMove = "a move keeps the log"

// modelApplies reports whether the model of a replica describes the log that the newest image assigns to
// it. Otherwise the node has yet to open that log, or cannot. It is always true for a node that has only
// ever had one directory, for which LogDirs is nil.
func (c *Checker) modelApplies(n *node, p *metadata.Partition) bool {
	if c.newest.LogDirs(n.id) == nil {
		return true
	}
	id := storage.LogID{Topic: p.Topic, Partition: p.Index}
	dir, ok := c.Host.AssignedDir(n.index(), c.newest, id)
	l := n.replica(id)
	return ok && (dir == l.dir || l.imported != nil && dir == l.imported.dir)
}

// DirWiped records that one of a node's disks was replaced with an empty one.
func (c *Checker) DirWiped(node int, dir job.Dir) {
	n := c.nodes[node]
	for id, l := range n.replicas { //pawl:unordered entries are independent
		if l.dir == dir {
			c.Gone = c.Gone || !c.singleNode() && c.noIntactCandidate(n, id)
			n.replicas[id] = &replicaState{topic: l.topic, damageEpoch: -1, dir: dir}
		}
	}
	n.lost, n.dirs[dir] = lostUnreported, dirState{}
	c.Losses++
}

// readFile returns a file of a replica's log.
func (c *Checker) readFile(n *node, id storage.LogID, name string) []byte {
	if c.Host.ReadFileIn != nil {
		return c.Host.ReadFileIn(n.index(), n.replica(id).dir, name)
	}
	if c.Host.ReadFile != nil {
		return c.Host.ReadFile(n.index(), name)
	}
	return nil
}

// MayKeepCopy reports whether a node may keep a log in dir although the replica is assigned to another
// directory. It may if recovery found that log to be longer than the one that the node has opened.
func (c *Checker) MayKeepCopy(node int, dir job.Dir, id storage.LogID) bool {
	return c.nodes[node].longerCopies[logInDir{dir, id}]
}

// opened records that the running process has opened the log in dir, which ends at end. It notes each other
// directory with a longer log of that partition, for MayKeepCopy.
func (n *node) opened(id storage.LogID, dir job.Dir, end record.Offset) {
	for other := range job.Dir(maxDirs) {
		if key := (logInDir{other, id}); other != dir && n.copies[key] != nil && n.copies[key].View.End() > end {
			n.longerCopies[key] = true
		}
	}
}
