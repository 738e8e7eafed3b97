package cli

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/mutate"
	"github.com/pawlbroker/pawl/sim/zoo"
)

// This file implements pawlsim mutate, which measures how many small bugs the simulator detects.
//
// A mutant, also called a change, is a generated change to one expression of the broker. A run reaches a
// mutant if the mutant would alter the result of that expression during the run. A mutant is killed if a run
// with it fails, either in a checker of the simulator or in an assertion of the broker. The command has four
// steps:
//
//   - prepare builds one simulator binary that contains every mutant, each behind a switch.
//   - runBaseline runs seeds with all switches off, and notes which mutants each seed reaches.
//   - tryMutants runs each mutant with a few of the seeds that reach it.
//   - print lists the mutants that survived, and the percentage that was killed.
//
// Worker processes execute the runs. A probe (probe.go) is the request for one run, and then its result.

// mutateFlags holds the flags of pawlsim mutate.
type mutateFlags struct {
	packages   []string
	seeds      int
	timeLimit  time.Duration
	maxMutants int
	minScore   int
	jobs       int
	root       string
	dir        string
}

func mutateCommand() *cobra.Command {
	var m mutateFlags
	cmd := &cobra.Command{
		Use:   "mutate",
		Short: "Run mutation testing and list the surviving mutants",
		Long: "Generate small changes to the broker and list those that no run detects. Requires\n" +
			"the source tree and the Go toolchain. Results are cached, so an interrupted run\n" +
			"resumes if the code has not changed.",
		Example: "  pawlsim mutate --time 10m --packages broker/replica,broker/producer",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return m.run(cmd.OutOrStdout(), cmd.ErrOrStderr()) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&m.packages, "packages", mutate.Packages(), "packages to mutate")
	f.IntVar(&m.seeds, "seeds", 40, "number of seeds to try per mutant")
	f.DurationVar(&m.timeLimit, "time", 0, "start no new mutant after this time; 0 is no limit")
	f.IntVar(&m.maxMutants, "changes", 0, "number of reached mutants to try; 0 is all")
	f.IntVar(&m.minScore, "least", 0, "exit with status 1 if the mutation score is below this percentage")
	f.IntVar(&m.jobs, "jobs", runtime.GOMAXPROCS(0), "number of worker processes")
	f.StringVar(&m.root, "root", ".", "module root directory")
	f.StringVar(&m.dir, "dir", "bin/mutate", "directory for cached results")
	return cmd
}

// run builds the simulator, finds out which seeds reach which mutants, tries those mutants, and
// prints the score.
func (m *mutateFlags) run(stdout, stderr io.Writer) error {
	for _, p := range m.packages {
		if !slices.Contains(mutate.Packages(), p) {
			return fmt.Errorf("%w: --packages %s: want some of %s", errUsage, p, strings.Join(mutate.Packages(), ", "))
		}
	}
	r := mutationRun{mutateFlags: *m, start: time.Now(), progress: newProgress(stderr)}
	if err := r.prepare(); err != nil {
		return err
	}
	defer r.close()
	err := r.runBaseline()
	if err == nil {
		err = r.tryMutants()
	}
	r.progress.clear()
	if err != nil {
		return err
	}
	if score := r.print(stdout); score < m.minScore {
		fmt.Fprintf(stderr, "pawlsim: mutation score is %d%%, want %d%%\n", score, m.minScore)
		return errRunFailed
	}
	return nil
}

// mutationRun is one invocation of pawlsim mutate. It appends each probe's result to a
// file, from which a later invocation on the same code resumes.
type mutationRun struct {
	mutateFlags
	start    time.Time
	mutants  []mutantState // indexed by mutant number minus 1
	workers  []*probeWorker
	progress *progress

	mu       sync.Mutex
	cache    *os.File // the result cache
	baseline []probe  // runs without a mutant
}

// mutantState holds the results of one mutant so far.
type mutantState struct {
	mutate.Mutant
	number      int
	triedSeeds  []uint64 // seeds that were tried
	byChecker   string   // the checker that killed it
	byAssertion string   // the assertion or panic that detected it
}

