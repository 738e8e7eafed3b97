package report

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

// Text writes a run's verdict, summary, configuration and main events (see Story) as plain text.
func Text(w io.Writer, f *timeline.Timeline) error {
	b := bufio.NewWriter(w)
	f = shown(f)
	v, o := &f.Verdict, newOverview(f)
	if o.Failed {
		fmt.Fprintf(b, "%s.\n\n", o.Headline)
	}
	fmt.Fprintf(b, "seed %d: %s after %s s\n", f.Seed, v.Verdict, seconds(v.At))
	if v.Check != "" {
		fmt.Fprintf(b, "  check: %s\n  found: %s\n", v.Check, v.Text)
	}
	fmt.Fprint(b, "\nSummary\n")
	if o.Neutral {
		fmt.Fprintf(b, "  %s.\n", o.Headline)
	}
	for _, sentence := range o.Summary {
		fmt.Fprintf(b, "  %s\n", sentence)
	}
	chapters := Story(f)
	if o.Failed {
		fmt.Fprint(b, "\n", o.states.Text())
		chapters = chapters[1:] // the table has the same steps
	}
	fmt.Fprint(b, "\nConfiguration\n")
	for _, row := range o.Facts {
		fmt.Fprintf(b, "  %-10s %s\n", row.Name, row.Value)
	}
	b.WriteString(FormatTables(o.Tables))
	for _, c := range chapters {
		fmt.Fprintf(b, "\n%s\n", c.Title)
		for _, l := range c.Lines {
			fmt.Fprintf(b, "%12s  %s\n", seconds(l.At), l.Text)
		}
	}
	return b.Flush()
}

// Failure returns a few sentences and a table of the steps that led to a run's failure, as plain text.
func Failure(f *timeline.Timeline) string {
	s := newStory(shown(f))
	return s.headline() + ".\n" + strings.Join(append(s.sentences(), "", s.table().Text()), "\n")
}

// FormatTables returns tables as plain text, each after an empty line.
func FormatTables(tables []timeline.Table) string {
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
