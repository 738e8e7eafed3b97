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

func TestLacksRoom(t *testing.T) {
	for _, c := range []struct {
		total, free int64
		want        bool
	}{{0, 0, false}, {1000, 151, false}, {1000, 150, true}, {1 << 40, 5 << 30, false}, {1 << 40, 4 << 30, true}} {
		var m Monitor
		m.Configure(50, 0)
		m.EndMeasurement(c.total, c.free)
		if got := m.LacksRoom(); got != c.want {
			t.Errorf("with %d of %d bytes free, LacksRoom is %t", c.free, c.total, got)
		}
	}
}
