package results

import (
	"fmt"
	"slices"
	"strings"
)

// table is a Markdown table under a heading.
type table struct {
	title  string
	header []string
	lines  [][]string
}

func (t *table) add(cells ...string) { t.lines = append(t.lines, cells) }

// keepColumns empties all other columns.
func (t *table) keepColumns(names ...string) {
	for _, line := range t.lines {
		for i, name := range t.header {
			if !slices.Contains(names, name) {
				line[i] = ""
			}
		}
	}
}

// String leaves out empty columns, and is empty for a table without lines.
func (t *table) String() string {
	if len(t.lines) == 0 {
		return ""
	}
	rule := slices.Repeat([]string{"---"}, len(t.header))
	var b strings.Builder
	fmt.Fprintf(&b, "### %s\n\n", t.title)
	for _, line := range append([][]string{t.header, rule}, t.lines...) {
		for i, cell := range line {
			if slices.ContainsFunc(t.lines, func(l []string) bool { return l[i] != "" }) {
				fmt.Fprintf(&b, "| %s ", escaper.Replace(cell))
			}
		}
		b.WriteString("|\n")
	}
	return b.String() + "\n"
}

var escaper = strings.NewReplacer("|", `\|`, "\n", " ", "\r", " ", "<", "&lt;")

// String formats the median with fewer decimals the larger it is. It is empty if nothing was measured.
func (f Figure) String() string {
	switch {
	case f.Failed:
		return "failed"
	case f.Rounds == 0:
		return ""
	case f.Median >= 100:
		return fmt.Sprintf("%.0f", f.Median)
	case f.Median >= 10:
		return fmt.Sprintf("%.1f", f.Median)
	}
	return fmt.Sprintf("%.2f", f.Median)
}

// ratio is empty unless both figures are known.
func ratio(a, b Figure) string {
	if a.Rounds == 0 || b.Rounds == 0 || b.Median == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", a.Median/b.Median)
}
