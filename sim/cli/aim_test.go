package cli

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// The test binary has no counters, so no run reaches the point.
func TestChangeThatNoRunReachesIsUntested(t *testing.T) {
	var out strings.Builder
	cmd := aimCommand()
	cmd.SetArgs([]string{"--time", "10ms", "--jobs", "2"})
	cmd.SetIn(strings.NewReader(`{"Points": [{"Position": "a.go:7"}]}`))
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	if err := cmd.Execute(); !errors.Is(err, errRunFailed) {
		t.Errorf("got %v, want a failure", err)
	}
	if !strings.Contains(out.String(), "a.go:7: not reached\nuntested: ") {
		t.Errorf("got %s", &out)
	}
}

func TestAimedSeedsAreFreshAndHaveTheirFeatures(t *testing.T) {
	source, previous := seedSource{next: 1}, uint64(0)
	for range 5 {
		p, run := source.take([]string{"nodes=3", "no such setting"}, "groups")
		seed, features := p.Seed, run.Features
		if !slices.Equal(run.Workloads, []string{"tail", "groups"}) {
			t.Errorf("seed %d runs %v", seed, run.Workloads)
		}
		if seed <= previous {
			t.Errorf("seed %d follows %d", seed, previous)
		}
		if !slices.Contains(features, "nodes=3") {
			t.Errorf("seed %d has %v", seed, features)
		}
		previous = seed
	}
}
