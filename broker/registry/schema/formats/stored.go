package formats

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"unique"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file is how a node uses schemas: within the budget of package memory, and with one cache of parsed schemas.

const (
	// CacheBytes bounds the parsed schemas that a process without a memory limit caches.
	CacheBytes = 64 << 20
	// MaxParsedBytes bounds one parsed schema.
	MaxParsedBytes = memory.MaxBytes / schema.ParseFactor
)

// ParseAdmitted is Parse within the memory budget, for which it waits.
func ParseAdmitted(src schema.Source) (schema.Schema, error) {
	var p Parsed
	err := memory.Run(context.Background(), func(a *memory.Allowance) (err error) {
		p, err = parseWithin(a, src)
		return err
	})
	return p.Schema, asInvalid(err)
}

// parseWithin needs an unused allowance.
func parseWithin(a *memory.Allowance, src schema.Source) (Parsed, error) {
	src.Memory = a
	s, err := Parse(src)
	if err != nil {
		return Parsed{}, err
	}
	return Parsed{s, a.PeakBytes() / schema.ParseFactor}, a.Err()
}

func asInvalid(err error) error {
	if errors.Is(err, memory.ErrLimit) {
		return fmt.Errorf("%w: %w", schema.ErrInvalid, err)
	}
	return err
}

// Parsed is a schema with the memory that it keeps.
type Parsed struct {
	Schema    schema.Schema
	SizeBytes int
}

// Validate checks a payload within the memory budget, for which it waits. The caller accounts for SizeBytes.
func (p Parsed) Validate(payload []byte) error {
	return memory.Run(context.Background(), func(a *memory.Allowance) error { return p.Schema.Within(a).Validate(payload) })
}

// Stored is a registered schema that is parsed on demand. Holding it keeps only its source in memory, since the
// cache can drop the parsed form at any time. It is safe for concurrent use.
type Stored struct {
	source schema.Source
	texts  []unique.Handle[string] // keep the texts of source shared

	// cache.mu guards the rest.
	parsed  Parsed
	err     error         // why the source is invalid
	element *list.Element // in cache.recent, while parsed is set
}

var cache struct {
	mu        sync.Mutex
	recent    list.List // of *Stored, the most recently used first
	sizeBytes int
}

// NewStored does not parse. Schemas share the texts that they have in common, such as those of their imports.
func NewStored(src schema.Source) *Stored {
	s := &Stored{source: src}
	share := func(text *string) {
		shared := unique.Make(*text)
		s.texts, *text = append(s.texts, shared), shared.Value()
	}
	share(&s.source.Text)
	s.source.Imports = slices.Clone(src.Imports)
	for i := range s.source.Imports {
		share(&s.source.Imports[i].Text)
	}
	return s
}

// Load returns the parsed schema. It may wait for the memory budget.
func (s *Stored) Load() (Parsed, error) { return s.LoadContext(context.Background()) }

// LoadContext is Load with a context that ends the wait.
func (s *Stored) LoadContext(ctx context.Context) (Parsed, error) {
	p, err := s.cached()
	if p.Schema != nil || err != nil {
		return p, err
	}
	err = asInvalid(memory.Run(ctx, func(a *memory.Allowance) (err error) {
		if p, err = s.cached(); p.Schema != nil || err != nil { // another caller was ahead in the queue
			return err
		}
		if p, err = parseWithin(a, s.source); err == nil {
			s.store(p)
		}
		return err
	}))
	if errors.Is(err, schema.ErrInvalid) {
		cache.mu.Lock()
		defer cache.mu.Unlock()
		s.err = err
	}
	return p, err
}

var errEvicted = errors.New("the schema has left the cache")

// Use calls use within the memory budget, perhaps several times; see memory.Run. It holds no parsed schema while it
// waits, so any number of callers can.
func (s *Stored) Use(ctx context.Context, use func(schema.Schema) error) error {
	for {
		if _, err := s.LoadContext(ctx); err != nil {
			return err
		}
		err := memory.Run(ctx, func(a *memory.Allowance) error {
			p, _ := s.cached()
			if p.Schema == nil {
				return cmp.Or(ctx.Err(), errEvicted)
			}
			if err := a.Charge(p.SizeBytes); err != nil { // the cache may drop it meanwhile
				return err
			}
			return use(p.Schema.Within(a))
		})
		if err != errEvicted {
			return err
		}
	}
}

func (s *Stored) cached() (Parsed, error) {
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if s.element != nil {
		cache.recent.MoveToFront(s.element)
	}
	return s.parsed, s.err
}

func (s *Stored) store(p Parsed) {
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if s.element != nil {
		return
	}
	s.parsed, s.element = p, cache.recent.PushFront(s)
	cache.sizeBytes += p.SizeBytes
	for cache.sizeBytes > memory.SchemaCache.Scale(CacheBytes) && cache.recent.Len() > 1 {
		oldest := cache.recent.Remove(cache.recent.Back()).(*Stored)
		cache.sizeBytes -= oldest.parsed.SizeBytes
		oldest.parsed, oldest.element = Parsed{}, nil
	}
}
