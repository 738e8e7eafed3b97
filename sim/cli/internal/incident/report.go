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

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli/internal/tally"
	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/internal/measure"
	pages "github.com/pawlbroker/pawl/sim/internal/report"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

const model = "The times are simulated, with pawl's code and with clients that retry after a second by default. " +
	"Real clients add their own timeouts, often 30 s or more for a silent host."

const legend = "The first four figures are the seconds for which the worst partition or application was stopped; stuck means that it did not resume.\n" +
	"The time of the others is then that of the worst client which is not stuck.\n" +
	"A time of 0 is below the threshold of an outage, - means that there was no such client, and ? that the run was not measured.\n" +
	"A time in parentheses is not that of your cluster: the file lacks the internal topic, so the run assumed one.\n" +
	"The applications use only the best-replicated topics, so the consumers of a stuck partition may fare worse.\n" +
	"The other figures count stuck partitions, lost records, new leaders, new controllers and repairs by an operator."

// Report is the output of pawlsim incidents. The JSON names are a stable interface.
type Report struct {
	// Command repeats an incident if its name is appended.
	Command   string    `json:"command"`
	Baseline  string    `json:"baseline,omitempty"` // the other build
	Reduction string    `json:"reduction,omitempty"`
	Findings  []Finding `json:"findings,omitempty"`
	// LinkFindings has the harms of broken links, and Findings those of nodes and zones.
	LinkFindings []Finding `json:"link_findings,omitempty"`
	// Unexamined lists the internal topics that a user's layout lacks.
	Unexamined []string `json:"unexamined,omitempty"`
	Incidents  []Result `json:"incidents"`
	// ChecksOff has the checks that the runs did not apply.
	ChecksOff checks.Selection `json:"checks_off,omitzero"`
	Runs      tally.Counts     `json:"runs,omitzero"`
	// Problems has the failures that only the incidents together show.
	Problems []string `json:"problems,omitempty"`

	layout             *Layout
	countedVictims     int
	counted, simulated []Finding // the parts of Findings
}

// NewReport counts what one or more incidents stop. It simulates nothing.
func NewReport(command string, incidents []Incident) *Report {
	rep := &Report{Command: command, Incidents: []Result{}, layout: incidents[0].layout}
	set, seen := findingSet{}, map[string]bool{}
	for _, in := range incidents {
		if in.IsCounted() && !seen[in.victims.name] {
			seen[in.victims.name] = true
			if in.fault == scenariofile.Stop { // the example must show every counted stop
				in.fault = scenariofile.Kill
			}
			set.add(in, in.countStops())
		}
	}
	rep.counted, rep.countedVictims = set.merge(), len(seen)
	rep.Findings = rep.counted
	for _, name := range scenariofile.InternalTopics() {
		if _, ok := rep.layout.scenario.InternalTopic(name); !ok && rep.layout.isUsers() {
			rep.Unexamined = append(rep.Unexamined, name)
		}
	}
	return rep
}

// SetResults adds the results of the incidents' runs. It needs ChecksOff.
func (rep *Report) SetResults(results []Result) {
	set, links := findingSet{}, findingSet{}
	for _, r := range results {
		rep.Runs.Add(r.class(!rep.ChecksOff.IsZero()))
		if r.incident.examinesTopics() {
			set.add(r.incident, r.harms)
		} else if r.incident.examinesLinks() {
			links.add(r.incident, r.harms)
		}
	}
	rep.LinkFindings = links.merge()
	rep.Incidents, rep.Reduction, rep.simulated = results, rep.layout.Reduction, set.merge()
	rep.Findings = slices.SortedStableFunc(slices.Values(slices.Concat(rep.counted, rep.simulated)), compareFindings)
}

// CheckTotals sets Problems. It follows SetResults.
func (rep *Report) CheckTotals(minCheckedPercent int) {
	for _, err := range []error{rep.Runs.Require(minCheckedPercent), sumPairs(rep.Incidents).check()} {
		if err != nil {
			rep.Problems = append(rep.Problems, err.Error())
		}
	}
}

// Failed reports whether an incident or a total has failed.
func (rep *Report) Failed() bool {
	return len(rep.Problems) > 0 || slices.ContainsFunc(rep.Incidents, Result.Failed)
}

// scope returns the sentences that say what was counted, and what was not.
func (rep *Report) scope() (lines []string) {
	if rep.countedVictims > 0 {
		lines = append(lines, fmt.Sprintf("Stops were worked out for every partition in the file, with all replicas in sync. Nodes and zones examined: %d.", rep.countedVictims))
		if len(rep.counted) == 0 {
			lines = append(lines, "Without any one of them, enough replicas and voters remain.")
		} else if slices.ContainsFunc(rep.layout.placements, placement.isUnplaced) {
			lines = append(lines, "A topic without a list of replicas counts as stopped if pawl may place it so that it stops.")
		}
	}
	for _, name := range rep.Unexamined {
		lines = append(lines, fmt.Sprintf("%s was not examined, because the file lacks it. It serves %s.", name, dependents[name]))
	}
	if rep.Unexamined != nil {
		lines = append(lines, "A cluster creates each internal topic on first use, and pawl cluster scenario then exports it.")
	}
	return lines
}

