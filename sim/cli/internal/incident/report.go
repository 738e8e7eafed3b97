package incident

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/film"
	"github.com/pawlbroker/pawl/sim/internal/measure"
	pages "github.com/pawlbroker/pawl/sim/report"
)

const legend = "The first four figures are the seconds for which the worst partition or application was stopped; stuck means that it did not resume.\n" +
	"The applications use only the best-replicated topics, so the consumers of a stuck partition may fare worse.\n" +
	"The other figures count stuck partitions, lost records, new leaders, new controllers and repairs by an operator."

// Report is the output of pawlsim incidents. The JSON names are a stable interface.
type Report struct {
	// Command repeats an incident if its name is appended.
	Command   string    `json:"command"`
	Baseline  string    `json:"baseline,omitempty"` // the other build
	Reduction string    `json:"reduction,omitempty"`
	Findings  []Finding `json:"findings,omitempty"`
	Incidents []Result  `json:"incidents"`
}

// NewReport summarizes one or more results.
func NewReport(command string, results []Result) *Report {
	return &Report{Command: command, Reduction: results[0].incident.layout.Reduction, Findings: findings(results), Incidents: results}
}

func (rep *Report) count(matches func(Result) bool) (n int) {
	for _, r := range rep.Incidents {
		if matches(r) {
			n++
		}
	}
	return n
}

// summary returns the sentences that follow the alerts.
func (rep *Report) summary() []string {
	unknown, failed := rep.count(func(r Result) bool { return r.Verdict == Unknown }), rep.count(Result.Failed)
	lines := []string{fmt.Sprintf("Incidents: %d within pawl's guarantees, %d failed, %d unknown.", len(rep.Incidents)-failed, failed-unknown, unknown)}
	if n := rep.count(Result.examinesTopics); n > 0 && failed == 0 && len(rep.Findings) == 0 {
		lines = append(lines, fmt.Sprintf("No topic stayed stopped or lost records in the %d of them in which one node or one zone fails.", n))
	}
	if n := rep.count(func(r Result) bool { return r.Paired }); rep.Baseline != "" {
		lines = append(lines, fmt.Sprintf("The baseline could run %d of them.", n))
	}
	if rep.Reduction != "" {
		lines = append(lines, rep.Reduction)
	}
	return lines
}

// alerts returns the tables that call for action.
func (rep *Report) alerts() []film.Table {
	const maxTopics = 5
	topics := film.Table{Title: "Topics that one node or one zone stops or damages", Heading: []string{"topics", "effect", "if one of these fails", "because", "example"}}
	for _, f := range rep.Findings {
		names := strings.Join(f.Topics[:min(len(f.Topics), maxTopics)], ", ")
		if more := len(f.Topics) - maxTopics; more > 0 {
			names += fmt.Sprintf(" and %d more (see --json)", more)
		}
		topics.Rows = append(topics.Rows, []string{names, f.Effect, strings.Join(f.Victims, ", "), f.Cause, f.Example})
	}
	failures := film.Table{Title: "Failed and unknown incidents", Heading: []string{"incident", "seed", "result", "reason"}}
	for _, r := range rep.Incidents {
		if r.Failed() {
			failures.Rows = append(failures.Rows, []string{r.Name, fmt.Sprint(r.Seed), r.failure(), cmp.Or(r.Problem, r.Regression)})
		}
	}
	return slices.DeleteFunc([]film.Table{topics, failures}, func(t film.Table) bool { return len(t.Rows) == 0 })
}

func (r Result) failure() string {
	switch r.Verdict {
	case sim.OK:
		return "worse"
	case Unknown:
		return Unknown
	}
	return "failed"
}

func (rep *Report) figures() film.Table {
	t := film.Table{Title: "Figures", Heading: headings()}
	for _, r := range rep.Incidents {
		t.Rows = append(t.Rows, r.Figures.row(r.Name))
	}
	return t
}

// Text returns the report for a terminal.
func (rep *Report) Text() string {
	if rep.Incidents[0].incident.generated {
		return rep.sequencesText()
	}
	parts := slices.Concat([]string{pages.FormatTables(rep.alerts())}, rep.summary(), []string{pages.FormatTables([]film.Table{rep.figures()}), legend})
	return strings.TrimSpace(strings.Join(parts, "\n")) + "\n"
}

// sequencesText counts what the verdicts leave out, instead of listing the figures.
func (rep *Report) sequencesText() string {
	names, shrunk := map[string][]string{}, ""
	for _, r := range rep.Incidents {
		add := func(note string) { names[note] = slices.Compact(append(names[note], r.Name)) }
		for _, reason := range r.Unchecked {
			add("not fully checked: " + reason)
		}
		for _, s := range cmp.Or(r.Outcome, &measure.Outcome{}).Stalls {
			add("a client stayed stopped: " + s.Explain())
		}
		shrunk += r.Shrunk
	}
	notes := film.Table{Title: "Exceptions", Heading: []string{"sequences", "example", "exception"}}
	for _, note := range slices.Sorted(maps.Keys(names)) {
		notes.Rows = append(notes.Rows, []string{fmt.Sprint(len(names[note])), names[note][0], note})
	}
	tables := rep.alerts()
	if len(notes.Rows) > 0 {
		tables = append(tables, notes)
	}
	parts := []string{pages.FormatTables(tables)}
	if shrunk != "" {
		parts = append(parts, "The first failure shrinks to this scenario:\n", shrunk)
	}
	return strings.TrimSpace(strings.Join(append(parts, rep.summary()...), "\n")) + "\n"
}

//go:embed page.html
var pageSource string

// matrixRow has a cell for each fault. Those of incidents that did not run are zero.
type matrixRow struct {
	Label string
	Cells []cell
}

type cell struct {
	Name, Text, Class string
	Lost              float64
}

func (r Result) cell() cell {
	if r.Failed() {
		return cell{Name: r.Name, Text: r.failure(), Class: "failed"}
	}
	const longSeconds = 10
	worst := slices.Max(r.Figures[:transact+1])
	c := cell{Name: r.Name, Text: formatFigure(worst), Class: "short", Lost: r.Figures[lost]}
	if worst == endless {
		c.Class = "stuck"
	} else if worst > longSeconds || c.Lost > 0 {
		c.Class = "long"
	}
	return c
}

// WriteHTML writes the report as a self-contained page.
func (rep *Report) WriteHTML(w io.Writer) error {
	var single, other []matrixRow
	for _, r := range rep.Incidents {
		in, rows := r.incident, &other
		if in.single() {
			rows = &single
		}
		label := join(in.layout.name, in.circumstances())
		i := slices.IndexFunc(*rows, func(row matrixRow) bool { return row.Label == label })
		if i < 0 {
			i, *rows = len(*rows), append(*rows, matrixRow{label, make([]cell, len(faults))})
		}
		(*rows)[i].Cells[slices.Index(faults, in.fault)] = r.cell()
	}
	return template.Must(template.New("page").Parse(pageSource)).Execute(w, map[string]any{
		"Command": rep.Command, "Summary": rep.summary(), "Alerts": rep.alerts(), "Faults": faults, "Matrix": append(single, other...),
		"Figures": rep.figures(), "Legend": legend,
	})
}
