package backup

import (
	"io"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// writeOnceStore replaces no object, and deletes no manifest.
type writeOnceStore struct{ *series }

func (s writeOnceStore) Put(key string, body io.ReaderAt, size int64) error {
	if _, exists := s.Peek(key); exists {
		return objstore.ErrDenied
	}
	return s.series.Put(key, body, size)
}

func (s writeOnceStore) Delete(key string) error {
	if strings.HasPrefix(key, manifestPrefix) {
		return objstore.ErrDenied
	}
	return s.series.Delete(key)
}

func TestProgressInAWriteOnceStore(t *testing.T) {
	c := newCreation(&Env{Runtime: kclient.Immediate{}, Store: writeOnceStore{newSeries()}}, DefaultCreateOptions())
	c.id = nextID("", 1)
	for _, name := range []string{"a", "b", "c"} {
		c.setTopics([]Topic{{Name: name, Partitions: []Partition{{}}}})
		if err := c.saveProgress(); err != nil {
			t.Fatal(err)
		}
		attempts, _ := c.repository.listManifests(progressPrefix)
		if m, err := c.newestIntact(attempts); err != nil || m.Topics[0].Name != name {
			t.Errorf("the progress after %s is %v, %v", name, m, err)
		}
	}
}

func TestBackupThatCannotBeDeletedStaysWhole(t *testing.T) {
	s := newSeries()
	for range 2 {
		id, keys := s.begin()
		s.finish(t, id, keys, 0)
	}
	before, warnings := len(s.Keys()), 0
	r := repository{&Env{Runtime: kclient.Immediate{}, Store: writeOnceStore{s}, Warn: func(string) { warnings++ }}}
	if deleted, err := r.prune(s.newest, nil, 1); err != nil || len(deleted) > 0 || warnings != 1 || len(s.Keys()) != before {
		t.Errorf("deleted %v with %d warnings and the error %v; the store has %v", deleted, warnings, err, s.Keys())
	}
}