// prepare builds the simulator with all mutants, and loads the cached results.
func (r *mutationRun) prepare() (err error) {
	if r.root, err = filepath.Abs(r.root); err != nil {
		return err
	}
	if r.dir, err = filepath.Abs(r.dir); err != nil {
		return err
	}
	rewritten := filepath.Join(r.dir, "_overlay") // go ignores directories that begin with _
	if err := os.MkdirAll(rewritten, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(rewritten)
	// Instrument every package, not only the selected ones, so that the binary and its cached
	// results do not depend on --packages. The rewritten sources reach the build through the
	// overlay.
	mutants, overlay, err := mutate.Rewrite(r.root, rewritten, mutate.Packages())
	if err != nil {
		return err
	}
	for i, m := range mutants {
		r.mutants = append(r.mutants, mutantState{Mutant: m, number: i + 1})
	}
	binary := filepath.Join(r.dir, "pawlsim.exe")
	if err := buildSimulator(r.root, binary, "-trimpath", "-buildvcs=false", "-overlay", overlay); err != nil {
		return err
	}
	for range max(1, r.jobs) {
		r.workers = append(r.workers, &probeWorker{binary: binary})
	}
	return r.openCache(binary)
}

// openCache opens and loads the result cache, which is named after the binary's hash.
func (r *mutationRun) openCache(binary string) error {
	code, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	name := filepath.Join(r.dir, fmt.Sprintf("%.8x.probes", sha256.Sum256(code)))
	if r.cache, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
		return err
	}
	in := json.NewDecoder(r.cache)
	for {
		var p probe
		if err := in.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return r.cache.Truncate(in.InputOffset()) // drop a torn last entry
		}
		r.record(&p)
	}
}

func (r *mutationRun) close() {
	for _, worker := range r.workers {
		worker.close()
	}
	_ = r.cache.Close() // every result is already written
}

// record applies the result of a probe. Mutant 0 means a baseline run.
func (r *mutationRun) record(p *probe) {
	if p.Mutant == 0 {
		r.baseline = append(r.baseline, *p)
		return
	}
	m := &r.mutants[p.Mutant-1]
	m.triedSeeds = append(m.triedSeeds, p.Seed)
	m.byAssertion = cmp.Or(m.byAssertion, p.Assertion)
	// p.Check is empty if the run passed.
	if zoo.IsInternalCheck(p.Check) {
		m.byAssertion = cmp.Or(m.byAssertion, p.Check)
	} else {
		m.byChecker = cmp.Or(m.byChecker, p.Check)
	}
}

// runProbe runs a probe on a worker, and records and caches its result.
func (r *mutationRun) runProbe(worker *probeWorker, p probe) error {
	if err := worker.run(&p); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record(&p)
	return json.NewEncoder(r.cache).Encode(&p)
}

