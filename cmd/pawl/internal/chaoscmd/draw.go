package chaoscmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/timeline"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const legend = "Gray: a process, or its hold on a partition. Blue: fetches and produces. Green: commits. Amber: faults, and requests that were held or failed.\n" +
	"Red: the requests of the traced record. Black: other events. Point at a mark for its details."

// draw returns the sections of a run's page. They begin with the seconds of the trace, which has a row for each event.
func (r *run) draw(res result, trace []faults.Line) []timeline.Section {
	const margin = time.Second
	end := r.injector.Relay.Now()
	explanation := timeline.Section{Heading: "Explanation", Text: res.details()}
	whole := timeline.Section{Heading: "The whole run", Text: legend, Rows: slices.Concat(r.drawFaults(), r.drawAssignments(), r.drawProcesses(0, end))}
	if len(trace) == 0 {
		explanation.Heading = res.headline()
		return []timeline.Section{explanation, whole}
	}
	closeUp := timeline.Section{Heading: res.headline(), Text: legend, From: end}
	var events []timeline.Row
	for _, l := range trace {
		span := timeline.Span{Start: l.Start, End: l.End, Detail: l.Text, Color: timeline.Black}
		if l.IsRequest {
			span.Color = timeline.Red
			closeUp.From, closeUp.To = min(closeUp.From, l.Start-2*margin), max(closeUp.To, l.End+margin)
		} else if l.End > 0 {
			span.Color = timeline.Amber
		}
		closeUp.To = max(closeUp.To, l.Start+margin)
		events = append(events, timeline.Row{Name: fmt.Sprintf("%.3fs %s", l.Start.Seconds(), l.Text), Spans: []timeline.Span{span}})
	}
	if closeUp.From == end { // the trace has no requests
		closeUp.From = trace[0].Start - margin
	}
	closeUp.From = max(closeUp.From, 0)
	closeUp.Rows = slices.Concat(events, r.drawAssignments(), r.drawProcesses(closeUp.From, closeUp.To))
	whole.Text, whole.Rows = "", slices.Insert(whole.Rows, 0, timeline.Row{Name: "the chart above", Spans: []timeline.Span{{Start: closeUp.From, End: closeUp.To, Color: timeline.Red}}})
	return []timeline.Section{closeUp, explanation, whole}
}

// drawFaults has a row for each kind of fault, since a name does not fit into a mark.
func (r *run) drawFaults() (rows []timeline.Row) {
	for _, f := range r.injector.Injected {
		span := timeline.Span{Start: f.Start, End: f.End, Detail: f.Effect, Color: timeline.Amber}
		if i := slices.IndexFunc(rows, func(row timeline.Row) bool { return row.Name == f.Name }); i >= 0 {
			rows[i].Spans = append(rows[i].Spans, span)
		} else {
			rows = append(rows, timeline.Row{Name: f.Name, Spans: []timeline.Span{span}})
		}
	}
	return rows
}

// drawAssignments has a row for each input partition that a group has assigned.
func (r *run) drawAssignments() (rows []timeline.Row) {
	for _, p := range r.work.inputPartitions() {
		row := timeline.Row{Name: p.String() + " is assigned to"}
		for _, h := range r.injector.Relay.Holdings(p) {
			row.Spans = append(row.Spans, timeline.Span{Start: h.Start, End: h.End, Label: h.Client.Name, Color: timeline.Gray})
		}
		if len(row.Spans) > 0 {
			rows = append(rows, row)
		}
	}
	return rows
}

// drawProcesses draws the processes of each instance, and their requests in a range of time.
func (r *run) drawProcesses(from, to time.Duration) (chart []timeline.Row) {
	rows := map[string][]timeline.Span{}
	for _, c := range r.injector.Relay.Clients() {
		start, end := c.Lifetime()
		rows[instanceName(c)] = append(rows[instanceName(c)], timeline.Span{Start: start, End: cmp.Or(end, to), Label: c.Name, Color: timeline.Gray})
	}
	// Marks that would cover each other are left out, which bounds the page.
	const maxMarksPerRow = 400
	drawnUntil := map[string]time.Duration{} // by row and color
	for _, request := range r.injector.Relay.Select(func(r *relay.Request) bool { return r.End >= from && r.Time <= to }) {
		row, span := drawRequest(request)
		if key := row + string(span.Color); span.End >= drawnUntil[key] {
			rows[row], drawnUntil[key] = append(rows[row], span), span.End+(to-from)/maxMarksPerRow
		}
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		chart = append(chart, timeline.Row{Name: name, Spans: rows[name]})
	}
	return chart
}

func drawRequest(r relay.Request) (row string, span timeline.Span) {
	span = timeline.Span{Start: r.Time, End: r.End, Detail: fmt.Sprintf("%.3fs %s %s", r.Time.Seconds(), r.Client.Name, &r)}
	switch r.Kind {
	case relay.Fetch:
		row = "fetch"
	case relay.Produce:
		row = "produce"
	default:
		row, span.Color = "commit", timeline.Green
	}
	if r.Held > 0 || r.State != relay.Completed || r.ErrorCode != 0 {
		span.Color = timeline.Amber
	}
	return instanceName(r.Client) + " " + row, span
}

func instanceName(c *relay.Client) string {
	name, _, _ := strings.Cut(c.Name, "#")
	return name
}
