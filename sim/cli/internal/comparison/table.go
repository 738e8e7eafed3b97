package comparison

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// legend explains the numbers of a table.
func (r *Result) legend() string {
	if len(r.Seeds) < 2 {
		return "Fewer than two seeds passed under every variant, so there are no confidence intervals."
	}
	return fmt.Sprintf("Means per run over %d seeds, ± their 95%% confidence intervals. * differs from the first row, paired by seed.", len(r.Seeds))
}

// cells returns the table of the result, with its heading as the first row.
func (r *Result) cells() [][]string {
	heading := slices.Clone(r.Keys)
	for _, m := range r.Metrics {
		heading = append(heading, strings.TrimSuffix(m.Title+" "+m.Unit, " records"))
	}
	rows := [][]string{heading}
	for _, v := range r.Variants {
		row := slices.Clone(v.Values)
		for _, m := range r.Metrics {
			row = append(row, v.Estimates[m.Name].String())
		}
		rows = append(rows, row)
	}
	return rows
}

// WriteTable writes the result as text.
func (r *Result) WriteTable(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range r.cells() {
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	fmt.Fprintf(table, "\n%s\n", r.legend())
	for _, note := range r.Notes {
		fmt.Fprintln(table, note)
	}
	for _, f := range r.Failures {
		fmt.Fprintf(table, "failed: %s\n  found: %s\n  reproduce: %s\n", f.Check, f.Text, f.Repro)
	}
	return table.Flush()
}