// parallel calls do for each index below n, on the next free worker. It stops after an
// error.
func (r *mutationRun) parallel(n int, unit string, do func(worker *probeWorker, i int) error) error {
	var next atomic.Int64
	var group sync.WaitGroup
	errs := make([]error, len(r.workers))
	for k, worker := range r.workers {
		group.Go(func() {
			for {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				errs[k] = do(worker, i)
				if errs[k] != nil {
					next.Store(int64(n)) // stops all workers
				}
				r.mu.Lock()
				r.progress.show("%d of %d %s", i, n, unit)
				r.mu.Unlock()
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// Seeds 1 to baselineSeeds are run without a mutant, to find those that pass and the
// mutants that they reach. baselineLimitMS is the time limit of each.
const (
	baselineSeeds   = 600
	baselineLimitMS = 600_000
)

// runBaseline runs the baseline seeds that are not cached yet. It keeps only the runs that pass,
// since the failure of another would say nothing about a mutant.
func (r *mutationRun) runBaseline() error {
	done := map[uint64]bool{}
	for _, run := range r.baseline {
		done[run.Seed] = true
	}
	err := r.parallel(baselineSeeds, "seeds", func(worker *probeWorker, i int) error {
		if seed := uint64(i) + 1; !done[seed] {
			return r.runProbe(worker, probe{Seed: seed, LimitMS: baselineLimitMS})
		}
		return nil
	})
	r.baseline = slices.DeleteFunc(r.baseline, func(p probe) bool { return p.Check != "" })
	slices.SortFunc(r.baseline, func(a, b probe) int { return cmp.Compare(a.Seed, b.Seed) })
	return err
}

// tryMutants tries the reached mutants in pseudo-random order, so that those tried within a time
// limit are a representative sample.
func (r *mutationRun) tryMutants() error {
	rank := func(m *mutantState) uint64 {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, m.Key())
		return sum.Sum64()
	}
	chosen := slices.DeleteFunc(r.selectedMutants(), func(m *mutantState) bool { return len(r.reachingRuns(m)) == 0 })
	slices.SortFunc(chosen, func(a, b *mutantState) int { return cmp.Compare(rank(a), rank(b)) })
	if r.maxMutants > 0 {
		chosen = chosen[:min(r.maxMutants, len(chosen))]
	}
	return r.parallel(len(chosen), "changes", func(worker *probeWorker, i int) error {
		if r.timeLimit > 0 && time.Since(r.start) > r.timeLimit {
			return nil
		}
		return r.tryMutant(worker, chosen[i])
	})
}

// selectedMutants returns the mutants of the selected packages.
func (r *mutationRun) selectedMutants() []*mutantState {
	var out []*mutantState
	for i := range r.mutants {
		if m := &r.mutants[i]; slices.Contains(r.packages, m.Package()) {
			out = append(out, m)
		}
	}
	return out
}

// tryMutant tries seeds on a mutant until a checker kills it. It prefers short runs that
// reach the mutant often.
func (r *mutationRun) tryMutant(worker *probeWorker, m *mutantState) error {
	runs := r.reachingRuns(m)
	// Sort by ascending Events/ReachCounts, cross-multiplied to stay in integers.
	slices.SortStableFunc(runs, func(a, b *probe) int {
		return cmp.Compare(a.Events*int64(b.ReachCounts[m.number]), b.Events*int64(a.ReachCounts[m.number]))
	})
	for _, run := range runs {
		if m.byChecker != "" || len(m.triedSeeds) >= r.seeds {
			break
		}
		if slices.Contains(m.triedSeeds, run.Seed) {
			continue
		}
		// The limit, two seconds plus five times the baseline's CPU time, stops a mutant that
		// loops.
		if err := r.runProbe(worker, probe{Mutant: m.number, Seed: run.Seed, LimitMS: 2000 + 5*run.CPUMS}); err != nil {
			return err
		}
	}
	return nil
}

// reachingRuns returns the baseline runs in which the mutant would change the result of its expression.
func (r *mutationRun) reachingRuns(m *mutantState) []*probe {
	var out []*probe
	for i := range r.baseline {
		if run := &r.baseline[i]; run.ReachCounts[m.number] > 0 {
			out = append(out, run)
		}
	}
	return out
}

// mutantCounts counts mutants by outcome.
type mutantCounts struct{ all, reached, tried, byChecker, byAssertion, survived int }

func (t *mutantCounts) add(m *mutantState, reached bool) {
	t.all++
	if reached {
		t.reached++
	}
	switch {
	case len(m.triedSeeds) == 0:
		return
	case m.byChecker != "":
		t.byChecker++
	case m.byAssertion != "":
		t.byAssertion++
	default:
		t.survived++
	}
	t.tried++
}

// score returns the percentage of tried mutants that a checker or an assertion killed.
func (t *mutantCounts) score() int { return 100 * (t.tried - t.survived) / max(1, t.tried) }

// print lists the survivors and each package's totals. It returns the overall score.
func (r *mutationRun) print(w io.Writer) int {
	byPackage := map[string]*mutantCounts{"all": {}}
	for _, m := range r.selectedMutants() {
		if byPackage[m.Package()] == nil {
			byPackage[m.Package()] = &mutantCounts{}
		}
		reached := len(r.reachingRuns(m)) > 0
		byPackage[m.Package()].add(m, reached)
		byPackage["all"].add(m, reached)
		if len(m.triedSeeds) > 0 && m.byChecker == "" && m.byAssertion == "" {
			fmt.Fprintf(w, "%s:%d: %s: %s; %d seeds\n", m.File, m.Line, m.Func, m.Change, len(m.triedSeeds))
		}
	}
	r.printUnreached(w)
	fmt.Fprintf(w, "%-22s %8s %8s %8s %8s %8s %8s %8s\n", "", "mutants", "reached", "tried", "checker", "assert", "survived", "score")
	for _, name := range slices.Sorted(maps.Keys(byPackage)) {
		t := byPackage[name]
		fmt.Fprintf(w, "%-22s %8d %8d %8d %8d %8d %8d %7d%%\n", name, t.all, t.reached, t.tried, t.byChecker, t.byAssertion, t.survived, t.score())
	}
	return byPackage["all"].score()
}

// printUnreached lists the functions in which no run reaches any mutant.
func (r *mutationRun) printUnreached(w io.Writer) {
	mutants, reached := map[string]int{}, map[string]bool{}
	for _, m := range r.selectedMutants() {
		name := m.File + ": " + m.Func
		mutants[name]++
		reached[name] = reached[name] || len(r.reachingRuns(m)) > 0
	}
	for _, name := range slices.Sorted(maps.Keys(mutants)) {
		if !reached[name] {
			fmt.Fprintf(w, "%s: not reached by any run; %d mutants\n", name, mutants[name])
		}
	}
}
