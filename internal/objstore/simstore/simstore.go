// Package simstore is a deterministic object store in memory, with the faults of real ones.
//
// A request takes effect when it is made. It adds its simulated duration to a total, by which the host delays the
// result of the task; see Store.TakeElapsed.
package simstore

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// Store implements objstore.Store. It is not safe for concurrent use. Its fields may be changed between requests.
type Store struct {
	Faults Faults
	// MaxLatency bounds the duration of a request without a fault.
	MaxLatency time.Duration
	// PageObjects, unless it is 0, replaces objstore.MaxPageObjects.
	PageObjects int

	// OnPut, if set, is called before an object is created or replaced. OnDelete is called before one is removed.
	// Both may inspect the store.
	OnPut, OnDelete func(key string, data []byte)
	// OnFault, if set, is called with the name of each fault that occurs.
	OnFault func(name string)

	rng            *rand.Rand
	now            func() time.Duration
	objects        map[string][]byte // the values are immutable
	late           []lateWrite       // by due time
	applyingLate   bool
	elapsed        time.Duration
	disturbedUntil time.Duration
}

// New returns an empty store without faults or latency. now returns the simulated time.
func New(rng *rand.Rand, now func() time.Duration) *Store {
	return &Store{rng: rng, now: now, objects: map[string][]byte{}}
}

// Put implements objstore.Store.
func (s *Store) Put(key string, body io.ReaderAt, size int64) error {
	if err := objstore.CheckPut(key, size); err != nil {
		return err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(body, 0, size), data); err != nil {
		return fmt.Errorf("put %s: read the data to upload: %w", key, err)
	}
	return s.write("put", key, func() {
		if s.OnPut != nil {
			s.OnPut(key, data)
		}
		s.objects[key] = data
	})
}

// Delete implements objstore.Store.
func (s *Store) Delete(key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	return s.write("delete", key, func() {
		if data, ok := s.objects[key]; ok && s.OnDelete != nil {
			s.OnDelete(key, data)
		}
		delete(s.objects, key)
	})
}

// Get implements objstore.Store.
func (s *Store) Get(key string, offset, maxBytes int64) ([]byte, error) {
	if err := objstore.CheckGet(key, offset, maxBytes); err != nil {
		return nil, err
	}
	if err := s.begin("get", key); err != nil {
		return nil, err
	}
	object, ok := s.objects[key]
	if !ok {
		return nil, fmt.Errorf("%w: %s", objstore.ErrNotFound, key)
	}
	size := int64(len(object))
	return s.transfer(key, slices.Clone(object[min(offset, size):min(offset+maxBytes, size)]))
}

// List implements objstore.Store. A token is the last key of the earlier pages after a slash, so it is never empty.
func (s *Store) List(prefix, token string) (objstore.Page, error) {
	if err := objstore.CheckPrefix(prefix); err != nil {
		return objstore.Page{}, err
	}
	if err := s.begin("list", prefix); err != nil {
		return objstore.Page{}, err
	}
	after := strings.TrimPrefix(token, "/")
	keys := slices.DeleteFunc(s.Keys(), func(key string) bool { return key <= after || !strings.HasPrefix(key, prefix) })
	var page objstore.Page
	n, isLast := s.pageLength(len(keys))
	for _, key := range keys[:n] {
		page.Objects = append(page.Objects, objstore.Object{Key: key, Size: int64(len(s.objects[key]))})
		after = key
	}
	if !isLast {
		page.Next = "/" + after
	}
	s.rng.Shuffle(n, func(i, j int) { page.Objects[i], page.Objects[j] = page.Objects[j], page.Objects[i] })
	return page, nil
}

// TakeElapsed returns the total duration of the requests since its last call.
func (s *Store) TakeElapsed() time.Duration {
	elapsed := s.elapsed
	s.elapsed = 0
	return elapsed
}

// Keys returns the sorted keys of all objects, without a fault.
func (s *Store) Keys() []string {
	s.applyLateWrites()
	return slices.Sorted(maps.Keys(s.objects))
}

// Peek returns an object without a fault. The caller must not modify it.
func (s *Store) Peek(key string) (data []byte, ok bool) {
	s.applyLateWrites()
	data, ok = s.objects[key]
	return data, ok
}

// Set replaces an object, or removes it if data is nil, without a fault or a callback. Tests corrupt objects with it.
func (s *Store) Set(key string, data []byte) {
	if data == nil {
		delete(s.objects, key)
	} else {
		s.objects[key] = data
	}
}
