package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/search"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// searchFlags holds the flags of pawlsim search, which mixes new seeds with variations of the runs that reached
// something rare. A run is described by its plan: its seed, its configuration, and when each fault occurs and each
// client acts. Package search varies the plans.
type searchFlags struct {
	runOptions
	seed          uint64
	runs          int
	variedPercent int
	out           string
	asJSON        bool
}

func searchCommand() *cobra.Command {
	var s searchFlags
	cmd := &cobra.Command{
		Use:   "search",
		Short: "Run seeds, and vary the faults of runs that reach new coverage or states",
		Long: "Run new seeds, keep those that reach a new coverage point or state, and run them again\n" +
			"with other faults after that moment. The first failing run is saved as a plan.\n" +
			"The same flags give the same runs. For several cores, start one search for each,\n" +
			"with seeds that are at least --runs apart.",
		Example: "  pawlsim search --nodes 0 --runs 1000 --out failed.plan",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.run(cmd.OutOrStdout(), cmd.ErrOrStderr()) },
	}
	s.addFlags(cmd)
	f := cmd.Flags()
	f.Uint64Var(&s.seed, "seed", 1, "first seed")
	f.IntVar(&s.runs, "runs", 200, "number of runs")
	f.IntVar(&s.variedPercent, "varied", 60, "percentage of the runs that vary an earlier one; 0 runs only new seeds")
	f.StringVar(&s.out, "out", "failed.plan", "file for the plan of a failing run")
	f.BoolVar(&s.asJSON, "json", false, "print one JSON object")
	return cmd
}

// searchSummary is the result of a search, as --json prints it.
type searchSummary struct {
	Runs     int        `json:"runs"`
	Varied   int        `json:"varied"`   // runs that varied an earlier one
	Features int        `json:"features"` // distinct coverage points and states
	CPUMS    int64      `json:"cpu_ms"`
	Failure  *runReport `json:"failure,omitempty"`

	saveErr error // why the plan of Failure could not be saved
}

func (s *searchFlags) run(stdout, stderr io.Writer) error {
	switch {
	case s.runs < 1:
		return fmt.Errorf("%w: --runs %d: want at least 1", errUsage, s.runs)
	case s.variedPercent < 0 || s.variedPercent > 100:
		return fmt.Errorf("%w: --varied %d: want 0 to 100", errUsage, s.variedPercent)
	}
	sum, err := s.search(stderr)
	if err != nil {
		return err
	}
	if s.asJSON {
		err = json.NewEncoder(stdout).Encode(sum)
	} else {
		sum.print(stdout)
	}
	err = errors.Join(err, sum.saveErr)
	if err == nil && sum.Failure != nil {
		return errRunFailed
	}
	return err
}

// search runs until a run fails or the number of runs is reached.
func (s *searchFlags) search(stderr io.Writer) (sum searchSummary, err error) {
	progress := newProgress(stderr)
	defer progress.clear()
	// A feature is a coverage point or a state that a run has reached. The corpus keeps a passing run for each
	// feature, from which it derives the varied plans.
	corpus := search.NewCorpus(s.seed)
	rng := kernel.Stream(s.seed, "search mix")
	start := cpu()
	for sum.Runs < s.runs && sum.Failure == nil {
		var p plan.Plan
		varied := false
		if kernel.Percent(rng, s.variedPercent) {
			p, varied = corpus.Vary()
		}
		if varied {
			sum.Varied++
		} else {
			p.Seed = s.seed + uint64(sum.Runs-sum.Varied)
			if p.Config, err = s.config(p.Seed); err != nil {
				return sum, err
			}
		}
		var trail search.Trail // collects the features of this run
		// A run that exceeds the CPU limit exits the process, so its plan must be saved first.
		beforeExit := func() { s.reportEndless(&p, stderr) }
		r, err := simulateWithin(defaultCPULimit, beforeExit, p, sim.Options{Covered: trail.Add})
		if err != nil {
			return sum, err
		}
		sum.Runs++
		if r.Verdict == sim.OK {
			complete := r.Plan // a copy, so that the corpus does not retain the rest of the result
			corpus.Add(&complete, &trail)
		} else {
			report := newRunReport(&r, &s.runOptions, 0)
			report.Repro, sum.saveErr = s.save(&r.Plan)
			sum.Failure = &report
		}
		sum.Features, sum.CPUMS = corpus.Features(), (cpu() - start).Milliseconds()
		progress.show("%d of %d runs, %d features", sum.Runs, s.runs, sum.Features)
	}
	return sum, nil
}

// save writes the plan of a failing run, and returns the command that repeats the run. If the plan cannot be
// written, that command is the search itself, with the default of --out.
func (s *searchFlags) save(p *plan.Plan) (repro string, err error) {
	if err := os.WriteFile(s.out, []byte(p.String()), 0o644); err != nil {
		repro = fmt.Sprintf("%s search --seed %d --runs %d --varied %d%s", program(), s.seed, s.runs, s.variedPercent, s.args())
		return repro, fmt.Errorf("--out: the plan was not saved: %w", err)
	}
	return program() + " replay --bundle " + s.out, nil
}

// reportEndless saves the plan of a run that has exceeded the CPU limit, and prints how to repeat the run.
func (s *searchFlags) reportEndless(p *plan.Plan, stderr io.Writer) {
	repro, err := s.save(p)
	fmt.Fprintf(stderr, "seed %d: still running after %v of CPU time\n  reproduce: %s\n", p.Seed, defaultCPULimit, repro)
	if err != nil {
		fmt.Fprintln(stderr, program()+":", err)
	}
}

func (s *searchSummary) print(w io.Writer) {
	if s.Failure != nil {
		s.Failure.print(w)
	}
	fmt.Fprintf(w, "%d runs, of which %d varied an earlier one; %d distinct coverage points and states; %.1f CPU seconds\n",
		s.Runs, s.Varied, s.Features, float64(s.CPUMS)/1000)
}
