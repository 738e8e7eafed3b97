package tier

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file is the in-memory cache through which a Reader reads tiered partitions from the object store. An entry holds
// one part of an object. It is queued when a read first needs it, is loading once the cache has room for it (makeRoom,
// admit), and is loaded when its download ends (finish). Only loaded entries are evicted.

const (
	// entryOverheadBytes is charged for each entry, so that the limit also bounds their number.
	entryOverheadBytes = 1 << 10
	// maxIdle is how long an unused entry is kept.
	maxIdle = time.Minute
)

// A cacheKey identifies a part of a committed object, which never changes.
type cacheKey struct {
	log        storage.LogID
	generation int32 // rises whenever tiering is disabled for the topic
	part       part
	next       record.Offset // the end of the chunk or object
	// nonce is the random part of the object's id. It is 0 for a chunk, so that a reader can find the previous chunk by
	// its end offset alone, even if that is in another object.
	nonce uint64
}

// part is the kind of a cache entry.
type part uint8

const (
	chunkPart     part = iota // consecutive batches of a data object, which are read together
	indexPart                 // the index of a data object's chunks
	manifestPart              // the objects that a manifest lists
	producersPart             // the producer state at the end of a data object
)

type entryState uint8

const (
	queued  entryState = iota // waits for room or for the quota
	loading                   // a task reads it
	loaded                    // it has a value or an error
)

type entry struct {
	key   cacheKey
	nonce uint64 // of its object
	task  *loadTask
	bytes int64
	state entryState
	// value is a storage.View, a *remotelog.Index, a []remotelog.Object or a []byte, by key.part.
	value any
	// err is why the load failed. It is returned until retryAt.
	err     error
	retryAt clock.Instant

	usedAt clock.Instant
	// furthest is the highest offset at which a chunk was read. advancedAt is when that rose, or the load ended.
	furthest   record.Offset
	advancedAt clock.Instant
	// consumed is set once a reader has moved on to the next chunk.
	consumed bool
	link     list.Link[entry]
}

// A cache holds entries within a memory limit, which includes those being loaded.
type cache struct {
	entries  map[cacheKey]*entry
	queue    []*entry         // the queued entries, oldest first
	loaded   list.List[entry] // least recently used first
	count    int              // the number of loading and loaded entries
	bytes    int64            // their total size
	loads    int              // running tasks
	maxBytes int64
	// minEntries is how many entries the cache holds whatever their size.
	minEntries int
}

// use returns an entry, or nil, and notes that it is needed.
func (c *cache) use(key cacheKey, now clock.Instant) *entry {
	e := c.entries[key]
	switch {
	case e == nil:
	case e.err != nil && now >= e.retryAt:
		c.remove(e)
		return nil
	default:
		e.usedAt, e.consumed = now, false
		if e.state == loaded {
			c.loaded.MoveToBack(&e.link)
		}
	}
	return e
}

// A turn is how long an entry that is not consumed is safe from eviction. It ends when the entry has been unused for
// idle, or no reader has advanced in it for stalled. If the cache is too small for all readers, they thus take turns
// instead of evicting each other's chunks.
type turn struct{ idle, stalled time.Duration }

func (t turn) ended(e *entry, now clock.Instant) bool {
	return e.consumed || now.Sub(e.usedAt) >= t.idle || now.Sub(e.advancedAt) >= t.stalled
}

// makeRoom evicts entries whose turn has ended until bytes fit, and reports whether they do.
func (c *cache) makeRoom(bytes int64, t turn, now clock.Instant) bool {
	fits := func() bool { return c.bytes+bytes <= c.maxBytes || c.count < c.minEntries }
	for e := c.loaded.Front(); e != nil && !fits(); {
		next := e.link.Next()
		if t.ended(e, now) {
			c.remove(e)
		}
		e = next
	}
	return fits()
}

// admit marks an entry as loading, and charges its expected size to the cache.
func (c *cache) admit(e *entry) {
	c.entries[e.key], e.state = e, loading
	c.count++
	c.loads++
	c.bytes += e.bytes
}

// finish ends the load of an entry, whose real size is bytes.
func (c *cache) finish(e *entry, bytes int64, now clock.Instant) {
	c.loads--
	c.bytes += bytes - e.bytes
	e.bytes = bytes
	e.state = loaded
	e.usedAt, e.advancedAt = now, now
	e.task = nil
	c.loaded.PushBack(e, &e.link)
}

// remove removes a loaded entry.
func (c *cache) remove(e *entry) {
	delete(c.entries, e.key)
	c.loaded.Remove(&e.link)
	c.count--
	c.bytes -= e.bytes
}

// expire removes the idle entries, and returns when the next one expires.
func (c *cache) expire(now clock.Instant) clock.Instant {
	for e := c.loaded.Front(); e != nil; e = c.loaded.Front() {
		if at := e.usedAt.Add(maxIdle); at > now {
			return at
		}
		c.remove(e)
	}
	return clock.Never
}
