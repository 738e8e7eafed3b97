package report

import (
	"bufio"
	"fmt"
	"io"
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
	for _, sentence := range o.Summary {
		fmt.Fprintf(b, "  %s\n", sentence)
	}
	fmt.Fprint(b, "\nConfiguration\n")
	for _, row := range o.Facts {
		fmt.Fprintf(b, "  %-10s %s\n", row.Name, row.Value)
	}
	for _, c := range Story(f) {
		fmt.Fprintf(b, "\n%s\n", c.Title)
		for _, l := range c.Lines {
			fmt.Fprintf(b, "%12s  %s\n", seconds(l.At), l.Text)
		}
	}
	return b.Flush()
}

// seconds formats an instant as seconds with six decimals.
func seconds(at clock.Instant) string {
	us := time.Duration(at).Microseconds()
	return fmt.Sprintf("%d.%06d", us/1e6, us%1e6)
}
