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

func (m *mutateFlags) run(stdout, stderr io.Writer) error {
	for _, p := range m.packages {
		if !slices.Contains(mutate.Packages(), p) {
			return fmt.Errorf("%w: --packages %s: want some of %s", errUsage, p, strings.Join(mutate.Packages(), ", "))
		}
	}
	h := hunt{mutateFlags: *m, start: time.Now(), progress: newProgress(stderr)}
	if err := h.begin(); err != nil {
		return err
	}
	defer h.close()
	err := h.listen()
	if err == nil {
		err = h.try()
	}
	if h.progress.clear(); err != nil {
		return err
	}
	if score := h.print(stdout); score < m.least {
		fmt.Fprintf(stderr, "pawlsim: mutation score is %d%%, want %d%%\n", score, m.least)
		return errRed
	}
	return nil
}

// hunt looks for mutants that survive. It keeps every probe in a file, from which the next
// hunt in the same code goes on.
type hunt struct {
	mutateFlags
	start    time.Time
	fates    []fate // by number, from 1
	probers  []*prober
	progress *progress

	mu    sync.Mutex
	file  *os.File
	sound []probe // without a mutant
}

// fate is what has come of a mutant so far.
type fate struct {
	mutate.Mutant
	number  int
	seeds   []uint64 // it was tried with
	outside string   // the check that saw it
	inside  string   // the assertion that failed, or that it panics
}

