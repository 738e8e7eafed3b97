package storage_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func (s *scenario) setAsideFiles(t *testing.T) (contents [][]byte) {
	t.Helper()
	files, err := storage.ListSetAside(s.disk)
	must(t, err)
	for _, f := range files {
		data, _ := s.disk.Peek(storage.SetAsideDir + "/" + f.Name)
		contents = append(contents, data)
	}
	return contents
}

func TestSetAsideIsWholeOrAbsentAfterAPowerCut(t *testing.T) {
	id := ids()[0]
	for seed := range uint64(8) {
		for call, saved := int64(1), false; !saved; call++ {
			s := newScenario(t)
			s.disk.CutPowerAt(call, seed)
			_, err := s.store.SetAside(id, 0, 0)
			if saved = err == nil; !saved && !s.disk.Crashed() {
				t.Fatal(err)
			}
			s.disk = s.disk.Crash(rand.New(rand.NewPCG(seed, 1)))
			s.reopen(t)
			s.hasAll(t, s.store)
			files := s.setAsideFiles(t)
			if saved && len(files) == 0 {
				t.Fatalf("seed %d: the copy was not durable", seed)
			}
			if len(files) > 0 && !bytes.Equal(files[0], s.want[id]) {
				t.Fatalf("seed %d, call %d: the copy differs from the log", seed, call)
			}
			_, err = s.store.SetAside(id, 0, 0)
			must(t, err)
			if n := len(s.setAsideFiles(t)); n != 1 {
				t.Fatalf("seed %d, call %d: %d files after a repetition", seed, call, n)
			}
		}
	}
}

func TestFailedSetAsideChangesNothing(t *testing.T) {
	const keepFree = 10_000
	for name, c := range map[string]struct {
		fault func(*scenario)
		want  error
	}{
		"reserve":    {func(s *scenario) { s.disk.SetCapacity(s.disk.Used() + keepFree + 1) }, storage.ErrNoSpace},
		"disk fills": {func(s *scenario) { s.disk.FillAt(4) }, storage.ErrNoSpace},
		"read error": {func(s *scenario) { s.disk.FailRead(3) }, storage.ErrUnread},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t)
			used := s.disk.Used()
			c.fault(s)
			if _, err := s.store.SetAside(ids()[0], 0, keepFree); !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if s.disk.Used() != used {
				t.Errorf("%d bytes remain", s.disk.Used()-used)
			}
			s.hasAll(t, s.store)
			s.disk.SetCapacity(-1)
			_, err := s.store.SetAside(ids()[0], 0, keepFree)
			must(t, err)
		})
	}
}

func TestSetAsideKeepsAnEarlierTailAtTheSameOffset(t *testing.T) {
	s, id := newScenario(t), ids()[0]
	from := s.ends[id]
	for size := range 2 {
		s.append(t, id, 40+size, 1)
		_, err := s.store.SetAside(id, from, 0)
		must(t, err)
		_, err = s.store.Truncate(id, from)
		must(t, err)
		s.ends[id] = from
	}
	if n := len(s.setAsideFiles(t)); n != 2 {
		t.Errorf("%d files, want 2", n)
	}
}

// removingFS removes a directory as soon as a file has been created.
type removingFS struct {
	vfs.FS
	path string
}

func (r *removingFS) Create(name string) (vfs.File, error) {
	f, err := r.FS.Create(name)
	return f, errors.Join(err, os.RemoveAll(r.path))
}

func TestOperatorMayRemoveTheDirectoryDuringSetAside(t *testing.T) {
	root, id := t.TempDir(), ids()[0]
	fsys := &removingFS{vfs.OS(root), filepath.Join(root, storage.SetAsideDir)}
	store, _, err := storage.Open(fsys, storage.DefaultConfig())
	must(t, err)
	must(t, store.Begin([]storage.Write{writeAt(id, 0, 100)}).Finish()[0].Err)
	if _, err := store.SetAside(id, 0, 0); !errors.Is(err, storage.ErrGone) {
		t.Errorf("got %v, want ErrGone", err)
	}
	fsys.path = ""
	_, err = store.SetAside(id, 0, 0)
	must(t, err)
}
