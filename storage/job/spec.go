package job

import (
	"errors"

	"github.com/pawlbroker/pawl/internal/jobfield"
	"github.com/pawlbroker/pawl/storage"
)

// A singleJob runs by itself. Every job is a singleJob, an editJob or an Append.
type singleJob interface {
	spec() spec
	// run does the work off the event loop, and sets r.Err and the fields in spec.sets.
	run(h *Holder, r *Result)
}

// An editJob is a small change to one log that shares a sync with edits of other logs.
type editJob interface {
	spec() spec
	// addTo returns the size of the snapshot that the edit journals. The rest of its record is small.
	addTo(*storage.Edits) (snapshotBytes int)
}

// A spec is what the node and the flight recorder need to know about any job.
type spec struct {
	log           storage.LogID // required of a job that changes one log or returns its View
	ticket        Ticket        // required in the queue Reads, whose results return in any order
	sets          jobfield.Set  // the fields of Result that the node may read; a replay has no others
	survives      errorSet      // any other error is fatal, except in the queue Reads
	dropsSegments bool          // see DropsSegments
}

func specOf(j Job) spec {
	if j, ok := j.(interface{ spec() spec }); ok {
		return j.spec()
	}
	return spec{}
}

// Describe is for the flight recorder. It returns the log that a job changes, its ticket if it is in the queue Reads,
// and the fields of Result that it sets.
func Describe(j Job) (storage.LogID, Ticket, jobfield.Set) {
	s := specOf(j)
	return s.log, s.ticket, s.sets
}

// errorSet is a set of storage errors. Each bit stands for the storage.Err variable of the same name,
// and corrupt for a *storage.CorruptionError.
type errorSet uint8

const (
	noSpace errorSet = 1 << iota
	notNext          // an append does not start at the log end, because an earlier one failed
	unread           // an I/O error prevented a read that the change needs
	gone             // the data was truncated or deleted meanwhile
	unknownLog
	corrupt

	// logErrors are those after which a change to a log has had no effect. rewriteErrors are those that
	// abandon the replacement of a segment, by a repair or a split.
	logErrors     = noSpace | notNext | unread | corrupt
	rewriteErrors = noSpace | unread | gone
)

func (s errorSet) contains(err error) bool {
	is := func(member errorSet, target error) bool { return s&member != 0 && errors.Is(err, target) }
	return is(noSpace, storage.ErrNoSpace) ||
		is(notNext, storage.ErrNotNext) ||
		is(unread, storage.ErrUnread) ||
		is(gone, storage.ErrGone) ||
		is(unknownLog, storage.ErrUnknownLog) ||
		s&corrupt != 0 && errors.As(err, new(*storage.CorruptionError))
}

// Fatal reports whether the job has failed in a way that leaves the state of its directory
// unknown. No later write to that directory can be trusted.
func (r *Result) Fatal() bool {
	return r.Err != nil && r.Job.Queue() != Reads && !specOf(r.Job).survives.contains(r.Err)
}

// DropsSegments reports whether a job may leave obsolete files for the next checkpoint to remove, and
// returns the job's log.
func DropsSegments(j Job) (storage.LogID, bool) {
	if s := specOf(j); s.dropsSegments {
		return s.log, true
	}
	return storage.LogID{}, false
}
