package incident

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"unicode/utf8"
)

const (
	// sampledSeeds is the number of seeds whose worst figures are accepted.
	sampledSeeds = 5
	// confirmingSeeds is the number of seeds in a row with which a figure must be worse. Some incidents have a rare, slow
	// course, such as a split vote.
	confirmingSeeds = 3
)

const acceptedHeader = `# The accepted result of each incident, as figure+tolerance; see docs/simulation/incidents.md. --tighten lowers the figures.
# To raise one, edit it and end its line with "# " and the reason. The checksum reveals an edit without a reason.
`

// Ratchet holds the accepted results. Check and Tighten may be called concurrently.
type Ratchet struct {
	mu       sync.Mutex
	accepted map[string]accepted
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

var cellPattern = regexp.MustCompile(`^(` + endlessText + `|\d{1,10}(?:\.\d)?)(?:\+(\d{1,10}(?:\.\d)?))?$`)

func (a accepted) checksum(name string) string {
	return fmt.Sprintf("%04x", uint16(crc32.ChecksumIEEE(fmt.Append(nil, a.row(name)))))
}

// ParseRatchet reads a file of accepted results.
func ParseRatchet(text string) (*Ratchet, error) {
	r := &Ratchet{accepted: map[string]accepted{}}
	for i, line := range strings.Split(text, "\n") {
		if err := r.parseLine(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return r, nil
}

func (r *Ratchet) parseLine(line string) error {
	if !utf8.ValidString(line) {
		return errors.New("invalid UTF-8")
	}
	line, reason, _ := strings.Cut(line, "#")
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return nil
	}
	if len(fields) != len(columns)+2 {
		return fmt.Errorf("got %d fields, want a name, %d figures and a checksum", len(fields), len(columns))
	}
	name, a := fields[0], accepted{reason: strings.Join(strings.Fields(reason), " ")}
	for i, c := range columns {
		m := cellPattern.FindStringSubmatch(fields[i+1])
		if m == nil || m[1] == endlessText && i > transact {
			return fmt.Errorf("%s: got %q, want a figure such as 3 or 0.6+0.2", c.heading, fields[i+1])
		}
		// The pattern admits only numbers.
		a.figures[i], _ = strconv.ParseFloat(strings.Replace(m[1], endlessText, "Inf", 1), 64)
		a.tolerances[i], _ = strconv.ParseFloat(cmp.Or(m[2], fmt.Sprint(columnTolerance)), 64)
	}
	if _, ok := r.accepted[name]; ok {
		return fmt.Errorf("%s is listed twice", name)
	}
	if a.reason == "" && a.checksum(name) != fields[len(fields)-1] {
		return fmt.Errorf(`%s was edited; end the line with "# " and the reason`, name)
	}
	r.accepted[name] = a
	return nil
}

// String returns the file.
func (r *Ratchet) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 1, ' ', 0)
	fmt.Fprintf(w, "%s# %s\tchecksum\n", acceptedHeader, strings.Join(headings(), "\t"))
	for _, name := range slices.Sorted(maps.Keys(r.accepted)) {
		a := r.accepted[name]
		last := a.checksum(name)
		if a.reason != "" {
			last = "- # " + a.reason // without a checksum, so that the reason cannot be dropped
		}
		fmt.Fprintf(w, "%s\t%s\n", strings.Join(a.row(name), "\t"), last)
	}
	_ = w.Flush() // a Builder never fails
	return b.String()
}

func (r *Ratchet) lookUp(name string) (accepted, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.accepted[name]
	return a, ok
}

// Check runs an incident, and sets the result's Regression if a figure stays worse with the following seeds.
func (r *Ratchet) Check(seed uint64, run func(seed uint64) Result) Result {
	return r.confirm(run(seed), run)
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
	first := run(seed)
	a, known := r.lookUp(first.Name)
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
	return r.confirm(first, run)
}

// Pair is Check against the worst figures of another build, with the columns' tolerances. It compares only what clients
// see, and nothing if that build cannot run the incident.
func Pair(seed uint64, run, runBaseline func(seed uint64) Result) Result {
	first := run(seed)
	if first.Failed() || first.Figures == nil {
		return first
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
			a.figures[lost] = endless
		}
		if a.exceededBy(*first.Figures) == nil {
			break
		}
	}
	first.Paired = true
	return a.confirm(first, run)
}
