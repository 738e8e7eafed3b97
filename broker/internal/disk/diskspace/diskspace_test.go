package diskspace

import "testing"

func TestThresholds(t *testing.T) {
	var m Monitor
	m.Configure(-1, 0)
	for _, step := range []struct {
		free                 int64
		low, full, essential bool
	}{
		{200, false, false, true}, {101, true, false, true}, {100, true, true, true},
		{50, true, true, false}, {125, true, true, true}, {126, true, false, true},
	} {
		m.Measuring(0)
		m.Measured(1000, step.free)
		if m.Low() != step.low || m.Full() != step.full || m.Allows(false) == step.full || m.Allows(true) != step.essential || (m.Usable() == 0) != step.full {
			t.Errorf("want %+v, got %+v", step, m)
		}
	}
}

func TestWritesCountUntilTheyAreMeasured(t *testing.T) {
	var m Monitor
	m.Configure(100, 0)
	m.Issued(400)
	m.Measuring(0)
	if m.Measured(1000, 500); m.Allows(false) {
		t.Error("a write in flight was not counted")
	}
	if m.Completed(400, 7); m.NextMeasurement() != 7 {
		t.Errorf("next measurement at %d, want it at once", m.NextMeasurement())
	}
	m.Measuring(7)
	if m.Measured(1000, 300); !m.Allows(false) {
		t.Error("a measured write was counted twice")
	}
}
