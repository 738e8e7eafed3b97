package tier

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file gathers the evidence that a deletion needs: that another copy of the records exists.

const (
	// noOffset is above all offsets.
	noOffset = record.Offset(math.MaxInt64)
	// presenceIntervals is for how many task intervals an object counts as present after it was written or read.
	presenceIntervals = 10
	// objectsPerRead is how many objects a readTask reads. Their local records can go as soon as it is done.
	objectsPerRead = 4
)

// presence is a leader's knowledge that the objects for the offsets [from, to) are in the store. It lapses at until.
type presence struct {
	from, to record.Offset
	until    clock.Instant
	settings metadata.Tiering // a change of these ends it too
	failures int64            // and so does a change of Manager.storeFailures
	listing  bool             // a presenceTask that only lists is running
	reading  bool             // a readTask is waiting or running
	unread   bool             // the objects from to on were listed, but not read
}

// presentBelow returns how far towards wanted the local records from start on are known to be in the store. If that is
// unknown, it has the objects read, since a listing shows no corruption. If space is low, a listing suffices: new records
// have no copy in the store, so the disk comes first.
func (l *leader) presentBelow(start, wanted record.Offset, spaceLow bool) record.Offset {
	m, p := l.m, &l.presence
	if m.at.Now >= p.until || p.failures != m.storeFailures { // only the uploads to come are known
		p.from, p.to, p.until, p.failures, p.unread = l.uploadedEnd(), noOffset, m.after(presenceIntervals), m.storeFailures, false
	}
	if l.repair.active() || l.repair.failed || l.repair.at <= m.at.Now { // the repair may need the local records
		return min(wanted, start)
	}
	if wanted <= start || start >= p.from {
		start = min(wanted, max(start, p.to))
		if start == wanted || !p.unread {
			return start
		}
	}
	switch {
	case !m.settings.hasStore:
	case spaceLow && !p.listing:
		p.listing = true
		m.submit(l.newPresenceTask(start, 0))
	case !spaceLow && !p.reading:
		p.reading = true
		task := &readTask{*l.newPresenceTask(start, wanted)}
		task.maxReads = objectsPerRead
		m.readBacks.add(m, task)
	}
	return start
}

// A presenceTask finds the first offset, from a given one on, whose object is not in the store. It reads the objects
// below readBelow, at most maxReads unless that is 0, and counts a corrupt one as missing.
type presenceTask struct {
	leader          *leader // only for done
	log             *metadata.RemoteLog
	from, readBelow record.Offset
	maxReads        int
	objectBytes     int64
}

type presenceResult struct {
	Missing   record.Offset // or noOffset
	ReadBelow record.Offset // lower than the task's if it has reached maxReads
}

func (l *leader) newPresenceTask(from, readBelow record.Offset) *presenceTask {
	return &presenceTask{leader: l, log: l.remote, from: from, readBelow: readBelow, objectBytes: l.m.settings.objectBytes}
}

func (*presenceTask) Class() objstore.Class { return objstore.Cleanup }
func (t *presenceTask) String() string      { return fmt.Sprintf("check from=%d %v", t.from, t.log) }

func (t *presenceTask) MemoryBytes() int64 {
	if t.readBelow > t.from {
		return t.objectBytes
	}
	return 1 << 20
}

func (t *presenceTask) Run(s objstore.Store) (objstore.Output, error) {
	stored, leaves, err := t.list(s)
	if err != nil {
		return objstore.Output{}, err
	}
	missing := firstMissing(stored, leaves)
	for i, o := range leaves {
		if t.readBelow <= t.from || o.Base >= min(missing, t.readBelow) {
			break
		}
		if t.maxReads > 0 && i == t.maxReads {
			return encodeResult(presenceResult{missing, o.Base}), nil
		}
		if _, err := stored.Read(o.ID); objstore.StoreFailed(err) {
			return objstore.Output{}, err
		} else if err != nil {
			missing = o.Base
		}
	}
	return encodeResult(presenceResult{missing, t.readBelow}), nil
}

func (t *presenceTask) list(s objstore.Store) (stored *remotelog.Listing, leaves []remotelog.Object, err error) {
	p := remotelog.Partition(logID(t.log))
	limit := math.MaxInt
	if t.maxReads > 0 { // otherwise each step through a backlog would read all its manifests
		limit = t.maxReads + 1
	}
	if stored, err = p.List(s, p.RangePrefix(t.from+1, t.log.End())); err == nil {
		leaves, _, err = stored.ExpandFirst(t.log.Objects, t.from, limit)
	}
	return stored, leaves, err
}

