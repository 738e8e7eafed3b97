package cli

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/cli/internal/change"
	"github.com/pawlbroker/pawl/sim/cli/internal/incident"
	"github.com/pawlbroker/pawl/sim/cli/internal/mutate"
	"github.com/pawlbroker/pawl/sim/mutants"
)

// This file implements pawlsim mutate, which measures how many small bugs the simulator detects.
//
// A mutant, also called a change, is a generated change to one expression of the broker. A run reaches a
// mutant if the mutant would alter the result of that expression during the run. A mutant is killed if a run
// or a test with it fails. The command has these steps:
//
//   - load finds the mutants, and build compiles one simulator binary that contains them all, each behind a switch.
//   - runBaseline runs seeds and power cuts with all switches off, and notes which mutants each reaches.
//   - tryMutants runs each mutant with a few of the seeds that reach it, then with power cuts, and then with the
//     tests of its package and of those that enclose it (mutate_package_tests.go), until it is killed.
//   - printMutants lists the mutants that were not killed, and the percentage that was.
//
// Worker processes execute the runs. A probe (probe.go) is the request for one run, and then its result.

// mutateFlags holds the flags of pawlsim mutate.
type mutateFlags struct {
	packages      []string
	since         string
	baselineSeeds int
	seeds         int
	powerCuts     int
	maxTests      int
	timeLimit     time.Duration
	maxMutants    int
	minScore      int
	jobs          int
	root          string
	dir           string
}

func mutateCommand() *cobra.Command {
	var m mutateFlags
	cmd := &cobra.Command{
		Use:   "mutate",
		Short: "Run mutation testing and list the surviving mutants",
		Long: "Generate small changes to the broker and list those that no seed, power cut or test of\n" +
			"their package detects. Requires the source tree and the Go toolchain. The results of\n" +
			"simulations are cached, so an interrupted run resumes if the code has not changed.",
		Example: "  pawlsim mutate --since HEAD~3\n  pawlsim mutate --time 10m --packages broker/partition/replica,broker/partition/producer",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return m.run(cmd.OutOrStdout(), cmd.ErrOrStderr()) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&m.packages, "packages", nil, "packages to mutate; by default all simulated ones")
	f.StringVar(&m.since, "since", "", "mutate only the lines that differ from this `commit`")
	f.IntVar(&m.baselineSeeds, "baseline-seeds", 600, "number of seeds among which to find those that reach each mutant")
	f.IntVar(&m.seeds, "seeds", 40, "number of seeds to try per mutant")
	f.IntVar(&m.powerCuts, "power-cuts", 4, "number of power cuts to try per mutant that survives the seeds")
	f.IntVar(&m.maxTests, "tests", 100, "number of tests of each package to try per mutant that survives the power cuts")
	f.DurationVar(&m.timeLimit, "time", 0, "start no new mutant after this time; 0 is no limit")
	f.IntVar(&m.maxMutants, "changes", 0, "number of mutants to try; 0 is all")
	f.IntVar(&m.minScore, "least", 0, "exit with status 1 if the mutation score is below this percentage")
	f.IntVar(&m.jobs, "jobs", runtime.GOMAXPROCS(0), "number of worker processes")
	f.StringVar(&m.root, "root", ".", "module root directory")
	f.StringVar(&m.dir, "dir", "bin/mutate", "directory for cached results")
	return cmd
}

