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
	maxEvents     = 20 // lines of the partition's history
	maxCauses     = 30 // lines of the causal chain
	maxLinearized = 8  // operations listed before one that is not linearizable
	// recentFaultWindow is how long before the failure a fault may have been injected and still be
	// listed as active.
	recentFaultWindow = 500 * time.Millisecond
)

// Story summarizes the timeline of a run. The timeline's verdict is the run's result, and names the most relevant
// partition. For a failure, Story lists the active faults, the history of that partition, the linearizability result
// and the causal chain, which is the events that led to the failure. For a run that passed, it lists only the history.
func Story(f *film.Film) []Chapter {
	s := summarizer{Film: f, partition: f.Verdict.Partition, nodes: map[int]bool{}}
	for _, m := range f.Metadata {
		if m.Partition == s.partition {
			for _, n := range m.Replicas {
				s.nodes[n] = true
			}
		}
	}
	chapters := []Chapter{s.partitionHistory()}
	if failed := f.Verdict.Check != ""; failed {
		chapters = append([]Chapter{s.activeFaults()}, chapters...)
		chapters = append(chapters, s.linearizability(), s.causalChain())
	}
	return slices.DeleteFunc(chapters, func(c Chapter) bool { return len(c.Lines) == 0 })
}

// summarizer builds the chapters about one partition.
type summarizer struct {
	*film.Film
	partition int          // index in Film.Partitions
	nodes     map[int]bool // nodes that have held a replica of it
}

func (s *summarizer) hostNames(hosts []int) string {
	var names []string
	for _, h := range hosts {
		names = append(names, s.Hosts[h])
	}
	return strings.Join(names, " ")
}

// affects reports whether a fault is global or involves a node with a replica of the
// partition.
func (s *summarizer) affects(f film.Fault) bool {
	return len(f.Hosts) == 0 || slices.ContainsFunc(f.Hosts, func(h int) bool { return s.nodes[h] })
}

func (s *summarizer) faultLine(f film.Fault) Line {
	text := fmt.Sprintf("fault %s %d: %s", f.Name, f.N, s.hostNames(f.Hosts))
	if len(f.Hosts) > 1 {
		text = fmt.Sprintf("fault %s %d: %s", f.Name, f.N, f.Text)
	}
	if f.Until > f.At {
		text += fmt.Sprintf(", for %v", f.Until.Sub(f.At).Round(time.Millisecond))
	}
	return Line{At: f.At, Text: text}
}

// activeFaults lists the faults that were active at the failure.
func (s *summarizer) activeFaults() Chapter {
	c := Chapter{Title: "Active faults"}
	at := s.Verdict.At
	for _, f := range s.Faults {
		if f.At <= at && max(f.Until, f.At.Add(recentFaultWindow)) >= at && s.affects(f) {
			c.Lines = append(c.Lines, s.faultLine(f))
		}
	}
	return c
}

// partitionHistory lists the partition's events up to the verdict.
func (s *summarizer) partitionHistory() Chapter {
	lines := slices.Concat(s.metadataChanges(), s.processChanges(), s.truncations())
	for _, f := range s.Faults {
		if s.Verdict.Check != "" && s.affects(f) {
			lines = append(lines, s.faultLine(f))
		}
	}

	lines = slices.DeleteFunc(lines, func(l Line) bool { return l.At > s.Verdict.At })
	slices.SortStableFunc(lines, func(a, b Line) int { return cmp.Compare(a.At, b.At) })
	c := Chapter{Title: "History of " + s.Partitions[s.partition], Lines: lines}
	if omitted := len(lines) - maxEvents; omitted > 0 {
		c.Title += fmt.Sprintf(" (%d earlier events omitted)", omitted)
		c.Lines = lines[omitted:]
	}
	return c
}

func linef(at clock.Instant, format string, args ...any) Line {
	return Line{At: at, Text: fmt.Sprintf(format, args...)}
}

// metadataChanges lists the changes of the partition's leader and ISR, and of the controller.
func (s *summarizer) metadataChanges() (lines []Line) {
	for _, m := range s.Metadata {
		switch {
		case m.Partition == s.partition:
			lines = append(lines, linef(m.At, "%s", s.describeMetadata(m)))
		// Partition 0 of a timeline is the metadata log.
		case m.Partition == 0:
			lines = append(lines, linef(m.At, "%s is the controller, term %d", s.Hosts[m.Leader], m.Epoch))
		}
	}
	return lines
}

// processChanges lists when the nodes with a replica of the partition went down, paused or began to serve.
func (s *summarizer) processChanges() (lines []Line) {
	state := map[int]film.State{}
	// Lives has an entry for each change in the state of a node's process.
	for _, l := range s.Lives {
		previous := state[l.Node]
		text := ""
		switch l.State {
		case film.Down:
			text = l.Text // the reason
		case film.Serving:
			text = "is serving"
		case film.Paused:
			text = "is paused"
		}
		if text == "" || previous == l.State || !s.nodes[l.Node] {
			continue // skip transient states and unrelated nodes
		}
		state[l.Node] = l.State
		lines = append(lines, linef(l.At, "%s %s", s.Hosts[l.Node], text))
	}
	return lines
}

