package tier

// A leader's local log normally starts at or below the end of its remote log. If it starts above, the offsets in
// between have one of three histories:
//
//   - They were deleted before the topic was tiered.
//   - They were uploaded, and the metadata has lost that, as after `pawl recover quorum`.
//   - The leader's disk has lost them, as `pawl recover logs` may find.
//
// The leader searches the store, and adopts the objects that it finds: it commits them as if it had uploaded them. Only
// the offsets for which it finds no object are treated as lost.

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxAdopted is the most objects that one task adopts.
const maxAdopted = 32

// An adoptTask finds the data objects that continue a remote log from the offset from towards localStart. Its output is
// their descriptors. If offsets are missing after the log's objects, it writes an object of one gap batch instead,
// because a hole is no reason to drop the older records.
type adoptTask struct {
	leader *leader // only for done

	partition        remotelog.Partition
	id               remotelog.ID // for a gap
	from, localStart record.Offset
	last             *remotelog.Object // of the remote log, or nil
	// An object may overlap the local log only below highWatermark, and with the same epochs.
	highWatermark record.Offset
	epochs        []storage.EpochStart
}

func newAdoptTask(l *leader, id remotelog.ID, local LocalLog) *adoptTask {
	t := &adoptTask{
		leader: l, partition: l.partition(), id: id, from: l.remote.End(), localStart: local.Start,
		highWatermark: local.HighWatermark, epochs: local.View.Epochs(),
	}
	if n := len(l.remote.Objects); n > 0 {
		t.last = &l.remote.Objects[n-1]
	}
	return t
}

func (*adoptTask) Class() objstore.Class { return objstore.Upload }
func (*adoptTask) MemoryBytes() int64    { return 1 << 20 }

func (t *adoptTask) String() string {
	return fmt.Sprintf("adopt log=%s offsets=[%d,%d) nonce=%x", storage.LogID(t.partition), t.from, t.localStart, t.id.Nonce)
}

func (t *adoptTask) Run(s objstore.Store) (objstore.Output, error) {
	candidates, err := t.listCandidates(s)
	if err != nil {
		return objstore.Output{}, err
	}
	objects, err := t.usableChain(s, candidates)
	if err != nil {
		return objstore.Output{}, err
	}
	holeEnd := t.localStart
	if len(objects) > 0 {
		holeEnd = objects[0].Base
	}
	if t.last != nil && holeEnd > t.from {
		return t.putGap(s, min(holeEnd, t.from+math.MaxInt32))
	}
	return objstore.Output{Meta: remotelog.AppendList(nil, objects)}, nil
}

// listCandidates returns the objects in the store that, going by their keys, hold some of the missing offsets.
func (t *adoptTask) listCandidates(s objstore.Store) (candidates []remotelog.ID, err error) {
	listed, err := objstore.ListAll(s, t.partition.RangePrefix(t.from+1, t.highWatermark))
	if err != nil {
		return nil, err
	}
	for _, item := range listed {
		_, id, ok := remotelog.ParseKey(item.Key)
		isData := ok && id.Level == 0 && id.Generation == t.id.Generation
		continues := id.Next > t.from && (id.Base >= t.from || t.last == nil) // only a log's first object may start earlier
		precedesLocal := id.Base < t.localStart && id.Next <= t.highWatermark
		if isData && continues && precedesLocal {
			candidates = append(candidates, id)
		}
	}
	return candidates, nil
}

// usableChain returns the descriptors of the longest chain of candidates. Whenever an object of the chain turns out to be
// unusable, it searches again without that one.
func (t *adoptTask) usableChain(s objstore.Store, candidates []remotelog.ID) ([]remotelog.Object, error) {
	for {
		objects, unusable, err := t.describe(s, longestChain(candidates, t.from))
		if err != nil || unusable == nil {
			return objects, err
		}
		candidates = slices.DeleteFunc(candidates, func(id remotelog.ID) bool { return id == *unusable })
	}
}

