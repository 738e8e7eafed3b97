package tier

// An empty follower may skip the uploaded records, but only those whose objects its leader has just listed. The leader
// first commits that as metadata.Skipped. While that is set, the controller keeps tiering enabled, and completes a
// reassignment that removes replicas only after the leader has read those objects.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Replica is what a leader knows of a replica's log, which may be its own.
type Replica struct {
	Node   metadata.NodeID
	InSync bool
	Start  record.Offset // its local start, or -1 if it has not reported one
}

// skips is a leader's state for the replicas that skip records.
type skips struct {
	// waiting has the followers that wait for the commit of their skip, and below is the highest of their starts.
	waiting []metadata.NodeID
	below   record.Offset

	forFollowers, forReassignment sighting
}

// A sighting is a listing of objects that is trusted for storeWait.
type sighting struct {
	running bool
	// until is the end of the wait while it is running, and afterwards that of the trust.
	until clock.Instant
	// missing is the first offset whose object it has not seen, or noOffset.
	missing record.Offset
	epoch   metadata.PartitionEpoch // in which it began; only for a reassignment
}

// FollowerStart returns the offset at which a follower's empty log is to start, which is at least from. It returns
// ErrPending until that is decided. Out.Loaded then says when to repeat the call.
func (m *Manager) FollowerStart(id storage.LogID, follower metadata.NodeID, from record.Offset, now clock.Instant) (record.Offset, error) {
	l := m.leaders[id]
	if l == nil || !l.recordsSkips() {
		return from, nil
	}
	local, ok := m.localLog(id, l.epoch, now)
	if !ok {
		return 0, ErrPending
	}
	s, start := &l.skips, from
	if seen := &s.forFollowers; m.settings.followersSkipUploaded && local.Config.LimitsLocalRetention() && from < l.remote.End() {
		if !seen.running && now >= seen.until {
			l.look(seen, max(local.Start, l.remote.Start), 0, now)
		}
		if seen.running && now < seen.until {
			return 0, ErrPending
		}
		start = max(start, l.seenBelow(seen))
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(n metadata.NodeID) bool { return n == follower })
	committed := l.remote.Skipped
	if start <= max(local.Start, l.remote.Start) && !slices.Contains(committed.Nodes, m.self) {
		return start, nil
	}
	listed := slices.Contains(committed.Nodes, follower) && (l.proposal == nil || slices.Contains(l.proposal.Skipped.Nodes, follower))
	if listed && (start == from || committed.Below > from) {
		return max(from, min(start, committed.Below)), nil
	}
	s.waiting, s.below = append(s.waiting, follower), max(s.below, start)
	l.touch()
	return 0, ErrPending
}

func (l *leader) recordsSkips() bool { return len(l.remote.Objects) > 0 }

// nextSkipped returns the Skipped that the remote log should have.
func (l *leader) nextSkipped(local LocalLog) metadata.Skipped {
	if !l.recordsSkips() {
		return metadata.Skipped{}
	}
	old, lowest := l.remote.Skipped, l.lowestStart(local)
	next := metadata.Skipped{Below: old.Below, SeenIn: old.SeenIn}
	for _, r := range local.Replicas {
		listed := slices.Contains(old.Nodes, r.Node)
		switch {
		case slices.Contains(l.skips.waiting, r.Node):
			next.Below = max(next.Below, l.skips.below)
		case !listed && r.Start > max(local.Start, l.remote.Start): // after an earlier leader's deletion, or an upgrade
			next.Below = max(next.Below, r.Start)
		case !listed || lowest >= old.Below || r.InSync && r.Start >= 0 && r.Start <= lowest:
			continue
		}
		next.Nodes = append(next.Nodes, r.Node)
	}
	if len(next.Nodes) == 0 {
		return metadata.Skipped{}
	}
	slices.Sort(next.Nodes)
	if p, _ := l.m.image.Partition(l.id.Topic, l.id.Partition); l.m.image.AwaitsObjects(p) && l.sawForReassignment(p.Epoch, lowest) {
		assert.Reached("tier: objects seen for a reassignment")
		next.SeenIn = p.Epoch
	}
	return next
}

// lowestStart returns the first offset that some replica may have on disk.
func (l *leader) lowestStart(local LocalLog) record.Offset {
	lowest := local.Start
	for _, r := range local.Replicas {
		if r.Start >= 0 || !slices.Contains(l.remote.Skipped.Nodes, r.Node) {
			lowest = min(lowest, r.Start)
		}
	}
	return max(lowest, l.remote.Start)
}

// sawForReassignment reports whether the objects of the skipped records were read in a partition epoch. Otherwise it
// has them read.
func (l *leader) sawForReassignment(epoch metadata.PartitionEpoch, from record.Offset) bool {
	s, now, below := &l.skips.forReassignment, l.m.at.Now, l.remote.Skipped.Below
	if slices.ContainsFunc(l.repair.lost, func(e LostError) bool { return e.overlaps(from, below) }) {
		return false // the repair keeps checking these
	}
	if !s.running && (s.epoch != epoch || now >= s.until) {
		s.epoch = epoch
		l.look(s, from, below, now)
	}
	if !s.running {
		l.wake(s.until)
	}
	return l.seenBelow(s) >= below
}

// look begins a sighting of the objects from an offset on. It also reads those below readBelow.
func (l *leader) look(s *sighting, from, readBelow record.Offset, now clock.Instant) {
	s.missing, s.until = 0, now.Add(storeWait)
	switch {
	case !l.m.settings.hasStore:
	case from >= l.remote.End(): // as while the deletion of all uploaded records is in flight
		s.missing = noOffset
	default:
		s.running, l.m.hasWork = true, true
		l.m.submit(&sightingTask{*l.newPresenceTask(from, readBelow), s})
	}
}

// seenBelow returns the offset up to which a sighting vouches for the objects. The later uploads count as seen.
func (l *leader) seenBelow(s *sighting) record.Offset {
	if l.repair.active() || l.corruption.current(l.remote) != nil { // a listing shows no corruption
		return 0
	}
	return min(s.missing, l.remote.End())
}

type sightingTask struct {
	presenceTask
	sighting *sighting // only for done
}

func (t *sightingTask) done(m *Manager, output objstore.Output, err error) {
	l, s := t.leader, t.sighting
	s.running, s.until = false, m.at.Now.Add(storeWait)
	l.touch()
	m.out.Loaded = append(m.out.Loaded, l.id)
	if err != nil {
		return
	}
	if missing, ok := t.result(output); ok {
		s.missing = missing
	} else {
		s.until = 0
	}
}
