package report

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/internal/statetable"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

func TestHarmAndMarkedStep(t *testing.T) {
	replicated := timeline.Replica{Node: 1, Partition: 1, At: 55e5, LogEnd: 1}
	for _, c := range []struct {
		name, harm, marked string
		edit               func(*timeline.Timeline)
	}{
		{"election", "record was lost", "elects n2", func(*timeline.Timeline) {}},
		{"truncation", "record was lost", "n2 truncates offset 0", func(f *timeline.Timeline) {
			f.Replicas = slices.Insert(f.Replicas, 3, replicated)
		}},
		{"the new leader has the record", "outdated end", "responds to Fetch", func(f *timeline.Timeline) {
			f.Replicas[4].LogEnd = 1
			f.Verdict.Check, f.Verdict.Offsets = "no stale reads", []int64{0}
		}},
		{"never committed", "two different records", "responds to Fetch", func(f *timeline.Timeline) {
			f.Replicas[3].HighWatermark = 0
			f.Verdict.Check, f.Verdict.Offsets = "one batch per offset", []int64{0}
		}},
		{"anomaly", "stored twice", "responds to Fetch", func(f *timeline.Timeline) {
			f.Verdict.Check, f.Verdict.Text = "linearizable", "duplicate log-0: at 0 and 1"
		}},
		{"liveness", "progress stopped: n2 did not shut down", "", func(f *timeline.Timeline) {
			f.Verdict.Check, f.Verdict.Text, f.Verdict.At = checks.Liveness, "n2 did not shut down", 20e6
		}},
		{"kind of promise", "storage could fill up", "begins to lead", func(f *timeline.Timeline) {
			f.Verdict.Check, f.Verdict.At, f.Run.DesignCheck = "deletion frees disk space", 10e6, false
		}},
		{"unrelated check", "design rule “epochs ascend”", "", func(f *timeline.Timeline) {
			f.Verdict.Check, f.Verdict.At = "epochs ascend", 20e6
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := lostWrite()
			c.edit(f)
			o := newOverview(f)
			if !strings.Contains(o.Headline, c.harm) {
				t.Errorf("headline %q, want %q", o.Headline, c.harm)
			}
			for _, row := range o.states.Rows {
				want := c.marked != "" && strings.Contains(row.Step, c.marked)
				if got := row.Kind == statetable.Cause; got != want {
					t.Errorf("%q: marked is %t", row.Step, got)
				}
			}
			if got := strings.Contains(o.States, `class="cause"`); got != (c.marked != "") {
				t.Errorf("the page has a marked step: %t", got)
			}
		})
	}
}

func TestHarmsNameChecksOrAnomalies(t *testing.T) {
	anomalies, err := os.ReadFile("../../../linearizability/anomaly/finding.go")
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Clone(lossChecks)
	for line := range strings.Lines(readEmbedded("harms.txt")) {
		if name, _, ok := strings.Cut(line, " = "); ok && line[0] != '#' {
			names = append(names, name)
		} else if list, _, ok := strings.Cut(line, " ~ "); ok && line[0] != '#' && !strings.HasPrefix(list, "promise ") {
			names = append(names, strings.Split(list, " | ")...)
		}
	}
	for _, name := range names {
		isCheck := slices.ContainsFunc(checks.All(), func(c checks.Check) bool { return c.Name == name })
		if !isCheck && !strings.Contains(string(anomalies), "Kind = "+strconv.Quote(name)) {
			t.Errorf("unknown name %q", name)
		}
	}
}

func TestEveryPromiseHasAHarm(t *testing.T) {
	for _, c := range checks.All() {
		if c.Kind == checks.Promise && c.Name != "stable-leader" && harmOfKind(c.Name) == "" { // that is the browser test's extension
			t.Errorf("harms.txt has no line for %q, or for its section %q", c.Name, checks.SectionOf(c.Name))
		}
	}
}
