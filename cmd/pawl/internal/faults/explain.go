package faults

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/localcluster"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

const (
	maxListedRecords = 5
	// maxRepeats bounds the requests of one process, kind and outcome in an explanation, since clients retry.
	maxRepeats = 3
	// maxLines bounds the events of one record in an explanation, since a program may restart many times.
	maxLines = 24
	// maxLinger is how long after its commit a record is assumed to leave a producer at the latest.
	maxLinger = time.Second
)

// Explain lists the records of each problem, and follows the first one through the requests and the faults. It also
// returns those requests.
func (in *Injector) Explain(problems []compare.Problem) (text string, evidence []relay.Request) {
	var out strings.Builder
	history := in.Relay.History()
	for _, p := range problems {
		fmt.Fprintf(&out, "%s %s:\n", plural.Count(len(p.Records), "record"), p.Label())
		for _, r := range p.Records[:min(len(p.Records), maxListedRecords)] {
			fmt.Fprintf(&out, "  %s\n", Describe(r))
		}
		if more := len(p.Records) - maxListedRecords; more > 0 {
			fmt.Fprintf(&out, "  and %d more\n", more)
		}
		var places []string
		for _, r := range slices.Concat(p.Input, p.Output) {
			if r.Topic != "" { // a producer's input is in no topic
				places = append(places, compare.Address(r))
			}
		}
		if len(places) > 0 {
			fmt.Fprintf(&out, "The first is at %s:\n", strings.Join(places[:min(len(places), maxListedRecords)], ", "))
		}
		requests := trace(history, p)
		in.narrate(&out, requests, truncations(history, requests, p))
		if cause := in.diagnose(p, requests); cause != "" {
			fmt.Fprintln(&out, cause)
		}
		evidence = append(evidence, requests...)
	}
	return out.String(), evidence
}

// Describe returns the beginning of a record's key and value.
func Describe(r compare.Record) string {
	return strings.TrimSpace(fmt.Sprintf("%.60s %.120s", terminal.Quote(r.Key), terminal.Quote(r.Value)))
}

// trace selects the requests that fetched or produced the first record of p, and the attempts to commit it up to
// the first success. For a record without output, it adds the Produce requests that carried it. If none is known
// to, it adds the failed ones that may have.
func trace(history []relay.Request, p compare.Problem) (requests []relay.Request) {
	type outcome struct {
		client    *relay.Client
		kind      relay.Kind
		succeeded bool
	}
	repeats := map[outcome]int{}
	var reader *relay.Client                  // the last process that fetched the record
	inTransaction := map[*relay.Client]bool{} // the process's open transaction has the record's offset
	committed := false
	var pendingUntil time.Duration // the time of the commit, once there is one
	carriers := map[int]bool{}     // by position in the history
	for i := range history {
		if len(p.Output) == 0 && p.Kind != compare.Unprocessed && carried(&history[i], p) != nil {
			carriers[i] = true
		}
	}
	for i, r := range history {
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
			mayHaveCarried := len(carriers) == 0 && r.Client == reader && !r.Succeeded() && r.Time < pendingUntil+maxLinger
			relevant = slices.ContainsFunc(p.Output, r.Covers) || carriers[i] || len(p.Output) == 0 && mayHaveCarried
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
		if o := (outcome{r.Client, r.Kind, r.Succeeded()}); relevant && repeats[o] < maxRepeats {
			repeats[o]++
			requests = append(requests, r)
		}
	}
	return requests
}

// carried returns the first record of p as a Produce request had it, or nil.
func carried(r *relay.Request, p compare.Problem) *kgo.Record {
	for _, record := range r.Records(localcluster.Decompressor()) {
		isOtherOutput := slices.Contains(p.Topics.OtherOutputs, record.Topic)
		isInput := len(p.Input) > 0 && record.Topic == p.Input[0].Topic
		if !isOtherOutput && !isInput && p.Topics.Identify(record) == p.Records[0] {
			return record
		}
	}
	return nil
}

// line is an event of an explanation.
type line struct {
	at   time.Duration
	text string
}

// truncations describes the writes of a lost record that were acknowledged with acks=1. Each is dated by the write
// that took its offset, if there is one.
func truncations(history, requests []relay.Request, p compare.Problem) (lines []line) {
	for _, r := range requests {
		if p.Kind != compare.Lost || len(p.Output) > 0 || !r.IsWeaklyAcknowledged() || !r.Succeeded() {
			continue
		}
		record := carried(&r, p)
		if record == nil || !slices.Contains(p.Topics.OutputNames, record.Topic) {
			continue
		}
		l := line{r.End, compare.Address(record) + " was truncated after this acknowledgement"}
		if i := slices.IndexFunc(history, func(later relay.Request) bool {
			return isProduce(&later) && later.End > r.End && later.Covers(record)
		}); i >= 0 {
			l = line{history[i].End, compare.Address(record) + " was truncated: a new leader gave its offset to another record"}
		}
		lines = append(lines, l)
	}
	return lines
}

// narrate writes requests and other events in the order of time, with the faults during the requests, or else the
// next fault.
func (in *Injector) narrate(w io.Writer, requests []relay.Request, events []line) {
	if len(requests) == 0 {
		return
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
	lines = append(lines, events...)
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	if omitted := len(lines) - maxLines; omitted > 1 {
		first := maxLines / 2
		lines = slices.Replace(lines, first, first+omitted, line{lines[first].at, fmt.Sprintf("(%d further events)", omitted)})
	}
	for _, l := range lines {
		fmt.Fprintf(w, "%8.3fs  %s\n", l.at.Seconds(), l.text)
	}
}
