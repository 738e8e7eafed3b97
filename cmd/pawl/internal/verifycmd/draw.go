package verifycmd

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/timeline"
	"github.com/pawlbroker/pawl/linearizability/history"
)

const legend = "Green: writes. Blue: reads. Amber: errors. Red: the operations of a violation. Point at a mark for its details."

// draw draws the whole run, and then one violation of each kind.
func draw(h *history.History, res result) []timeline.Section {
	sections := []timeline.Section{{Heading: res.headline(), Text: res.notes() + legend, Rows: drawRun(h, res)}}
	for _, v := range res.examples() {
		sections = append(sections, timeline.Section{Heading: v.Kind, Text: v.String(), Rows: drawViolation(h, v)})
	}
	return sections
}

// subject names the log or group of an operation.
func subject(o *history.Operation) string {
	switch {
	case o.Kind.OnTxn():
		return "transaction coordinators"
	case o.Group != "":
		return "group " + o.Group
	}
	return o.Partition.String()
}

// drawRun has a row for each subject, with its writes and errors. Marks that would cover each other are left out.
func drawRun(h *history.History, res result) []timeline.Row {
	const maxMarksPerRow = 300
	rows := map[string][]timeline.Span{}
	drawnUntil := map[string]history.Time{} // by row and color
	for i := range h.Operations {
		o := &h.Operations[i]
		row, color := subject(o), colorOf(o)
		if key := row + string(color); color != "" && o.Call >= drawnUntil[key] {
			drawnUntil[key] = o.Call + h.Operations[len(h.Operations)-1].Call/maxMarksPerRow
			rows[row] = append(rows[row], timeline.Span{Start: time.Duration(o.Call), Detail: describe(o), Color: color})
		}
	}
	for _, v := range res.Violations {
		for _, id := range v.ids {
			o := &h.Operations[id]
			rows[subject(o)] = append(rows[subject(o)], timeline.Span{Start: time.Duration(o.Call), Detail: v.String(), Color: timeline.Red})
		}
	}
	return sortRows(rows)
}

// drawViolation has a row for each client, with the operations of v and their neighbors on the same subject.
func drawViolation(h *history.History, v violation) []timeline.Row {
	const neighbors = 10 // on each side
	colors := map[int]timeline.Color{}
	for _, id := range v.ids {
		for _, step := range []int{-1, 1} {
			for i, n := id+step, 0; i >= 0 && i < len(h.Operations) && n < neighbors; i += step {
				if o := &h.Operations[i]; subject(o) == subject(&h.Operations[id]) {
					colors[i] = colorOf(o)
					n++
				}
			}
		}
	}
	for _, id := range v.ids {
		colors[id] = timeline.Red
	}
	rows := map[string][]timeline.Span{}
	for _, id := range slices.Sorted(maps.Keys(colors)) {
		o := &h.Operations[id]
		span := timeline.Span{Start: time.Duration(o.Call), Label: fmt.Sprintf("#%d %s", id, o.Kind), Detail: describe(o), Color: colors[id]}
		if o.Return != history.Never {
			span.End = time.Duration(o.Return)
		}
		row := fmt.Sprintf("client %2d", o.Client)
		rows[row] = append(rows[row], span)
	}
	return sortRows(rows)
}

func colorOf(o *history.Operation) timeline.Color {
	switch {
	case isError(o):
		return timeline.Amber
	case o.Kind == history.Append || o.Kind == history.Commit || o.Kind.OnTxn():
		return timeline.Green
	}
	return ""
}

func sortRows(spans map[string][]timeline.Span) (rows []timeline.Row) {
	for _, name := range slices.Sorted(maps.Keys(spans)) {
		rows = append(rows, timeline.Row{Name: shorten(name), Spans: spans[name]})
	}
	return rows
}
