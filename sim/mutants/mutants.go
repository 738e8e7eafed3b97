// Package mutants loads and applies curated mutants, which reproduce known bugs to
// test that the simulator detects them. A mutant is a text file:
//
//	id: S01
//	title: acknowledgement before fsync
//	source: KAFKA-1211
//	mechanism: a write is acknowledged while it is only in the page cache
//	faults: power
//	checker: linearizable
//	file: storage/commit.go
//	--- old
//	the original lines, which must occur exactly once
//	--- new
//	their replacement
//	---
//
// The simulator, pawlsim, runs the changed broker with the given faults. A checker
// is one of the properties that it checks, and kills the mutant if it reports a
// violation. A mutant may have several file blocks, several checkers (any one may
// kill it), and "blind:" lines that disable checkers. Mutants are applied with the
// toolchain's -overlay flag, so production code has no switches for them.
package mutants

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/internal/textfile"
)

// ErrMutant means that a mutant's file is malformed or no longer applies.
var ErrMutant = errors.New("mutant")

// Mutant is a known bug that can be applied to the source.
type Mutant struct {
	ID        string
	Title     string
	Source    string   // where the bug was published
	Mechanism string   // how the bug causes a failure
	Faults    string   // value of pawlsim's --faults
	Set       string   // value of pawlsim's --set
	Nodes     string   // value of pawlsim's --nodes; 1 by default
	Duration  string   // value of pawlsim's --duration
	Size      string   // value of pawlsim's --size
	Workload  string   // value of pawlsim's --workload
	Checkers  []string // checkers of which any one may kill it
	Blind     []string // checkers that are disabled
	Edits     []Edit
}

// Edit replaces lines of one file.
type Edit struct {
	File     string // relative to the module
	Old, New string
}

// Parse reads a mutant.
func Parse(name, text string) (Mutant, error) {
	var m Mutant
	var file string
	// singleValued holds where the value of each key is stored, except for the repeatable checker and blind.
	singleValued := map[string]*string{
		"id": &m.ID, "title": &m.Title, "source": &m.Source, "mechanism": &m.Mechanism,
		"faults": &m.Faults, "set": &m.Set, "nodes": &m.Nodes, "duration": &m.Duration, "file": &file,
		"size": &m.Size, "workload": &m.Workload,
	}
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if line == "--- old" {
			e := Edit{File: file}
			e.Old, i = readBlock(lines, i+1)
			if i >= len(lines) || lines[i] != "--- new" {
				return m, fmt.Errorf("%w: %s:%d: want --- new after --- old", ErrMutant, name, i+1)
			}
			e.New, i = readBlock(lines, i+1)
			if i >= len(lines) {
				return m, fmt.Errorf("%w: %s:%d: want --- after --- new", ErrMutant, name, i+1)
			}
			m.Edits = append(m.Edits, e)
			continue
		}
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, value, ok := strings.Cut(line, ": ")
		field := singleValued[key]
		knownKey := field != nil || key == "checker" || key == "blind"
		switch {
		case !ok || !knownKey:
			return m, fmt.Errorf("%w: %s:%d: %q", ErrMutant, name, i+1, line)
		case key == "checker":
			// A mutant file may still use a checker's name from an earlier release.
			m.Checkers = append(m.Checkers, value)
		case key == "blind":
			m.Blind = append(m.Blind, value)
		default:
			*field = value
		}
	}
	switch {
	case m.ID == "" || m.Source == "" || m.Mechanism == "" || len(m.Checkers) == 0:
		return m, fmt.Errorf("%w: %s: needs id, source, mechanism and checker", ErrMutant, name)
	case len(m.Edits) == 0:
		return m, fmt.Errorf("%w: %s: changes nothing", ErrMutant, name)
	}
	m.Faults = cmp.Or(m.Faults, "all")
	m.Nodes = cmp.Or(m.Nodes, "1")
	m.Duration = cmp.Or(m.Duration, "0s")
	return m, nil
}

// readBlock returns the text from line i up to the next line that begins with ---, and the
// index of that line.
func readBlock(lines []string, i int) (string, int) {
	start := i
	for i < len(lines) && !strings.HasPrefix(lines[i], "---") {
		i++
	}
	if i == start {
		return "", i
	}
	return strings.Join(lines[start:i], "\n") + "\n", i
}

// Load reads all mutants in a directory, sorted by id.
func Load(dir string) ([]Mutant, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.mutant"))
	if err != nil {
		return nil, err
	}
	var out []Mutant
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if text, err = textfile.Normalize(text); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		m, err := Parse(filepath.Base(name), string(text))
		if err != nil {
			return nil, err
		}
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Mutant) int { return strings.Compare(a.ID, b.ID) })
	return out, nil
}

