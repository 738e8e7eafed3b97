package faults

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

const (
	maxListedRecords = 5
	// maxRepeats bounds the requests of one kind and outcome in an explanation, since clients retry.
	maxRepeats = 3
	// maxLinger is how long after its commit a record is assumed to leave a producer at the latest.
	maxLinger = time.Second
)

// Explain lists the records of each problem, and follows the first one through the requests and the faults. It also
// returns those requests.
func (in *Injector) Explain(problems []compare.Problem) (text string, evidence []relay.Request) {
	var out strings.Builder
	history := in.Relay.History()
	for _, p := range problems {
		fmt.Fprintf(&out, "%s %s:\n", plural.Count(len(p.Records), "record"), p.Kind)
		for _, r := range p.Records[:min(len(p.Records), maxListedRecords)] {
			fmt.Fprintf(&out, "  %s\n", strings.TrimSpace(fmt.Sprintf("%.60s %.120s", terminal.Quote(r.Key), terminal.Quote(r.Value))))
		}
		if more := len(p.Records) - maxListedRecords; more > 0 {
			fmt.Fprintf(&out, "  and %d more\n", more)
		}
		var places []string
		for _, r := range slices.Concat(p.Input, p.Output) {
			places = append(places, compare.Address(r))
		}
		if len(places) > 0 {
			fmt.Fprintf(&out, "The first is at %s:\n", strings.Join(places[:min(len(places), maxListedRecords)], ", "))
		}
		requests := trace(history, p)
		if len(p.Input) > 0 && !slices.ContainsFunc(requests, func(r relay.Request) bool { return r.Kind == relay.Fetch }) {
			out.WriteString("No recorded fetch returned it. A group without offsets skips records unless auto.offset.reset is earliest.\n")
		}
		in.narrate(&out, requests)
		evidence = append(evidence, requests...)
	}
	return out.String(), evidence
}

// trace selects the requests that fetched or produced the first record of p, and the attempts to commit it up to
// the first success. For a record without output, it adds the failed Produce requests that may have carried it.
func trace(history []relay.Request, p compare.Problem) (requests []relay.Request) {
	type outcome struct {
		kind      relay.Kind
		succeeded bool
	}
	repeats := map[outcome]int{}
	var reader *relay.Client                  // the last process that fetched the record
	inTransaction := map[*relay.Client]bool{} // the process's open transaction has the record's offset
	committed := false
	var pendingUntil time.Duration // the time of the commit, once there is one
	for _, r := range history {
		if !committed {
			pendingUntil = r.Time
		}
		relevant := slices.ContainsFunc(p.Input, r.Covers)
		switch r.Kind {
		case relay.Fetch:
			if relevant {
				reader = r.Client
			}
		case relay.Produce:
			mayHaveCarried := r.Client == reader && !r.Succeeded() && r.Time < pendingUntil+maxLinger
			relevant = slices.ContainsFunc(p.Output, r.Covers) || len(p.Output) == 0 && mayHaveCarried
		case relay.Commit:
			relevant = relevant && !committed
			committed = committed || relevant && r.Succeeded()
		case relay.TxnOffsets:
			relevant = relevant && !committed
			inTransaction[r.Client] = inTransaction[r.Client] || relevant && r.Succeeded()
		case relay.TxnCommit, relay.TxnAbort:
			relevant = inTransaction[r.Client]
			inTransaction[r.Client] = relevant && !r.Succeeded()
			committed = committed || relevant && hasCommitted(&r)
		}
		if o := (outcome{r.Kind, r.Succeeded()}); relevant && repeats[o] < maxRepeats {
			repeats[o]++
			requests = append(requests, r)
		}
	}
	return requests
}

// narrate writes requests in the order of time, with the faults during them, or else the next fault.
func (in *Injector) narrate(w io.Writer, requests []relay.Request) {
	if len(requests) == 0 {
		return
	}
	type line struct {
		at   time.Duration
		text string
	}
	var lines []line
	first, last := requests[0].Time, time.Duration(0)
	for _, r := range requests {
		last = max(last, r.End)
	}
	for _, f := range in.Injected {
		switch {
		case f.End >= first && f.Start <= last:
			lines = append(lines, line{f.Start, fmt.Sprintf("fault %s: %s", f.Name, f.Effect)})
		case f.Start > last && len(lines) == 0:
			lines = append(lines, line{f.Start, fmt.Sprintf("no fault during these requests; the next was %s: %s", f.Name, f.Effect)})
		}
	}
	for _, r := range requests {
		lines = append(lines, line{r.Time, r.Client.Name + " " + r.String()})
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	for _, l := range lines {
		fmt.Fprintf(w, "%8.3fs  %s\n", l.at.Seconds(), l.text)
	}
}
