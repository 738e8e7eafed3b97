package tier

import (
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxRepaired is the number of uploads after which a repair takes up no further object.
const maxRepaired = 32

// A repairPlan is the part of a task that restores a remote log from the store and from one replica's disk.
type repairPlan struct {
	log *metadata.RemoteLog
	// upload describes the local records, [upload.from, upload.limit). Its nonce seeds those of all new objects.
	upload  uploadTask
	suspect remotelog.ID // an object that a read has found corrupt
	verify  Range        // where all objects are read, because the copies on disk are about to go
	skip    Range        // where lost records are replaced by gaps
	// dataOnly is for a follower, which writes no manifests because it cannot commit them.
	dataOnly bool
	// savesParts is for a follower whose log cannot have diverged. It is about to drop its records, so it also uploads those
	// that are only a part of an object.
	savesParts bool
}

type repairResult struct {
	Objects []remotelog.Object // in place of those of the log
	Lost    []LostError
	Skipped bool // gaps were written
	Partial bool // the repair has reached maxRepaired
}

func (m *Manager) newRepairPlan(log *metadata.RemoteLog, epoch record.LeaderEpoch, local LocalLog) repairPlan {
	limit := max(local.Start, min(log.End(), local.LastStable))
	return repairPlan{log: log, upload: uploadTask{
		partition: remotelog.Partition(logID(log)), id: remotelog.ID{Generation: log.Generation, Epoch: epoch, Nonce: m.rand.Uint64() | 1},
		view: local.View, from: local.Start, limit: limit, maxBytes: m.settings.objectBytes, chunkBytes: m.settings.chunkBytes,
		aborted: local.Aborted, producers: local.Producers(),
	}}
}

func (*repairPlan) Class() objstore.Class { return objstore.Upload }
func (p *repairPlan) MemoryBytes() int64  { return p.upload.MemoryBytes() }
func (p *repairPlan) String() string {
	return fmt.Sprintf("repair nonce=%x %v", p.upload.id.Nonce, p.log)
}

func (p *repairPlan) Run(s objstore.Store) (objstore.Output, error) {
	stored, err := listPartition(s, p.log)
	r := repairRun{repairPlan: *p, stored: stored, err: err}
	r.Objects = r.restoreAll(p.log.Objects)
	if r.err == nil && len(r.Objects) > metadata.MaxRemoteObjects-maxUncommitted-maxAdopted {
		r.err = fmt.Errorf("the repair needs %d objects; raise pawl.remote.object.bytes", len(r.Objects))
	}
	return encodeResult(r.repairResult), r.err
}

// A repairRun is the state of repairPlan.Run. Its restore methods return the objects that take the place of the given
// ones: those of the same level and offsets, except for expired offsets.
//
// If a manifest is lost, its children are found by their keys. Offsets for which there is none get a placeholder, a
// descriptor with the nonce 0, which is then treated like any other missing object.
type repairRun struct {
	repairPlan
	repairResult
	stored  *remotelog.Listing
	uploads int
	err     error // ends the run
}

// failed reports whether there is an error, and ends the run if that concerns the whole store.
func (r *repairRun) failed(err error) bool {
	if objstore.StoreFailed(err) {
		r.err = err
	}
	return err != nil
}

func (r *repairRun) newID() remotelog.ID {
	r.upload.id.Nonce += 2
	return r.upload.id
}

func (r *repairRun) restoreAll(objects []remotelog.Object) (restored []remotelog.Object) {
	for _, o := range objects {
		switch {
		case r.err != nil:
			return objects
		case o.Level > 0:
			restored = append(restored, r.restoreManifest(o))
		default:
			restored = append(restored, r.restoreData(o)...)
		}
	}
	return restored
}

func (r *repairRun) restoreManifest(o remotelog.Object) remotelog.Object {
	children, err := r.stored.Children(o)
	children = children[remotelog.Find(children, r.log.Start):]
	unchanged := children
	if r.failed(err) {
		children = r.search(o, o.Level-1)
		unchanged = []remotelog.Object{placeholder(o, o.Level-1, max(o.Base, r.log.Start), o.Next)}
	}
	if children = r.restoreAll(children); r.err != nil || r.dataOnly || slices.Equal(children, unchanged) {
		return o
	}
	manifest, data := remotelog.EncodeManifest(r.stored.Partition, r.newID(), children)
	r.err = objstore.PutBytes(r.stored.Store, r.stored.Key(manifest.ID), data)
	return manifest
}

func placeholder(within remotelog.Object, level uint8, base, next record.Offset) remotelog.Object {
	within.Level, within.Base, within.Next, within.Nonce, within.Bytes = level, base, next, 0, 1
	return within
}

// search returns objects of a level for the offsets of o: those in the store that fit its descriptor, and placeholders.
func (r *repairRun) search(o remotelog.Object, level uint8) (found []remotelog.Object) {
	from := max(o.Base, r.log.Start)
	var ids []remotelog.ID
	described := map[remotelog.ID]remotelog.Object{}
	for _, id := range r.stored.Within(o.Generation, level, from, o.Next) {
		if id == o.ID || max(id.Base, r.log.Start) < from || r.err != nil {
			continue
		}
		if c, err := r.stored.Describe(id); !r.failed(err) && r.stored.Has(c) && mayBePartOf(c, o) {
			ids, described[id] = append(ids, id), c
		}
	}
	for len(ids) > 0 {
		for _, id := range remotelog.LongestChain(ids, from) {
			if id.Base > from {
				found = append(found, placeholder(o, level, from, id.Base))
			}
			found, from = append(found, described[id]), id.Next
		}
		ids = slices.DeleteFunc(ids, func(id remotelog.ID) bool { return id.Base < from })
	}
	if from < o.Next {
		found = append(found, placeholder(o, level, from, o.Next))
	}
	return found
}

// mayBePartOf reports whether the descriptor whole allows that it has the records of part. That tells most objects of
// other histories apart.
func mayBePartOf(part, whole remotelog.Object) bool {
	if part.FirstEpoch == record.NoEpoch || part.LastEpoch == record.NoEpoch { // records were given up
		return whole.Level > 0 && part.Epoch <= whole.Epoch
	}
	epochsFit := part.FirstEpoch >= whole.FirstEpoch && (whole.LastEpoch == record.NoEpoch || part.LastEpoch <= whole.LastEpoch)
	startFits := whole.Nonce == 0 || part.Base != whole.Base || part.MaxTimestamp < 0 || part.Oldest == whole.Oldest
	return epochsFit && startFits && part.MaxTimestamp <= whole.MaxTimestamp
}

func (r *repairRun) restoreData(o remotelog.Object) (restored []remotelog.Object) {
	cause := r.check(o)
	if cause == nil || r.err != nil {
		return []remotelog.Object{o}
	}
	// A follower, an interrupted repair or another history may have uploaded the same records.
	found := r.search(o, 0)
	if o.Nonce != 0 {
		c := found[0]
		if len(found) > 1 || c.Nonce == 0 || c.MaxTimestamp != o.MaxTimestamp || c.Base == o.Base && c.Bytes != o.Bytes {
			return r.rewrite(o, cause)
		}
		if _, err := r.stored.Read(c.ID); r.failed(err) {
			return r.rewrite(o, cause)
		}
	}
	for _, c := range found {
		if c.Nonce != 0 {
			restored = append(restored, c)
		} else if data, ok := r.readFromLarger(c); ok {
			restored = append(restored, r.put(data))
		} else {
			restored = append(restored, r.rewrite(c, cause)...)
		}
	}
	return restored
}

// readFromLarger returns the records of a placeholder from an object that reaches beyond it. Such an object exists if
// the operator puts the original back after the leader has adopted a follower's part of it.
func (r *repairRun) readFromLarger(o remotelog.Object) (data remotelog.Data, ok bool) {
	from := max(o.Base, r.log.Start)
	for _, id := range r.stored.Within(o.Generation, 0, o.Next-1, r.log.End()) {
		if id.Base > from || r.dataOnly || r.err != nil {
			continue
		}
		c, err := r.stored.Read(id)
		if r.failed(err) || !mayBePartOf(c.Object, o) {
			continue
		}
		data = remotelog.Data{
			Batches:    slices.DeleteFunc(c.Batches, func(b record.Batch) bool { return b.NextOffset() <= from || b.NextOffset() > o.Next }),
			Aborted:    slices.DeleteFunc(c.Index.Aborted, func(a remotelog.AbortedTxn) bool { return a.Marker < from || a.First >= o.Next }),
			AppendTime: c.Object.Newest,
		}
		if id.Next == o.Next {
			data.Producers = c.Producers
		}
		n := len(data.Batches)
		if n > 0 && max(data.Batches[0].BaseOffset(), r.log.Start) == from && data.Batches[n-1].NextOffset() == o.Next {
			return data, true
		}
	}
	return data, false
}

// check returns why a data object cannot be read, or nil.
func (r *repairRun) check(o remotelog.Object) error {
	inDoubt := o.ID == r.suspect || r.skip.overlaps(o.Base, o.Next) || r.verify.overlaps(o.Base, o.Next)
	followsLost := len(r.Lost) > 0 && r.Lost[len(r.Lost)-1].To == o.Base
	switch {
	case o.Nonce == 0:
		for _, id := range r.stored.Within(o.Generation, 0, o.Base, o.Next) {
			if _, err := r.stored.Describe(id); r.failed(err) && !isCorruption(err) {
				return err
			}
		}
		return fmt.Errorf("%w below %s", objstore.ErrNotFound, r.stored.Prefix())
	case !inDoubt && r.stored.Has(o):
		return nil
	case !inDoubt && followsLost && r.stored.Size(o.ID) == 0: // saves a request for each object of a lost bucket
		return fmt.Errorf("%w: %s", objstore.ErrNotFound, r.stored.Key(o.ID))
	}
	_, err := r.stored.Read(o.ID)
	r.failed(err)
	return err
}

// rewrite replaces an unreadable data object from the disk, and by gaps where the operator has allowed that. With savesParts,
// the result may cover only a part of it.
func (r *repairRun) rewrite(o remotelog.Object, cause error) (written []remotelog.Object) {
	unchanged, from := []remotelog.Object{o}, max(o.Base, r.log.Start)
	local := Range{min(max(from, r.upload.from), o.Next), min(r.upload.limit, o.Next)}
	switch {
	case r.savesParts && local.From < local.To && local != (Range{from, o.Next}):
		if r.hasUploaded(local) {
			return unchanged
		}
		from = local.From
	case local.To < o.Next:
		local = Range{o.Next, o.Next}
	}
	lost := Range{from, local.From}
	if lost.From < lost.To && (!isCorruption(cause) || lost.From < r.skip.From || lost.To > r.skip.To) {
		r.noteLost(lost, cause)
		return unchanged
	}
	if r.Partial = r.uploads >= maxRepaired && !r.dataOnly; r.Partial || r.err != nil {
		return unchanged
	}
	if lost.From < lost.To {
		r.Skipped = true
		written = append(written, r.put(r.salvage(o, lost)))
	}
	upload := r.upload
	upload.limit, upload.appendTime, upload.maxBytes = local.To, o.Newest, max(upload.maxBytes, o.Bytes)
	upload.spansSegments = o.Nonce != 0 // restoreData recognizes only a single replacement
	for upload.from = local.From; upload.from < local.To && r.err == nil; upload.from = written[len(written)-1].Next {
		data, err := upload.read()
		if err == nil && data.Batches[0].BaseOffset() < upload.from && upload.from > r.log.Start {
			err = fmt.Errorf("offset %d is within a local batch", upload.from)
		}
		if err != nil {
			if !r.dataOnly { // a follower must go on to its other last copies
				r.err = fmt.Errorf("%v, and its local copy cannot be read: %w", cause, err)
			}
			return unchanged
		}
		written = append(written, r.put(data))
	}
	return written
}

// hasUploaded reports whether an earlier attempt in this leader epoch has stored a part of an object.
func (r *repairRun) hasUploaded(part Range) bool {
	return slices.ContainsFunc(r.stored.Within(r.log.Generation, 0, part.From, part.To), func(id remotelog.ID) bool {
		if id.Epoch != r.upload.id.Epoch || (Range{id.Base, id.Next}) != part {
			return false
		}
		_, err := r.stored.Read(id)
		return !r.failed(err)
	})
}

func (r *repairRun) noteLost(lost Range, cause error) {
	exists := !isCorruption(cause)
	if n := len(r.Lost); n > 0 && r.Lost[n-1].To == lost.From && r.Lost[n-1].Exists == exists {
		r.Lost[n-1].To = lost.To
	} else if n < maxReported {
		r.Lost = append(r.Lost, LostError{lost, cause.Error(), exists})
	}
}

// salvage returns the batches of the intact chunks of o within a range, with gaps for all other offsets.
func (r *repairRun) salvage(o remotelog.Object, lost Range) remotelog.Data {
	data, next := remotelog.Data{AppendTime: o.Newest}, lost.From
	skipTo := func(end record.Offset) {
		for ; next < end; next = min(end, next+math.MaxInt32) { // a batch's offset delta has 32 bits
			data.Batches = append(data.Batches, record.Gap(next, min(end, next+math.MaxInt32), record.NoEpoch))
		}
	}
	if index, err := r.stored.Index(o); !r.failed(err) {
		data.Aborted = index.Aborted
		for _, chunk := range index.Chunks {
			batches, err := r.stored.Batches(o.ID, chunk)
			r.failed(err)
			for _, b := range batches {
				if b.NextOffset() > lost.From && b.NextOffset() <= lost.To {
					skipTo(b.BaseOffset())
					data.Batches, next = append(data.Batches, b), b.NextOffset()
				}
			}
		}
	}
	skipTo(lost.To)
	return data
}

func (r *repairRun) put(data remotelog.Data) remotelog.Object {
	o, parts := remotelog.EncodeData(r.stored.Partition, r.newID(), data, r.upload.chunkBytes)
	if r.uploads++; r.err == nil {
		r.err = putParts(r.stored.Store, r.stored.Key(o.ID), parts)
	}
	return o
}
