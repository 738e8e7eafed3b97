// Package simstore is a deterministic object store in memory, with the faults of real ones.
//
// A request returns at once. It adds its simulated duration to a total, by which the simulator delays the result of
// the task that made the request; see Store.TakeElapsed. The request also takes effect at once, unless a fault fails
// it or makes it a late write: a put or delete that times out and takes effect afterwards.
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
	// Archived has the keys of the objects that are listed but cannot be read, until they are written again.
	Archived map[string]bool

	// OnPut, if set, is called before an object is created or replaced. OnDelete is called before one is removed.
	// Both may inspect the store.
	OnPut, OnDelete func(key string, data []byte)
	// OnFault, if set, is called with the name of each fault that occurs.
	OnFault func(name string)

	rng            *rand.Rand
	now            func() time.Duration
	objects        map[string][]byte // the values are immutable
	late           []lateWrite       // those that have yet to take effect, by due time
	applyingLate   bool              // keeps OnPut and OnDelete from reentering applyLateWrites
	elapsed        time.Duration     // see TakeElapsed
	disturbedUntil time.Duration     // when the requests that have had a fault end, including late writes
}

// New returns an empty store without faults or latency. now returns the simulated time.
func New(rng *rand.Rand, now func() time.Duration) *Store {
	return &Store{Archived: map[string]bool{}, rng: rng, now: now, objects: map[string][]byte{}}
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
		delete(s.Archived, key)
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
	if !ok || s.misdirected() {
		return nil, fmt.Errorf("%w: %s", objstore.ErrNotFound, key)
	}
	if s.Archived[key] {
		return nil, fmt.Errorf("%w: %s", objstore.ErrArchived, key)
	}
	size := int64(len(object))
	return s.transfer(key, slices.Clone(object[min(offset, size):min(offset+maxBytes, size)]))
}

// List implements objstore.Store. A token is a slash followed by the greatest key listed so far. The slash keeps the
// token of an empty first page from being empty, which would end the listing. Each page is shuffled, because the
// interface promises no order.
func (s *Store) List(prefix, token string) (objstore.Page, error) {
	if err := objstore.CheckPrefix(prefix); err != nil {
		return objstore.Page{}, err
	}
	if err := s.begin("list", prefix); err != nil || s.misdirected() {
		return objstore.Page{}, err
	}
	after := strings.TrimPrefix(token, "/")
	keys := slices.DeleteFunc(s.Keys(), func(key string) bool { return key <= after || !strings.HasPrefix(key, prefix) })
	var page objstore.Page
	n, isLast := s.pageLength(len(keys))
	for _, key := range keys[:n] {
		page.Objects = append(page.Objects, objstore.Object{Key: key, Size: int64(len(s.objects[key])), Archived: s.Archived[key]})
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
