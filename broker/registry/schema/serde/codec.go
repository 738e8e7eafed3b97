// Package serde converts between JSON and the keys and values of records that name a registered
// schema, in the wire format of Confluent's serializers.
package serde

import (
	"context"
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
)

// DefaultCacheBytes is a cache size that holds a few thousand typical schemas.
const DefaultCacheBytes = 64 << 20

// AdmittedCacheBytes is the cache size of NewAdmitted.
const AdmittedCacheBytes = 8 << 20

// maxLoading is the number of schemas that a Codec fetches and parses at a time.
const maxLoading = 4

// errLookup marks a failure to get a schema from the registry, for which the record is not to blame.
var errLookup = errors.New("cannot look up schema")

// IsRecordError reports whether err, from this package, is about the record or its schema. Any other
// error means that the resolver failed or the context ended, so a retry can succeed.
func IsRecordError(err error) bool {
	return err != nil && !errors.Is(err, errLookup)
}

// Codec encodes, decodes and validates records. It is safe for concurrent use. All callers share
// its cache, so a resolver that authorizes its callers needs a Codec for each principal.
type Codec struct {
	resolver schema.Resolver // gets schemas from the registry
	cache    *cache
	loading  chan struct{} // a semaphore
	admitted bool
	notation schema.Notation
}

// New returns a Codec that keeps about cacheBytes of parsed schemas, and at least the last one.
func New(resolver schema.Resolver, cacheBytes int) *Codec {
	return &Codec{resolver: resolver, cache: newCache(cacheBytes), loading: make(chan struct{}, maxLoading)}
}

// NewAdmitted returns a Codec for a node. It works within the budget of package memory, and caches only the sources of
// schemas; see formats.Stored.
func NewAdmitted(resolver schema.Resolver) *Codec {
	c := New(resolver, AdmittedCacheBytes)
	c.admitted = true
	return c
}

// In returns a Codec that shares the cache of c, and whose JSON has another notation than the standard one.
func (c *Codec) In(notation schema.Notation) *Codec {
	changed := *c
	changed.notation = notation
	return &changed
}

// Registered is a valid schema with its id. It is immutable.
type Registered struct {
	ID     schema.ID
	Format schema.Format
	Stored *formats.Stored // if its Codec is from NewAdmitted
	parsed schema.Schema   // otherwise

	notation schema.Notation
}

// get returns the cached schema, or else that of load, in the notation of c.
func (c *Codec) get(ctx context.Context, ref Ref, load func() result) (*Registered, error) {
	r, err := c.cache.get(ctx, ref, load)
	if err != nil || r.notation == c.notation {
		return r, err
	}
	changed := *r
	changed.notation = c.notation
	return &changed, nil
}

// use calls operation, perhaps several times, and names the schema in the error.
func (r *Registered) use(ctx context.Context, operation func(schema.Schema) error) error {
	if r.Stored == nil {
		return r.wrap(ctx, operation(r.parsed))
	}
	return r.wrap(ctx, r.Stored.Use(ctx, operation))
}

func (r *Registered) wrap(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ctx.Err()):
		return fmt.Errorf("%w: id %d: waiting for memory: %w", errLookup, r.ID, err)
	}
	return fmt.Errorf("schema id %d: %w", r.ID, err)
}

// Encode converts JSON to a record's key or value, which starts with the schema's id. message names
// a Protobuf message type, or is empty.
func (r *Registered) Encode(json []byte, message string) ([]byte, error) {
	return r.EncodeContext(context.Background(), json, message)
}

// EncodeContext is Encode with a context that ends a wait for memory.
func (r *Registered) EncodeContext(ctx context.Context, json []byte, message string) (data []byte, err error) {
	err = r.use(ctx, func(s schema.Schema) error {
		payload, err := s.In(r.notation).Encode(json, message)
		if err == nil {
			data = join(r.ID, payload)
		}
		return err
	})
	return data, err
}

// Decoded is a record's key or value as JSON.
type Decoded struct {
	ID     schema.ID
	Format schema.Format
	JSON   []byte
}

