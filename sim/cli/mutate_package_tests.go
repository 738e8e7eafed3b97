package cli

// This file is the last stage of pawlsim mutate, which runs the tests of a mutant's package. Each test runs in a process
// of its own, so that a mutant needs only the tests that reach it.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/cli/internal/mutate"
	"github.com/pawlbroker/pawl/sim/mutants/mutantswitch"
)

// packageTests is the test binary of one package, with all its mutants.
type packageTests struct {
	binary  string
	dir     string        // of the package
	passing []packageTest // without a mutant
	failing []string      // without a mutant, and therefore not used
}

// packageTest is a test's run without a mutant.
type packageTest struct {
	name    string
	took    time.Duration
	reached map[int]bool // by mutant number
}

// loadPackageTests builds the tests of a package into the directory scratch, and runs each without a mutant.
func loadPackageTests(source *mutate.Source, root, pkg, scratch string) (*packageTests, error) {
	tests := &packageTests{binary: filepath.Join(scratch, pkg, "tests.exe"), dir: filepath.Join(root, pkg)}
	if err := source.BuildTests(pkg, tests.binary); err != nil {
		return nil, err
	}
	if _, err := os.Stat(tests.binary); errors.Is(err, fs.ErrNotExist) {
		return tests, nil // the package has no tests
	}
	list := exec.Command(tests.binary, "-test.list", "^(Test|Fuzz|Example)")
	list.Dir = tests.dir
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w", pkg, err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		if err := tests.addBaseline(name); err != nil {
			return nil, fmt.Errorf("%s of %s: %w", name, pkg, err)
		}
	}
	return tests, nil
}

// addBaseline runs a test without a mutant, and notes the mutants that it reaches.
func (p *packageTests) addBaseline(name string) error {
	reachedFile := p.binary + ".reached"
	if err := os.WriteFile(reachedFile, nil, 0o644); err != nil {
		return err
	}
	start := time.Now()
	result, err := p.run(name, baselineLimitMS*time.Millisecond, mutantswitch.MutantVariable+"=0", mutantswitch.ReachedVariable+"="+reachedFile)
	if err != nil {
		return err
	}
	if result != survived {
		p.failing = append(p.failing, name)
		return nil
	}
	test := packageTest{name: name, took: time.Since(start), reached: map[int]bool{}}
	numbers, err := os.ReadFile(reachedFile)
	if err != nil {
		return err
	}
	for word := range strings.FieldsSeq(string(numbers)) {
		number, err := strconv.Atoi(word)
		if err != nil {
			return err
		}
		test.reached[number] = true
	}
	p.passing = append(p.passing, test)
	return nil
}

// enclosingTestTime is the longest that a test of an enclosing package may take. Those that reach most code are load tests.
const enclosingTestTime = 300 * time.Millisecond

// try runs up to limit of the tests that reach a mutant, until one does not pass. It prefers those with the greatest breadth, and
// then those that reach the fewest mutants, which are usually quick.
func (p *packageTests) try(m *mutantState, limit int, encloses bool) error {
	breadth := func(test packageTest) int { return m.breadth(func(number int) bool { return test.reached[number] }) }
	tests := slices.DeleteFunc(slices.Clone(p.passing), func(test packageTest) bool {
		return !test.reached[m.number] || encloses && test.took > enclosingTestTime
	})
	slices.SortStableFunc(tests, func(a, b packageTest) int {
		return cmp.Or(cmp.Compare(breadth(b), breadth(a)), cmp.Compare(len(a.reached), len(b.reached)))
	})
	for _, test := range tests[:min(limit, len(tests))] {
		result, err := p.run(test.name, 3*time.Second+5*test.took, fmt.Sprintf("%s=%d", mutantswitch.MutantVariable, m.number))
		if err != nil {
			return err
		}
		m.tests++
		m.outcome = max(m.outcome, result)
		if result != survived {
			break
		}
	}
	return nil
}

// run runs one test with further environment variables. It returns survived, killedByTest or unfinished.
func (p *packageTests) run(name string, limit time.Duration, env ...string) (mutantOutcome, error) {
	tmp, err := os.MkdirTemp("", "mutant") // a test that is stopped cannot remove its files
	if err != nil {
		return notTried, err
	}
	defer os.RemoveAll(tmp)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.binary, "-test.short", "-test.failfast", "-test.run", "^"+name+"$")
	cmd.Dir = p.dir
	// Property tests must draw the same cases each time, and must not save a failure in the source tree.
	cmd.Env = slices.Concat(os.Environ(), env, []string{"TMPDIR=" + tmp, "RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s"})
	var exit *exec.ExitError
	switch err := cmd.Run(); {
	case err == nil:
		return survived, nil
	case ctx.Err() != nil:
		return unfinished, nil
	case !errors.As(err, &exit):
		return notTried, err
	case !exit.Exited() || exit.ExitCode() == mutantswitch.OverLimitStatus:
		return unfinished, nil
	}
	return killedByTest, nil
}
