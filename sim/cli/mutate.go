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
//   - begin builds one simulator binary that contains every mutant, each behind a switch.
//   - runBaseline runs seeds with all switches off, and notes which mutants each seed reaches.
//   - try runs each mutant with a few of the seeds that reach it.
//   - print lists the mutants that survived, and the percentage that was killed.
//
// Worker processes execute the runs. A probe (probe.go) is the request for one run, and then its result.

// mutateFlags holds the flags of pawlsim mutate.
type mutateFlags struct {
	packages []string
	seeds    int
	limit    time.Duration
	changes  int
	least    int
	jobs     int
	root     string
	dir      string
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
	f.IntVar(&m.seeds, "seeds", 5, "number of seeds to try per mutant")
	f.DurationVar(&m.limit, "time", 0, "start no new mutant after this time; 0 is no limit")
	f.IntVar(&m.changes, "changes", 0, "number of reached mutants to try; 0 is all")
	f.IntVar(&m.least, "least", 0, "exit with status 1 if the mutation score is below this percentage")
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
	h := mutationRun{mutateFlags: *m, start: time.Now(), progress: newProgress(stderr)}
	if err := h.begin(); err != nil {
		return err
	}
	defer h.close()
	err := h.runBaseline()
	if err == nil {
		err = h.try()
	}
	if h.progress.clear(); err != nil {
		return err
	}
	if score := h.print(stdout); score < m.least {
		fmt.Fprintf(stderr, "pawlsim: mutation score is %d%%, want %d%%\n", score, m.least)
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
	probers  []*prober     // the worker processes
	progress *progress

	mu       sync.Mutex
	file     *os.File // the result cache
	baseline []probe  // runs without a mutant
}

// mutantState holds the results of one mutant so far.
type mutantState struct {
	mutate.Mutant
	number      int
	seeds       []uint64 // seeds that were tried
	byChecker   string   // the checker that killed it
	byAssertion string   // the assertion or panic that detected it
}

// begin builds the simulator with all mutants, and loads the cached results.
func (h *mutationRun) begin() (err error) {
	if h.root, err = filepath.Abs(h.root); err != nil {
		return err
	}
	if h.dir, err = filepath.Abs(h.dir); err != nil {
		return err
	}
	rewritten := filepath.Join(h.dir, "_overlay") // go ignores directories that begin with _
	if err := os.MkdirAll(rewritten, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(rewritten)
	// Instrument every package, not only the selected ones, so that the binary and its cached
	// results do not depend on --packages. The rewritten sources reach the build through the
	// overlay.
	mutants, overlay, err := mutate.Rewrite(h.root, rewritten, mutate.Packages())
	if err != nil {
		return err
	}
	for i, m := range mutants {
		h.mutants = append(h.mutants, mutantState{Mutant: m, number: i + 1})
	}
	binary := filepath.Join(h.dir, "pawlsim.exe")
	if err := build(h.root, binary, "-trimpath", "-buildvcs=false", "-overlay", overlay); err != nil {
		return err
	}
	for range max(1, h.jobs) {
		h.probers = append(h.probers, &prober{binary: binary})
	}
	return h.open(binary)
}

// open opens and loads the result cache, which is named after the binary's hash.
func (h *mutationRun) open(binary string) error {
	code, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	name := filepath.Join(h.dir, fmt.Sprintf("%.8x.probes", sha256.Sum256(code)))
	if h.file, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
		return err
	}
	for in := json.NewDecoder(h.file); ; {
		var p probe
		if err := in.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return h.file.Truncate(in.InputOffset()) // drop a torn last entry
		}
		h.record(&p)
	}
}

func (h *mutationRun) close() {
	for _, r := range h.probers {
		r.close()
	}
	_ = h.file.Close() // every result is already written
}

// record applies the result of a probe. Mutant 0 means a baseline run.
func (h *mutationRun) record(p *probe) {
	if p.Mutant == 0 {
		h.baseline = append(h.baseline, *p)
		return
	}
	f := &h.mutants[p.Mutant-1]
	f.seeds = append(f.seeds, p.Seed)
	f.byAssertion = cmp.Or(f.byAssertion, p.Assertion)
	// p.Check names the check that failed, and is empty if the run passed. zoo.Inside reports whether that
	// name stands for an assertion or panic in the broker, as opposed to a checker.
	if zoo.Inside(p.Check) {
		f.byAssertion = cmp.Or(f.byAssertion, p.Check)
	} else {
		f.byChecker = cmp.Or(f.byChecker, p.Check)
	}
}

// send runs a probe on a worker, and records and caches its result.
func (h *mutationRun) send(r *prober, p probe) error {
	if err := r.try(&p); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.record(&p)
	return json.NewEncoder(h.file).Encode(&p)
}

// parallel calls do for each index below n, on the next free worker. It stops after an
// error.
func (h *mutationRun) parallel(n int, what string, do func(r *prober, i int) error) error {
	var next atomic.Int64
	var group sync.WaitGroup
	failed := make([]error, len(h.probers))
	for k, r := range h.probers {
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if failed[k] = do(r, i); failed[k] != nil {
					next.Store(int64(n))
				}
				h.mu.Lock()
				h.progress.show("%d of %d %s", i, n, what)
				h.mu.Unlock()
			}
		})
	}
	group.Wait()
	return errors.Join(failed...)
}

// Seeds 1 to baselineSeeds are run without a mutant, to find those that pass and the
// mutants that they reach. baselineLimitMS is the time limit of each.
const baselineSeeds, baselineLimitMS = 100, 600_000

