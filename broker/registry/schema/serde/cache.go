package serde

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const (
	// missingLifetime is how long an id counts as not registered, and so the longest that a
	// registration can go unnoticed.
	missingLifetime = time.Second
	// foundLifetime is how long a schema stays usable after it was permanently deleted.
	foundLifetime = 5 * time.Minute

	// An entry takes entryBytes. A parsed schema typically adds bytesPerTextByte for each byte of its source.
	entryBytes       = 1 << 10
	bytesPerTextByte = 16
)

// result is the outcome of looking up and parsing a schema.
type result struct {
	registered *Registered
	err        error
	heldBytes  int
}

func (r result) missing() bool {
	return errors.Is(r.err, schema.ErrNotFound)
}

func (r result) sizeBytes() int {
	return entryBytes + r.heldBytes
}

type entry struct {
	result
	ref     Ref
	expires time.Time
}

// cache keeps the most recently used results, and runs one load at a time for each Ref.
type cache struct {
	maxBytes int

	mu        sync.Mutex
	sizeBytes int
	// recent holds an *entry for each element of entries, the most recently used first.
	recent  list.List
	entries map[Ref]*list.Element
	// loading holds a channel for each running load, which is closed when it ends.
	loading map[Ref]chan struct{}
}

func newCache(maxBytes int) *cache {
	return &cache{maxBytes: maxBytes, entries: map[Ref]*list.Element{}, loading: map[Ref]chan struct{}{}}
}

// get returns the cached result, or else that of load. Errors about the schema, such as "not registered", are cached
// too. A failure of the lookup itself (errLookup) is neither cached nor shared with the waiting callers, since its
// cause can be the context of the caller that ran it.
func (c *cache) get(ctx context.Context, ref Ref, load func() result) (*Registered, error) {
	for {
		cached, running := c.findOrClaim(ref)
		if cached != nil {
			return cached.registered, cached.err
		}
		if running == nil {
			break
		}
		select {
		case <-running:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %s: %w", errLookup, ref, ctx.Err())
		}
	}
	defer c.release(ref)
	r := load()
	if !errors.Is(r.err, errLookup) {
		c.add(ref, r)
	}
	return r.registered, r.err
}

// findOrClaim returns the entry or the running load. With neither, the caller must load and release.
func (c *cache) findOrClaim(ref Ref) (*entry, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.entries[ref]; element != nil {
		e := element.Value.(*entry)
		if time.Now().Before(e.expires) {
			c.recent.MoveToFront(element)
			return e, nil
		}
		c.remove(element)
	}
	if running := c.loading[ref]; running != nil {
		return nil, running
	}
	c.loading[ref] = make(chan struct{})
	return nil, nil
}

func (c *cache) release(ref Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.loading[ref])
	delete(c.loading, ref)
}

func (c *cache) add(ref Ref, r result) {
	lifetime := foundLifetime
	if r.missing() {
		lifetime = missingLifetime
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[ref] = c.recent.PushFront(&entry{result: r, ref: ref, expires: time.Now().Add(lifetime)})
	c.sizeBytes += r.sizeBytes()
	for c.sizeBytes > c.maxBytes && c.recent.Len() > 1 {
		c.remove(c.recent.Back())
	}
}

// forgetMissing removes the entry for ref if it says that the schema is not registered.
func (c *cache) forgetMissing(ref Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if element := c.entries[ref]; element != nil && element.Value.(*entry).missing() {
		c.remove(element)
	}
}

func (c *cache) remove(element *list.Element) {
	e := c.recent.Remove(element).(*entry)
	delete(c.entries, e.ref)
	c.sizeBytes -= e.sizeBytes()
}
