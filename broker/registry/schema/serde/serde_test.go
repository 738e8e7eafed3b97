package serde

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// fakeRegistry knows schemas by id. A schema's GUID starts with its id, and every subject has one
// version for each id.
type fakeRegistry struct {
	schemas map[schema.ID]schema.Source
	err     error
	latency time.Duration
	lookups atomic.Int32
}

func newRegistry() *fakeRegistry {
	return &fakeRegistry{schemas: map[schema.ID]schema.Source{
		1: {Text: `"string"`},
		2: {Format: schema.Avro, Text: `{"type":"record","name":"R","fields":[{"name":"n","type":"int","default":"invalid"}]}`},
		3: {Text: `{`},
	}}
}

func (r *fakeRegistry) ByID(ctx context.Context, id schema.ID) (schema.Source, error) {
	r.lookups.Add(1)
	if r.latency > 0 {
		select {
		case <-time.After(r.latency):
		case <-ctx.Done():
			return schema.Source{}, ctx.Err()
		}
	}
	src, ok := r.schemas[id]
	if r.err == nil && !ok {
		return src, schema.ErrNotFound
	}
	return src, r.err
}

func (r *fakeRegistry) ByGUID(ctx context.Context, guid schema.GUID) (schema.ID, schema.Source, error) {
	return r.ByVersion(ctx, "", int32(guid[0]))
}

func (r *fakeRegistry) ByVersion(ctx context.Context, _ string, version int32) (schema.ID, schema.Source, error) {
	src, err := r.ByID(ctx, schema.ID(version))
	return schema.ID(version), src, err
}

func (r *fakeRegistry) wantLookups(t *testing.T, want int32) {
	t.Helper()
	if got := r.lookups.Load(); got != want {
		t.Fatalf("got %d lookups, want %d", got, want)
	}
}

func guidHeader(id byte, indexes ...byte) []byte {
	guid := schema.GUID{id}
	return append(append([]byte{magicGUID}, guid[:]...), indexes...)
}

func TestRoundTrip(t *testing.T) {
	c := New(newRegistry(), DefaultCacheBytes)
	r, err := c.ByVersion(t.Context(), Value.Subject("orders"), 2)
	if err != nil {
		t.Fatal(err)
	}
	data, err := r.Encode([]byte(`{"n": 3}`), "")
	if string(data) != "\x00\x00\x00\x00\x02\x06" {
		t.Fatalf("got %x, %v", data, err)
	}
	for _, record := range []struct{ data, header []byte }{{data, nil}, {data[5:], guidHeader(2)}, {data[5:], data[:5]}} {
		got, err := c.Decode(t.Context(), record.data, record.header, 100)
		if got.ID != 2 || got.Format != schema.Avro || string(got.JSON) != `{"n":3}` {
			t.Errorf("%x: got %+v, %v", record, got, err)
		}
		if id, err := c.Validate(t.Context(), record.data, record.header); id != 2 || err != nil {
			t.Errorf("%x: got %d, %v", record, id, err)
		}
	}
}

func TestNotationsShareACache(t *testing.T) {
	registry := &fakeRegistry{schemas: map[schema.ID]schema.Source{1: {Text: `{"type":"int","logicalType":"date"}`}}}
	standard := New(registry, DefaultCacheBytes)
	readable := standard.In(schema.Readable)
	for _, c := range []struct {
		codec *Codec
		want  string
	}{{readable, `"1970-01-02"`}, {standard, `1`}, {readable, `"1970-01-02"`}} {
		if got, err := c.codec.Decode(t.Context(), join(1, []byte{2}), nil, 100); string(got.JSON) != c.want {
			t.Errorf("got %s, %v; want %s", got.JSON, err, c.want)
		}
	}
	registry.wantLookups(t, 1)
}

func TestOtherFormats(t *testing.T) {
	registry := &fakeRegistry{schemas: map[schema.ID]schema.Source{
		1: {Format: schema.Protobuf, Text: `syntax = "proto3"; message A {} message B { int32 n = 1; }`},
		2: {Format: schema.JSON, Text: `{"type":"object"}`},
	}}
	c := New(registry, DefaultCacheBytes)
	for _, want := range []struct {
		id               schema.ID
		message, payload string
	}{{1, "B", "\x02\x02\x08\x03"}, {2, "", `{"n":3}`}} {
		r, err := c.ByID(t.Context(), want.id)
		if err != nil {
			t.Fatal(err)
		}
		data, err := r.Encode([]byte(`{"n":3}`), want.message)
		if !bytes.Equal(data, join(want.id, []byte(want.payload))) {
			t.Errorf("%s: got %x, %v", r.Format, data, err)
		}
		got, err := c.Decode(t.Context(), data, nil, 100)
		if got.Format != registry.schemas[want.id].Format || string(got.JSON) != `{"n":3}` {
			t.Errorf("%s: got %s, %v", r.Format, got.JSON, err)
		}
	}
}

func TestMessageIndexesInHeader(t *testing.T) {
	ref, payload, err := Split([]byte{9}, guidHeader(7, 2, 4))
	if ref != (Ref{GUID: schema.GUID{7}, ByGUID: true}) || !bytes.Equal(payload, []byte{2, 4, 9}) {
		t.Errorf("got %v, %x, %v", ref, payload, err)
	}
	if Key.Header() != "__key_schema_id" || Value.Header() != "__value_schema_id" {
		t.Errorf("got %s and %s", Key.Header(), Value.Header())
	}
}