// runBaseline runs the baseline seeds that are not cached yet. It keeps only the runs that pass,
// since the failure of another would say nothing about a mutant.
func (h *mutationRun) runBaseline() error {
	done := map[uint64]bool{}
	for _, s := range h.baseline {
		done[s.Seed] = true
	}
	err := h.parallel(baselineSeeds, "seeds", func(r *prober, i int) error {
		if seed := uint64(i) + 1; !done[seed] {
			return h.send(r, probe{Seed: seed, LimitMS: baselineLimitMS})
		}
		return nil
	})
	h.baseline = slices.DeleteFunc(h.baseline, func(p probe) bool { return p.Check != "" })
	slices.SortFunc(h.baseline, func(a, b probe) int { return cmp.Compare(a.Seed, b.Seed) })
	return err
}

// try tries the reached mutants in pseudo-random order, so that those tried within a time
// limit are a representative sample.
func (h *mutationRun) try() error {
	rank := func(f *mutantState) uint64 {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, f.Key())
		return sum.Sum64()
	}
	chosen := slices.DeleteFunc(h.wanted(), func(f *mutantState) bool { return len(h.reach(f)) == 0 })
	slices.SortFunc(chosen, func(a, b *mutantState) int { return cmp.Compare(rank(a), rank(b)) })
	if h.changes > 0 {
		chosen = chosen[:min(h.changes, len(chosen))]
	}
	return h.parallel(len(chosen), "changes", func(r *prober, i int) error {
		if h.limit > 0 && time.Since(h.start) > h.limit {
			return nil
		}
		return h.tryOne(r, chosen[i])
	})
}

// wanted returns the mutants of the selected packages.
func (h *mutationRun) wanted() []*mutantState {
	var out []*mutantState
	for i := range h.mutants {
		if f := &h.mutants[i]; slices.Contains(h.packages, f.Package()) {
			out = append(out, f)
		}
	}
	return out
}

// tryOne tries seeds on a mutant until a checker kills it. It prefers short runs that
// reach the mutant often.
func (h *mutationRun) tryOne(r *prober, f *mutantState) error {
	reach := h.reach(f)
	// Sort by ascending Events/Asked, cross-multiplied to stay in integers. Events is the length of the run,
	// and Asked grows with how often the run reaches the mutant.
	slices.SortStableFunc(reach, func(a, b *probe) int {
		return cmp.Compare(a.Events*int64(b.Asked[f.number]), b.Events*int64(a.Asked[f.number]))
	})
	for _, s := range reach {
		if f.byChecker != "" || len(f.seeds) >= h.seeds {
			break
		}
		if slices.Contains(f.seeds, s.Seed) {
			continue
		}
		// The limit, two seconds plus five times the baseline's CPU time, stops a mutant that
		// loops.
		if err := h.send(r, probe{Mutant: f.number, Seed: s.Seed, LimitMS: 2000 + 5*s.CPUMS}); err != nil {
			return err
		}
	}
	return nil
}

// reach returns the baseline runs in which the mutant would change the result of its expression.
func (h *mutationRun) reach(f *mutantState) []*probe {
	var out []*probe
	for i := range h.baseline {
		if s := &h.baseline[i]; s.Asked[f.number] > 0 {
			out = append(out, s)
		}
	}
	return out
}

// tally counts mutants by outcome.
type tally struct{ all, reached, tried, byChecker, byAssertion, survived int }

func (t *tally) count(f *mutantState, reached bool) {
	t.all++
	if reached {
		t.reached++
	}
	switch {
	case len(f.seeds) == 0:
		return
	case f.byChecker != "":
		t.byChecker++
	case f.byAssertion != "":
		t.byAssertion++
	default:
		t.survived++
	}
	t.tried++
}

// score returns the percentage of tried mutants that a checker or an assertion killed.
func (t *tally) score() int { return 100 * (t.tried - t.survived) / max(1, t.tried) }

// print lists the survivors and each package's totals. It returns the overall score.
func (h *mutationRun) print(w io.Writer) int {
	of := map[string]*tally{"all": {}}
	for _, f := range h.wanted() {
		if of[f.Package()] == nil {
			of[f.Package()] = &tally{}
		}
		reached := len(h.reach(f)) > 0
		of[f.Package()].count(f, reached)
		of["all"].count(f, reached)
		if len(f.seeds) > 0 && f.byChecker == "" && f.byAssertion == "" {
			fmt.Fprintf(w, "%s:%d: %s: %s; %d seeds\n", f.File, f.Line, f.Func, f.Change, len(f.seeds))
		}
	}
	h.printUnreached(w)
	fmt.Fprintf(w, "%-22s %8s %8s %8s %8s %8s %8s %8s\n", "", "mutants", "reached", "tried", "checker", "assert", "survived", "score")
	for _, name := range slices.Sorted(maps.Keys(of)) {
		t := of[name]
		fmt.Fprintf(w, "%-22s %8d %8d %8d %8d %8d %8d %7d%%\n", name, t.all, t.reached, t.tried, t.byChecker, t.byAssertion, t.survived, t.score())
	}
	return of["all"].score()
}

// printUnreached lists the functions in which no run reaches any mutant.
func (h *mutationRun) printUnreached(w io.Writer) {
	changes, reached := map[string]int{}, map[string]bool{}
	for _, f := range h.wanted() {
		name := f.File + ": " + f.Func
		changes[name]++
		reached[name] = reached[name] || len(h.reach(f)) > 0
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if !reached[name] {
			fmt.Fprintf(w, "%s: not reached by any run; %d mutants\n", name, changes[name])
		}
	}
}