// run builds the simulator, finds out which runs reach which mutants, tries those mutants, and
// prints the score.
func (m *mutateFlags) run(stdout, stderr io.Writer) (err error) {
	if m.seeds < 1 || m.powerCuts < 1 || m.maxTests < 1 || m.baselineSeeds < 1 || m.jobs < 1 {
		return fmt.Errorf("%w: --seeds, --power-cuts, --tests, --baseline-seeds and --jobs must be positive", errUsage)
	}
	r := mutationRun{mutateFlags: *m, start: time.Now(), progress: newProgress(stderr)}
	if r.root, err = filepath.Abs(r.root); err != nil {
		return err
	}
	if r.dir, err = filepath.Abs(r.dir); err != nil {
		return err
	}
	if err := r.load(); err != nil {
		return err
	}
	if len(r.selected) == 0 {
		fmt.Fprintln(stdout, "nothing was tested: the selected lines of simulated code have no mutants")
		return nil
	}
	defer os.RemoveAll(r.scratchDir())
	if err := r.build(); err != nil {
		return err
	}
	defer r.close()
	if err = r.runBaseline(); err == nil {
		err = r.tryMutants()
	}
	r.progress.clear()
	if err != nil {
		return err
	}
	for _, name := range r.failingBaselines {
		fmt.Fprintf(stdout, "%s fails without a mutant, and was not used\n", name)
	}
	total := printMutants(stdout, r.selected)
	switch score, ok := total.score(); {
	case score >= m.minScore:
		return nil
	case ok:
		fmt.Fprintf(stderr, "pawlsim: mutation score is %d%%, want %d%%\n", score, m.minScore)
	default:
		fmt.Fprintf(stderr, "pawlsim: no mutant had a verdict, so there is no score; want %d%%\n", m.minScore)
	}
	return errRunFailed
}

// mutationRun is one invocation of pawlsim mutate. It appends each probe's result to a
// file, from which a later invocation on the same code resumes.
type mutationRun struct {
	mutateFlags
	start    time.Time
	source   *mutate.Source
	mutants  []mutantState                            // those in the binary, indexed by mutant number minus 1
	selected []*mutantState                           // by --packages and --since
	tests    map[string]func() (*packageTests, error) // by package; the first call builds and runs them
	workers  []*probeWorker
	progress *progress

	mu               sync.Mutex
	cache            *os.File                 // the result cache
	baseline         map[runID]*probe         // runs without a mutant
	passing          [mutationStages][]*probe // those of this invocation that pass
	failingBaselines []string                 // names the runs and tests that fail without a mutant
}

// mutationStage is a kind of simulation with which mutants are tried.
type mutationStage int

const (
	seedStage mutationStage = iota
	powerCutStage
	mutationStages // the number of stages
)

// runID identifies the simulation of a probe, apart from its mutant.
type runID struct {
	seed     uint64
	powerCut string
}

func (p *probe) id() runID { return runID{p.Seed, p.PowerCut} }

func (id runID) stage() mutationStage {
	if id.powerCut != "" {
		return powerCutStage
	}
	return seedStage
}

func (id runID) String() string { return cmp.Or(id.powerCut, fmt.Sprintf("seed %d", id.seed)) }

// mutantState holds the results of one mutant so far.
type mutantState struct {
	mutate.Mutant
	number  int
	outcome mutantOutcome
	tried   [mutationStages][]runID
	// siblings has the numbers of all mutants in its function.
	siblings []int
	tests    int // how many were tried
}

// breadth counts the mutants of m's function that a run or test reaches. A high count shows that it uses that feature in earnest.
func (m *mutantState) breadth(reaches func(number int) bool) (count int) {
	for _, number := range m.siblings {
		if reaches(number) {
			count++
		}
	}
	return count
}

// scratchDir holds rewritten sources and test binaries. The toolchain ignores directories that begin with _.
func (r *mutationRun) scratchDir() string { return filepath.Join(r.dir, "_scratch") }