// longestChain returns the first maxAdopted of the consecutive objects that start at or nearest after from, and
// reach furthest. Failed uploads may have left objects that lead nowhere.
func longestChain(ids []remotelog.ID, from record.Offset) []remotelog.ID {
	// Visit the objects by descending base offset, so that the best chain from the end of each is already known.
	ids = slices.Clone(ids)
	slices.SortStableFunc(ids, func(a, b remotelog.ID) int {
		return cmp.Or(cmp.Compare(b.Base, a.Base), cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(a.Nonce, b.Nonce))
	})
	type link struct {
		id    remotelog.ID
		reach record.Offset // the end of the best chain that begins with id
	}
	best := map[record.Offset]link{} // by the offset from which the object continues
	start := record.Offset(math.MaxInt64)
	for _, id := range ids {
		start = max(id.Base, from)
		if reach := max(id.Next, best[id.Next].reach); reach > best[start].reach {
			best[start] = link{id, reach}
		}
	}
	// start is now the lowest offset from which any object continues.
	var chain []remotelog.ID
	for l, ok := best[start]; ok && len(chain) < maxAdopted; l, ok = best[l.id.Next] {
		chain = append(chain, l.id)
	}
	return chain
}

// describe reads the descriptors of objects from their headers, or returns the first object that cannot be adopted.
func (t *adoptTask) describe(s objstore.Store, ids []remotelog.ID) (objects []remotelog.Object, unusable *remotelog.ID, err error) {
	for _, id := range ids {
		header, err := objstore.GetExact(s, t.partition.Key(id), 0, remotelog.HeaderBytes)
		if err != nil && !isCorruption(err) {
			if len(objects) > 0 { // the next task continues after them
				return objects, nil, nil
			}
			return nil, nil, err
		}
		p, o, err := remotelog.DecodeHeader(header)
		diverges := o.Next > t.localStart && o.LastEpoch != epochOf(t.epochs, o.Next-1)
		if err != nil || p != t.partition || o.ID != id || diverges {
			return nil, &id, nil
		}
		objects = append(objects, o)
	}
	return objects, nil, nil
}

// putGap writes an object without records for the offsets up to next.
func (t *adoptTask) putGap(s objstore.Store, next record.Offset) (objstore.Output, error) {
	data := remotelog.Data{Batches: []record.Batch{record.Gap(t.from, next, record.NoEpoch)}, AppendTime: t.last.Newest}
	o, parts := remotelog.EncodeData(t.partition, t.id, data, 1)
	return objstore.Output{Meta: o.AppendTo(nil)}, putParts(s, t.partition.Key(o.ID), parts)
}

func (t *adoptTask) done(m *Manager, output objstore.Output, err error) {
	l := t.leader
	m.uploads.finish(l)
	objects, _ := remotelog.DecodeList(output.Meta)
	isGap := len(objects) == 1 && objects[0].Nonce == t.id.Nonce // putGap wrote it
	if err != nil {
		l.taskFailed(err)
	}
	if err != nil || !l.accepts(t.id.Generation) || l.uploadedEnd() != t.from {
		if isGap {
			m.sweeper.delete(t.partition.Key(objects[0].ID))
		}
		return
	}
	l.err = nil
	l.uploaded = objects
	if len(objects) == 0 { // nothing precedes the local log
		l.wantedStart = max(l.wantedStart, t.localStart)
		return
	}
	if objects[0].Base > t.from { // the log has no objects
		l.wantedStart = max(l.wantedStart, objects[0].Base)
	}
	offsets := []slog.Attr{slog.Int64("from_offset", int64(objects[0].Base)), slog.Int64("to_offset", int64(l.uploadedEnd()))}
	if isGap {
		assert.Reached("tier: lost offsets replaced by a gap")
		m.log(slog.LevelError, "records are neither on the leader's disk nor in the object store; consumers will skip them", l.id, offsets...)
		return
	}
	assert.Reached("tier: objects adopted")
	m.stats.AdoptedObjects += int64(len(objects))
	m.log(slog.LevelWarn, "adopting objects that the cluster metadata does not list", l.id, offsets...)
}

// isCorruption reports whether an object is missing, truncated or changed.
func isCorruption(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)
}
