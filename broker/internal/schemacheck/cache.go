package schemacheck

import (
	"maps"
	"sync" //pawl:allow sync jobs share the result of a parse, which the event loop never reads
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/schema"
	"github.com/pawlbroker/pawl/internal/schema/formats"
	"github.com/pawlbroker/pawl/storage/job"
)

// This file caches the schemas that the Resolver has fetched from the registry. The event loop owns the cache. Produced
// records are validated by jobs, which run on other goroutines and so get only immutable parts of it.

const (
	// maxCacheBytes bounds the estimated memory of the cache, which always keeps its newest schema.
	maxCacheBytes = 64 << 20
	// A schema's memory is estimated as entryBytes plus bytesPerTextByte for each byte of its source.
	entryBytes       = 4 << 10
	bytesPerTextByte = 16
	// cacheLifetime is how long a schema can still be accepted after its version was deleted.
	cacheLifetime = 5 * time.Minute
)

// resolved is the registry's result for a schema in one subject. It is immutable.
type resolved struct {
	// rejection is the error of every record that names the schema, or nil if the schema is usable.
	rejection error
	textBytes int
	parse     func() (schema.Schema, error) // only jobs call it
}

func newResolved(source schema.Source) *resolved {
	parse := func() (schema.Schema, error) { return formats.Parse(source) }
	return &resolved{textBytes: formats.TotalBytes(source), parse: sync.OnceValues(parse)}
}

func (s *resolved) validate(payload []byte) error {
	if s.rejection != nil {
		return s.rejection
	}
	parsed, err := s.parse()
	if err != nil {
		return err
	}
	return parsed.Validate(payload)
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
	e := cacheEntry{key, entryBytes + bytesPerTextByte*s.textBytes, now.Add(cacheLifetime)}
	c.entries = append(c.entries, e)
	c.sizeBytes += e.sizeBytes
	c.evict(now)
}

// evict removes the schemas that have expired or do not fit.
func (c *cache) evict(now clock.Instant) {
	var copied map[string]bool // the topics whose sets this call has cloned, and so may modify
	for len(c.entries) > 0 {
		e := c.entries[0]
		fits := c.sizeBytes <= maxCacheBytes || len(c.entries) == 1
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