// IsInternalCheck reports whether a check is internal to the broker: an assertion or a panic. Those
// do not count as kills, because the zoo tests the external checkers.
func IsInternalCheck(check string) bool { return check == "assertion" || check == "no panic" }

// disableAssertions is the edit that turns assertions off.
var disableAssertions = Edit{File: "internal/assert/assert.go", Old: "	if !ok {\n", New: "	if false && !ok {\n"}

const withoutAssertions = "-deaf"

// WithoutAssertions returns the mutant with assertions disabled as well, so that only the external checkers
// can detect it. Its id gets the suffix "-deaf".
func (m Mutant) WithoutAssertions() Mutant {
	m.Edits = append(slices.Clone(m.Edits), disableAssertions)
	m.ID += withoutAssertions
	return m
}

// disableCheckers returns the edit that turns the named checkers off.
func disableCheckers(checks []string) Edit {
	body := "\treturn false"
	for _, check := range checks {
		body += fmt.Sprintf(" || check == %q", check)
	}
	return Edit{File: "sim/internal/checker/replication/blind.go", Old: "\treturn false\n", New: body + "\n"}
}

// Overlay writes the mutant's changed files to dir, with a file for go build's -overlay,
// and returns the name of that file. root is the module's directory.
func (m Mutant) Overlay(root, dir string) (string, error) {
	changed, err := m.apply(root)
	if err != nil {
		return "", err
	}
	return writeOverlay(dir, m.ID, changed)
}

// apply returns the text of the files that the mutant changes, by path.
func (m Mutant) apply(root string) (map[string]string, error) {
	changed := map[string]string{}
	edits := m.Edits
	if len(m.Blind) > 0 {
		edits = append(slices.Clone(edits), disableCheckers(m.Blind))
	}
	for _, e := range edits {
		path := filepath.Join(root, filepath.FromSlash(e.File))
		text, ok := changed[path]
		if !ok {
			b, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("%w %s: %w", ErrMutant, m.ID, err)
			}
			text = string(b)
		}
		if n := strings.Count(text, e.Old); n != 1 {
			return nil, fmt.Errorf("%w %s: the old lines occur in %s %d times, want once", ErrMutant, m.ID, e.File, n)
		}
		changed[path] = strings.Replace(text, e.Old, e.New, 1)
	}
	return changed, nil
}

// writeOverlay writes files to dir under names that begin with prefix, and returns the name of the overlay
// that substitutes them for their paths.
func writeOverlay(dir, prefix string, changed map[string]string) (string, error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	i := 0
	for path, text := range changed { //pawl:unordered each goes to a file of its own
		name := filepath.Join(dir, fmt.Sprintf("%s-%d.go", prefix, i))
		i++
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return "", err
		}
		overlay.Replace[path] = name
	}
	b, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, prefix+".json")
	return name, os.WriteFile(name, b, 0o644)
}

// Expected reports whether check is one of the checkers that should kill the mutant.
func (m Mutant) Expected(check string) bool { return slices.Contains(m.Checkers, check) }

// baselineFile holds the baselines that LoadBaselines returns.
const baselineFile = "pace.txt"

// LoadBaselines returns the baselines that are saved in dir, by mutant id, or none if there is no such file. A
// baseline is the number of seeds, counted from 1, that it took to kill the mutant.
func LoadBaselines(dir string) (map[string]int, error) {
	text, err := os.ReadFile(filepath.Join(dir, baselineFile))
	out := map[string]int{}
	if errors.Is(err, os.ErrNotExist) {
		return out, nil
	}
	for line := range strings.Lines(string(text)) {
		var id string
		var seeds int
		if strings.HasPrefix(line, "#") {
			continue
		}
		if _, err := fmt.Sscan(line, &id, &seeds); err != nil {
			return nil, fmt.Errorf("%w: %s: %q: %w", ErrMutant, baselineFile, line, err)
		}
		out[id] = seeds
	}
	return out, err
}

// SaveBaselines saves the baselines in dir.
func SaveBaselines(dir string, seeds map[string]int) error {
	var b strings.Builder
	b.WriteString("# Seeds until the first kill of each mutant. Update with `pawlsim zoo --save`.\n")
	for _, id := range slices.Sorted(maps.Keys(seeds)) {
		fmt.Fprintln(&b, id, seeds[id])
	}
	return os.WriteFile(filepath.Join(dir, baselineFile), []byte(b.String()), 0o644)
}
