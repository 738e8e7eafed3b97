package diskspace

import "testing"

func TestFullJournalVolume(t *testing.T) {
	var m Monitor
	m.Configure(-1, 0)
	m.EndMeasurement(1<<40, 1<<39)
	for _, step := range []struct {
		free int64
		full bool
	}{{101, false}, {100, true}, {125, true}, {126, false}} {
		m.JournalMeasured(1000, step.free)
		if m.Full() != step.full {
			t.Errorf("with %d bytes free, Full is %t", step.free, m.Full())
		}
		if m.AllowsWrite(false) == step.full {
			t.Errorf("with %d bytes free, an ordinary write is allowed: %t", step.free, step.full)
		}
		if !m.AllowsWrite(true) {
			t.Errorf("with %d bytes free, an essential write is rejected", step.free)
		}
		if m.Low() {
			t.Errorf("with %d bytes free, space is low, which evicts the trash", step.free)
		}
	}
}