func (rep *Report) stopTables() []timeline.Table {
	return findingTables("Topics that one node or one zone stops", rep.counted)
}

// StopsText returns the part of the report for a terminal that needs no simulation. Text returns the rest.
func (rep *Report) StopsText() string {
	text := strings.TrimSpace(pages.FormatTables(rep.stopTables()) + "\n" + strings.Join(rep.scope(), "\n"))
	if text == "" {
		return ""
	}
	return text + "\n\n"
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
	runs, failed := rep.Runs, rep.count(Result.Failed)
	lines := []string{fmt.Sprintf("Incidents: %d within pawl's guarantees, %d failed, %d unknown.", runs.Checked+runs.Excused+runs.Waived, runs.Failed, runs.Unknown)}
	if rep.Incidents[0].incident.generated {
		lines = append(lines, fmt.Sprintf("Runs: %v.", runs))
	} else if runs.EndedEarly > 0 {
		lines = append(lines, fmt.Sprintf("A further %d ended early, and were not checked.", runs.EndedEarly))
	}
	if !rep.ChecksOff.IsZero() {
		lines = append(lines, fmt.Sprintf("Checks that were off: %s.", rep.ChecksOff))
	}
	if n := rep.count(func(r Result) bool { return r.incident.examinesTopics() }); n > 0 && failed == 0 && len(rep.Findings) == 0 {
		lines = append(lines, fmt.Sprintf("No topic in the file stayed stopped or lost records in the %d of them in which one node or one zone fails.", n))
	}
	if n := rep.count(func(r Result) bool { return r.stopsUncompared }); n > 0 {
		lines = append(lines, fmt.Sprintf("In %d of them, the stopped topics were not compared, because the accepted results name none; add them with --tighten.", n))
	}
	if n := rep.count(func(r Result) bool { return r.Paired }); rep.Baseline != "" {
		lines = append(lines, fmt.Sprintf("The baseline could run %d of them.", n))
	}
	if slices.ContainsFunc(rep.layout.placements, func(p placement) bool { return p.config.Acks != -1 || p.config.Unsynced }) {
		lines = append(lines, "Losses depend on timing: a topic without acks=all, or with pawl.flush=os, can lose records even if these runs show none.")
	}
	if pairs := rep.pairs(); pairs != nil {
		lines = append(lines, "One pair of nodes stands for all with the same roles: "+strings.Join(pairs, "; ")+".")
	}
	if rep.Reduction != "" {
		lines = append(lines, rep.Reduction)
	}
	for _, problem := range rep.Problems {
		lines = append(lines, "FAIL: "+problem+".")
	}
	return lines
}

// pairs says which nodes of a user's layout are meant by each name such as voter+broker.
func (rep *Report) pairs() (pairs []string) {
	for _, r := range rep.Incidents {
		if r.Nodes != nil {
			pairs = append(pairs, r.incident.victims.name+" is "+describePair(r.Nodes))
		}
	}
	return sortedSet(pairs)
}

func listTopics(topics []string) string {
	const maxTopics = 5
	names := strings.Join(topics[:min(len(topics), maxTopics)], ", ")
	if more := len(topics) - maxTopics; more > 0 {
		names += fmt.Sprintf(" and %d more (see --json)", more)
	}
	return names
}

// findingTables returns one table, or none without findings.
func findingTables(title string, findings []Finding) []timeline.Table {
	if len(findings) == 0 {
		return nil
	}
	t := timeline.Table{Title: title, Heading: []string{"topics", "effect", "if one of these fails", "because", "example"}}
	for _, f := range findings {
		names := listTopics(f.Topics)
		if f.Dependents != "" {
			names += " (" + f.Dependents + ")"
		}
		t.Rows = append(t.Rows, []string{names, f.Effect, strings.Join(f.Victims, ", "), f.Cause, f.Example})
	}
	return []timeline.Table{t}
}