// Decode converts data, a record's key or value, to at most maxBytes of JSON. header is the value of the record
// header that names the schema, or nil if the schema's id is a prefix of data; see Split. If the schema is found but
// the payload cannot be decoded, the result has its ID and Format despite the error.
func (c *Codec) Decode(ctx context.Context, data, header []byte, maxBytes int) (Decoded, error) {
	r, payload, err := c.open(ctx, data, header)
	if err != nil {
		return Decoded{}, err
	}
	return r.Decode(ctx, payload, maxBytes)
}

// Decode is Codec.Decode for a payload that Split has returned with the id of r.
func (r *Registered) Decode(ctx context.Context, payload []byte, maxBytes int) (Decoded, error) {
	decoded := Decoded{ID: r.ID, Format: r.Format}
	err := r.use(ctx, func(s schema.Schema) (err error) {
		decoded.JSON, err = s.In(r.notation).Decode(payload, maxBytes)
		return err
	})
	return decoded, err
}

// Validate checks that a record's key or value matches the registered schema that it names, and
// returns that schema's id. data and header are as for Decode.
func (c *Codec) Validate(ctx context.Context, data, header []byte) (schema.ID, error) {
	r, payload, err := c.open(ctx, data, header)
	if err != nil {
		return 0, err
	}
	return r.ID, r.use(ctx, func(s schema.Schema) error { return s.Validate(payload) })
}

// open returns the schema that a key or value names, and its payload without the schema's id.
func (c *Codec) open(ctx context.Context, data, header []byte) (*Registered, []byte, error) {
	ref, payload, err := Split(data, header)
	if err != nil {
		return nil, nil, err
	}
	r, err := c.Lookup(ctx, ref)
	return r, payload, err
}

// ByID returns the schema with an id.
func (c *Codec) ByID(ctx context.Context, id schema.ID) (*Registered, error) {
	return c.Lookup(ctx, Ref{ID: id})
}

// Lookup returns the schema that a record names.
func (c *Codec) Lookup(ctx context.Context, ref Ref) (*Registered, error) {
	return c.get(ctx, ref, func() result {
		select {
		case c.loading <- struct{}{}:
			defer func() { <-c.loading }()
		case <-ctx.Done():
			return result{err: resolverError(ref.String(), ctx.Err())}
		}
		id := ref.ID
		var src schema.Source
		var err error
		if ref.ByGUID {
			id, src, err = c.resolver.ByGUID(ctx, ref.GUID)
		} else {
			src, err = c.resolver.ByID(ctx, id)
		}
		if err != nil {
			return result{err: resolverError(ref.String(), err)}
		}
		return c.parse(ctx, id, src)
	})
}

// ByVersion returns a version of a subject, or the newest for schema.LatestVersion. It calls the
// resolver every time, so keep the result to encode many records.
func (c *Codec) ByVersion(ctx context.Context, subject string, version int32) (*Registered, error) {
	id, src, err := c.resolver.ByVersion(ctx, subject, version)
	if err != nil {
		what := fmt.Sprintf("version %d of subject %q", version, subject)
		if version == schema.LatestVersion {
			what = fmt.Sprintf("subject %q", subject)
		}
		return nil, resolverError(what, err)
	}
	ref := Ref{ID: id}
	c.cache.forgetMissing(ref) // the id exists now, even if an earlier lookup has cached "not found"
	return c.get(ctx, ref, func() result { return c.parse(ctx, id, src) })
}

func resolverError(what string, err error) error {
	if errors.Is(err, schema.ErrNotFound) {
		return fmt.Errorf("%s: %w", what, err)
	}
	return fmt.Errorf("%w: %s: %w", errLookup, what, err)
}

func (c *Codec) parse(ctx context.Context, id schema.ID, src schema.Source) result {
	src.Lenient = true // The registry has accepted it.
	if src.Format == "" {
		src.Format = schema.Avro
	}
	r, heldBytes := &Registered{ID: id, Format: src.Format}, formats.TotalBytes(src)
	var err error
	if c.admitted {
		r.Stored = formats.NewStored(src)
		_, err = r.Stored.LoadContext(ctx)
	} else {
		r.parsed, err = formats.Parse(src)
		heldBytes *= bytesPerTextByte
	}
	if err != nil {
		return result{err: r.wrap(ctx, err)}
	}
	return result{registered: r, heldBytes: heldBytes}
}
