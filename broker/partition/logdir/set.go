package logdir

// This file decides in which directory each local replica is opened. Three things bear on that:
//   - The assignment: the directory that the image names for the replica, by default the node's first. Only
//     the controller can change it, at the request of the node (report.go).
//   - The logs that were found on disk at startup (Dir.unopened). A replica may have logs in several
//     directories, after an unfinished move between them, or if the image was restored from a backup. A nil
//     entry is an abandoned log, which is still on disk but must not be opened by this process.
//   - Whether the assigned directory is online, has failed, or is no longer among the node's directories.
//
// OpenReplica opens a replica if its assignment is usable. Otherwise the replica waits, usually for a new
// assignment, and the caller tries again later. resolveDir has the rules. The end of the file has the work
// that is done once at startup: CorruptLogs and MarkMissingLogs.

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/dirreport"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Set is the data directories of a node.
//
// Invariant: a replica leads or follows only in the directory that the image assigns it to, and only while neither the
// node nor the image has that directory offline. So when a directory is lost, the controller knows which
// replicas have lost their logs.
type Set struct {
	All []*Dir // by job.Dir

	self metadata.NodeID
	// waiting has the local replicas that are not open.
	waiting map[storage.LogID]struct{}
	// requests has the assignments that the controller is asked for. A request may take effect at any
	// time after it was sent, so the replica is not opened elsewhere meanwhile. requestOrder lists the
	// requests by priority, and may also have ids that were withdrawn.
	requests     map[storage.LogID]*Dir
	requestOrder []storage.LogID
	changed      bool // since the last Report

	preferences map[partitionName]*Dir // see Dir.Prefer
}

// NewSet returns the set of dirs, of which the first holds the metadata log.
func NewSet(self metadata.NodeID, dirs []*Dir) *Set {
	s := &Set{All: dirs, self: self, waiting: map[storage.LogID]struct{}{}, requests: map[storage.LogID]*Dir{}, changed: true}
	for _, d := range dirs {
		d.set = s
	}
	return s
}

// AcceptingReplicas iterates over the online directories that accept new replicas.
func (s *Set) AcceptingReplicas(yield func(*Dir) bool) {
	for _, d := range s.All {
		if d.Online() && !d.MetadataOnly && !yield(d) {
			return
		}
	}
}

// Stalled reports whether writes to some directory have stopped completing.
func (s *Set) Stalled() bool { return slices.ContainsFunc(s.All, (*Dir).Stalled) }

// Full reports whether no directory has space for produced records.
func (s *Set) Full() bool {
	for d := range s.AcceptingReplicas {
		if !d.Space.Full() {
			return false
		}
	}
	return true
}

// OpenReplica returns the directory in which to open a local replica, and its recovered log if it has one. If it
// returns no directory, the replica waits: see WaitingReplicas.
//
// It also deletes the replica's other logs, such as one left by an unfinished move between directories.
// It keeps one that is longer than the opened log, because the image may be from a backup.
func (s *Set) OpenReplica(image metadata.Image, id storage.LogID) (*Dir, *storage.RecoveredLog) {
	s.reclaimStrays(id)
	d := s.resolveDir(image, id)
	if d == nil {
		s.waiting[id] = struct{}{}
		return nil, nil
	}
	recovered := d.unopened[id]
	if recovered != nil {
		delete(d.unopened, id)
	}
	for _, other := range s.All {
		otherLog := other.unopened[id]
		switch {
		case otherLog == nil: // no log, or an abandoned one, which is deleted below
		case logEndOffset(otherLog) > logEndOffset(recovered):
			other.AbandonLog(id)
			other.env.Log(slog.LevelWarn, "keeping a longer log of a replica outside its assigned directory; "+
				"it is not served, and a later start deletes it once the replica has caught up",
				slog.String("log", id.String()), other.LogAttr(),
				slog.Int64("log_end", int64(logEndOffset(otherLog))), slog.Int64("replica_log_end", int64(logEndOffset(recovered))))
			continue
		default:
			other.env.Log(slog.LevelInfo, "deleting an outdated copy of a replica", slog.String("log", id.String()), other.LogAttr())
		}
		other.deleteUnopened(id)
	}
	delete(s.waiting, id)
	s.withdrawRequest(id)
	return d, recovered
}

func logEndOffset(l *storage.RecoveredLog) record.Offset {
	if l == nil {
		return 0
	}
	return l.View.End()
}

func lastEpoch(l *storage.RecoveredLog) record.LeaderEpoch {
	if epochs := l.View.Epochs(); len(epochs) > 0 {
		return epochs[len(epochs)-1].Epoch
	}
	return record.NoEpoch
}

// supersedes reports whether l continues other: it is longer, and not from an earlier leader epoch.
func supersedes(l, other *storage.RecoveredLog) bool {
	return l != nil && logEndOffset(l) > logEndOffset(other) && lastEpoch(l) >= lastEpoch(other)
}