// load finds the mutants, and selects those that the flags ask for. Without --since it loads every package, so that the
// binary and its cached results do not depend on --packages.
func (r *mutationRun) load() error {
	pkgs, err := mutate.Packages(r.root)
	if err != nil {
		return err
	}
	for _, p := range r.packages {
		if !slices.Contains(pkgs, p) {
			return fmt.Errorf("%w: --packages %s: want the folder of a package that both pawl and pawlsim import, such as broker/controller", errUsage, p)
		}
	}
	r.tests = map[string]func() (*packageTests, error){}
	for _, pkg := range pkgs {
		r.tests[pkg] = sync.OnceValues(func() (*packageTests, error) { return r.loadTests(pkg) })
	}
	var changed map[string]map[int]bool
	if r.since != "" {
		if changed, err = change.Lines(r.root, r.since); err != nil {
			return fmt.Errorf("%w: --since: %w", errUsage, err)
		}
		changedPackages := map[string]bool{}
		for file := range changed {
			changedPackages[path.Dir(file)] = true
		}
		pkgs = slices.DeleteFunc(pkgs, func(p string) bool { return !changedPackages[p] })
	}
	r.source, err = mutate.Load(r.root, r.scratchDir(), pkgs, func(file string) bool { return r.since == "" || changed[file] != nil })
	if err != nil {
		return err
	}
	r.mutants = make([]mutantState, len(r.source.Mutants))
	byFunction := map[[2]string][]int{}
	for i, m := range r.source.Mutants {
		function := [2]string{m.File, m.Func}
		byFunction[function] = append(byFunction[function], i+1)
	}
	for i, m := range r.source.Mutants {
		r.mutants[i] = mutantState{Mutant: m, number: i + 1, siblings: byFunction[[2]string{m.File, m.Func}]}
		inPackages := len(r.packages) == 0 || slices.Contains(r.packages, m.Package())
		if inPackages && (r.since == "" || anyIn(m.Lines, changed[m.File])) {
			r.selected = append(r.selected, &r.mutants[i])
		}
	}
	return nil
}

func anyIn(lines mutate.Lines, set map[int]bool) bool {
	for line := lines.From; line < lines.End; line++ {
		if set[line] {
			return true
		}
	}
	return false
}

func (r *mutationRun) loadTests(pkg string) (*packageTests, error) {
	tests, err := loadPackageTests(r.source, r.root, pkg, r.scratchDir())
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range tests.failing {
		r.failingBaselines = append(r.failingBaselines, name+" of "+pkg)
	}
	return tests, nil
}

// build compiles the simulator with the mutants, and loads the cached results.
func (r *mutationRun) build() error {
	binary := filepath.Join(r.dir, "pawlsim.exe")
	if err := r.source.Build("cmd/pawlsim", binary); err != nil {
		return err
	}
	for i, m := range r.source.Mutants {
		if m.Invalid {
			r.mutants[i].outcome = invalid
		}
	}
	for range r.jobs {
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
	r.baseline = map[runID]*probe{}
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
		r.baseline[p.id()] = p
		return
	}
	m, stage := &r.mutants[p.Mutant-1], p.id().stage()
	m.tried[stage] = append(m.tried[stage], p.id())
	m.outcome = max(m.outcome, p.outcome())
}

