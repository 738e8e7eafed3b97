package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
)

func TestALateJournalVolumeExcusesNoLoss(t *testing.T) {
	const awaitsJournal = 8 // the flag of a salvage mark
	id := storage.LogID{Topic: [16]byte{1}}
	awaiting := []storage.RecoveredLog{{ID: id, Corruption: &storage.CorruptionError{File: "salvaged", Pos: awaitsJournal}}}
	for _, c := range []struct {
		name      string
		isLate    bool
		afterward []storage.RecoveredLog
		want      string
	}{
		{"never late", false, awaiting, "no spurious corruption"},
		{"still offline", true, awaiting, "a late journal restores its logs"},
		{"empty", true, []storage.RecoveredLog{{ID: id}}, "synced records survive a crash"},
		{"gone", true, nil, "synced records survive a crash"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(id, history.Partition{Topic: "log"})
			restart := func(hidden bool, logs []storage.RecoveredLog) {
				f.ProcessExited(0)
				f.JournalVolumeHidden(0, hidden)
				f.Recovered(0, &storage.Recovered{Logs: logs}, false, false)
			}
			if c.isLate {
				restart(true, awaiting)
			}
			if v := f.First(); v != nil {
				t.Fatalf("before the mount: %v", v)
			}
			restart(false, c.afterward)
			if v := f.First(); v == nil || v.Check != c.want {
				t.Errorf("got %v, want %q", v, c.want)
			}
		})
	}
}
