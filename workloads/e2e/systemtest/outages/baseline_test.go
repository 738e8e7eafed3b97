//go:build outages && linux

package outages

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

var (
	baselineBinary = flag.String("baseline", "", "absolute path of a pawl binary that each row also runs, and must not be worse than")
	attempts       = flag.Int("attempts", 4, "runs of a row, in all of which a cost must exceed the baseline's for the row to fail")
)

// costsPrefix marks the line of a sandbox's output that has its costs.
const costsPrefix = "costs: "

// A cost is a measurement of which less is better.
type cost struct {
	Value float64
	Limit float64 // the most that another run may measure without looking worse
}

// costs are the measurements of one run, by name.
type costs map[string]cost

// add records a value that varies between runs by up to a quarter, and noise.
func (c costs) add(name string, value, noise float64) { c[name] = cost{value, 1.25*value + noise} }

// report passes the costs on, from within a row.
func (c costs) report(t *testing.T) {
	text, err := json.Marshal(c)
	must(t, err)
	fmt.Printf("%s%s\n", costsPrefix, text)
}

// regressions calls runBoth up to attempts times, and describes the costs that looked worse each time. A cost that the
// baseline lacks counts as worse, since it has not been compared.
func regressions(attempts int, runBoth func() (candidate, baseline costs)) (found []string) {
	worse := map[string][]string{}
	for attempt := range attempts {
		candidate, baseline := runBoth()
		for name, c := range candidate {
			if base, ok := baseline[name]; !ok {
				worse[name] = append(worse[name], fmt.Sprintf("%.1f against no result", c.Value))
			} else if c.Value > base.Limit {
				worse[name] = append(worse[name], fmt.Sprintf("%.1f against %.1f", c.Value, base.Value))
			}
		}
		maps.DeleteFunc(worse, func(_ string, runs []string) bool { return len(runs) <= attempt })
		if len(worse) == 0 {
			break
		}
	}
	for _, name := range slices.Sorted(maps.Keys(worse)) {
		found = append(found, name+": "+strings.Join(worse[name], ", "))
	}
	return found
}

// comparedRow is row, but also runs pawl's rows with the baseline, if there is one. A failure of the baseline is only shown.
func (tb *table) comparedRow(name string, s system, body func(*testing.T)) {
	name += "," + string(s)
	if *baselineBinary == "" || s == kafka {
		tb.row(name, body)
		return
	}
	if *attempts < 1 {
		tb.t.Fatal("-attempts must be at least 1")
	}
	tb.addRow(name, body, func(t *testing.T, lines *strings.Builder) {
		found := regressions(*attempts, func() (costs, costs) {
			done := make(chan rowResult)
			go func() { done <- tb.runRow(t, "-pawl="+*baselineBinary, "-logs=") }()
			candidate, baseline := tb.runRow(t), <-done
			lines.WriteString(candidate.lines)
			for line := range strings.Lines(baseline.lines) {
				lines.WriteString("| baseline:" + strings.TrimPrefix(line, "|"))
			}
			must(t, candidate.err)
			return candidate.costs, baseline.costs
		})
		for _, text := range found {
			fmt.Fprintf(lines, "| %s | WORSE: %s |\n", name, text)
			t.Errorf("worse than the baseline in every run: %s", text)
		}
	})
}

func TestComparison(t *testing.T) {
	measured := func(a, b float64) costs {
		c := costs{}
		c.add("a", a, 1)
		c.add("b", b, 1)
		return c
	}
	for _, test := range []struct {
		name     string
		baseline costs
		runs     []costs
		want     string
	}{
		{"within the noise", measured(4, 4), []costs{measured(6, 0)}, ""},
		{"worse once", measured(4, 4), []costs{measured(9, 4), measured(4, 4)}, ""},
		{"another cost each time", measured(4, 4), []costs{measured(9, 4), measured(4, 9)}, ""},
		{"stays worse", measured(4, 4), []costs{measured(9, 9), measured(7, 4)}, "a: 9.0 against 4.0, 7.0 against 4.0"},
		{"no baseline", nil, []costs{{"a": {}}, {"a": {}}}, "a: 0.0 against no result, 0.0 against no result"},
	} {
		runs := 0
		found := regressions(2, func() (costs, costs) {
			runs++
			return test.runs[runs-1], test.baseline
		})
		if got := strings.Join(found, "; "); got != test.want {
			t.Errorf("%s: found %q, want %q", test.name, got, test.want)
		}
		if runs != len(test.runs) {
			t.Errorf("%s: %d runs, want %d", test.name, runs, len(test.runs))
		}
	}
}