// outcome returns what a probe's result shows about its mutant.
func (p *probe) outcome() mutantOutcome {
	byChecker := p.Check != "" && !mutants.IsInternalCheck(p.Check)
	switch {
	case p.Check == overLimitCheck:
		return unfinished
	case byChecker && p.PowerCut != "":
		return killedByPowerCut
	case byChecker:
		return killedBySeed
	case p.Check != "" || p.Assertion != "":
		return killedByAssertion
	}
	return survived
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

// baselineLimitMS is the time limit of a run without a mutant.
const baselineLimitMS = 600_000

// runBaseline runs the seeds and the sample of power cuts without a mutant, unless they are cached. It keeps only the
// runs that pass, since the failure of another would say nothing about a mutant.
func (r *mutationRun) runBaseline() error {
	cuts, err := incident.SelectPowerCuts([]string{incident.PowerCuts + "/sample"})
	if err != nil {
		return err
	}
	var runs []probe
	for i := range r.baselineSeeds {
		runs = append(runs, probe{Seed: uint64(i) + 1, LimitMS: baselineLimitMS})
	}
	for _, cut := range cuts {
		runs = append(runs, probe{Seed: 1, Scenario: cut.Scenario(), PowerCut: cut.Name(), LimitMS: baselineLimitMS})
	}
	missing := slices.DeleteFunc(slices.Clone(runs), func(p probe) bool { return r.baseline[p.id()] != nil })
	err = r.parallel(len(missing), "runs", func(worker *probeWorker, i int) error { return r.runProbe(worker, missing[i]) })
	if err != nil {
		return err
	}
	for _, p := range runs {
		if run, stage := r.baseline[p.id()], p.id().stage(); run.outcome() == survived {
			r.passing[stage] = append(r.passing[stage], run)
		} else {
			r.failingBaselines = append(r.failingBaselines, p.id().String())
		}
	}
	return nil
}

// tryMutants tries the selected mutants in pseudo-random order, so that those tried within a time
// limit are a representative sample.
func (r *mutationRun) tryMutants() error {
	rank := func(m *mutantState) uint64 {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, m.Key())
		return sum.Sum64()
	}
	chosen := slices.DeleteFunc(slices.Clone(r.selected), func(m *mutantState) bool { return m.outcome == invalid })
	for _, m := range chosen {
		if m.outcome == survived { // according to the cache, which lacks the tests
			m.outcome = notTried
		}
	}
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

// tryMutant takes a mutant through the stages, for as long as it survives.
func (r *mutationRun) tryMutant(worker *probeWorker, m *mutantState) error {
	m.outcome = max(m.outcome, unreached)
	for stage := range mutationStages {
		if len(m.tried[stage]) > 0 { // by an earlier invocation
			m.outcome = max(m.outcome, survived)
		}
		if err := r.simulate(worker, m, stage); err != nil {
			return err
		}
		if m.outcome > survived {
			return nil
		}
	}
	// Many packages are tested only through one that encloses them.
	for pkg := m.Package(); pkg != "." && m.outcome <= survived; pkg = path.Dir(pkg) {
		if r.tests[pkg] == nil {
			continue
		}
		tests, err := r.tests[pkg]()
		if err != nil {
			return err
		}
		if err := tests.try(m, r.maxTests, pkg != m.Package()); err != nil {
			return err
		}
	}
	return nil
}

// simulate tries the runs of a stage on a mutant until one kills it or does not finish. It prefers the runs with the
// greatest breadth, and then short runs that reach it often.
func (r *mutationRun) simulate(worker *probeWorker, m *mutantState, stage mutationStage) error {
	runs := slices.DeleteFunc(slices.Clone(r.passing[stage]), func(run *probe) bool {
		return run.ReachCounts[m.number] == 0 || slices.Contains(m.tried[stage], run.id())
	})
	breadth := map[*probe]int{}
	for _, run := range runs {
		breadth[run] = m.breadth(func(number int) bool { return run.ReachCounts[number] > 0 })
	}
	slices.SortStableFunc(runs, func(a, b *probe) int {
		// This compares Events/ReachCounts, cross-multiplied to stay in integers.
		byCost := cmp.Compare(a.Events*int64(b.ReachCounts[m.number]), b.Events*int64(a.ReachCounts[m.number]))
		return cmp.Or(cmp.Compare(breadth[b], breadth[a]), byCost)
	})
	maxRuns := [mutationStages]int{seedStage: r.seeds, powerCutStage: r.powerCuts}[stage]
	for _, run := range runs {
		if m.outcome > survived || len(m.tried[stage]) >= maxRuns {
			break
		}
		// The limit, two seconds plus five times the baseline's CPU time, stops a mutant that loops.
		p := probe{Mutant: m.number, Seed: run.Seed, Scenario: run.Scenario, PowerCut: run.PowerCut, LimitMS: 2000 + 5*run.CPUMS}
		if err := r.runProbe(worker, p); err != nil {
			return err
		}
	}
	return nil
}
