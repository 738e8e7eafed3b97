// Package statetable prints an execution as a table, with a row for each step and a column for each part of the state.
// It knows nothing of the system that was executed.
package statetable

import (
	"fmt"
	"html"
	"strings"
	"unicode/utf8"
)

// Table is a sequence of steps, each with the state after it.
type Table struct {
	Title   string
	When    string   // the heading of Row.When, such as "time"
	Columns []string // the headings of Row.State
	Rows    []Row
	Legend  string // explains the notation of the cells
}

// Row is one step.
type Row struct {
	When  string // a time or a step number
	Step  string
	Kind  Kind
	State []string // a cell for each of Table.Columns; it may have several lines
}

// Kind says how a row is emphasized. Its value is the row's class in HTML.
type Kind string

// The kinds of rows, besides the zero value.
const (
	Fault     Kind = "fault"
	Cause     Kind = "cause" // the text around the table explains it
	Violation Kind = "violation"
)

// stepWidth is the number of characters at which Text wraps a step.
const stepWidth = 52

// changed reports whether a cell differs from the one above it.
func (t *Table) changed(row, column int) bool {
	return row == 0 || t.Rows[row].State[column] != t.Rows[row-1].State[column]
}

// Text returns the table as plain text. It prints an unchanged cell as a ditto mark, except in the last row.
func (t *Table) Text() string {
	rows := [][]string{append([]string{"", t.When, "step"}, t.Columns...)}
	for i, r := range t.Rows {
		cells := []string{map[Kind]string{Fault: "*", Cause: ">", Violation: "!"}[r.Kind], r.When, wrap(r.Step, stepWidth)}
		for j, cell := range r.State {
			if !t.changed(i, j) && i < len(t.Rows)-1 && cell != "" {
				cell = `"`
			}
			cells = append(cells, cell)
		}
		rows = append(rows, cells)
	}
	legend := strings.TrimSpace(t.Legend + ` A " is unchanged, * marks a fault and ! the violation.`)
	return t.Title + "\n" + align(rows) + wrap(legend, 2*stepWidth) + "\n"
}

// align prints rows of cells in columns. A row is as high as its highest cell.
func align(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, cells := range rows {
		for i, cell := range cells {
			for line := range strings.SplitSeq(cell, "\n") {
				widths[i] = max(widths[i], utf8.RuneCountInString(line))
			}
		}
	}
	var b strings.Builder
	for _, cells := range rows {
		for more := true; more; more = strings.Join(cells, "") != "" {
			line := ""
			for i := range cells {
				var first string
				first, cells[i], _ = strings.Cut(cells[i], "\n")
				line += fmt.Sprintf("%-*s  ", widths[i], first)
			}
			b.WriteString(strings.TrimRight(line, " ") + "\n")
		}
	}
	return b.String()
}

// wrap breaks a text between words into lines of at most width characters.
func wrap(text string, width int) string {
	var lines []string
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && utf8.RuneCountInString(lines[last]+word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}

// Style is the style sheet of HTML.
const Style = `.states { overflow-x: auto; }
.states table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
.states caption { text-align: left; font-weight: 650; }
.states th, .states td { padding: 2px 10px; border-bottom: 1px solid #8883; text-align: left; vertical-align: top; white-space: pre; }
.states .step { min-width: 22em; white-space: normal; }
.states .same { opacity: 0.55; }
.states .changed { background: #4a9fdc22; }
.states .fault .step { background: #f2c06344; }
.states .cause .step { outline: 2px solid #ff7352; outline-offset: -2px; font-weight: 650; }
.states .cause .step::before { content: "> "; }
.states .violation .step { background: #ff735233; font-weight: 650; }
`

// HTML returns the table as an element of a page that includes Style. It highlights the cells that have changed.
func (t *Table) HTML() string {
	var b strings.Builder
	escape := html.EscapeString
	fmt.Fprintf(&b, `<section class="states" tabindex="0"><table><caption>%s</caption><tr><th>%s<th>step`, escape(t.Title), escape(t.When))
	for _, column := range t.Columns {
		b.WriteString("<th>" + escape(column))
	}
	for i, r := range t.Rows {
		fmt.Fprintf(&b, "\n"+`<tr class="%s"><td>%s<td class="step">%s`, r.Kind, escape(r.When), escape(r.Step))
		for j, cell := range r.State {
			class := "same"
			if t.changed(i, j) {
				class = "changed"
			}
			fmt.Fprintf(&b, `<td class="%s">%s`, class, escape(cell))
		}
	}
	fmt.Fprintf(&b, "</table><p>%s Blue cells have changed since the row above.</p></section>", escape(t.Legend))
	return b.String()
}
