package backup

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// sequential is a Runtime with one worker, in which no time passes.
type sequential struct{}

func (sequential) Now() clock.Instant            { return 1 }
func (sequential) Wall() record.Timestamp        { return 0 }
func (sequential) Sleep(time.Duration) error     { return nil }
func (sequential) Parallel(_ int, worker func()) { worker() }
func (sequential) Lock()                         {}
func (sequential) Unlock()                       {}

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
		r := repository{&Env{Runtime: sequential{}, Store: store}}
		for sequence, keys := range map[string][]string{"1": {expired, shared}, "2": {shared}, "3": {current}} {
			p := Partition{End: 10}
			for i, key := range keys {
				p.Chunks = append(p.Chunks, Chunk{Key: key, Bytes: 1, Base: record.Offset(i), Next: record.Offset(i + 1)})
			}
			if err := r.putManifest(manifestPrefix, &Manifest{ID: id(sequence), Topics: []Topic{{Name: "t", Partitions: []Partition{p}}}}); err != nil {
				t.Fatal(err)
			}
		}
		for _, key := range []string{expired, shared, orphan, current, test.extraKey} {
			store.Set(key, []byte{0})
		}
		var deleted []string
		store.OnDelete = func(key string, _ []byte) { deleted = append(deleted, key) }
		if _, err := r.prune(id("3"), 2); !errors.Is(err, test.want) || !slices.Equal(deleted, test.deleted) {
			t.Errorf("%s: deleted %v with the error %v; want %v and %v", name, deleted, err, test.deleted, test.want)
		}
	}
}
