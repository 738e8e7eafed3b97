package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
)

// mutantOutcome is what is known of a mutant. Of the outcomes of several runs, the greatest counts.
type mutantOutcome int

const (
	notTried   mutantOutcome = iota
	invalid                  // it does not compile
	unreached                // no run or test would execute it differently
	survived                 // every run and test with it has passed
	unfinished               // a run or test with it exceeded its limit on time, memory or stack
	killedByTest
	killedByAssertion // or by a panic
	killedByPowerCut
	killedBySeed
	mutantOutcomes // the number of outcomes
)

// mutantCounts counts mutants by outcome.
type mutantCounts [mutantOutcomes]int

func (c *mutantCounts) killed() int {
	return c[killedBySeed] + c[killedByPowerCut] + c[killedByAssertion] + c[killedByTest]
}

// score returns the percentage of killed mutants among those that were killed, survived or were not reached. ok is false if there are none.
func (c *mutantCounts) score() (percent int, ok bool) {
	decided := c.killed() + c[survived] + c[unreached]
	return 100 * c.killed() / max(1, decided), decided > 0
}

// printMutants lists the mutants that were tried and not killed, and then each package's counts. It returns the total.
func printMutants(w io.Writer, mutants []*mutantState) (total mutantCounts) {
	byPackage := map[string]*mutantCounts{}
	for _, m := range mutants {
		if byPackage[m.Package()] == nil {
			byPackage[m.Package()] = &mutantCounts{}
		}
		byPackage[m.Package()][m.outcome]++
		total[m.outcome]++
		if text := m.whyNotKilled(); text != "" {
			fmt.Fprintf(w, "%s:%d: %s: %s; %s\n", m.File, m.Lines.From, m.Func, m.Change, text)
		}
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "package\tseed\tpower cut\tassertion\ttest\tsurvived\tunreached\tunfinished\tinvalid\tnot tried\tscore")
	for _, name := range slices.Sorted(maps.Keys(byPackage)) {
		byPackage[name].printRow(table, name)
	}
	total.printRow(table, "all")
	_ = table.Flush() // as with the lines above, a closed output is no failure of the run
	return total
}

func (c *mutantCounts) printRow(w io.Writer, name string) {
	fmt.Fprint(w, name)
	for _, outcome := range []mutantOutcome{
		killedBySeed, killedByPowerCut, killedByAssertion, killedByTest, survived, unreached, unfinished, invalid, notTried,
	} {
		fmt.Fprintf(w, "\t%d", c[outcome])
	}
	if percent, ok := c.score(); ok {
		fmt.Fprintf(w, "\t%d%%\n", percent)
	} else {
		fmt.Fprintln(w, "\tnone")
	}
}

// whyNotKilled describes the outcome of a mutant, or returns "" if it was killed or not tried.
func (m *mutantState) whyNotKilled() string {
	switch m.outcome {
	case survived:
		return fmt.Sprintf("survived (seeds: %d, power cuts: %d, tests: %d)", len(m.tried[seedStage]), len(m.tried[powerCutStage]), m.tests)
	case unreached:
		return "not reached"
	case unfinished:
		return "a run did not finish"
	case invalid:
		return "does not compile"
	}
	return ""
}
