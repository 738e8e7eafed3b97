package incident

import (
	"fmt"
	"math"
	"strings"
	"sync"
)

const (
	// sampledSeeds is the number of seeds whose worst figures are accepted.
	sampledSeeds = 5
	// confirmingSeeds is the number of seeds in a row with which a figure must be worse. Some incidents have a rare, slow
	// course, such as a split vote.
	confirmingSeeds = 3
	// handoverRecords is what a partition gets within replica.lag.time.max.ms, which a handover may discard.
	handoverRecords = 36
)

// Ratchet holds the accepted results. Check and Tighten may be called concurrently.
type Ratchet struct {
	mu       sync.Mutex
	accepted map[string]accepted
	stops    map[string]acceptedStops // by Incident.stopsKey
	// comments has the user's comment lines, by the key of the line that follows them. preamble and trailer have those
	// before the header and at the end.
	comments          map[string]string
	preamble, trailer string
	// strayKeys are the keys of stops that name nothing in the layout. findStrays sets them on first use.
	strayKeys  []string
	findStrays sync.Once
}

type accepted struct {
	figures Figures
	// tolerances are how much each figure may grow. They are columnTolerance where the file has none.
	tolerances Figures
	reason     string
}

const columnTolerance = -1

// accept returns the worst figures of some runs, with tolerances from their spread. None lets a figure double.
func accept(runs []Figures) (a accepted) {
	const retrySeconds = 0.3 // one more retry of a client
	for i := range columns {
		best, worst := endless, 0.0
		for _, f := range runs {
			best, worst = min(best, f[i]), max(worst, f[i])
		}
		a.figures[i] = worst
		if i > transact {
			a.tolerances[i] = math.Floor(min(worst-best, worst/2))
		} else if worst != endless {
			a.tolerances[i] = math.Round(10*min(worst-best+retrySeconds, worst/2)) / 10
		}
	}
	return a
}

func (a accepted) row(name string) []string {
	cells := a.figures.row(name)
	for i, tolerance := range a.tolerances {
		if tolerance != columnTolerance {
			cells[i+1] += "+" + formatFigure(tolerance)
		}
	}
	return cells
}

// limit returns the largest value of a figure that passes.
func (a accepted) limit(i int) float64 {
	switch {
	case a.tolerances[i] != columnTolerance:
		return math.Round(10*(a.figures[i]+a.tolerances[i])) / 10
	case i > transact: // large counts vary more, unlike long outages, which timeouts determine
		return a.figures[i]*1.25 + columns[i].tolerance
	}
	return a.figures[i] + columns[i].tolerance
}

// exceededBy returns the columns in which f does not pass.
func (a accepted) exceededBy(f Figures) (worse []int) {
	for i := range columns {
		if f[i] > a.limit(i) {
			worse = append(worse, i)
		}
	}
	return worse
}

// improvedBy returns the columns in which f is better by more than the tolerance.
func (a accepted) improvedBy(f Figures) []int {
	return accepted{figures: f, tolerances: a.tolerances}.exceededBy(a.figures)
}

func (r *Ratchet) lookUp(name string) (accepted, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.accepted[name]
	return a, ok
}

// Check runs an incident, and sets the result's Regression if a topic newly stops, or if a figure stays worse with the
// following seeds.
func (r *Ratchet) Check(seed uint64, run func(seed uint64) Result) Result {
	run = memoize(run)
	return r.confirmStops(r.confirm(run(seed), run), run)
}

func memoize(run func(seed uint64) Result) func(seed uint64) Result {
	results := map[uint64]Result{}
	return func(seed uint64) Result {
		if _, ok := results[seed]; !ok {
			results[seed] = run(seed)
		}
		return results[seed]
	}
}

func (r *Ratchet) confirm(first Result, run func(seed uint64) Result) Result {
	a, ok := r.lookUp(first.Name)
	if first.Failed() {
		return first
	}
	if !ok {
		first.Regression = "it has no accepted result; add one with --tighten"
		return first
	}
	return a.confirm(first, run)
}

func (a accepted) confirm(first Result, run func(seed uint64) Result) Result {
	best := *first.Figures
	for n := uint64(1); n < confirmingSeeds && a.exceededBy(best) != nil; n++ {
		next := run(first.Seed + n)
		if next.Failed() || next.Figures == nil {
			return next
		}
		for i := range best {
			best[i] = min(best[i], next.Figures[i])
		}
	}
	var worse []string
	for _, i := range a.exceededBy(best) {
		worse = append(worse, fmt.Sprintf("%s is %s, accepted %s", columns[i].heading, formatFigure(first.Figures[i]), formatFigure(a.figures[i])))
	}
	first.Regression = strings.Join(worse, "; ")
	return first
}

// Tighten is Check, but first adds a new incident, or lowers the figures that have improved by more than their tolerance.
func (r *Ratchet) Tighten(seed uint64, run func(seed uint64) Result) Result {
	run = memoize(run)
	first := run(seed)
	a, known := r.lookUp(first.Name)
	if known && r.unexaminedStops(first) != nil { // the figures lack their cost
		return r.confirmStops(r.tightenStops(r.confirm(first, run), run), run)
	}
	var runs []Figures
	for n, next := uint64(0), first; n < sampledSeeds; n++ {
		if n > 0 {
			next = run(seed + n)
		}
		if next.Failed() {
			return next
		}
		runs = append(runs, *next.Figures)
		if known && a.improvedBy(accept(runs).figures) == nil {
			break
		}
	}
	measured := accept(runs)
	if !known {
		a = measured
	}
	for _, i := range a.improvedBy(measured.figures) {
		a.figures[i], a.tolerances[i] = measured.figures[i], measured.tolerances[i]
	}
	r.mu.Lock()
	r.accepted[first.Name] = a
	r.mu.Unlock()
	return r.confirmStops(r.tightenStops(r.confirm(first, run), run), run)
}

// Pair is Check against the worst figures of another build, with the columns' tolerances. It compares only what clients
// see, and nothing if that build cannot run the incident. A sequence has its own rule, in pairSequence.
func Pair(seed uint64, run, runBaseline func(seed uint64) Result) Result {
	first := run(seed)
	if first.Failed() || first.Figures == nil {
		return first
	}
	if first.incident.isSequence() {
		return pairSequence(first, run, runBaseline)
	}
	a := accepted{figures: Figures{elections: endless, controllers: endless}}
	for n := range uint64(sampledSeeds) {
		baseline := runBaseline(seed + n).Figures
		if baseline == nil {
			return first
		}
		for i := range columns {
			a.figures[i], a.tolerances[i] = max(a.figures[i], baseline[i]), columnTolerance
		}
		if baseline[stuck] > first.Figures[stuck] { // the failover that resumes a partition may cost acks=1 records
			a.figures[lost] = max(a.figures[lost], baseline[lost]+handoverRecords)
		}
		if a.exceededBy(*first.Figures) == nil {
			break
		}
	}
	first.Paired = true
	return a.confirm(first, run)
}
