package script

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/report"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func playRecorded(s script, f *timeline.Timeline) *cluster.Cluster {
	run := cluster.New(1, swarm.Plain())
	run.Record(f, 1)
	s.run(run)
	return run
}

func TestRecordingChangesNoScript(t *testing.T) {
	for _, s := range scripts {
		if got, want := playRecorded(s, new(timeline.Timeline)).Kernel.Trace.Sum(), play(s, 1).Kernel.Trace.Sum(); got != want {
			t.Errorf("%s: hash %x, and %x without recording", s.check, got, want)
		}
	}
}

func TestReportShowsTheClusterOfAFailedScript(t *testing.T) {
	var f timeline.Timeline
	run := playRecorded(script{"a check", func(e *env) {
		e.boot(3, 1)
		e.create(topic, 1, 2, 3)
		e.settle()
		e.block(2, 3)
		e.startProduce(2)
		e.RunFor(commitTime)
		e.require(false, "nothing is committed")
	}}, &f)
	run.EndTimeline("violation", run.Check.First())
	var text strings.Builder
	if err := report.Text(&text, &f); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"in a script's cluster", "3 nodes", "block n2→n3", "n2 appended offset 0 of scripted-0", "No leader committed it"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is missing from\n%s", want, &text)
		}
	}
}
