package tier

// A tiered partition's remote log is the sequence of objects in the store that the cluster metadata lists for it. The
// metadata refers to an object by a descriptor (remotelog.Object), which the object's header has too.
//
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
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxAdopted is the most objects that one task adopts.
const maxAdopted = 32

// An adoptTask searches the store for the offsets [from, localStart), which lie between the remote log and the local
// one. Its output is the descriptors of a chain: data objects of which each begins where the previous one ends.
//
// If the remote log has objects and nothing in the store continues them, the task instead writes a gap, an object that
// covers the lost offsets and has no records. The remote log thus stays contiguous without dropping its older records.
type adoptTask struct {
	leader *leader // for done; Run must not use it, because it runs off the event loop

	partition        remotelog.Partition
	id               remotelog.ID // the id of the gap, if the task writes one; its random Nonce identifies that object
	from, localStart record.Offset
	last             *remotelog.Object // the remote log's last object, or nil if it has none
	// These describe the local log. An object may overlap it only below highWatermark, and with the same leader epochs.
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
		// A gap is one batch, whose offset delta must fit in an int32.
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
		// Objects of higher levels are manifests, which list other objects. The generation rises whenever tiering is
		// disabled, which drops the earlier objects.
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

// longestChain returns at most the first maxAdopted objects of remotelog.LongestChain.
func longestChain(ids []remotelog.ID, from record.Offset) []remotelog.ID {
	chain := remotelog.LongestChain(ids, from)
	return chain[:min(len(chain), maxAdopted)]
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

// done takes the task's result on the event loop. It puts the objects in l.uploaded, from where the leader proposes
// them to the controller. If offsets are lost before the first object of the log, it raises l.wantedStart, the log
// start offset to propose.
func (t *adoptTask) done(m *Manager, output objstore.Output, err error) {
	l := t.leader
	m.uploads.finish(l)
	objects, _ := remotelog.DecodeList(output.Meta)
	isGap := len(objects) == 1 && objects[0].Nonce == t.id.Nonce // putGap wrote it
	if err != nil {
		l.taskFailed(err)
	}
	// The result is also useless if the leadership, the generation or the end of the remote log has changed meanwhile.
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
	if objects[0].Base > t.from { // the remote log is empty, or Run would have written a gap
		l.wantedStart = max(l.wantedStart, objects[0].Base)
	}
	if isGap {
		assert.Reached("tier: lost offsets replaced by a gap")
		m.log(slog.LevelError, "records are neither on the leader's disk nor in the object store; consumers will skip them", l.id,
			Range{objects[0].Base, objects[0].Next}.attrs()...)
		return
	}
	l.noteAdopted(objects)
}

func (l *leader) noteAdopted(objects []remotelog.Object) {
	assert.Reached("tier: objects adopted")
	l.m.stats.AdoptedObjects += int64(len(objects))
	l.m.log(slog.LevelWarn, "adopting objects that the cluster metadata does not list", l.id,
		Range{objects[0].Base, objects[len(objects)-1].Next}.attrs()...)
}

// isCorruption reports whether an object is missing, truncated or changed.
func isCorruption(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrCorrupt)
}
