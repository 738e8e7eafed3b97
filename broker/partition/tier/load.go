package tier

// This file fills the Reader's caches. A read that misses queues an entry and gets ErrPending (load). The next Flush
// starts a task for the entry, if memory and the quota allow (startLoads). When the task is done, Output.Loaded tells the
// caller to repeat the read.
//
// An entry holds one part of an object: a chunk (consecutive batches that are read together), the index of an object's
// chunks, a manifest (a list of further objects), or producer state. Chunks have their own cache, and only they count
// towards the quota, Reader.limit. All other parts share the cache Reader.indexes.

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
)

const (
	// maxLoads and maxQueuedLoads bound the tasks of a cache, and the entries that wait for one.
	maxLoads       = 64
	maxQueuedLoads = 1 << 14
	// abandonedAfter is when a queued load is dropped unless a reader asks for it again.
	abandonedAfter = 10 * time.Second
)

var (
	// readerTurn says when another reader gets the room of a chunk. It may end while the chunk is in use, since
	// a consumer may read one offset again and again. That limit is long, because a healthy consumer of many partitions
	// advances in each only once a round.
	readerTurn = turn{idle: time.Second, stalled: 30 * time.Second}
	// prefetchTurn is the same for a prefetch, which never evicts a chunk that is in use.
	prefetchTurn = turn{idle: 20 * time.Second, stalled: math.MaxInt64}
)

// A loadTask reads and verifies a part of an object. For a chunk, its output has the batches in Payload and their
// description (storage.DescribeBatches) in Meta. For any other part, Meta has the bytes that were read.
type loadTask struct {
	cacheKey cacheKey
	object   remotelog.Object
	// chunk has the range to read. Its other fields are set only for a chunk.
	chunk remotelog.Chunk
}

func (*loadTask) Class() objstore.Class { return objstore.Download }
func (t *loadTask) MemoryBytes() int64  { return t.chunk.Bytes }
func (t *loadTask) String() string {
	return fmt.Sprintf("get %s pos=%d bytes=%d", t.key(), t.chunk.Pos, t.chunk.Bytes)
}

func (t *loadTask) key() string { return remotelog.Partition(t.cacheKey.log).Key(t.object.ID) }

func (t *loadTask) Run(s objstore.Store) (objstore.Output, error) {
	data, err := objstore.GetExact(s, t.key(), t.chunk.Pos, t.chunk.Bytes)
	if err != nil {
		return objstore.Output{}, err
	}
	if t.cacheKey.part != chunkPart {
		return objstore.Output{Meta: data}, t.corrupt(t.chunk.Verify(data))
	}
	batches, err := remotelog.DecodeChunk(t.chunk, data)
	if err != nil {
		return objstore.Output{}, t.corrupt(err)
	}
	description, err := storage.DescribeBatches(batches)
	return objstore.Output{Meta: description, Payload: data}, t.corrupt(err)
}

// corrupt turns a failure to verify the object into an objstore.ErrCorrupt. It returns nil for nil.
func (t *loadTask) corrupt(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s: %v", objstore.ErrCorrupt, t.key(), err)
}

func (t *loadTask) decode(output objstore.Output) (value any, err error) {
	switch t.cacheKey.part {
	case chunkPart:
		value, err = storage.MemoryView(t.cacheKey.log, t.key(), output.Meta, output.Payload)
	case indexPart:
		value, err = remotelog.DecodeIndex(t.object, output.Meta)
	case manifestPart:
		value, err = remotelog.DecodeManifest(t.object, output.Meta)
	default:
		value = output.Meta
	}
	return value, t.corrupt(err)
}

// done runs on the event loop when the task has ended, and stores the outcome in the task's cache entry.
func (t *loadTask) done(m *Manager, output objstore.Output, err error) {
	id, c := t.cacheKey.log, m.Reader.cacheOf(t.cacheKey)
	e := c.entries[t.cacheKey]
	if err == nil {
		e.value, err = t.decode(output)
	}
	m.out.Loaded = append(m.out.Loaded, id)
	l := m.leaders[id]
	if l != nil && t.cacheKey.part == manifestPart {
		l.touch() // has the next Flush advance the leader, whose retention may be waiting for this manifest
	}
	if err == nil {
		c.finish(e, e.bytes+int64(len(output.Meta)), m.at.Now)
		m.stats.LoadedBytes += t.chunk.Bytes
		if l != nil && l.corruption.part == t.cacheKey {
			l.corruption = corruption{}
			l.repair.lost = slices.DeleteFunc(l.repair.lost, func(e LostError) bool { return e.From >= t.object.Base && e.To <= t.object.Next })
		}
		return
	}
	t.failed(m, c, e, err)
}

