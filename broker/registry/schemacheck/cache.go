package schemacheck

import (
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/storage/job"
)

// This file caches the schemas that the Resolver has fetched from the registry. The event loop owns the cache. Produced
// records are validated by jobs, which run on other goroutines and so get only immutable parts of it.

const (
	// maxCacheBytes bounds the cache, which has the sources of schemas. Package formats caches their parsed forms.
	maxCacheBytes = 8 << 20
	// entryBytes is the memory of a schema besides its text.
	entryBytes = 1 << 10
	// cacheLifetime is how long a schema can still be accepted after its version was deleted.
	cacheLifetime = 5 * time.Minute
)

// resolved is the registry's result for a schema in one subject. It is immutable.
type resolved struct {
	// rejection is the error of every record that names the schema, or nil if the schema is usable.
	rejection error
	textBytes int
	load      func() (formats.Parsed, error) // only jobs call it
}

func newResolved(source schema.Source) *resolved {
	return &resolved{textBytes: formats.TotalBytes(source), load: formats.NewStored(source).Load}
}

// A schemaSet has schemas of one topic.
type schemaSet map[job.SchemaRef]*resolved

// topicSchema is the cache's key: a topic, and the schema id or GUID that a record's key or value names.
type topicSchema struct {
	topic string
	ref   job.SchemaRef
}

// cache holds usable schemas, and evicts the oldest first.
type cache struct {
	// byTopic has sets that are replaced and never modified, because jobs read them.
	byTopic   map[string]schemaSet
	entries   []cacheEntry // oldest first
	sizeBytes int
}

type cacheEntry struct {
	topicSchema
	sizeBytes int
	expires   clock.Instant
}

// add adds a schema that the cache does not have.
func (c *cache) add(key topicSchema, s *resolved, now clock.Instant) {
	set := schemaSet{key.ref: s}
	maps.Copy(set, c.byTopic[key.topic])
	c.byTopic[key.topic] = set
	e := cacheEntry{key, entryBytes + s.textBytes, now.Add(cacheLifetime)}
	c.entries = append(c.entries, e)
	c.sizeBytes += e.sizeBytes
	c.evict(now)
}

// evict removes the schemas that have expired or do not fit.
func (c *cache) evict(now clock.Instant) {
	var copied map[string]bool // the topics whose sets this call has cloned, and so may modify
	for len(c.entries) > 0 {
		e := c.entries[0]
		fits := c.sizeBytes <= maxCacheBytes
		if fits && now < e.expires {
			return
		}
		c.entries = c.entries[1:]
		c.sizeBytes -= e.sizeBytes
		if copied == nil {
			copied = map[string]bool{}
		}
		if !copied[e.topic] {
			c.byTopic[e.topic], copied[e.topic] = maps.Clone(c.byTopic[e.topic]), true
		}
		delete(c.byTopic[e.topic], e.ref)
		if len(c.byTopic[e.topic]) == 0 {
			delete(c.byTopic, e.topic)
		}
	}
}