func TestMalformedRecordsFailAlone(t *testing.T) {
	c := New(newRegistry(), DefaultCacheBytes)
	for _, record := range []struct {
		data, header []byte
		want         error
	}{
		{nil, guidHeader(1), ErrNoSchema},
		{[]byte("plain text"), nil, ErrNoSchema},
		{[]byte{0, 0, 0, 1}, nil, ErrNoSchema},
		{[]byte{0}, guidHeader(1)[:16], ErrNoSchema},
		{join(9, nil), nil, schema.ErrNotFound},
		{[]byte{0}, guidHeader(9), schema.ErrNotFound},
		{join(3, nil), nil, schema.ErrInvalid},
		{join(1, []byte{8}), nil, schema.ErrMismatch},
	} {
		_, decodeErr := c.Decode(t.Context(), record.data, record.header, 100)
		_, validateErr := c.Validate(t.Context(), record.data, record.header)
		if !errors.Is(decodeErr, record.want) || !errors.Is(validateErr, record.want) || !IsRecordError(decodeErr) {
			t.Errorf("%x: got %v and %v, want %v", record.data, decodeErr, validateErr, record.want)
		}
		if got, err := c.Decode(t.Context(), join(1, []byte("\x02a")), nil, 100); string(got.JSON) != `"a"` {
			t.Errorf("the next record: got %s, %v", got.JSON, err)
		}
	}
}

func TestResolverFailuresAreNotCached(t *testing.T) {
	registry := newRegistry()
	c := New(registry, DefaultCacheBytes)
	registry.err = errors.New("connection refused")
	if _, err := c.ByID(t.Context(), 1); !errors.Is(err, registry.err) || IsRecordError(err) {
		t.Errorf("got %v", err)
	}
	registry.err = nil
	if _, err := c.ByID(t.Context(), 1); err != nil {
		t.Error(err)
	}
}

func TestExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := newRegistry()
		c := New(registry, DefaultCacheBytes)
		lookUp := func(id schema.ID, want error) {
			t.Helper()
			if _, err := c.ByID(t.Context(), id); !errors.Is(err, want) {
				t.Fatalf("id %d: got %v, want %v", id, err, want)
			}
		}
		for range 100 {
			lookUp(8, schema.ErrNotFound)
			lookUp(9, schema.ErrNotFound)
		}
		registry.wantLookups(t, 2)

		registry.schemas[8], registry.schemas[9] = registry.schemas[1], registry.schemas[1]
		if _, err := c.ByVersion(t.Context(), "s", 8); err != nil {
			t.Fatalf("a subject's schema is hidden by an earlier lookup of its id: %v", err)
		}
		time.Sleep(missingLifetime)
		lookUp(9, nil)

		delete(registry.schemas, 9)
		lookUp(9, nil)
		time.Sleep(foundLifetime)
		lookUp(9, schema.ErrNotFound)
	})
}

func TestEviction(t *testing.T) {
	registry := newRegistry()
	c := New(registry, 10*entryBytes)
	for id := range schema.ID(1000) {
		_, _ = c.ByID(t.Context(), 100+id)
		_, _ = c.ByID(t.Context(), 1)
	}
	registry.wantLookups(t, 1001)
	if len(c.cache.entries) != 9 || len(c.cache.loading) != 0 {
		t.Errorf("the cache has %d entries and %d loads", len(c.cache.entries), len(c.cache.loading))
	}
}

func TestConcurrentCallersShareALookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := newRegistry()
		registry.latency = time.Second
		c := New(registry, DefaultCacheBytes)
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		var callers sync.WaitGroup
		callers.Go(func() {
			if _, err := c.ByID(impatient, 1); err == nil || IsRecordError(err) {
				t.Errorf("the caller that timed out got %v", err)
			}
		})
		synctest.Wait()
		for range 20 {
			callers.Go(func() {
				if _, err := c.ByID(t.Context(), 1); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		registry.wantLookups(t, 2)
	})
}

func TestLoadingWaitsForASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(newRegistry(), DefaultCacheBytes)
		for range maxLoading {
			c.loading <- struct{}{}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.ByID(ctx, 1); !errors.Is(err, context.DeadlineExceeded) || IsRecordError(err) {
			t.Errorf("without a slot: got %v", err)
		}
		<-c.loading
		if _, err := c.ByID(t.Context(), 1); err != nil || len(c.loading) != maxLoading-1 {
			t.Errorf("with a slot: got %v, and %d slots stay in use", err, len(c.loading))
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(join(2, []byte{6}), []byte{}, false)
	f.Add([]byte("\x02a"), guidHeader(1), true)
	c := New(newRegistry(), 1<<20)
	f.Fuzz(func(t *testing.T, data, header []byte, hasHeader bool) {
		if !hasHeader {
			header = nil
		}
		got, err := c.Decode(t.Context(), data, header, 100)
		if (err != nil && !IsRecordError(err)) || len(got.JSON) > 100 {
			t.Fatalf("got %+v, %v", got, err)
		}
	})
}
