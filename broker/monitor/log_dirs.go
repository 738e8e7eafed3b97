package monitor

// This file finds the problems of the data directories of nodes that have several. view.logDirs builds a
// node's dirList from the metadata image and the node's health report. dirList.countAffectedPartitions then works
// out how many partitions each offline or full directory affects, and dirList.problems creates a problem for each
// of those directories.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

// dirRemoved is the cause given for a replica that is out of sync because its directory was replaced or removed
// from log.dirs. It is distinct from log-dir-offline, because removing a failed directory is how an operator
// resolves that alert. It has no alert rule, and so inhibits no other alert.
const dirRemoved health.Kind = "log-dir-gone"

// logDir is what the metadata image and a node's health report say about one of its data directories.
type logDir struct {
	health.LogDir
	id metadata.DirID // LogDir.ID in binary form; zero unless the image has the directory

	// These are set only while the directory is offline or full. Each counts some of the partitions that have
	// a replica in it.
	rejectingPartitions   int // those that reject produce requests because it is full
	unavailablePartitions int // those that cannot serve acks=all without it
	leaderlessPartitions  int // those that have no leader, and whose replica here is an eligible leader replica
}

func (d *logDir) name() string { return cmp.Or(d.Path, d.ID) }

// dirList is the directories of a node. The first holds the metadata log.
type dirList []logDir

// reportDirs converts this node's directories for its health report. It returns nil if there is only one.
func reportDirs(dirs []telemetry.Dir) (reported []health.LogDir) {
	if len(dirs) <= 1 {
		return nil
	}
	for i := range dirs {
		d := &dirs[i]
		r := health.LogDir{
			Path: truncateText(d.Path, maxPathBytes), Offline: d.Failure != "", Failure: truncateText(d.Failure, maxPathBytes),
			Full: d.Full, Stalled: d.Stalled, Replicas: d.Replicas,
		}
		if d.ID != (metadata.DirID{}) {
			r.ID = d.ID.String()
		}
		reported = append(reported, r)
	}
	return reported
}

// lastReportedDirs returns the directories in a node's last report, and whether that is recent.
func (v *view) lastReportedDirs(node metadata.NodeID) (dirs []health.LogDir, recent bool) {
	if node == v.Node {
		return reportDirs(v.Dirs), true
	}
	if p := v.peers.find(node); p != nil && p.report != nil {
		return p.report.Dirs, v.peers.hasRecentReport(p, v.now)
	}
	return nil, false
}

// logDirs returns the directories of a node, or nil if it has only one. It merges the image with the
// node's last report, because neither is enough. The image has no paths, lacks directories whose id is
// unreadable, and is not updated without a controller. A node that is down sends no report. A directory
// is offline or full if either source says so.
func (v *view) logDirs(b *metadata.Broker) (dirs dirList) {
	if recorded := v.Image.LogDirs(b.Node); recorded != nil {
		// The image's Full flags are used only if they are up to date, which needs a controller and an
		// unfenced node. This node knows its own state better than the image does.
		fullIsCurrent := b.Node != v.Node && !b.Fenced && v.hasControllerContact()
		for _, d := range recorded.Dirs {
			dirs = append(dirs, logDir{id: d.ID, LogDir: health.LogDir{ID: d.ID.String(), Offline: d.Offline, Full: d.Full && fullIsCurrent}})
		}
	}
	reported, recent := v.lastReportedDirs(b.Node)
	for _, r := range reported {
		i := slices.IndexFunc(dirs, func(d logDir) bool { return r.ID != "" && d.ID == r.ID })
		switch {
		case i >= 0 && recent:
			// Both sources are usable. The report has the details.
			r.Offline = r.Offline || dirs[i].Offline
			r.Full = r.Full || dirs[i].Full
			dirs[i].LogDir = r
		case i >= 0:
			// Of an old report, only the path and the reason for a failure are still valid.
			dirs[i].Path = r.Path
			if dirs[i].Offline {
				dirs[i].Failure = r.Failure
			}
		case recent:
			// The image lacks this directory, or its id is unreadable.
			dirs = append(dirs, logDir{LogDir: r})
		}
	}
	if len(dirs) <= 1 {
		return nil
	}
	dirs.countAffectedPartitions(v.Image, b.Node)
	return dirs
}

// countAffectedPartitions fills in the replica counts of the offline and full directories.
func (l dirList) countAffectedPartitions(image metadata.Image, node metadata.NodeID) {
	anyFaulty := false
	for i := range l {
		d := &l[i]
		anyFaulty = anyFaulty || d.Offline || d.Full
		if d.Offline {
			d.Full = false // an offline directory does not also count as full
			d.Replicas = 0 // counted from the image below
		}
	}
	if !anyFaulty {
		return
	}
	for p := range image.PartitionsOf(node) {
		d := l.dirOfReplica(image, node, p)
		switch {
		case d == nil:
		case d.Offline:
			d.Replicas++
			// acks=all fails if the ISR is too small, or if it still includes this offline replica.
			if len(p.ISR) < image.EffectiveMinISR(p) || slices.Contains(p.ISR, node) {
				d.unavailablePartitions++
			}
			if p.Leader == metadata.NoNode && slices.Contains(p.ELR, node) {
				d.leaderlessPartitions++
			}
		case d.Full && rejectsWhenFull(image, p, node):
			d.rejectingPartitions++
		}
	}
}

