package tier

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// ErrPending means that a read needs something that is not in memory yet. Out.Loaded says when to repeat it.
var ErrPending = errors.New("waiting for the object store")

const (
	// minIndexEntries lets a read hold its whole path of manifests, however small the cache is.
	minIndexEntries = 4 * maxLoads
	// maxPrefetchChunks bounds the work of one read if chunks are small.
	maxPrefetchChunks = 8
)

// A Reader reads remote logs through two caches: one of chunks, and one of indexes and manifests. Its methods never
// wait. Their errors are ErrPending, or a wire.ErrStorage that names a missing or corrupt object.
//
// A remote log is a tree. The metadata lists manifests and data objects, a manifest lists further objects, and the index
// of a data object lists its chunks, the runs of batches that are loaded together.
//
// Offsets must be at least the log's Start. From its End on, the error is ErrPending too: the metadata lists no object
// for those records, and the leader is searching the object store for one (adopt.go).
type Reader struct {
	m               *Manager
	chunks, indexes cache
	prefetches      []*loadTask // for the next startLoads
	limit           rateLimit
	wakeAt          clock.Instant
}

func newReader(m *Manager) Reader {
	return Reader{
		m: m, wakeAt: clock.Never,
		chunks:  cache{entries: map[cacheKey]*entry{}, minEntries: 1},
		indexes: cache{entries: map[cacheKey]*entry{}, minEntries: minIndexEntries},
	}
}

func (r *Reader) configure(s settings) {
	r.chunks.maxBytes, r.indexes.maxBytes = s.cacheBytes, s.indexCacheBytes
	r.limit.bytesPerSecond = s.fetchBytesPerSecond
}

// A Source is a cached chunk, as a log of its own.
type Source struct {
	// View starts at the log start offset or later.
	View storage.View
	// Aborted has at least the aborted transactions with records in View.
	Aborted storage.AbortIndex
}

// A Span is a range of a remote log that ends at Next.
type Span struct {
	Base, Next   record.Offset
	MaxTimestamp record.Timestamp
}

// position is a place in a remote log: an object and, once its index is known, a chunk.
type position struct {
	object remotelog.Object
	index  *remotelog.Index
	chunk  remotelog.Chunk
}

func (p position) span() Span {
	if p.index != nil {
		return Span{p.chunk.Base, p.chunk.Next, p.chunk.MaxTimestamp}
	}
	return Span{p.object.Base, p.object.Next, p.object.MaxTimestamp}
}

// hasRecordsFrom reports whether the chunk has a record at or after offset.
func (p position) hasRecordsFrom(offset record.Offset) bool {
	return max(offset, p.chunk.Base) < p.chunk.RecordsEnd
}

func logID(log *metadata.RemoteLog) storage.LogID {
	return storage.LogID{Topic: log.Topic, Partition: log.Index}
}

// loadIndex returns a data object's *remotelog.Index if p is indexPart, or a manifest's []remotelog.Object if p is
// manifestPart. Like every load, it returns the cached value, or else queues a download and returns ErrPending.
func (r *Reader) loadIndex(id storage.LogID, o remotelog.Object, p part) (any, error) {
	index := remotelog.Range{Pos: o.IndexPos(), Bytes: int64(o.IndexBytes), CRC: o.IndexCRC}
	key := cacheKey{log: id, generation: o.Generation, part: p, next: o.Next, nonce: o.Nonce}
	return r.load(loadTask{cacheKey: key, object: o, chunk: remotelog.Chunk{Range: index}})
}

func (r *Reader) children(id storage.LogID, manifest remotelog.Object) ([]remotelog.Object, error) {
	value, err := r.loadIndex(id, manifest, manifestPart)
	children, _ := value.([]remotelog.Object)
	return children, err
}

// descend returns the position of offset. It starts with the objects in the metadata, and goes into manifests and
// then into a data object for as long as enter accepts them.
func (r *Reader) descend(log *metadata.RemoteLog, offset record.Offset, enter func(remotelog.Object) bool) (position, error) {
	assert.That(offset >= log.Start, "tier: read below the log start offset")
	if offset >= log.End() {
		return position{}, ErrPending
	}
	o := log.Objects[remotelog.Find(log.Objects, offset)]
	for o.Level > 0 && enter(o) { // an object above level 0 is a manifest
		children, err := r.children(logID(log), o)
		if err != nil {
			return position{}, err
		}
		o = children[remotelog.Find(children, offset)]
	}
	if !enter(o) {
		return position{object: o}, nil
	}
	value, err := r.loadIndex(logID(log), o, indexPart)
	if err != nil {
		return position{}, err
	}
	index := value.(*remotelog.Index)
	return position{o, index, index.ChunkAt(offset)}, nil
}

func always(remotelog.Object) bool { return true }

func chunkKey(log *metadata.RemoteLog, next record.Offset) cacheKey {
	return cacheKey{log: logID(log), generation: log.Generation, part: chunkPart, next: next}
}

