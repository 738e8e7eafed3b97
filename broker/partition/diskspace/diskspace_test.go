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
		m.BeginMeasurement(0)
		m.EndMeasurement(1000, step.free)
		if m.Low() != step.low || m.Full() != step.full || m.AllowsWrite(false) == step.full || m.AllowsWrite(true) != step.essential || (m.Usable() == 0) != step.full {
			t.Errorf("want %+v, got %+v", step, m)
		}
	}
}

func TestWritesCountUntilTheyAreMeasured(t *testing.T) {
	var m Monitor
	m.Configure(100, 0)
	m.WriteSubmitted(400)
	m.BeginMeasurement(0)
	if m.EndMeasurement(1000, 500); m.AllowsWrite(false) {
		t.Error("a write in flight was not counted")
	}
	if m.WriteCompleted(400, 7); m.NextMeasurement() != 7 {
		t.Errorf("next measurement at %d, want it at once", m.NextMeasurement())
	}
	m.BeginMeasurement(7)
	if m.EndMeasurement(1000, 300); !m.AllowsWrite(false) {
		t.Error("a measured write was counted twice")
	}
}
