package faults

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const (
	maxListedRecords = 5
	// maxLines bounds the events of one record in an explanation, since a program may restart many times.
	maxLines = 36
)

// Explanation describes the problems of a run.
type Explanation struct {
	Text  string
	Lines []Line // of the first trace in Text
	// MayBeFiltered is set if the application passed over a record while nothing failed, perhaps on purpose.
	MayBeFiltered bool
}

// Explain lists the records of each problem, and follows the earliest one through the requests and the faults.
func (in *Injector) Explain(problems []compare.Problem) (e Explanation) {
	history, events := in.Relay.History(), in.Relay.Events()
	for _, p := range problems {
		p, input := p.SortedBy(arrivalTimes(history))
		e.Text += fmt.Sprintf("%s %s%s:\n", plural.Count(len(p.Records), "record"), p.Label(), describePlaces(input))
		for _, r := range p.Records[:min(len(p.Records), maxListedRecords)] {
			e.Text += fmt.Sprintf("  %s\n", Describe(r))
		}
		if more := len(p.Records) - maxListedRecords; more > 0 {
			e.Text += fmt.Sprintf("  and %d more\n", more)
		}
		var places []string
		for _, r := range slices.Concat(p.Input, p.Output) {
			if r.Topic != "" { // a producer's input is in no topic
				places = append(places, compare.Address(r))
			}
		}
		if len(places) > 0 {
			e.Text += fmt.Sprintf("The earliest is at %s:\n", strings.Join(places[:min(len(places), maxListedRecords)], ", "))
		}
		t := newTrace(history, events, p)
		lines := in.lines(t, history)
		if later := p.Overtaker(); later != nil {
			lines = append(lines, overtaking(history, p, later)...)
		}
		lines = arrange(lines)
		cause, isUnexplained := in.diagnose(t, events)
		if e.Text += narrate(lines); cause != "" {
			e.Text += cause + "\n"
		}
		e.MayBeFiltered = e.MayBeFiltered || isUnexplained
		if e.Lines == nil {
			e.Lines = lines
		}
	}
	return e
}

// ExplainFault tells what the processes did from the start of a fault until some seconds after it.
func (in *Injector) ExplainFault(f Fault) Explanation {
	const aftermath = 10 * time.Second
	lines := in.surroundings(f.Start+margin, f.Start, f.End+aftermath, func(*relay.Client) bool { return true })
	lines = arrange(slices.DeleteFunc(lines, func(l Line) bool { return l.Start < f.Start }))
	return Explanation{Text: narrate(lines), Lines: lines}
}

// Describe returns the beginning of a record's key and value.
func Describe(r compare.Record) string {
	return strings.TrimSpace(fmt.Sprintf("%.60s %.120s", terminal.Quote(r.Key), terminal.Quote(r.Value)))
}

// arrivalTimes returns a function that tells when a fetch first reached or passed an input record.
func arrivalTimes(history []relay.Request) func(*kgo.Record) time.Duration {
	ends, times := map[relay.Partition][]int64{}, map[relay.Partition][]time.Duration{} // both ascending
	for _, r := range history {
		for _, g := range r.Ranges {
			if earlier := ends[g.Partition]; r.Kind == relay.Fetch && (len(earlier) == 0 || g.End > earlier[len(earlier)-1]) {
				ends[g.Partition], times[g.Partition] = append(earlier, g.End), append(times[g.Partition], r.Time)
			}
		}
	}
	return func(r *kgo.Record) time.Duration {
		p := partitionOf(r)
		if i, _ := slices.BinarySearch(ends[p], r.Offset+1); i < len(ends[p]) {
			return times[p][i]
		}
		return math.MaxInt64
	}
}

// describePlaces names the first ranges of offsets among some records, which show whether whole batches are affected.
func describePlaces(records []*kgo.Record) string {
	var ranges []relay.Range
	for _, r := range records {
		next := relay.Range{Partition: partitionOf(r), Start: r.Offset, End: r.Offset + 1}
		if i := slices.IndexFunc(ranges, func(g relay.Range) bool { return g.Partition == next.Partition && g.End == next.Start }); i >= 0 {
			ranges[i].End++
		} else if r.Topic != "" && len(ranges) <= maxListedRecords {
			ranges = append(ranges, next)
		}
	}
	text := ""
	for i, g := range ranges {
		if i == maxListedRecords {
			return text + " and elsewhere"
		}
		text += fmt.Sprintf(", %v@%d", g.Partition, g.Start)
		if g.End > g.Start+1 {
			text += fmt.Sprint("-", g.End-1)
		}
	}
	return strings.Replace(text, ", ", ", from ", 1)
}

// overtaking describes the write of a later record with the same key as the first of p.
func overtaking(history []relay.Request, p compare.Problem, later *kgo.Record) []Line {
	i := slices.IndexFunc(history, func(r relay.Request) bool { return isProduce(&r) && r.Covers(later) })
	if i < 0 {
		return nil
	}
	r := history[i]
	return []Line{{r.Time, r.End, fmt.Sprintf("%s wrote the later record %s to %s", r.Client.Name, Describe(p.Topics.Identify(later)), compare.Address(later)), true}}
}

// arrange sorts lines by time, and leaves out the middle of too many.
func arrange(lines []Line) []Line {
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.Start, b.Start) })
	if omitted := len(lines) - maxLines; omitted > 1 {
		first := maxLines / 2
		lines = slices.Replace(lines, first, first+omitted, Line{Start: lines[first].Start, Text: fmt.Sprintf("(%d further events)", omitted)})
	}
	return lines
}

func narrate(lines []Line) (text string) {
	for _, l := range lines {
		text += fmt.Sprintf("%8.3fs  %s\n", l.Start.Seconds(), l.Text)
	}
	return text
}
