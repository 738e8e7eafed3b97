package report

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/film"
)

// Text writes a run's verdict, summary, configuration and main events (see Story) as plain text.
func Text(w io.Writer, f *film.Film) error {
	b := bufio.NewWriter(w)
	v := &f.Verdict
	fmt.Fprintf(b, "seed %d: %s after %s s\n", f.Seed, v.Verdict, seconds(v.At))
	if v.Check != "" {
		fmt.Fprintf(b, "  check: %s\n  found: %s\n", v.Check, v.Text)
	}
	o := newOverview(f)
	fmt.Fprint(b, "\nSummary\n")
	if o.Neutral {
		fmt.Fprintf(b, "  %s.\n", o.Headline)
	}
	for _, sentence := range o.Summary {
		fmt.Fprintf(b, "  %s\n", sentence)
	}
	fmt.Fprint(b, "\nConfiguration\n")
	for _, row := range o.Facts {
		fmt.Fprintf(b, "  %-10s %s\n", row.Name, row.Value)
	}
	b.WriteString(FormatTables(o.Tables))
	for _, c := range Story(f) {
		fmt.Fprintf(b, "\n%s\n", c.Title)
		for _, l := range c.Lines {
			fmt.Fprintf(b, "%12s  %s\n", seconds(l.At), l.Text)
		}
	}
	return b.Flush()
}

// FormatTables returns tables as plain text, each after an empty line.
func FormatTables(tables []film.Table) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, t := range tables {
		fmt.Fprintf(w, "\n%s\n  %s\n", t.Title, strings.Join(t.Heading, "\t"))
		for _, row := range t.Rows {
			fmt.Fprintf(w, "  %s\n", strings.Join(row, "\t"))
		}
	}
	_ = w.Flush() // a Builder never fails
	return b.String()
}

// seconds formats an instant as seconds with six decimals.
func seconds(at clock.Instant) string {
	us := time.Duration(at).Microseconds()
	return fmt.Sprintf("%d.%06d", us/1e6, us%1e6)
}
