package storage_test

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestUnreadableLogHoldsABoundedJournal(t *testing.T) {
	tested := 0
	for _, file := range newScenario(t).disk.Files() {
		s := newScenario(t)
		s.disk = s.disk.Crash(rand.New(rand.NewPCG(1, 1)))
		const maxFiles = 12
		s.cfg.MaxHeldJournalBytes = maxFiles * s.cfg.JournalFileBytes
		store, recovered, _ := storage.Open(unread{s.disk, file.Name}, s.cfg)
		i := slices.IndexFunc(recovered.Logs, func(l storage.RecoveredLog) bool { return l.Unread })
		if i < 0 {
			continue
		}
		tested++
		s.store = store
		for range 3 * maxFiles {
			for range 4 {
				s.append(t, recovered.Logs[(i+1)%len(recovered.Logs)].ID, 40, 3)
			}
			must(t, store.BeginCheckpoint(nil))
			must(t, store.FinishCheckpoint())
		}
		if journals, err := s.disk.List("journal"); err != nil || len(journals) > maxFiles {
			t.Fatalf("%s: %d journal files, %v", file.Name, len(journals), err)
		}

		s.disk = s.disk.Crash(rand.New(rand.NewPCG(2, 2)))
		if s.reopen(t).Logs[i].Corruption == nil {
			t.Errorf("%s: the log is served without its journal", file.Name)
		}
		must(t, s.store.Close(nil))
		salvage, err := storage.PlanSalvage(s.disk, s.cfg, nil)
		must(t, err)
		must(t, salvage.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }}))
		for _, l := range s.reopen(t).Logs {
			if l.View.End() != s.ends[l.ID] || len(readAll(t, l.View, s.want[l.ID])) > 0 {
				t.Errorf("%s: after a salvage, log %s ends at %d of %d, %v", file.Name, l.ID, l.View.End(), s.ends[l.ID], l.Corruption)
			}
		}
	}
	if tested == 0 {
		t.Error("no log was unreadable")
	}
}

// unwritable fails every Open of one file once it is broken.
type unwritable struct {
	unread
	broken   bool
	failures int
}

func (d *unwritable) Open(name string) (vfs.File, error) {
	if d.broken && name == d.name {
		d.failures++
		return nil, syscall.EIO
	}
	return d.unread.Open(name)
}

func TestJournalStaysIfItsBatchesCannotBeSaved(t *testing.T) {
	failures := 0
	for _, file := range newScenario(t).disk.Files() {
		s := newScenario(t)
		s.disk = s.disk.Crash(rand.New(rand.NewPCG(1, 1)))
		s.cfg.MaxHeldJournalBytes = 1
		disk := &unwritable{unread: unread{s.disk, file.Name}}
		store, recovered, _ := storage.Open(disk, s.cfg)
		i := slices.IndexFunc(recovered.Logs, func(l storage.RecoveredLog) bool { return l.Unread })
		if i < 0 {
			continue
		}
		s.store, disk.broken = store, true
		must(t, store.BeginCheckpoint(nil))
		if disk.failures == 0 {
			continue
		}
		failures++
		must(t, store.FinishCheckpoint())
		s.append(t, recovered.Logs[(i+1)%len(recovered.Logs)].ID, 40, 3)
		s.disk = s.disk.Crash(rand.New(rand.NewPCG(2, 2)))
		if l := s.reopen(t).Logs[i]; l.Corruption != nil || l.View.End() != s.ends[l.ID] {
			t.Errorf("%s: the log ends at %d of %d, %v", file.Name, l.View.End(), s.ends[l.ID], l.Corruption)
		}
	}
	if failures == 0 {
		t.Error("no unreadable segment had journaled batches")
	}
}
