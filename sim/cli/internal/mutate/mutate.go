// Package mutate generates mutants by rule: off-by-one comparisons, negated
// conditions, deleted statements and others. All mutants are compiled into one
// binary and selected by number at run time (see package mutantswitch).
//
// Rewritten files are passed to the toolchain's -overlay flag, so the source
// tree is not modified.
//
// Sources: DeMillo, Lipton and Sayward, Hints on Test Data Selection (1978);
// Untch, Offutt and Harrold, Mutation Analysis Using Mutant Schemata (1993).
package mutate

import (
	"cmp"
	"fmt"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/packages"

	"github.com/pawlbroker/pawl/sim/mutants/mutantswitch"
)

const (
	module = "github.com/pawlbroker/pawl/"
	// importSwitch follows the package clause on its line, which keeps the line numbers.
	importSwitch = `; import "` + module + `sim/mutants/mutantswitch"`
)

// offlineToolFiles lists the files that only offline commands use. They are not mutated.
var offlineToolFiles = []string{"storage/check.go", "storage/dump.go"}

// Mutant is one change to the code.
type Mutant struct {
	File    string // relative to the module
	Lines   Lines  // of the changed expression or statement
	Func    string // includes the receiver type
	Change  string // human-readable description
	Invalid bool   // Source.Build has left it out, because it or another mutant at its place does not compile

	funcLines Lines
}

// Lines is a range of line numbers.
type Lines struct{ From, End int }

// Contains reports whether line is in the range.
func (l Lines) Contains(line int) bool { return l.From <= line && line < l.End }

// Package returns the mutant's package path, relative to the module.
func (m *Mutant) Package() string { return path.Dir(m.File) }

// Key identifies a mutant independently of its line number.
func (m *Mutant) Key() string { return m.File + " " + m.Func + ": " + m.Change }

// insertion is text to insert at a byte offset of a file.
type insertion struct {
	at     int
	order  int // at one offset: closing text first, innermost first, then opening text
	text   string
	mutant int // the index in Source.Mutants of the mutant that it implements
}

// wrap inserts text around a range of the file that f is mutating (see find.go), for the latest mutant. Later calls
// nest inside earlier ones: the nth insertion has the order n for its opening text and -n for its closing text, and
// rewritten sorts by that.
func (f *finder) wrap(from, to token.Pos, before, after string) {
	n, mutant := len(f.insertions)+1, f.earlierMutants+len(f.found)-1
	f.insertions = append(f.insertions, insertion{f.offset(from), n, before, mutant}, insertion{f.offset(to), -n, after, mutant})
}

// sourceFile is a file with the insertions that implement its mutants.
type sourceFile struct {
	name       string // relative to the module
	text       []byte
	clauseEnd  int // the offset after the package clause
	insertions []insertion
}

// rewritten returns the file's text with the insertions of its valid mutants, or nil if it has none.
func (f *sourceFile) rewritten(mutants []Mutant) []byte {
	insertions := slices.DeleteFunc(slices.Clone(f.insertions), func(ins insertion) bool { return mutants[ins.mutant].Invalid })
	if len(insertions) == 0 {
		return nil
	}
	insertions = append(insertions, insertion{at: f.clauseEnd, text: importSwitch})
	slices.SortFunc(insertions, func(a, b insertion) int { return cmp.Or(a.at-b.at, a.order-b.order) })
	var out []byte
	copied := 0
	for _, ins := range insertions {
		out = append(out, f.text[copied:ins.at]...)
		out = append(out, ins.text...)
		copied = ins.at
	}
	return append(out, f.text[copied:]...)
}

// Source is a module's source code with mutants.
type Source struct {
	Mutants []Mutant // mutant i has the number i+1

	root  string // the module's directory
	dir   string // holds the rewritten files
	files []sourceFile
}

// Load finds the mutants in those files of pkgs for which isSelected is true. root is the module's directory, to which
// the names of packages and files are relative. Builds write their rewritten files to dir. Both paths must be absolute.
func Load(root, dir string, pkgs []string, isSelected func(file string) bool) (*Source, error) {
	s := &Source{root: root, dir: dir}
	if len(pkgs) == 0 {
		return s, nil
	}
	patterns := make([]string, len(pkgs))
	for i, p := range pkgs {
		patterns[i] = module + p
	}
	loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax, Dir: root}, patterns...)
	if err != nil {
		return nil, err
	}
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, p.Errors[0]
		}
		for i, file := range p.Syntax {
			rel, err := filepath.Rel(root, p.CompiledGoFiles[i])
			if err != nil {
				return nil, err
			}
			f := finder{pkg: p, fileName: filepath.ToSlash(rel), earlierMutants: len(s.Mutants)}
			if slices.Contains(offlineToolFiles, f.fileName) || !isSelected(f.fileName) {
				continue
			}
			if f.text, err = os.ReadFile(p.CompiledGoFiles[i]); err != nil {
				return nil, err
			}
			f.visitFile(file)
			s.files = append(s.files, sourceFile{f.fileName, f.text, f.offset(file.Name.End()), f.insertions})
			s.Mutants = append(s.Mutants, f.found...)
		}
	}
	if len(s.Mutants) >= mutantswitch.Most {
		return nil, fmt.Errorf("%d mutants exceed mutantswitch.Most (%d)", len(s.Mutants), mutantswitch.Most)
	}
	disambiguate(s.Mutants)
	return s, nil
}

// disambiguate appends a number to mutants that have the same key as an earlier one.
func disambiguate(all []Mutant) {
	seen := map[string]int{}
	for i := range all {
		m := &all[i]
		key := m.Key()
		seen[key]++
		if seen[key] > 1 {
			m.Change += fmt.Sprintf(" (%d)", seen[key])
		}
	}
}
