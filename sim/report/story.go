package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/film"
)

// Chapter is one section of a run's summary.
type Chapter struct {
	Title string `json:"title"`
	Lines []Line `json:"lines"`
}

// Line is one event of a chapter.
type Line struct {
	At   clock.Instant `json:"at"`
	Text string        `json:"text"`
}

// Limits on the length of the chapters.
const (
	maxEvents  = 20 // lines of the partition's history
	maxReasons = 30 // lines of the causal chain
	maxOrdered = 8  // operations listed before one that is not linearizable
	// recent is how long before the failure a fault may have been injected and still be
	// listed as active.
	recent = 500 * time.Millisecond
)

// Story summarizes a run. For a failure, it lists the active faults, the history of the
// affected partition, the linearizability result and the causal chain. For a run that
// passed, it has only the history of one partition.
func Story(f *film.Film) []Chapter {
	t := summarizer{f, f.Verdict.Partition, map[int]bool{}}
	for _, m := range f.Metadata {
		if m.Partition == t.partition {
			for _, n := range m.Replicas {
				t.nodes[n] = true
			}
		}
	}
	chapters := []Chapter{t.history()}
	if f.Verdict.Check != "" {
		chapters = append([]Chapter{t.faults()}, chapters...)
		chapters = append(chapters, t.order(), t.reasons())
	}
	return slices.DeleteFunc(chapters, func(c Chapter) bool { return len(c.Lines) == 0 })
}

// summarizer builds the chapters about one partition.
type summarizer struct {
	*film.Film
	partition int          // index in Film.Partitions
	nodes     map[int]bool // nodes that have held a replica of it
}

func (t *summarizer) names(hosts []int) string {
	var names []string
	for _, h := range hosts {
		names = append(names, t.Hosts[h])
	}
	return strings.Join(names, " ")
}

// affects reports whether a fault is global or involves a node with a replica of the
// partition.
func (t *summarizer) affects(f film.Fault) bool {
	return len(f.Hosts) == 0 || slices.ContainsFunc(f.Hosts, func(h int) bool { return t.nodes[h] })
}

func (t *summarizer) fault(f film.Fault) Line {
	text := fmt.Sprintf("fault %s %d: %s", f.Name, f.N, t.names(f.Hosts))
	if len(f.Hosts) > 1 {
		text = fmt.Sprintf("fault %s %d: %s", f.Name, f.N, f.Text)
	}
	if f.Until > f.At {
		text += fmt.Sprintf(", for %v", f.Until.Sub(f.At).Round(time.Millisecond))
	}
	return Line{At: f.At, Text: text}
}

// faults lists the faults that were active at the failure.
func (t *summarizer) faults() Chapter {
	c := Chapter{Title: "Active faults"}
	at := t.Verdict.At
	for _, f := range t.Faults {
		if f.At <= at && max(f.Until, f.At.Add(recent)) >= at && t.affects(f) {
			c.Lines = append(c.Lines, t.fault(f))
		}
	}
	return c
}

// history lists the partition's events up to the verdict.
func (t *summarizer) history() Chapter {
	var lines []Line
	add := func(at clock.Instant, format string, args ...any) {
		lines = append(lines, Line{at, fmt.Sprintf(format, args...)})
	}
	for _, m := range t.Metadata {
		switch {
		case m.Partition == t.partition:
			add(m.At, "%s", t.describeMetadata(m))
		// Partition 0 of a timeline is the metadata log.
		case m.Partition == 0:
			add(m.At, "%s is the controller, term %d", t.Hosts[m.Leader], m.Epoch)
		}
	}
	// Lives holds the state changes of the nodes' processes.
	state := map[int]film.State{}
	for _, l := range t.Lives {
		was := state[l.Node]
		text := map[film.State]string{film.Down: l.Text, film.Serving: "is serving", film.Paused: "is paused"}[l.State]
		if text == "" || was == l.State || !t.nodes[l.Node] {
			continue // skip transient states and unrelated nodes
		}
		state[l.Node] = l.State
		add(l.At, "%s %s", t.Hosts[l.Node], text)
	}
	// Report each truncation, which shows as a fall of a node's log end offset.
	ends := map[int]int64{}
	for _, r := range t.Replicas {
		if r.Partition != t.partition || r.Partition == 0 {
			continue
		}
		if was := ends[r.Node]; r.LogEnd < was {
			add(r.At, "%s log end offset fell to %d from %d", t.Hosts[r.Node], r.LogEnd, was)
		}
		ends[r.Node] = r.LogEnd
	}
	for _, f := range t.Faults {
		if t.Verdict.Check != "" && t.affects(f) {
			lines = append(lines, t.fault(f))
		}
	}
	lines = slices.DeleteFunc(lines, func(l Line) bool { return l.At > t.Verdict.At })
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.At, b.At) })
	c := Chapter{Title: "History of " + t.Partitions[t.partition], Lines: lines}
	if n := len(lines) - maxEvents; n > 0 {
		c.Title += fmt.Sprintf(" (%d earlier events omitted)", n)
		c.Lines = lines[n:]
	}
	return c
}

