package incident

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/measure"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func TestSequencesAreValidAndVaried(t *testing.T) {
	var all strings.Builder
	for seed := range uint64(500) {
		text := Sequence(seed).Scenario()
		if _, err := scenariofile.Parse([]byte(text)); err != nil {
			t.Fatalf("%v:\n%s", err, text)
		}
		all.WriteString(text)
	}
	for _, want := range []string{
		"kill", "stop", "power-off", "pause", "isolate", "cut", "drop-large", "hang-disk", "fill-disk", "empty-disk", "restore-disk",
		"unmount-journal", "commit: isr", "commit: quorum", "replicas: 1", "enable: true", "acks: 1", "[[4, 5], ", "[5, 1, 3]",
	} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("no sequence has %q", want)
		}
	}
}

func withStalls(in Incident, stalls ...measure.Stall) Result {
	return in.NewResult(1, sim.OK, "", &sim.Measurements{Scenario: &measure.Outcome{Stalls: stalls}})
}

func TestStallFailsUnlessItIsExplainedAndReported(t *testing.T) {
	for stall, want := range map[measure.Stall]string{
		{}: sim.Stuck,
		{Reason: "too few replicas", HiddenFrom: "health"}: sim.Violation,
		{Reason: "too few replicas"}:                       sim.OK,
	} {
		if got := withStalls(Sequence(1), stall).Verdict; got != want {
			t.Errorf("%+v is %s, want %s", stall, got, want)
		}
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	sequence := Sequence(155)
	cause := sequence.layout.scenario.Events[1].Action
	run := func(in Incident) Result {
		if s, err := scenariofile.Parse([]byte(in.Scenario())); err == nil && s.Has(cause) {
			return withStalls(in, measure.Stall{})
		}
		return withStalls(in)
	}
	r := run(sequence)
	r.Shrink(run)
	s, err := scenariofile.Parse([]byte(r.Shrunk))
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Events) != 1 || len(s.Topics) != 1 || !s.Has(cause) {
		t.Errorf("want one topic and one %s, got:\n%s", cause, r.Shrunk)
	}
}