// alerts returns the tables that call for action after the runs.
func (rep *Report) alerts() []timeline.Table {
	tables := findingTables("Losses and further stops in the simulation", rep.simulated)
	tables = append(tables, findingTables("Losses and stops behind broken links in the simulation", rep.LinkFindings)...)
	failures := timeline.Table{Title: "Failed and unknown incidents", Heading: []string{"incident", "seed", "result", "reason"}}
	for _, r := range rep.Incidents {
		if r.Failed() {
			failures.Rows = append(failures.Rows, []string{r.Name, fmt.Sprint(r.Seed), r.failure(), cmp.Or(r.Problem, r.Regression)})
		}
	}
	return slices.DeleteFunc(append(tables, failures), func(t timeline.Table) bool { return len(t.Rows) == 0 })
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

// coordinatorTopics has the internal topic on which a column depends.
var coordinatorTopics = map[int]string{consume: metadata.ConsumerOffsets, transact: metadata.TransactionState}

func (rep *Report) figures() timeline.Table {
	t := timeline.Table{Title: "Figures", Heading: headings()}
	for _, r := range rep.Incidents {
		row := r.Figures.row(r.Name)
		for i, c := range columns {
			if seconds, ok := r.resumed[i]; ok && r.Figures[i] == endless { // one stuck topic must not hide the times of all others
				row[i+1] += ", others " + formatFigure(seconds)
			}
			if slices.Contains(r.Unmeasured, c.key) {
				row[i+1] = "-"
			} else if r.Figures != nil && slices.Contains(rep.Unexamined, coordinatorTopics[i]) {
				row[i+1] = "(" + row[i+1] + ")"
			}
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// Text returns the report for a terminal.
func (rep *Report) Text() string {
	if rep.Incidents[0].incident.generated {
		return rep.generatedText()
	}
	parts := slices.Concat([]string{pages.FormatTables(rep.alerts())}, rep.summary(), []string{model, pages.FormatTables([]timeline.Table{rep.figures()}), legend})
	return strings.TrimSpace(strings.Join(parts, "\n")) + "\n"
}

// generatedText counts what the verdicts leave out, instead of listing the figures.
func (rep *Report) generatedText() string {
	names, shrunk := map[string][]string{}, ""
	for _, r := range rep.Incidents {
		add := func(note string) { names[note] = slices.Compact(append(names[note], r.Name)) }
		for _, reason := range r.Unchecked {
			add("not fully checked: " + reason)
		}
		for _, s := range cmp.Or(r.Outcome, &measure.Outcome{}).Stalls {
			add("a client stayed stopped: " + s.Explain())
		}
		if r.KnownIssue != "" {
			add("a known issue: " + r.KnownIssue)
		}
		shrunk += r.Shrunk
	}
	notes := timeline.Table{Title: "Exceptions", Heading: []string{"runs", "example", "exception"}}
	for _, note := range slices.Sorted(maps.Keys(names)) {
		notes.Rows = append(notes.Rows, []string{fmt.Sprint(len(names[note])), names[note][0], note})
	}
	tables := rep.alerts()
	if len(notes.Rows) > 0 {
		tables = append(tables, notes)
	}
	if t := sumPairs(rep.Incidents); t.sequences > 0 {
		tables = append(tables, t.table())
	}
	parts := []string{pages.FormatTables(tables)}
	if rep.Incidents[0].incident.cut != nil {
		parts = append(parts, pages.FormatTables(rep.outcomesByMode()), cellLegend+"\n")
	}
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

// cell shows the clients that are stuck apart from the time of the others.
type cell struct {
	Name, Text, Class string
	Lost              float64
	Stuck             string // empty if all clients have resumed, or none
}

func (r Result) cell() cell {
	if r.Failed() {
		return cell{Name: r.Name, Text: r.failure(), Class: "failed"}
	}
	const longSeconds = 10
	if len(r.resumed) == 0 {
		return cell{Name: r.Name, Text: r.describeStuck(), Class: "stuck", Lost: r.Figures[lost]}
	}
	worst := slices.Max(slices.Collect(maps.Values(r.resumed)))
	c := cell{Name: r.Name, Text: formatFigure(worst), Class: "short", Lost: r.Figures[lost], Stuck: r.describeStuck()}
	if worst > longSeconds || c.Lost > 0 {
		c.Class = "long"
	}
	return c
}

// describeStuck returns "" if nothing stays stopped.
func (r Result) describeStuck() string {
	var subjects []string
	switch {
	case len(r.Stops) == 1: // possibly one without a simulated client, such as the registry's
		subjects = append(subjects, r.Stops[0])
	case len(r.Stops) > 1:
		subjects = append(subjects, fmt.Sprint(len(r.Stops), " topics"))
	case r.Figures[stuck] > 0:
		subjects = append(subjects, "producers")
	}
	if max(r.Figures[consume], r.Figures[transact]) == endless {
		subjects = append(subjects, "applications")
	}
	if subjects == nil {
		return ""
	}
	return endlessText + ": " + strings.Join(subjects, ", ")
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
		if r.Nodes != nil {
			label += " (" + describePair(r.Nodes) + ")"
		}
		i := slices.IndexFunc(*rows, func(row matrixRow) bool { return row.Label == label })
		if i < 0 {
			i, *rows = len(*rows), append(*rows, matrixRow{label, make([]cell, len(faults))})
		}
		(*rows)[i].Cells[slices.Index(faults, in.fault)] = r.cell()
	}
	return template.Must(template.New("page").Parse(pageSource)).Execute(w, map[string]any{
		"Command": rep.Command, "Summary": append(rep.scope(), rep.summary()...), "Alerts": append(rep.stopTables(), rep.alerts()...),
		"Model": model, "Faults": faults, "Matrix": append(single, other...),
		"Figures": rep.figures(), "Legend": legend,
	})
}