func (t *summarizer) describeMetadata(m film.Metadata) string {
	if len(m.Replicas) == 0 {
		return "partition deleted"
	}
	leader := "none"
	if m.Leader >= 0 {
		leader = t.Hosts[m.Leader]
	}
	return fmt.Sprintf("leader %s, epoch %d, ISR: %s", leader, m.Epoch, cmp.Or(t.names(m.ISR), "none"))
}

// order reports the result of the linearizability check: the last operations that could be
// ordered, and the one that could not.
func (t *summarizer) order() Chapter {
	c := Chapter{Title: "Linearizability (Porcupine)"}
	add := func(at clock.Instant, format string, args ...any) {
		c.Lines = append(c.Lines, Line{at, fmt.Sprintf(format, args...)})
	}
	// No operation is at fault, so only count. An operation's Order numbers the window of the history in
	// which it was checked, and its Place is its position in that window's linearization. Both count from 1,
	// and are 0 if it has none.
	if len(t.Verdict.Operations) == 0 {
		ordered, total := 0, 0
		for _, o := range t.Operations {
			if o.Partition == t.partition && o.Order > 0 {
				total++
				ordered += min(o.Place, 1)
			}
		}
		if total == 0 {
			add(t.Verdict.At, "no operation on %s was checked", t.Partitions[t.partition])
		} else {
			add(t.Verdict.At, "linearized %d of %d operations on %s", ordered, total, t.Partitions[t.partition])
		}
		return c
	}
	for _, offending := range t.Verdict.Operations {
		a := &t.Operations[offending]
		// Collect the operations of the same window that were linearized (at Point) before the offending one
		// returned.
		var before []film.Operation
		for _, o := range t.Operations {
			if o.Order == a.Order && o.Place > 0 && o.Point <= a.Until {
				before = append(before, o)
			}
		}
		slices.SortStableFunc(before, func(a, b film.Operation) int { return cmp.Compare(a.Place, b.Place) })
		for _, o := range before[max(0, len(before)-maxOrdered):] {
			add(o.Point, "%d. client %d  %s", o.Place, o.Client, o.Text)
		}
		add(a.Until, "not linearizable: client %d  %s", a.Client, a.Text)
	}
	return c
}

// reasons lists the events that led to the verdict.
func (t *summarizer) reasons() Chapter {
	c := Chapter{Title: "Causal chain"}
	for _, thing := range t.Past(maxReasons) {
		c.Lines = append(c.Lines, Line{At: thing.When(), Text: t.thing(thing)})
	}
	return c
}

// relevant returns the part of a message's text that names the partition, or all of it if
// there is none.
func (t *summarizer) relevant(text string) string {
	for part := range strings.SplitSeq(text, ", ") {
		if strings.HasPrefix(part, t.Partitions[t.partition]) {
			return part
		}
	}
	return text
}

// thing describes one event of the causal chain: a message, a disk job, a replica's state or a client
// operation.
func (t *summarizer) thing(thing film.Thing) string {
	switch x := thing.(type) {
	case *film.Message:
		what := x.Kind
		if x.Answers > 0 { // it refers to a request
			what += " response"
		}
		if x.Fate != film.Arrived {
			what += fmt.Sprintf(" (%s)", cmp.Or(x.Fate, "in flight"))
		}
		return strings.TrimSpace(fmt.Sprintf("%s → %s  %s  %s", t.Hosts[x.From], t.Hosts[x.To], what, t.relevant(x.Text)))
	case *film.Job:
		return strings.TrimSpace(fmt.Sprintf("%s disk  %s %s %s", t.Hosts[x.Node], x.Kind, x.Text, x.Error))
	case *film.Replica:
		role := "follows"
		if x.Leads {
			role = "leads"
		}
		return fmt.Sprintf("%s %s %s, epoch %d: high watermark %d, synced %d, log end %d", t.Hosts[x.Node], role, t.Partitions[x.Partition], x.Epoch, x.HighWatermark, x.OnDisk, x.LogEnd)
	case *film.Operation:
		return fmt.Sprintf("client %d  %s", x.Client, x.Text)
	}
	return ""
}