// begin builds the simulator with all mutants in it, and reads what was found before.
func (h *hunt) begin() (err error) {
	if h.root, err = filepath.Abs(h.root); err != nil {
		return err
	}
	if h.dir, err = filepath.Abs(h.dir); err != nil {
		return err
	}
	rewritten := filepath.Join(h.dir, "_overlay") // where go looks for no packages
	if err := os.MkdirAll(rewritten, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(rewritten)
	mutants, overlay, err := mutate.Rewrite(h.root, rewritten, mutate.Packages())
	if err != nil {
		return err
	}
	for i, m := range mutants {
		h.fates = append(h.fates, fate{Mutant: m, number: i + 1})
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

// open reads the file of probes. There is one for each code.
func (h *hunt) open(binary string) error {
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
			return h.file.Truncate(in.InputOffset()) // what was cut short
		}
		h.note(&p)
	}
}

func (h *hunt) close() {
	for _, r := range h.probers {
		r.close()
	}
	_ = h.file.Close() // every probe was written
}

// note takes what came of a probe.
func (h *hunt) note(p *probe) {
	if p.Mutant == 0 {
		h.sound = append(h.sound, *p)
		return
	}
	f := &h.fates[p.Mutant-1]
	f.seeds = append(f.seeds, p.Seed)
	f.inside = cmp.Or(f.inside, p.Assertion)
	if zoo.Inside(p.Check) {
		f.inside = cmp.Or(f.inside, p.Check)
	} else {
		f.outside = cmp.Or(f.outside, p.Check)
	}
}

// send has a prober run a probe, and keeps what came of it.
func (h *hunt) send(r *prober, p probe) error {
	if err := r.try(&p); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note(&p)
	return json.NewEncoder(h.file).Encode(&p)
}

// share does something for every number below n. Each prober takes the next when it is free,
// and none after an error.
func (h *hunt) share(n int, what string, do func(r *prober, i int) error) error {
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

// The seeds from 1 to pool are run without a mutant, to know which are green and where
// they get. None takes longer than soundLimitMS.
const pool, soundLimitMS = 100, 600_000

func (h *hunt) listen() error {
	heard := map[uint64]bool{}
	for _, s := range h.sound {
		heard[s.Seed] = true
	}
	err := h.share(pool, "seeds", func(r *prober, i int) error {
		if seed := uint64(i) + 1; !heard[seed] {
			return h.send(r, probe{Seed: seed, LimitMS: soundLimitMS})
		}
		return nil
	})
	h.sound = slices.DeleteFunc(h.sound, func(p probe) bool { return p.Check != "" })
	slices.SortFunc(h.sound, func(a, b probe) int { return cmp.Compare(a.Seed, b.Seed) })
	return err
}

// try tries the mutants, in an order that has nothing to do with where they are: those that
// there is time for speak for all.
func (h *hunt) try() error {
	rank := func(f *fate) uint64 {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, f.Key())
		return sum.Sum64()
	}
	chosen := slices.DeleteFunc(h.wanted(), func(f *fate) bool { return len(h.reach(f)) == 0 })
	slices.SortFunc(chosen, func(a, b *fate) int { return cmp.Compare(rank(a), rank(b)) })
	if h.changes > 0 {
		chosen = chosen[:min(h.changes, len(chosen))]
	}
	return h.share(len(chosen), "changes", func(r *prober, i int) error {
		if h.limit > 0 && time.Since(h.start) > h.limit {
			return nil
		}
		return h.tryOne(r, chosen[i])
	})
}

// wanted is the mutants of the packages that were asked for.
func (h *hunt) wanted() []*fate {
	var out []*fate
	for i := range h.fates {
		if f := &h.fates[i]; slices.Contains(h.packages, f.Package()) {
			out = append(out, f)
		}
	}
	return out
}

// tryOne tries a mutant until a check sees it. Seeds come first that are short, and in
// which it would make a difference often.
func (h *hunt) tryOne(r *prober, f *fate) error {
	reach := h.reach(f)
	slices.SortStableFunc(reach, func(a, b *probe) int {
		return cmp.Compare(a.Events*int64(b.Asked[f.number]), b.Events*int64(a.Asked[f.number]))
	})
	for _, s := range reach {
		if f.outside != "" || len(f.seeds) >= h.seeds {
			break
		}
		if slices.Contains(f.seeds, s.Seed) {
			continue
		}
		if err := h.send(r, probe{Mutant: f.number, Seed: s.Seed, LimitMS: 2000 + 5*s.CPUMS}); err != nil {
			return err
		}
	}
	return nil
}

// reach is the seeds in which a mutant makes a difference, if only where it is.
func (h *hunt) reach(f *fate) []*probe {
	var out []*probe
	for i := range h.sound {
		if s := &h.sound[i]; s.Asked[f.number] > 0 {
			out = append(out, s)
		}
	}
	return out
}

// tally is what came of mutants, in numbers.
type tally struct{ all, reached, tried, outside, inside, alive int }

func (t *tally) count(f *fate, reached bool) {
	t.all++
	if reached {
		t.reached++
	}
	switch {
	case len(f.seeds) == 0:
		return
	case f.outside != "":
		t.outside++
	case f.inside != "":
		t.inside++
	default:
		t.alive++
	}
	t.tried++
}

// score is how many of a hundred were noticed of those that were tried.
func (t *tally) score() int { return 100 * (t.tried - t.alive) / max(1, t.tried) }

// print lists who survives, and what came of each package. It returns the score of all.
func (h *hunt) print(w io.Writer) int {
	of := map[string]*tally{"all": {}}
	for _, f := range h.wanted() {
		if of[f.Package()] == nil {
			of[f.Package()] = &tally{}
		}
		reached := len(h.reach(f)) > 0
		of[f.Package()].count(f, reached)
		of["all"].count(f, reached)
		if len(f.seeds) > 0 && f.outside == "" && f.inside == "" {
			fmt.Fprintf(w, "%s:%d: %s: %s; %d seeds\n", f.File, f.Line, f.Func, f.Change, len(f.seeds))
		}
	}
	h.printUnreached(w)
	fmt.Fprintf(w, "%-22s %8s %8s %8s %8s %8s %8s %8s\n", "", "mutants", "reached", "tried", "checker", "assert", "survived", "score")
	for _, name := range slices.Sorted(maps.Keys(of)) {
		t := of[name]
		fmt.Fprintf(w, "%-22s %8d %8d %8d %8d %8d %8d %7d%%\n", name, t.all, t.reached, t.tried, t.outside, t.inside, t.alive, t.score())
	}
	return of["all"].score()
}

// printUnreached lists the functions that are the same to every run whatever is changed.
func (h *hunt) printUnreached(w io.Writer) {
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