// WaitingReplicas returns the replicas to pass to OpenReplica again after a change of the node's directories, of
// the feature level, or of free space.
func (s *Set) WaitingReplicas() []storage.LogID { return sortedIDs(s.waiting) }

// RemoveReplica ends the wait and the request for a replica, and deletes its unopened logs.
func (s *Set) RemoveReplica(id storage.LogID) {
	delete(s.waiting, id)
	s.withdrawRequest(id)
	for _, d := range s.All {
		d.deleteUnopened(id)
	}
}

func (d *Dir) deleteUnopened(id storage.LogID) {
	if _, ok := d.unopened[id]; ok {
		delete(d.unopened, id)
		d.Submit(job.Delete{Log: id})
	}
}

// resolveDir returns the directory of a replica if it may be opened now. Otherwise it returns nil, and asks the
// controller for the assignment that would allow that, if there is one.
func (s *Set) resolveDir(image metadata.Image, id storage.LogID) *Dir {
	// A single directory that the metadata has no record of needs no assignments.
	if len(s.All) == 1 && image.LogDirs(s.self) == nil {
		return s.All[0]
	}
	p, ok := image.Partition(id.Topic, id.Partition)
	if !ok || !slices.Contains(p.Replicas, s.self) {
		return nil // a later delta removes it
	}
	// assignedID is zero if the replica is in the first directory by default. assigned is nil if the node
	// has no directory with that id.
	assignedID := image.AssignedDir(s.self, id.Topic, id.Partition)
	assigned := s.findDir(func(d *Dir) bool { return d.HasID(assignedID) })
	offline := image.Offline(s.self, p)
	// A log outside the assigned directory is left over from an unfinished move, unless the image is from a
	// backup.
	dirWithLog := s.findDir(func(d *Dir) bool { return d.unopened[id] != nil })
	requested := s.requests[id]

	switch {
	case requested != nil && requested != assigned: // wait for the controller to apply the request
	case assigned == nil:
		// The assigned directory is gone. Once the controller has marked the replica as offline, ask for another
		// directory, preferably one that already has a log.
		if offline && s.mayReplaceMissingDir(p) {
			assert.Reached("logdir: replica of a missing directory is refilled")
			s.requestAssignment(id, cmp.Or(dirWithLog, s.chooseDirForNewReplica(image, false)))
		}
	case offline || !assigned.Online(): // the directory has failed; the replica stays closed
		s.withdrawRequest(id)
	case assigned.unopened[id] != nil:
		// The assigned directory has a log, which is normally the one to open. The exception is a partition's
		// only replica, if another directory has a log that continues this one. An only replica is never
		// truncated, so the longer log is the newer: it comes from a move that the image does not record. Ask
		// for its directory.
		dirWithNewerLog := s.findDir(func(d *Dir) bool { return supersedes(d.unopened[id], assigned.unopened[id]) })
		if dirWithNewerLog == nil || len(p.Replicas) > 1 {
			return assigned
		}
		s.withdrawRequest(id)
		s.requestAssignment(id, dirWithNewerLog)
	case dirWithLog != nil: // the only log is in another directory; ask to use it
		s.withdrawRequest(id)
		s.requestAssignment(id, dirWithLog)
	case requested != nil || assignedID != metadata.DirID{}: // the directory was chosen already; start empty
		return assigned
	default:
		// The replica is new. It is in the first directory by default, so any other needs a request.
		_, isPlanned := image.PlannedMove(id.Topic, id.Partition)
		d := cmp.Or(s.takePreference(image, id), s.chooseDirForNewReplica(image, isPlanned))
		if d == assigned {
			return d
		}
		s.requestAssignment(id, d)
	}
	return nil
}

// mayReplaceMissingDir reports whether the local replica of p, whose directory is not among the node's, may move to
// another. A second replica must have all committed records, from which this one can be restored. And the ids of all
// directories must be known, since one whose id could not be read may be the missing one.
func (s *Set) mayReplaceMissingDir(p *metadata.Partition) bool {
	allIDsKnown := s.findDir(func(d *Dir) bool { return d.ID == metadata.DirID{} }) == nil
	return dirreport.CanRestoreFromOtherReplica(p, s.self) && allIDsKnown
}

func (s *Set) findDir(match func(*Dir) bool) *Dir {
	if i := slices.IndexFunc(s.All, match); i >= 0 {
		return s.All[i]
	}
	return nil
}