// truncations lists each fall of a replica's log end offset.
func (s *summarizer) truncations() (lines []Line) {
	logEnds := map[int]int64{}
	for _, r := range s.Replicas {
		if r.Partition != s.partition || r.Partition == 0 {
			continue
		}
		if previous := logEnds[r.Node]; r.LogEnd < previous {
			lines = append(lines, linef(r.At, "%s log end offset fell to %d from %d", s.Hosts[r.Node], r.LogEnd, previous))
		}
		logEnds[r.Node] = r.LogEnd
	}
	return lines
}

func (s *summarizer) describeMetadata(m film.Metadata) string {
	if len(m.Replicas) == 0 {
		return "partition deleted"
	}
	leader := "none"
	if m.Leader >= 0 {
		leader = s.Hosts[m.Leader]
	}
	return fmt.Sprintf("leader %s, epoch %d, ISR: %s", leader, m.Epoch, cmp.Or(s.hostNames(m.ISR), "none"))
}

// linearizability reports the result of the linearizability check: the last operations that could be
// ordered, and the one that could not.
//
// The checker splits the history into windows and linearizes each. In a film.Operation, Order is the number of
// the window, Place the position in that window's linearization, and Point the time at which the operation took
// effect there. Order and Place count from 1, and are 0 if the operation has none.
func (s *summarizer) linearizability() Chapter {
	c := Chapter{Title: "Linearizability (Porcupine)"}
	add := func(at clock.Instant, format string, args ...any) {
		c.Lines = append(c.Lines, linef(at, format, args...))
	}
	// If no operation is at fault, only count those that were checked and linearized.
	if len(s.Verdict.Operations) == 0 {
		ordered, total := 0, 0
		for _, o := range s.Operations {
			if o.Partition == s.partition && o.Order > 0 {
				total++
				ordered += min(o.Place, 1)
			}
		}
		if total == 0 {
			add(s.Verdict.At, "no operation on %s was checked", s.Partitions[s.partition])
		} else {
			add(s.Verdict.At, "linearized %d of %d operations on %s", ordered, total, s.Partitions[s.partition])
		}
		return c
	}
	for _, index := range s.Verdict.Operations {
		offending := &s.Operations[index]
		// Collect the operations of the same window that were linearized (at Point) before the offending one
		// returned.
		var before []film.Operation
		for _, o := range s.Operations {
			if o.Order == offending.Order && o.Place > 0 && o.Point <= offending.Until {
				before = append(before, o)
			}
		}
		slices.SortStableFunc(before, func(a, b film.Operation) int { return cmp.Compare(a.Place, b.Place) })
		for _, o := range before[max(0, len(before)-maxLinearized):] {
			add(o.Point, "%d. client %d  %s", o.Place, o.Client, o.Text)
		}
		add(offending.Until, "not linearizable: client %d  %s", offending.Client, offending.Text)
	}
	return c
}

// causalChain lists the events that led to the verdict.
func (s *summarizer) causalChain() Chapter {
	c := Chapter{Title: "Causal chain"}
	for _, entry := range s.CausalHistory(maxCauses) {
		c.Lines = append(c.Lines, Line{At: entry.When(), Text: s.describeEntry(entry)})
	}
	return c
}

// relevantText returns the part of a message's text that names the partition, or all of it if
// there is none.
func (s *summarizer) relevantText(text string) string {
	for part := range strings.SplitSeq(text, ", ") {
		if strings.HasPrefix(part, s.Partitions[s.partition]) {
			return part
		}
	}
	return text
}

// describeEntry describes one event of the causal chain: a message, a disk job, a replica's state or a client
// operation.
func (s *summarizer) describeEntry(entry film.Entry) string {
	switch e := entry.(type) {
	case *film.Message:
		what := e.Kind
		if isResponse := e.Answers > 0; isResponse {
			what += " response"
		}
		if e.Fate != film.Arrived { // late, lost, or empty while in transit
			what += fmt.Sprintf(" (%s)", cmp.Or(e.Fate, "in flight"))
		}
		return strings.TrimSpace(fmt.Sprintf("%s → %s  %s  %s", s.Hosts[e.From], s.Hosts[e.To], what, s.relevantText(e.Text)))
	case *film.Job:
		return strings.TrimSpace(fmt.Sprintf("%s disk  %s %s %s", s.Hosts[e.Node], e.Kind, e.Text, e.Error))
	case *film.Replica:
		role := "follows"
		if e.Leads {
			role = "leads"
		}
		return fmt.Sprintf("%s %s %s, epoch %d: high watermark %d, synced %d, log end %d",
			s.Hosts[e.Node], role, s.Partitions[e.Partition], e.Epoch, e.HighWatermark, e.OnDisk, e.LogEnd)
	case *film.Operation:
		return fmt.Sprintf("client %d  %s", e.Client, e.Text)
	}
	return ""
}
