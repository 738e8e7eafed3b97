package results

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ProductionRow is the row from which the manual's sizing table is derived.
const ProductionRow = "production"

// roundsNeeded returns how many clean rounds a row needs to be published.
func (s *Set) roundsNeeded(row string) int {
	if slices.ContainsFunc(s.Rows, func(r Row) bool { return r.Name == row && r.RoundSeconds >= longRound.Seconds() }) {
		return minLongRounds
	}
	return MinCleanRounds
}

// Publishable removes the modes of each row in which pawl and Kafka share too few clean rounds. It returns their
// names, and an error if nothing is left, or if the files are from different builds or machines.
func (s *Set) Publishable() (withheld []string, err error) {
	for _, run := range s.Runs {
		if first := s.Runs[0]; run.Build != first.Build || run.Machine != first.Machine {
			return nil, fmt.Errorf("one run measured %q on %s, and another %q on %s", first.Build, first.Machine, run.Build, run.Machine)
		}
	}
	for i, row := range s.Rows {
		s.Rows[i].Modes = nil
		for _, mode := range row.modes() {
			if rounds := s.Ratio(row.Name, mode, Kafka, CPUSecondsPerGB).Rounds; rounds < s.roundsNeeded(row.Name) {
				withheld = append(withheld, fmt.Sprintf("%s, %s (%d)", row.Name, mode, rounds))
			} else {
				s.Rows[i].Modes = append(s.Rows[i].Modes, mode)
			}
		}
	}
	if len(s.Runs) == 0 || !slices.ContainsFunc(s.Rows, func(r Row) bool { return len(r.Modes) > 0 }) {
		return nil, fmt.Errorf("no comparison with Kafka has enough clean rounds: %s", strings.Join(withheld, "; "))
	}
	return withheld, nil
}

// Page returns the manual's page of results. It calls Publishable.
func (s *Set) Page() (string, error) {
	withheld, err := s.Publishable()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("# Results\n\nThis page is [generated from result files](performance.md#updating-the-results).\n\n")
	fmt.Fprintf(&b, "## Benchmarks\n\nThese compare `%s` with Apache Kafka,\non %s. The clients ran on that machine too.\n", s.Runs[0].Build, s.Runs[0].Machine)
	b.WriteString("[Performance](performance.md) has the method.\n\n" +
		"In the mode `defaults`, pawl syncs each write and Kafka does not. Figures are medians, and ratios have 95% confidence intervals.\n\n")
	if len(withheld) > 0 {
		fmt.Fprintf(&b, "These have too few clean rounds, and therefore no figures: %s.\n\n", strings.Join(withheld, "; "))
	}
	compare := func(title string, isThroughput bool, metrics func(Row) []Metric) {
		t := s.comparisonTable(title, isThroughput, metrics)
		t.keepColumns("row", "mode", "figure", "pawl", "Kafka", "null", "pawl / Kafka", "pawl / null")
		b.WriteString(t.String())
	}
	compare("At fixed rates", false, func(r Row) []Metric {
		if r.Throughput != "" {
			return nil
		}
		return []Metric{CPUSecondsPerGB, MachineCPUSecondsPerGB, PeakMiB, WrittenPerByte, NetworkPerByte, P50, P99}
	})
	b.WriteString(s.growthTable(Pawl).String())
	compare("Throughput", true, func(r Row) []Metric { return []Metric{r.Throughput} })
	b.WriteString("![Pawl's throughput divided by Kafka's, in each row and mode](../images/throughput.svg)\n\n")
	return strings.TrimSpace(b.String()+s.rowTable().String()) + "\n", nil
}

// SizingHeader begins the table of Sizing.
const SizingHeader = "| MB/s produced | cores of each node | MiB of each node |\n|--:|--:|--:|\n"

// Sizing returns a table of what a node needs in ProductionRow.
func (s *Set) Sizing() (string, error) {
	const nodes = 3
	figure := func(m Metric) Figure { return s.Figure(ProductionRow, Defaults.Contender(Pawl), m) }
	cpu, rate := figure(MachineCPUSecondsPerGB), figure(MBPerSecond).Median
	if needed := s.roundsNeeded(ProductionRow); cpu.Rounds < needed {
		return "", fmt.Errorf("the row %s has %d clean rounds, and needs %d", ProductionRow, cpu.Rounds, needed)
	}
	return SizingHeader + fmt.Sprintf("| %.0f | %.2f | %.0f |\n", rate, cpu.Median*rate/1000/nodes, figure(PeakMiB).Median/nodes), nil
}

// maxCPUGrowth is the ratio to the baseline's CPU time that CheckCPU tolerates.
const maxCPUGrowth = 1.05

// CheckCPU returns an error unless each row was compared with the baseline, and none clearly takes more CPU time.
func (s *Set) CheckCPU() (err error) {
	if len(s.Rows) == 0 {
		return errors.New("the files have no rows")
	}
	for _, row := range s.Rows {
		ratio := s.Ratio(row.Name, Defaults, Baseline, CPUSecondsPerGB)
		low, _ := ratio.Interval()
		switch {
		case ratio.Rounds < MinCleanRounds:
			err = errors.Join(err, fmt.Errorf("%s has %d clean rounds beside the baseline, and needs %d", row.Name, ratio.Rounds, MinCleanRounds))
		case low > maxCPUGrowth:
			err = errors.Join(err, fmt.Errorf("%s takes %v times the baseline's CPU time", row.Name, ratio))
		}
	}
	return err
}