// chooseDirForNewReplica chooses the directory for a new replica, so that each gets replicas in proportion to its free
// space: it picks the one that would have the most usable bytes per replica, counting the requested ones
// and the new one. For a planned move, a directory in which its copy would pause comes after the others.
// It returns nil until the free space of all has been measured.
func (s *Set) chooseDirForNewReplica(image metadata.Image, isPlanned bool) (best *Dir) {
	var bestRank, bestShare int64
	for d := range s.AcceptingReplicas {
		if !d.Space.HasMeasurement() {
			return nil
		}
		usable := d.Space.Usable()
		if d.Space.Total() == 0 {
			usable = unknownUsableBytes
		}
		share := usable / int64(d.Replicas+d.requestedReplicas+1)
		var rank int64
		if d.Cordoned(image, s.self) { // it is chosen only if no other is online
			rank, share = -2, 0
		} else if isPlanned && !d.Space.AllowsCopy() {
			rank = -1
		}
		if best == nil || rank > bestRank || rank == bestRank && share > bestShare {
			best, bestRank, bestShare = d, rank, share
		}
	}
	return best
}

// unknownUsableBytes stands for the free space of a file system that does not report it.
const unknownUsableBytes = 1 << 40

// CorruptLogs returns the unopened logs of which no directory has an intact copy, for the node to report to the
// controller at startup.
//
// It leaves out a log that is merely incomplete, which means that other replicas can restore its missing
// bytes. Such a log is reported once it is open. Unlike the report at startup, that one never removes the
// partition's last eligible replica, which can therefore go on to repair itself from the others.
func (s *Set) CorruptLogs() (logs []wire.CorruptLog) {
	isCorrupt := func(l *storage.RecoveredLog) bool { return l.Corruption != nil && !l.Incomplete }
	mayReturn := map[storage.LogID]bool{}
	for _, d := range s.All {
		for id, l := range d.unopened { //pawl:unordered fills a set
			hasIntactCopy := func(d *Dir) bool { return d.unopened[id] != nil && !isCorrupt(d.unopened[id]) }
			if isCorrupt(l) && id != storage.MissingLogs() && !slices.ContainsFunc(s.All, hasIntactCopy) {
				mark, _ := l.SalvageMark()
				mayReturn[id] = mayReturn[id] || mark.AwaitsJournal && !mark.Accepted
			}
		}
	}
	for _, id := range sortedIDs(mayReturn) {
		log := wire.CorruptLog{Topic: id.Topic, Index: id.Partition}
		if mayReturn[id] {
			log.Epoch = -1
		}
		logs = append(logs, log)
	}
	return logs
}

// MarkMissingLogs keeps a lost log from being served as an empty one.
//
// The recovery of a corrupt store (a salvage) may lose whole logs without knowing which. It then leaves a
// placeholder log with the id storage.MissingLogs. In a directory with that placeholder, a replica without a
// log may be either empty or lost. That matters if no other replica is known to have its committed records.
// While a journal is awaited it matters in every ISR and ELR, since the other members may lack their volumes too.
// MarkMissingLogs gives each such replica an unopened log that is marked as damaged, which keeps it offline.
// The placeholder is deleted once there is no such replica.
func (s *Set) MarkMissingLogs(image metadata.Image) {
	for _, d := range s.All {
		placeholder := d.unopened[storage.MissingLogs()]
		if placeholder == nil {
			continue
		}
		delete(d.unopened, placeholder.ID)
		mark, _ := placeholder.SalvageMark()
		d.missing = map[storage.LogID]bool{}
		for p := range image.PartitionsOf(s.self) {
			id := storage.LogID{Topic: p.Topic, Partition: p.Index}
			isReliedOn := hasOnlyCopy(p, s.self) || mark.AwaitsJournal && slices.Contains(slices.Concat(p.ISR, p.ELR), s.self)
			if d.unopened[id] == nil && d.HasID(image.AssignedDir(s.self, p.Topic, p.Index)) && isReliedOn {
				assert.Reached("broker: only copy of a partition may be lost")
				d.unopened[id] = &storage.RecoveredLog{ID: id, Corruption: placeholder.Corruption}
				d.missing[id] = true
			}
		}
		if len(d.missing) == 0 {
			d.Submit(job.Delete{Log: placeholder.ID})
		}
	}
}

// logReplaced takes the result of a reset or deletion, and deletes the placeholder after that of the last missing log.
func (d *Dir) logReplaced(id storage.LogID, err error) {
	if err != nil || !d.missing[id] {
		return
	}
	delete(d.missing, id)
	if len(d.missing) == 0 {
		d.Submit(job.Delete{Log: storage.MissingLogs()})
	}
}

// hasOnlyCopy reports whether node may have the only copy of a committed record.
func hasOnlyCopy(p *metadata.Partition, node metadata.NodeID) bool {
	return len(p.Replicas) == 1 || slices.Contains(slices.Concat(p.ISR, p.ELR), node) && !p.CanSpare(node)
}

func sortedIDs[V any](m map[storage.LogID]V) []storage.LogID {
	//pawl:total-order ids are the keys of a map
	return slices.SortedFunc(maps.Keys(m), func(a, b storage.LogID) int {
		if a.Less(b) {
			return -1
		}
		return 1
	})
}