func (t *presenceTask) done(m *Manager, output objstore.Output, err error) {
	t.leader.presence.listing = false
	t.updatePresence(m, output, err)
}

func (t *presenceTask) updatePresence(m *Manager, output objstore.Output, err error) {
	l := t.leader
	if err != nil { // the next advance repeats the check
		return
	}
	l.touch()
	p := &l.presence
	if missing, ok := t.result(output); ok {
		p.from, p.to, p.until, p.failures = t.from, missing, m.after(presenceIntervals), m.storeFailures
		readBelow := decodeResult[presenceResult](output).ReadBelow
		if p.unread = t.from < readBelow && readBelow < missing; p.unread {
			p.to = readBelow
		}
	}
}

// result returns the first offset whose object is missing, and has that repaired. It reports false if the task's
// remote log is too old to tell.
func (t *presenceTask) result(output objstore.Output) (missing record.Offset, ok bool) {
	l := t.leader
	missing = decodeResult[presenceResult](output).Missing
	if !l.accepts(t.log.Generation) || missing != noOffset && l.remote.Start > max(missing, t.log.Start) { // it may have expired
		return 0, false
	}
	if missing < t.readBelow {
		l.repair.verify = Range{missing, missing + 1}
	}
	if missing != noOffset {
		l.repair.request(l.m.at.Now)
	}
	return missing, true
}

func listPartition(s objstore.Store, log *metadata.RemoteLog) (*remotelog.Listing, error) {
	p := remotelog.Partition(logID(log))
	return p.List(s, p.Prefix())
}

// firstMissing returns the base offset of the first of the leaves from Listing.Expand that cannot be read, or noOffset.
func firstMissing(stored *remotelog.Listing, leaves []remotelog.Object) record.Offset {
	for _, o := range leaves {
		if o.Level > 0 || !stored.Has(o) {
			return o.Base
		}
	}
	return noOffset
}

// isDuplicate reports whether the data objects covering have all that the object id has at their offsets.
func isDuplicate(stored *remotelog.Listing, id remotelog.ID, covering []remotelog.Object) (bool, error) {
	object, err := stored.Read(id)
	if errors.Is(err, objstore.ErrCorrupt) && len(covering) == 1 {
		// A repair has replaced it if its header describes the same batches.
		if o, headerErr := stored.Describe(id); headerErr == nil && describesSame(o, covering[0]) {
			object, err = &remotelog.Contents{}, nil
		}
	}
	if err != nil {
		return false, err
	}
	for _, o := range covering {
		if c, err := stored.Read(o.ID); err != nil || !covers(c.Batches, object.Batches) {
			return false, err
		}
	}
	return true, nil
}

// hasLocalRecords reports whether a data object has the local records at its offsets.
func hasLocalRecords(stored *remotelog.Listing, id remotelog.ID, view storage.View) (bool, error) {
	from, to := max(id.Base, view.Start()), min(id.Next, view.End())
	if from >= to {
		return true, nil
	}
	object, err := stored.Read(id)
	for err == nil && from < to {
		batches, err := view.ReadBatches(from, 1<<20)
		if len(batches) == 0 || !covers(object.Batches, batches) {
			return false, err
		}
		from = batches[len(batches)-1].NextOffset()
	}
	return err == nil, err
}

// describesSame reports whether two descriptors agree on the offsets, size, epochs and timestamps of their batches.
func describesSame(a, b remotelog.Object) bool {
	a.Nonce, a.Epoch, a.IndexBytes, a.IndexCRC = b.Nonce, b.Epoch, b.IndexBytes, b.IndexCRC
	return a == b
}

// covers reports whether the consecutive batches of log have those of others that begin within them. It compares
// their bytes, because a restored cluster uses both offsets and leader epochs again.
func covers(log, others []record.Batch) bool {
	isCompacted := func(b record.Batch) bool { return b.Count() <= b.LastOffsetDelta() || b.DeleteHorizon() }
	for _, b := range others {
		for len(log) > 0 && log[0].NextOffset() <= b.BaseOffset() {
			log = log[1:]
		}
		if len(log) == 0 || b.BaseOffset() < log[0].BaseOffset() || b.Count() == 0 || bytes.Equal(b, log[0]) {
			continue
		}
		// Before a topic was tiered, its replicas may have compacted a batch differently. A gap for lost records has no epoch.
		if c := log[0]; c.LeaderEpoch() != b.LeaderEpoch() || !isCompacted(c) && !isCompacted(b) {
			return false
		}
	}
	return true
}