// source loads the chunk at p, whose index must be known.
func (r *Reader) source(log *metadata.RemoteLog, p position) (Source, error) {
	// A reader of this chunk probably has no more use for the one before. Marking that one as consumed lets the cache
	// evict it at once, which may make room for a queued load.
	if previous := r.chunks.entries[chunkKey(log, p.chunk.Base)]; previous != nil && previous.state == loaded && !previous.consumed {
		previous.consumed = true
		r.m.hasWork = r.m.hasWork || len(r.chunks.queue) > 0
	}
	value, err := r.load(loadTask{chunkKey(log, p.chunk.Next), p.object, p.chunk})
	if err != nil {
		return Source{}, err
	}
	r.m.stats.ChunkHits++
	s := Source{View: value.(storage.View).From(log.Start)}
	for _, a := range p.index.Aborted {
		if a.First < p.chunk.Next && a.Marker >= p.chunk.Base {
			s.Aborted.Entries = append(s.Aborted.Entries, storage.AbortedTxn(a))
		}
	}
	return s, nil
}

// Read returns the chunk that holds offset, and prefetches the following ones below limit. With skipEmpty it passes
// over chunks that have no records from offset on, as long as another follows below limit.
func (r *Reader) Read(log *metadata.RemoteLog, offset, limit record.Offset, skipEmpty bool, now clock.Instant) (Source, error) {
	r.m.at.Now = now
	limit = min(limit, log.End())
	p, err := r.descend(log, offset, always)
	for err == nil && skipEmpty && !p.hasRecordsFrom(offset) && p.chunk.Next < limit {
		assert.Reached("tier: chunk without records skipped")
		p, err = r.descend(log, p.chunk.Next, always)
	}
	if err != nil {
		return Source{}, err
	}
	s, err := r.source(log, p)
	if err != nil {
		return Source{}, err
	}
	if e := r.chunks.entries[chunkKey(log, p.chunk.Next)]; offset > e.furthest {
		e.furthest, e.advancedAt = offset, now
	}
	r.prefetch(log, p.chunk.Next, limit)
	return s, nil
}

func (r *Reader) prefetch(log *metadata.RemoteLog, from, limit record.Offset) {
	for n, bytes := 0, int64(0); from < limit && n < maxPrefetchChunks && bytes < r.m.settings.prefetchBytes; n++ {
		p, err := r.descend(log, from, always)
		if err != nil {
			return
		}
		if key := chunkKey(log, p.chunk.Next); r.chunks.entries[key] == nil {
			r.prefetches = append(r.prefetches, &loadTask{key, p.object, p.chunk})
			r.m.hasWork = true
		}
		from, bytes = p.chunk.Next, bytes+p.chunk.Bytes
	}
}

// Search is one step of a search by timestamp. It calls needsRecords for ever smaller spans that hold offset: manifests,
// the data object, and the chunk. It returns the first span for which that is false, with a nil Source. If there is
// none, it returns the span of the chunk, and the chunk.
func (r *Reader) Search(log *metadata.RemoteLog, offset record.Offset, needsRecords func(Span) bool, now clock.Instant) (Span, *Source, error) {
	r.m.at.Now = now
	p, err := r.descend(log, offset, func(o remotelog.Object) bool { return needsRecords(position{object: o}.span()) })
	if err != nil || p.index == nil || !needsRecords(p.span()) {
		return p.span(), nil, err
	}
	s, err := r.source(log, p)
	return p.span(), &s, err
}

// EpochOf returns the leader epoch of the record at offset.
func (r *Reader) EpochOf(log *metadata.RemoteLog, offset record.Offset, now clock.Instant) (record.LeaderEpoch, error) {
	r.m.at.Now = now
	p, err := r.descend(log, offset, func(o remotelog.Object) bool {
		// An object's descriptor suffices for its first offset, and for all of them if it has a single epoch.
		singleEpoch := o.FirstEpoch == o.LastEpoch && o.FirstEpoch != record.NoEpoch
		return o.Base != offset && !singleEpoch
	})
	switch {
	case err != nil:
		return record.NoEpoch, err
	case p.index == nil:
		return p.object.FirstEpoch, nil
	}
	return p.index.EpochOf(offset), nil
}

// Producers returns the producer state at the end of a log that has objects.
func (r *Reader) Producers(log *metadata.RemoteLog, now clock.Instant) ([]byte, error) {
	r.m.at.Now = now
	p, err := r.descend(log, log.End()-1, always)
	if err != nil || p.index.Producers.Bytes == 0 {
		return nil, err
	}
	key := cacheKey{logID(log), log.Generation, producersPart, p.object.Next, p.object.Nonce}
	value, err := r.load(loadTask{key, p.object, remotelog.Chunk{Range: p.index.Producers}})
	state, _ := value.([]byte)
	return state, err
}