// failed ends the load of e after an error. If the object is at fault, e keeps the error for retryDelay.
func (t *loadTask) failed(m *Manager, c *cache, e *entry, err error) {
	id := t.cacheKey.log
	c.finish(e, entryOverheadBytes, m.at.Now)
	// Readers get no error if the store is down, or if the object was deleted during the read. The entry is dropped,
	// and a reader that still waits asks again.
	if objstore.StoreFailed(err) || !isLive(m.image.RemoteLog(id.Topic, id.Partition), t.object.ID) {
		c.remove(e)
		return
	}
	assert.Reached("tier: corrupt object")
	m.stats.CorruptObjects++
	e.err = fmt.Errorf("%w: %v", wire.ErrStorage, err)
	e.retryAt = m.at.Now.Add(retryDelay)
	l := m.leaders[id]
	if l == nil {
		return
	}
	if l.corruption.object != t.object.ID {
		l.repair.request(m.at.Now)
		l.touch()
	}
	l.corruption = corruption{object: t.object.ID, part: t.cacheKey, err: err}
}

// isLive reports whether an object has offsets that a remote log, which may be nil, has not deleted.
func isLive(remote *metadata.RemoteLog, id remotelog.ID) bool {
	return remote != nil && id.Generation == remote.Generation && id.Next > remote.Start
}

// corruption is a failure to read a part of an object.
type corruption struct {
	object remotelog.ID
	part   cacheKey
	err    error
}

// current returns the error unless the object has been deleted.
func (c corruption) current(remote *metadata.RemoteLog) error {
	if !isLive(remote, c.object) {
		return nil
	}
	return c.err
}

func (r *Reader) cacheOf(key cacheKey) *cache {
	if key.part == chunkPart {
		return &r.chunks
	}
	return &r.indexes
}

func newEntry(task *loadTask, now clock.Instant) *entry {
	return &entry{key: task.cacheKey, nonce: task.object.Nonce, task: task, bytes: task.chunk.Bytes + entryOverheadBytes, usedAt: now}
}

// load returns the cached result of a task, or queues it and returns ErrPending.
func (r *Reader) load(task loadTask) (any, error) {
	m, c := r.m, r.cacheOf(task.cacheKey)
	if !m.settings.hasStore {
		return nil, fmt.Errorf("%w: %v", wire.ErrStorage, errNoStore)
	}
	e := c.use(task.cacheKey, m.at.Now)
	if e != nil && e.state == loaded && e.nonce != task.object.Nonce { // the object has been replaced
		c.remove(e)
		e = nil
	}
	if e != nil && e.state == loaded {
		return e.value, e.err
	}
	if e == nil && len(c.queue) < maxQueuedLoads {
		e = newEntry(new(task), m.at.Now)
		c.entries[e.key] = e
		c.queue = append(c.queue, e)
		m.hasWork = true
	}
	return nil, ErrPending
}

// startLoads starts the loads that the caches and the quota allow. Entries are evicted only here, so that all reads
// within one event see the same cache.
func (r *Reader) startLoads() {
	now := r.m.at.Now
	retryIndexesAt := r.startQueued(&r.indexes, turn{})
	retryChunksAt := r.startQueued(&r.chunks, readerTurn)
	r.startPrefetches(now)
	nextExpiry := min(r.indexes.expire(now), r.chunks.expire(now))
	r.wakeAt = min(retryIndexesAt, retryChunksAt, nextExpiry)
}

// startPrefetches starts the prefetches for which there is spare capacity, and drops the others.
func (r *Reader) startPrefetches(now clock.Instant) {
	c := &r.chunks
	for _, task := range r.prefetches {
		e := newEntry(task, now)
		idle := len(c.queue) == 0 && c.loads < maxLoads && r.limit.openAt() <= now
		if !idle || c.entries[e.key] != nil {
			continue
		}
		if fits := c.makeRoom(e.bytes, prefetchTurn, now); fits {
			assert.Reached("tier: chunk prefetched")
			r.start(c, e)
		}
	}
	r.prefetches = nil
}

// startQueued starts the queued loads of a cache in order, and returns when to try again. To make room, it evicts
// entries whose turn has ended.
func (r *Reader) startQueued(c *cache, t turn) clock.Instant {
	now := r.m.at.Now
	for ; len(c.queue) > 0 && c.loads < maxLoads; c.queue[0], c.queue = nil, c.queue[1:] {
		e := c.queue[0]
		if now.Sub(e.usedAt) >= abandonedAfter {
			delete(c.entries, e.key)
			r.m.out.Loaded = append(r.m.out.Loaded, e.key.log) // so that a reader that still waits asks again
			continue
		}
		if at := r.limit.openAt(); at > now && e.key.part == chunkPart {
			assert.Reached("tier: read waits for the quota")
			return at
		}
		if !c.makeRoom(e.bytes, t, now) {
			assert.Reached("tier: read waits for room in the cache")
			return now.Add(readerTurn.idle / 4)
		}
		r.start(c, e)
	}
	return clock.Never
}

func (r *Reader) start(c *cache, e *entry) {
	if e.key.part == chunkPart {
		r.m.stats.ChunkLoads++
		r.limit.charge(e.task.chunk.Bytes, r.m.at.Now)
	}
	c.admit(e)
	r.m.submit(e.task)
}
