// Package mutate generates mutants by rule: off-by-one comparisons, negated
// conditions, deleted statements and others. All mutants are compiled into one
// binary and selected by number at run time (see package lever).
//
// Rewritten files are passed to the toolchain's -overlay flag, so the source
// tree is not modified.
//
// Sources: DeMillo, Lipton and Sayward, Hints on Test Data Selection (1978);
// Untch, Offutt and Harrold, Mutation Analysis Using Mutant Schemata (1993).
package mutate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"

	"github.com/pawlbroker/pawl/sim/mutate/lever"
)

const module = "github.com/pawlbroker/pawl/"

// Packages returns the packages that can be mutated: the deterministic core, except for monitoring,
// prediction and the compression codecs.
func Packages() []string {
	return strings.Fields(`
		broker broker/controller broker/fetcher broker/forward broker/gate broker/group
		broker/group/assignor broker/group/internal/reconcile broker/membership broker/metadata broker/metalog
		broker/office broker/partition broker/producer broker/quorum broker/replica broker/session broker/survivor
		broker/transport broker/wire
		broker/partition/internal/cleaning broker/partition/internal/local broker/partition/internal/move
		broker/partition/internal/repair
		broker/group/internal/classic broker/group/internal/consumer broker/group/internal/format
		broker/group/internal/offsets broker/group/internal/partset broker/group/internal/session broker/group/internal/shard
		broker/group/internal/share broker/group/internal/streams broker/group/internal/validate
		broker/internal/access/apiauth broker/internal/access/audit internal/authorizer
		broker/internal/access/quota broker/internal/control/accrual broker/internal/control/balance
		broker/internal/control/candidate broker/internal/control/demotion broker/internal/control/dirreport
		broker/internal/coordinators/coordination broker/internal/coordinators/transaction
		broker/internal/wiring broker/internal/access/admission broker/internal/coordinators/groupnode
		broker/internal/coordinators/hosting broker/internal/coordinators/transaction/txnnode
		broker/internal/registry/schemanode broker/internal/share/sharenode broker/internal/tier/tiernode
		broker/internal/disk/cleanup broker/internal/disk/diskspace broker/internal/disk/logdir
		broker/internal/protocol/api broker/internal/protocol/listeners internal/link/linkwire
		storage storage/checkpoint storage/internal/cleaner storage/job storage/journal storage/record storage/vfs`)
}

// offlineToolFiles lists the files that only offline commands use. They are not mutated.
var offlineToolFiles = []string{"storage/check.go", "storage/dump.go"}

// Mutant is one change to the code.
type Mutant struct {
	File   string // relative to the module
	Line   int
	Func   string // includes the receiver type
	Change string // human-readable description
}

// Package returns the mutant's package path, relative to the module.
func (m *Mutant) Package() string { return filepath.ToSlash(filepath.Dir(m.File)) }

// Key identifies a mutant independently of its line number.
func (m *Mutant) Key() string { return m.File + " " + m.Func + ": " + m.Change }

// insertion is text to insert at a byte offset of a file.
type insertion struct {
	at    int
	order int // at one offset: closing text first, innermost first, then opening text
	text  string
}

// wrap inserts text around a range of the file that f is mutating (see find.go). Later calls nest inside
// earlier ones: the nth insertion has the order n for its opening text and -n for its closing text, and
// rewritten sorts by that.
func (f *finder) wrap(from, to token.Pos, before, after string) {
	n := len(f.insertions) + 1
	f.insertions = append(f.insertions, insertion{f.offset(from), n, before}, insertion{f.offset(to), -n, after})
}

// rewritten returns the file's text with all insertions applied.
func (f *finder) rewritten() []byte {
	slices.SortFunc(f.insertions, func(a, b insertion) int { return cmp.Or(a.at-b.at, a.order-b.order) })
	var out []byte
	copied := 0
	for _, ins := range f.insertions {
		out = append(out, f.text[copied:ins.at]...)
		out = append(out, ins.text...)
		copied = ins.at
	}
	return append(out, f.text[copied:]...)
}

// overlay is the file for go build's -overlay. Replace maps each source file to its rewritten copy in dir.
type overlay struct {
	Replace map[string]string
	dir     string
}

func (o *overlay) add(name string, text []byte) error {
	o.Replace[name] = filepath.Join(o.dir, fmt.Sprintf("%d.go", len(o.Replace)))
	return os.WriteFile(o.Replace[name], text, 0o644)
}

// Rewrite instruments pkgs with all their mutants. It returns the mutants and the name of
// the file for go build's -overlay, which it writes to dir. Mutant i has number i+1. root
// is the module's directory.
func Rewrite(root, dir string, pkgs []string) ([]Mutant, string, error) {
	o := overlay{map[string]string{}, dir}
	var all []Mutant
	cfg := &packages.Config{Mode: packages.LoadSyntax, Dir: root}
	patterns := make([]string, len(pkgs))
	for i, p := range pkgs {
		patterns[i] = module + p
	}
	loaded, err := packages.Load(cfg, patterns...)
	if err != nil {
		return nil, "", err
	}

	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return nil, "", p.Errors[0]
		}
		for i, file := range p.Syntax {
			f := finder{pkg: p, earlierMutants: len(all)}
			path := p.CompiledGoFiles[i]
			rel, err := filepath.Rel(root, path)
			if err != nil {
				return nil, "", err
			}
			f.fileName = filepath.ToSlash(rel)
			if slices.Contains(offlineToolFiles, f.fileName) {
				continue
			}
			if f.text, err = os.ReadFile(path); err != nil {
				return nil, "", err
			}
			f.visitFile(file)
			if len(f.found) == 0 {
				continue
			}
			// Import package lever on the line of the package clause, which keeps the line numbers.
			f.wrap(file.Name.End(), file.Name.End(), `; import "`+module+`sim/mutate/lever"`, "")
			if err := o.add(path, f.rewritten()); err != nil {
				return nil, "", err
			}
			all = append(all, f.found...)
		}
	}
	if len(all) >= lever.Most {
		return nil, "", fmt.Errorf("%d mutants exceed lever.Most (%d)", len(all), lever.Most)
	}
	disambiguate(all)

	if err := o.disableAssertions(root); err != nil {
		return nil, "", err
	}
	text, err := json.Marshal(o)
	if err != nil {
		return nil, "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return all, name, os.WriteFile(name, text, 0o644)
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

var errAssert = errors.New("cannot disable assertions: storage/assert has changed")

// disableAssertions makes failed assertions report to package lever instead of panicking. It adds to the
// overlay a copy of package assert in which the one test of the asserted condition is patched.
func (o *overlay) disableAssertions(root string) error {
	const old = "	if !ok {\n"
	name := filepath.Join(root, "storage", "assert", "assert.go")
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if strings.Count(string(text), old) != 1 {
		return errAssert
	}
	s := strings.Replace(string(text), old, "	if !ok && !lever.Silent(what) {\n", 1)
	s = strings.Replace(s, "package assert\n", "package assert; import \""+module+"sim/mutate/lever\"\n", 1)
	return o.add(name, []byte(s))
}