// dirOfReplica returns the directory of a node's replica, or nil if that is gone or l is empty. If no directory
// has the assigned id but an offline one has an unreadable id, that is taken to be the assigned one,
// as the node itself does.
func (l dirList) dirOfReplica(image metadata.Image, node metadata.NodeID, p *metadata.Partition) *logDir {
	if len(l) == 0 {
		return nil
	}
	id := image.AssignedDir(node, p.Topic, p.Index)
	// A replica without an assignment is in the first directory.
	if id == (metadata.DirID{}) {
		return &l[0]
	}
	var unreadable *logDir
	for i := range l {
		d := &l[i]
		if d.id == id {
			return d
		}
		if d.ID == "" && d.Offline && unreadable == nil {
			unreadable = d
		}
	}
	return unreadable
}

// status returns the directories as health.Status lists them.
func (l dirList) status() (dirs []health.LogDir) {
	for i := range l {
		dirs = append(dirs, l[i].LogDir)
	}
	return dirs
}

func (l dirList) problems(node metadata.NodeID) (problems []health.Problem) {
	for i := range l {
		if d := &l[i]; d.Offline {
			problems = append(problems, d.offlineProblem(node))
		} else if d.Full {
			problems = append(problems, d.fullProblem(node))
		}
	}
	return problems
}

func (d *logDir) offlineProblem(node metadata.NodeID) health.Problem {
	p := health.Problem{
		Kind: health.LogDirOffline, Resource: nodeResource(node), LogDir: d.name(), AffectsClients: d.unavailablePartitions > 0,
		Text:  fmt.Sprintf("data directory %s of node %d is offline (replicas: %d)", d.name(), node, d.Replicas),
		Cause: cmp.Or(d.Failure, "a write or sync has failed; the node's log has the error"),
		NextStep: fmt.Sprintf("repair or replace the disk and restart node %d, or remove the directory from log.dirs and restart it; "+
			"lost replicas are then copied from their leaders", node),
	}
	// This alert inhibits the no-leader alert, so it must mention those partitions itself.
	if d.leaderlessPartitions > 0 {
		p.Text = fmt.Sprintf("data directory %s of node %d is offline (replicas: %d, partitions without a leader: %d)",
			d.name(), node, d.Replicas, d.leaderlessPartitions)
		p.NextStep += "; keep the disk, since the partitions without a leader may have no other complete replica"
	}
	return p
}

func (d *logDir) fullProblem(node metadata.NodeID) health.Problem {
	p := health.Problem{
		Kind: health.DiskFull, Resource: nodeResource(node), LogDir: d.name(), Text: fmt.Sprintf("disk full on node %d (%s)", node, d.name()),
		Cause:          fmt.Sprintf("free space in %s has reached pawl.disk.reserve.bytes", d.name()),
		AffectsClients: d.rejectingPartitions > 0,
	}
	p = advised(p, advice.New("move replicas to another directory, ").Join(freeSpaceAdvice()))
	if p.AffectsClients {
		p.Cause += fmt.Sprintf(", so produce requests are rejected where its replicas are in the ISR (partitions: %d)", d.rejectingPartitions)
	} else {
		p.Cause += "; none of its replicas is in a topic's ISR, so no produce request depends on it"
	}
	return p
}

// describeOfflineDir says what has happened to the directory of an offline replica.
func (d *diagnosis) describeOfflineDir(node metadata.NodeID, p *metadata.Partition) string {
	if dir := d.dirs[node].dirOfReplica(d.Image, node, p); dir != nil {
		return fmt.Sprintf("data directory %s of node %d is offline", dir.name(), node)
	}
	return fmt.Sprintf("data directory %s of node %d is gone", d.Image.AssignedDir(node, p.Topic, p.Index), node)
}

func isFull(dirs []health.LogDir, path string) bool {
	return slices.ContainsFunc(dirs, func(d health.LogDir) bool { return d.Full && d.Path == path })
}

// fullDirsLast moves the problems of full directories to the end. An alert describes its first problem,
// so it then prefers one that the disk-full alert does not already explain.
func fullDirsLast(problems []health.Problem, dirs []health.LogDir) []health.Problem {
	var others, ofFullDirs []health.Problem
	for _, p := range problems {
		if isFull(dirs, p.LogDir) {
			ofFullDirs = append(ofFullDirs, p)
		} else {
			others = append(others, p)
		}
	}
	return append(others, ofFullDirs...)
}
