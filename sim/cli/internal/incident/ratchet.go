package incident

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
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

const acceptedHeader = `# The accepted result of each incident; see docs/simulation/incidents.md. --tighten lowers the figures.
# To raise one, edit it and end its line with "# " and the reason. The checksum reveals an edit without a reason.
`

// Ratchet holds the accepted results. Check and Tighten may be called concurrently.
type Ratchet struct {
	mu       sync.Mutex
	accepted map[string]accepted
}

type accepted struct {
	figures Figures
	reason  string
}

func (a accepted) checksum(name string) string {
	return fmt.Sprintf("%04x", uint16(crc32.ChecksumIEEE(fmt.Append(nil, a.figures.row(name)))))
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
		value, err := strconv.ParseUint(fields[i+1], 10, 32)
		a.figures[i] = float64(value)
		if fields[i+1] == endlessText && i <= transact {
			a.figures[i] = endless
		} else if err != nil {
			return fmt.Errorf("%s: got %q, want a whole number", c.heading, fields[i+1])
		}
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
		fmt.Fprintf(w, "%s\t%s\n", strings.Join(a.figures.row(name), "\t"), last)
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

// exceeds returns the columns in which f is worse than limit by more than the tolerance.
func (f *Figures) exceeds(limit *Figures) (worse []int) {
	for i, c := range columns {
		tolerance := c.tolerance
		if i > transact { // large counts vary more, unlike long outages, which timeouts determine
			tolerance += limit[i] / 4
		}
		if f[i] > limit[i]+tolerance {
			worse = append(worse, i)
		}
	}
	return worse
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
	best := *first.Figures
	for n := uint64(1); n < confirmingSeeds && best.exceeds(&a.figures) != nil; n++ {
		next := run(first.Seed + n)
		if next.Failed() {
			return next
		}
		for i := range best {
			best[i] = min(best[i], next.Figures[i])
		}
	}
	var worse []string
	for _, i := range best.exceeds(&a.figures) {
		worse = append(worse, fmt.Sprintf("%s is %s, accepted %s", columns[i].heading, formatFigure(first.Figures[i]), formatFigure(a.figures[i])))
	}
	first.Regression = strings.Join(worse, "; ")
	return first
}

// Tighten is Check, but first adds a new incident, or lowers the figures that have improved by more than their tolerance.
func (r *Ratchet) Tighten(seed uint64, run func(seed uint64) Result) Result {
	first := run(seed)
	a, known := r.lookUp(first.Name)
	var worst Figures
	for n, next := uint64(0), first; n < sampledSeeds; n++ {
		if n > 0 {
			next = run(seed + n)
		}
		if next.Failed() {
			return next
		}
		for i := range worst {
			worst[i] = max(worst[i], math.Ceil(next.Figures[i]))
		}
		if known && a.figures.exceeds(&worst) == nil {
			break
		}
	}
	if !known {
		a.figures = worst
	}
	for _, i := range a.figures.exceeds(&worst) {
		a.figures[i] = worst[i]
	}
	r.mu.Lock()
	r.accepted[first.Name] = a
	r.mu.Unlock()
	return r.confirm(first, run)
}
