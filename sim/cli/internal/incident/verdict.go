package incident

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/measure"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

// The checks of the verdict. Unlike those of a run, they cannot be skipped.
const (
	clientsResume    = "clients resume"
	stopsAreReported = "stopped partitions are reported"
	fitsSituation    = "recovery fits the situation"
)

// checkRecovery fails a sequence or power cut in which a partition has broken the rule of its situations, a client should have
// resumed, or monitoring hides a stopped partition.
func (r *Result) checkRecovery() {
	for _, s := range slices.Backward(r.Outcome.Stalls) {
		if s.Reason == "" {
			r.Fail(sim.Stuck, clientsResume, fmt.Sprintf("%s is stopped %v after the last event", s.Subject, measure.ResumeWithin))
		} else if s.HiddenFrom != "" {
			r.Fail(sim.Violation, stopsAreReported, fmt.Sprintf("%s is hidden from %s", s.Subject, s.HiddenFrom))
		}
	}
	for _, j := range slices.Backward(r.Outcome.Judgements) {
		if text := j.Violation(); text != "" {
			r.Fail(sim.Violation, fitsSituation, fmt.Sprintf("%s %s (%s)", j.Name(), text, j.Describe()))
		}
	}
}

// cellOutcome is what became of one topic in one power cut: the greatest outcome among its partitions.
type cellOutcome int

const (
	cellResumed cellOutcome = iota
	cellWaited
	cellLost
	cellReported
	cellUnchecked
	cellBadStop
	cellBadOperator
	cellBadLoss
	cellBadRun
	cellOutcomes
)

var cellHeadings = [cellOutcomes]string{"resumed", "waited", "lost", "reported", "unchecked", "STOPPED", "OPERATOR", "LOST", "FAILED"}

const cellLegend = "Each figure counts power cuts by the worst partition of a topic. As its situation allows, that partition resumed, waited for a node, lost\n" +
	"committed records, or reported a need for an operator. An unchecked run ended early, and has not passed. The columns in capitals are failures:\n" +
	"a forbidden stop, need for an operator, or loss (which includes an unreported one), and a run that broke another check or did not finish."

func (r Result) cellOutcome(topic string) (worst cellOutcome) {
	switch {
	case r.Verdict != sim.OK && !slices.Contains([]string{clientsResume, stopsAreReported, fitsSituation}, r.Check):
		return cellBadRun
	case r.Outcome == nil:
		return cellUnchecked
	}
	for _, j := range r.Outcome.Judgements {
		if j.Topic != topic {
			continue
		}
		isBadStall := func(s measure.Stall) bool { return s.Subject == j.Name() && (s.Reason == "" || s.HiddenFrom != "") }
		switch {
		case j.Violation() == measure.NeedsOperator:
			worst = max(worst, cellBadOperator)
		case j.Violation() != "":
			worst = max(worst, cellBadLoss)
		case slices.ContainsFunc(r.Outcome.Stalls, isBadStall):
			worst = max(worst, cellBadStop)
		case j.Reported || j.Repaired || j.Stopped && !j.Rule().MayWait:
			worst = max(worst, cellReported)
		case j.Lost:
			worst = max(worst, cellLost)
		case j.Stopped:
			worst = max(worst, cellWaited)
		}
	}
	return worst
}

// outcomesByMode has a table for the power cuts that leave all disks intact, and one for the others.
func (rep *Report) outcomesByMode() (tables []timeline.Table) {
	for _, isDamaged := range []bool{false, true} {
		results := slices.DeleteFunc(slices.Clone(rep.Incidents), func(r Result) bool {
			return slices.ContainsFunc(r.incident.cut.fates, fate.isDamaged) != isDamaged
		})
		disks := map[bool]string{false: "intact disks", true: "one damaged disk"}[isDamaged]
		t := timeline.Table{Title: fmt.Sprintf("Power cuts with %s: %d", disks, len(results)), Heading: append([]string{"topic"}, cellHeadings[:]...)}
		for _, m := range modes() {
			var counts [cellOutcomes]int
			for _, r := range results {
				counts[r.cellOutcome(m.name())]++
			}
			t.Rows = append(t.Rows, append([]string{m.name()}, strings.Fields(strings.Trim(fmt.Sprint(counts), "[]"))...))
		}
		if len(results) > 0 {
			tables = append(tables, t)
		}
	}
	return tables
}
