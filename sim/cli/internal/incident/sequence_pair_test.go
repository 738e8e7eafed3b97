package incident

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/knownissue"
	"github.com/pawlbroker/pawl/sim/cli/internal/tally"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

func stoppedFor(d time.Duration) *measure.Outcome {
	return &measure.Outcome{Partitions: []measure.PartitionOutcome{{Acks: -1, Outages: []measure.Outage{{End: d}}}}}
}

func losing(acks int) *measure.Outcome {
	return &measure.Outcome{Partitions: []measure.PartitionOutcome{{Acks: acks, Lost: 50}}}
}

var (
	unharmed = stoppedFor(5 * time.Second)
	repaired = &measure.Outcome{OperatorSteps: make([]cluster.OperatorStep, 1)}
	excused  = &measure.Outcome{Stalls: []measure.Stall{{Reason: "too few replicas"}}}
	keeping  = &measure.Outcome{Stalls: []measure.Stall{{Reason: reasonOfLimit("acks-1")}}}
	stalled  = &measure.Outcome{Stalls: []measure.Stall{{}}}
)

func reasonOfLimit(name string) (reason measure.StallReason) {
	for r, n := range measure.Limits() {
		if n == name {
			reason = r
		}
	}
	return reason
}

// build returns runs that have these outcomes with the seeds from 0, and then repeat the last. Nil ends a run early.
func build(outcomes ...*measure.Outcome) func(uint64) Result {
	return func(seed uint64) Result {
		if o := outcomes[min(int(seed), len(outcomes)-1)]; o != nil {
			m := &sim.Measurements{Scenario: o}
			for _, p := range o.Partitions {
				m.Lost += p.Lost
			}
			return Sequence(1).NewResult(seed, sim.OK, "", m)
		}
		return Sequence(1).NewResult(seed, sim.OK, "", nil)
	}
}

func TestOnlyALastingHarmMakesASequenceWorse(t *testing.T) {
	for name, c := range map[string]struct {
		own, baseline func(uint64) Result
		want          knownissue.Kind
	}{
		"a longer outage":              {build(stoppedFor(time.Minute)), build(unharmed), knownissue.Passes},
		"a loss with acks=1":           {build(losing(1)), build(unharmed), knownissue.Passes},
		"a loss with acks=all":         {build(losing(-1)), build(unharmed), knownissue.Worse},
		"an old loss":                  {build(losing(-1)), build(losing(-1)), knownissue.Passes},
		"an operator":                  {build(repaired), build(unharmed), knownissue.Worse},
		"a stop, even an excused one":  {build(excused), build(unharmed), knownissue.Worse},
		"one harm instead of another":  {build(losing(-1)), build(excused), knownissue.Worse},
		"a stop that keeps records":    {build(keeping), build(losing(1)), knownissue.Limit},
		"a stop that saves nothing":    {build(keeping), build(unharmed), knownissue.Worse},
		"another stop beside a loss":   {build(excused), build(losing(1)), knownissue.Worse},
		"an unlucky seed":              {build(excused, excused, unharmed), build(unharmed), knownissue.Passes},
		"lucky seeds of the baseline":  {build(excused), build(unharmed, nil, unharmed, unharmed, excused), knownissue.Passes},
		"a repetition that ends early": {build(excused, nil), build(unharmed, nil), knownissue.Worse},
		"a repetition that fails":      {build(excused, stalled), build(unharmed), knownissue.Fails},
	} {
		if got := Pair(0, c.own, c.baseline); got.IssueVerdict().Kind != c.want {
			t.Errorf("%s: got %q, want %q", name, got.IssueVerdict(), c.want)
		}
	}
	if Pair(0, build(excused), build(nil)).Paired {
		t.Error("a sequence counts as paired, although the baseline has no figures")
	}
}

func reportOf(minCheckedPercent int, results ...Result) *Report {
	report := NewReport("", []Incident{Sequence(1)})
	report.SetResults(results)
	report.CheckTotals(minCheckedPercent)
	return report
}

func TestSecondsCountInTheTotals(t *testing.T) {
	slower := Pair(0, build(stoppedFor(55*time.Second)), build(stoppedFor(10*time.Second)))
	if report := reportOf(0, slower); report.Failed() {
		t.Errorf("one race fails:\n%s", report.Text())
	}
	report := reportOf(0, slices.Repeat([]Result{slower}, 5)...)
	if !report.Failed() || !strings.Contains(report.Text(), "275 s in all, and 50 s with the baseline") {
		t.Errorf("five slower sequences pass:\n%s", report.Text())
	}
}

func TestRunsAreCountedByWhatWasChecked(t *testing.T) {
	waived := build(excused)(0)
	waived.Unchecked = []string{"liveness waived"}
	results := []Result{build(unharmed)(0), build(excused)(0), waived, build(nil)(0)}
	if got, want := reportOf(0, results...).Runs, (tally.Counts{Checked: 1, Excused: 1, Waived: 1, EndedEarly: 1}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if reportOf(25, results...).Failed() || !reportOf(26, results...).Failed() {
		t.Error("the limit is not the share of the fully checked runs")
	}
}

func TestOnlyARequiredStopNeedsNoExcuse(t *testing.T) {
	required, allowed := measure.Stall{Reason: "too few replicas", Required: true}, excused.Stalls[0]
	got := reportOf(0, withStalls(Sequence(1), required), withStalls(Sequence(1), required, allowed)).Runs
	if want := (tally.Counts{Checked: 1, Excused: 1}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestElectionAfterALostLastCopyIsNoFurtherHarm(t *testing.T) {
	elected := &measure.Outcome{OperatorSteps: []cluster.OperatorStep{{Justification: string(exempt.LastCopyLost)}}}
	if r := Pair(0, build(elected), build(unharmed)); r.Failed() {
		t.Errorf("the election is a regression: %s", r.Regression)
	}
}

func TestKnownIssueExcusesOnlyItsOwnVerdict(t *testing.T) {
	stuck, worse := knownissue.Verdict{Kind: knownissue.Fails, Name: clientsResume}, knownissue.Verdict{Kind: knownissue.Worse}
	for name, c := range map[string]struct {
		result  Result
		verdict knownissue.Verdict
		seenIn  string
		fails   bool
	}{
		"the listed failure":  {build(stalled)(0), stuck, "sequence/1", false},
		"another sequence":    {build(stalled)(0), stuck, "sequence/2", true},
		"another check":       {build(stalled)(0), knownissue.Verdict{Kind: knownissue.Fails, Name: fitsSituation}, "sequence/1", true},
		"no failure":          {build(unharmed)(0), stuck, "sequence/1", true},
		"an early end":        {build(nil)(0), stuck, "sequence/1", true},
		"the listed trade":    {Pair(0, build(excused), build(unharmed)), worse, "sequence/1", false},
		"a trade that failed": {Pair(0, build(stalled), build(unharmed)), worse, "sequence/1", true},
		"a trade that ended":  {Pair(0, build(unharmed), build(unharmed)), worse, "sequence/1", true},
	} {
		c.result.CompareWithIssues(knownissue.Set{{File: "a.yaml", Verdict: c.verdict, SeenIn: []string{c.seenIn}}}, true)
		if c.result.Failed() != c.fails {
			t.Errorf("%s: got %+v", name, c.result)
		}
	}
}
