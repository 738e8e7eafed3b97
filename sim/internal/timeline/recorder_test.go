package timeline

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/kernel"
)

func TestVerdictDefaultsToPartitionOfLastEvent(t *testing.T) {
	var f Timeline
	c := New(&f, kernel.New(1), Config{Nodes: 1})
	c.timeline.Messages = []Message{{Kind: "Produce", Partitions: []int{c.Partition("log-1")}}}
	c.timeline.Jobs = []Job{{Partitions: []int{c.Partition("log-2")}}}
	for cause, want := range map[Cause]string{1: "log-1", -1: "log-2", 0: f.Partitions[0]} {
		c.lastCause = cause
		if c.End("violation", "assertion", "producer: batches added out of offset order"); f.Partitions[f.Verdict.Partition] != want {
			t.Errorf("told %d: %+v", cause, f.Verdict)
		}
	}
}
