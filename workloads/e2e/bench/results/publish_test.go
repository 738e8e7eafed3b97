package results

import (
	"fmt"
	"strings"
	"testing"
)

// addRounds adds a row in which pawl takes factor times the CPU time of the others. Its first rounds are disturbed.
func (s *Set) addRounds(row string, rate, factor float64, disturbed int) *Set {
	s.addRow(Row{Name: row, Modes: []Mode{Defaults}})
	for system, cpu := range map[System]float64{Pawl: 60 * factor, Baseline: 60, Kafka: 60, Null: 30} {
		key := seriesKey{row, Defaults.Contender(system)}
		for round := range MinCleanRounds {
			sample := Sample{MBPerSecond: rate, CPUSecondsPerGB: cpu, MachineCPUSecondsPerGB: cpu, PeakMiB: 300 + 3*rate}
			s.series[key] = append(s.series[key], Cell{Round: round, Sample: sample, Disturbed: system == Pawl && round < disturbed})
		}
	}
	return s
}

func newSet() *Set { return &Set{Runs: []Run{{}}, series: map[seriesKey][]Cell{}} }

func TestOnlyCleanRoundsArePublished(t *testing.T) {
	if page, err := newSet().addRounds("noisy", 1, 2, 1).Page(); err == nil {
		t.Errorf("four clean rounds gave a page:\n%s", page)
	}
	page, err := newSet().addRounds("noisy", 1, 3, 1).addRounds("clean", 1, 2, 0).Page()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"no figures: noisy, defaults (4)": true, "| noisy | defaults": false, "2.00 ±0% loses": true, "no clear difference": true, "baseline": false,
		"| pawl / null |": true, "| 4.00 ±0% |": true,
	} {
		if strings.Contains(page, text) != want {
			t.Errorf("the page has %q: %t\n%s", text, !want, page)
		}
	}
}

func TestSizing(t *testing.T) {
	got, err := newSet().addRounds(ProductionRow, 20, 1, 0).Sizing()
	want := SizingHeader + "| 20 | 0.40 | 120 |\n"
	if got != want {
		t.Errorf("got %v:\n%s\nwant:\n%s", err, got, want)
	}
}

func TestCheckCPU(t *testing.T) {
	for want, s := range map[string]*Set{
		"<nil>":          newSet().addRounds("r", 1, 1.02, 0),
		"1.10 ±0% times": newSet().addRounds("r", 1, 1.1, 0),
		"4 clean rounds": newSet().addRounds("r", 1, 1, 1),
		"no rows":        newSet(),
	} {
		if got := fmt.Sprint(s.CheckCPU()); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyLongRoundsMayBeFew(t *testing.T) {
	for seconds, want := range map[float64]bool{599: false, 600: true} {
		s := newSet().addRounds("other", 5, 1, 0).addRounds(ProductionRow, 20, 1, 2)
		s.Rows[1].RoundSeconds = seconds
		if _, err := s.Sizing(); (err == nil) != want {
			t.Errorf("sizing from three rounds of %v s: %v", seconds, err)
		}
		if withheld, _ := s.Publishable(); (withheld == nil) != want {
			t.Errorf("with three rounds of %v s, %v is withheld", seconds, withheld)
		}
	}
}

func TestSummarizeOutages(t *testing.T) {
	const start = "Text\n\n| fault | system | a producer / admin | b producer / admin | notes |\n|---|\n| f | isr | 9.0 / 2.0 | 10.0 / 1.0 |  |\n"
	got, err := SummarizeOutages(start + "| f | kafka | 3.0 / >70 | 1.0 / 8.0 | hung |\n")
	if want := "| f | 10.0 | 3.0 | 10.0 (b producer) | >70 (a admin) |\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %v:\n%s\nwant the row %s", err, got, want)
	}
	for _, bad := range []string{"", "| f | FAILED |", "| g | kafka | 1 / 1 | 1 / 1 |  |", "| f | kafka | 1 | 1 / 1 |  |"} {
		if _, err := SummarizeOutages(start + bad); err == nil {
			t.Errorf("the row %q was accepted", bad)
		}
	}
}
