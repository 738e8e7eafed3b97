package scale

import "testing"

func run(t *testing.T, size Size) map[string]Phase {
	t.Helper()
	got := map[string]Phase{}
	if err := Run(1, size, Options{Done: func(p Phase) { got[p.Name] = p }}); err != nil {
		t.Fatal(err)
	}
	return got
}

func TestMessagesDoNotGrowWithPartitions(t *testing.T) {
	small, large := run(t, Size{5, 50, 50}), run(t, Size{5, 500, 50})
	// Each broker gets one Produce request at both sizes.
	for _, name := range []string{"produce", "single produces", "idle"} {
		if a, b := small[name].Messages, large[name].Messages; a == 0 || b > 2*a {
			t.Errorf("%s: %d messages with 500 partitions, and %d with 50", name, b, a)
		}
	}
}

func TestInvalidSizes(t *testing.T) {
	for _, size := range []Size{{4, 100, 10}, {5, 4, 10}, {5, 100, 0}, {5, 100_000, 10_000}} {
		if err := Run(1, size, Options{}); err == nil {
			t.Errorf("%+v is accepted", size)
		}
	}
}
