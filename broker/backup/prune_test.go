package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestPrune(t *testing.T) {
	id := func(sequence string) string { return "0000000" + sequence + "-00000000" }
	chunk := func(sequence, name string) string { return chunkPrefix + id(sequence) + "/" + name }
	// Backup 1 lists the chunks expired and shared, backup 2 only shared, and backup 3 only current.
	expired, shared, orphan, current := chunk("1", "a"), chunk("1", "b"), chunk("2", "c"), chunk("3", "d")
	for name, test := range map[string]struct {
		extraKey string // it holds no valid manifest
		want     error
		deleted  []string
	}{
		"unknown object":   {chunkPrefix + "notes", nil, []string{manifestPrefix + id("1"), expired, orphan}},
		"newer chunk":      {chunk("4", "e"), nil, []string{manifestPrefix + id("1"), expired, orphan}},
		"corrupt manifest": {manifestPrefix + id("2"), nil, []string{manifestPrefix + id("1")}},
		"newer attempt":    {progressPrefix + id("4"), ErrSuperseded, nil},
		"newer backup":     {manifestPrefix + id("4"), ErrSuperseded, nil},
	} {
		store := simstore.New(rand.New(rand.NewPCG(1, 1)), func() time.Duration { return 0 })
		r := repository{&Env{Runtime: kclient.Immediate{}, Store: store}}
		for sequence, keys := range map[string][]string{"1": {expired, shared}, "2": {shared}, "3": {current}} {
			p := Partition{End: 10}
			for i, key := range keys {
				p.Chunks = append(p.Chunks, Chunk{Key: key, Bytes: 1, Base: record.Offset(i), Next: record.Offset(i + 1)})
			}
			if err := r.putManifest(manifestPrefix+id(sequence), &Manifest{ID: id(sequence), Topics: []Topic{{Name: "t", Partitions: []Partition{p}}}}); err != nil {
				t.Fatal(err)
			}
		}
		for _, key := range []string{expired, shared, orphan, current, test.extraKey} {
			store.Set(key, []byte{0})
		}
		var deleted []string
		store.OnDelete = func(key string, _ []byte) { deleted = append(deleted, key) }
		m, _ := Load(r.env, id("3"))
		if _, err := r.prune(m, nil, 2); !errors.Is(err, test.want) || !slices.Equal(deleted, test.deleted) {
			t.Errorf("%s: deleted %v with the error %v; want %v and %v", name, deleted, err, test.deleted, test.want)
		}
	}
}

// series makes backups of arbitrary chunks, and counts the reads of its store.
type series struct {
	*simstore.Store
	newest *Manifest
	count  int
	reads  int
}

func newSeries() *series {
	return &series{Store: simstore.New(rand.New(rand.NewPCG(1, 1)), func() time.Duration { return 0 })}
}

func (s *series) Get(key string, offset, maxBytes int64) ([]byte, error) {
	s.reads++
	return s.Store.Get(key, offset, maxBytes)
}

func (s *series) repository() repository {
	return repository{&Env{Runtime: kclient.Immediate{}, Store: s}}
}

// begin stores two chunks of a new backup.
func (s *series) begin() (id string, keys []string) {
	s.count++
	id = fmt.Sprintf("%08d-00000000", s.count)
	keys = []string{chunkPrefix + id + "/a", chunkPrefix + id + "/b"}
	for _, key := range keys {
		s.Set(key, []byte{0})
	}
	return id, keys
}

// finish completes a backup that lists keys, and prunes.
func (s *series) finish(t rapid.TB, id string, keys []string, keep int) {
	r, p := s.repository(), Partition{End: record.Offset(len(keys))}
	for i, key := range keys {
		p.Chunks = append(p.Chunks, Chunk{Key: key, Bytes: 1, Base: record.Offset(i), Next: record.Offset(i + 1)})
	}
	c := newCreation(r.env, CreateOptions{})
	c.id, c.previous = id, s.newest
	c.earlier, _ = r.listManifests(manifestPrefix)
	s.newest = &Manifest{ID: id, Topics: []Topic{{Name: "t", Partitions: []Partition{p}}}}
	commitErr := c.commit(s.newest)
	if _, err := r.prune(s.newest, nil, keep); err != nil || commitErr != nil {
		t.Fatal(commitErr, err)
	}
}

func TestPruneReadsAtMostOneManifest(t *testing.T) {
	for keep, want := range map[int]int{0: 0, 48: 1} {
		s := newSeries()
		var shared []string
		for range 60 {
			id, keys := s.begin()
			shared, s.reads = append(shared, keys[0]), 0
			s.finish(t, id, append(shared, keys[1]), keep) // the next backup rewrites the last chunk
		}
		if s.reads != want {
			t.Errorf("keeping %d: %d reads, want %d", keep, s.reads, want)
		}
	}
}

func TestPruneKeepsExactlyTheListedChunks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newSeries()
		r := s.repository()
		oneIn := func(n int, what string) bool { return rapid.IntRange(1, n).Draw(t, what) == n }
		for range 10 {
			id, _ := s.begin()
			if oneIn(5, "interrupted") {
				continue
			}
			stored, _ := r.list(chunkPrefix)
			revives := s.newest == nil || oneIn(5, "lists dropped chunks")
			var keys []string
			for _, o := range stored {
				if creator, _ := creatorOf(o.Key); (revives || creator > s.newest.ID || s.newest.keys()[o.Key]) && !oneIn(3, "dropped") {
					keys = append(keys, o.Key)
				}
			}
			previous := s.newest
			s.finish(t, id, keys, rapid.IntRange(0, 6).Draw(t, "keep"))
			if oneIn(8, "overlooked by the next backup") {
				s.newest = previous
			}
			want := map[string]bool{}
			kept, _ := r.listManifests(manifestPrefix)
			for _, o := range kept {
				m, _ := r.getManifest(o)
				maps.Copy(want, m.keys())
			}
			stored, _ = r.list(chunkPrefix)
			if len(stored) != len(want) || slices.ContainsFunc(stored, func(o objstore.Object) bool { return !want[o.Key] }) {
				t.Fatalf("the store has %v, want %v", stored, want)
			}
		}
	})
}
