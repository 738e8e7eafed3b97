package logdir

// This file builds the report that a node sends to the controller with its registration and heartbeats. The
// report has the state of each directory, and the node's requests. A request asks the controller to assign a
// replica to a directory. Set.requests maps each such replica to the directory, and Set.requestOrder lists them by
// priority. A request is repeated in later reports until the image has the assignment or the request is
// withdrawn.

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/dirreport"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

// requestAssignment asks the controller to assign a replica to d, unless d is nil.
func (s *Set) requestAssignment(id storage.LogID, d *Dir) {
	if d != nil {
		s.requests[id] = d
		s.requestOrder = append(s.requestOrder, id)
		s.changed = true
		d.requestedReplicas++
	}
}

// withdrawRequest drops the assignment request for a replica, if there is one.
func (s *Set) withdrawRequest(id storage.LogID) {
	if d := s.requests[id]; d != nil {
		delete(s.requests, id)
		d.requestedReplicas--
		s.changed = true
	}
}

// RequestMove asks the controller to assign an open replica to d, which has a complete copy of its log.
//
// A report holds a limited number of requests, so this one goes to the front of the order, and is in every
// report until EndMove. If the replica's present directory fails, the controller thus learns of the move no
// later than of the failure.
func (d *Dir) RequestMove(id storage.LogID) {
	s := d.set
	s.requestAssignment(id, d)
	// requestAssignment has also put id at the end of the order; pendingAssignments skips that repetition.
	s.requestOrder = slices.Insert(s.requestOrder, 0, id)
}

// EndMove withdraws the request of RequestMove, once it has been applied or the replica is gone.
func (d *Dir) EndMove(id storage.LogID) { d.set.withdrawRequest(id) }

// AbandonLog records that a log in d must not be opened by this process. It is deleted when its replica
// is opened again or removed.
func (d *Dir) AbandonLog(id storage.LogID) {
	if d.Online() {
		d.unopened[id] = nil // the entry says that the log is on disk, and nil that it is unusable
	}
}

// ReplicaClosed records that a replica was closed because its directory has failed. It joins the replicas that wait
// to be opened.
func (s *Set) ReplicaClosed(id storage.LogID) { s.waiting[id] = struct{}{} }

// ImageChanged makes the next Report examine the image.
func (s *Set) ImageChanged() { s.changed = true }

// Changed reports whether Report may return something new.
func (s *Set) Changed() bool { return s.changed }

// Report returns the encoded report, which is the value of dirreport.Tag in a registration or heartbeat,
// and whether the controller has yet to apply it. It returns nil if the host has given the directories no
// ids. It resets Changed.
func (s *Set) Report(image metadata.Image) (encoded []byte, pending bool) {
	s.changed = false
	if s.All[0].ID == (metadata.DirID{}) {
		return nil, false
	}
	var r dirreport.Report
	for _, d := range s.All {
		if d.ID != (metadata.DirID{}) {
			r.Dirs = append(r.Dirs, metadata.LogDir{ID: d.ID, Offline: !d.Online(), Full: d.Space.Full() && !d.MetadataOnly})
		}
	}
	// The report is pending if its directories differ from those in the metadata, or if it asks for
	// assignments. A node with one directory needs no record in the metadata.
	recorded := image.LogDirs(s.self)
	if recorded == nil {
		pending = len(r.Dirs) > 1
	} else {
		r.Version = recorded.Version
		pending = !slices.Equal(recorded.Dirs, r.Dirs)
	}
	r.Assignments = s.pendingAssignments(image)
	pending = pending || len(r.Assignments) > 0
	return r.Encode(), pending
}

// pendingAssignments returns the requested assignments that the image does not have yet, in order of
// priority, and at most as many as fit in a report.
func (s *Set) pendingAssignments(image metadata.Image) (list []dirreport.Assignment) {
	seen := map[storage.LogID]bool{}
	s.requestOrder = slices.DeleteFunc(s.requestOrder, func(id storage.LogID) bool { return s.requests[id] == nil })
	for _, id := range s.requestOrder {
		d := s.requests[id]
		p, ok := image.Partition(id.Topic, id.Partition)
		if !ok || seen[id] || !slices.Contains(p.Replicas, s.self) {
			continue // the partition is gone, the request is repeated, or the replica has left this node
		}
		if d.HasID(image.AssignedDir(s.self, id.Topic, id.Partition)) {
			continue // already assigned
		}
		// Assigning an offline replica to another directory may start it empty, so another replica must be
		// known to have all committed records.
		if image.Offline(s.self, p) && !dirreport.CanRestoreFromOtherReplica(p, s.self) {
			continue
		}
		seen[id] = true
		a := dirreport.Assignment{Topic: id.Topic, Index: id.Partition, LeaderEpoch: p.LeaderEpoch}
		if d.Index != 0 { // the first directory is named by the zero id
			a.Dir = d.ID
		}
		list = append(list, a)
		if len(list) == dirreport.MaxAssignments {
			break
		}
	}
	return list
}
