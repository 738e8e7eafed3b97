package dev

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/peerproxy"
)

var allFaults = []faultKind{killFault, stopFault, pauseFault, partitionFault}

func TestSeedDeterminesSchedule(t *testing.T) {
	draw := func(seed uint64) (faults []fault) {
		for s := newSchedule(seed, 3, time.Second, allFaults); len(faults) < 40; {
			faults = append(faults, s.next())
		}
		return faults
	}
	first := draw(1)
	if !slices.Equal(first, draw(1)) || slices.Equal(first, draw(2)) {
		t.Error("want the same schedule for the same seed only")
	}
	for round := range slices.Chunk(first, len(allFaults)) {
		for _, kind := range allFaults {
			if !slices.ContainsFunc(round, func(f fault) bool { return f.kind == kind }) {
				t.Errorf("round %v lacks %s", round, kind)
			}
		}
	}
}

type lineFunc func(string)

func (f lineFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestInterruptDuringChaosIsClean(t *testing.T) {
	t.Setenv(behaviour, "well")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range allFaults {
		for _, event := range []string{string(kind), "restore"} {
			nodes, _ := planNodes(1, "127.0.0.1:9092", t.TempDir())
			ctx, interrupt := context.WithCancel(t.Context())
			var log string
			c := &cluster{program: self, nodes: nodes, out: io.Discard, log: &prefixedLog{w: lineFunc(func(line string) {
				if log += line; strings.Count(log, "chaos: "+event) == 2 {
					interrupt()
				}
			})}}
			c.chaos = chaos{schedule: newSchedule(1, 1, 10*time.Millisecond, []faultKind{kind}), network: peerproxy.New()}
			if err := c.run(ctx); err != nil || ctx.Err() == nil || strings.Contains(log, "not be restarted") {
				t.Errorf("%s, interrupted at %s: %v\n%s", kind, event, err, log)
			}
			interrupt()
		}
	}
}
