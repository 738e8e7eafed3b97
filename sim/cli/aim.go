package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/cli/internal/change"
	"github.com/pawlbroker/pawl/sim/cli/internal/incident"
)

// changeSweep is the second half of make check-change. It simulates a build that has counters in the changed code.
type changeSweep struct {
	budget   time.Duration // CPU time of each stage
	maxRuns  int           // of each stage
	seed     uint64
	jobs     int
	gapsFile string
	progress *progress

	mu      sync.Mutex // also guards the stages
	change  change.Change
	failure string // describes a run that has failed
}

// changeStage is one kind of run.
type changeStage struct {
	name string
	size int
	// nth returns a run, and the arguments of pawlsim that repeat it.
	nth func(n uint64) (probe, string)

	runs  int
	spent time.Duration // CPU time
}

// recoveryFaults make nodes rebuild their logs, which few of the default seeds do.
var recoveryFaults = []string{"late-mount", "late-mount,power,read-error", "file-damage,rollback"}

func aimCommand() *cobra.Command {
	var s changeSweep
	cmd := &cobra.Command{Use: "aim", Hidden: true, Args: noArgs, RunE: s.run}
	f := cmd.Flags()
	f.DurationVar(&s.budget, "time", 2*time.Minute, "CPU time for each kind of run")
	f.IntVar(&s.maxRuns, "runs", math.MaxInt, "largest number of runs of each kind")
	f.Uint64Var(&s.seed, "seed", 1, "first seed")
	f.IntVar(&s.jobs, "jobs", runtime.GOMAXPROCS(0), "number of worker processes")
	f.StringVar(&s.gapsFile, "out", "bin/_change/unreached.txt", "file for the list of all unreached code")
	return cmd
}

func (s *changeSweep) stages() ([]changeStage, error) {
	incidents, err := incident.Select(incident.Builtin(), true, nil)
	return []changeStage{
		{name: "seeds", size: math.MaxInt, nth: func(n uint64) (probe, string) {
			return probe{Seed: s.seed + n}, fmt.Sprintf("run --seed %d", s.seed+n)
		}},
		{name: "recoveries", size: 200, nth: func(n uint64) (probe, string) {
			p := probe{Seed: s.seed + n, Faults: recoveryFaults[n%uint64(len(recoveryFaults))]}
			return p, fmt.Sprintf("run --seed %d --faults %s --force-faults --set %s", p.Seed, p.Faults, withJournalVolume)
		}},
		{name: "incidents", size: len(incidents), nth: func(n uint64) (probe, string) {
			return probe{Seed: s.seed, Scenario: incidents[n].Scenario()}, fmt.Sprintf("incidents --seed %d %s", s.seed, incidents[n].Name())
		}},
		{name: "sequences", size: math.MaxInt, nth: func(n uint64) (probe, string) {
			in := incident.Sequence(s.seed + n)
			return probe{Seed: s.seed + n, Scenario: in.Scenario(), Sequence: true}, fmt.Sprintf("incidents --seed %d %s", s.seed+n, in.Name())
		}},
	}, err
}

func (s *changeSweep) run(cmd *cobra.Command, _ []string) error {
	if s.budget <= 0 || s.maxRuns < 1 || s.jobs < 1 {
		return fmt.Errorf("%w: --time, --runs and --jobs must be positive", errUsage)
	}
	if err := json.NewDecoder(cmd.InOrStdin()).Decode(&s.change); err != nil {
		return fmt.Errorf("reading the change: %w", err)
	}
	stages, err := s.stages()
	if err != nil {
		return err
	}
	s.progress = newProgress(cmd.ErrOrStderr())
	var ran []string
	for _, stage := range stages {
		var group sync.WaitGroup
		errs := make([]error, s.jobs)
		for i := range errs {
			group.Go(func() { errs[i] = s.work(&stage) })
		}
		group.Wait()
		s.progress.clear()
		if s.failure != "" {
			fmt.Fprint(cmd.OutOrStdout(), s.failure)
			return errRunFailed
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
		ran = append(ran, fmt.Sprintf("%d %s in %.0f CPU seconds", stage.runs, stage.name, stage.spent.Seconds()))
	}
	return s.print(cmd.OutOrStdout(), strings.Join(ran, ", "))
}

// work does runs of a stage in one worker process, until a run has failed or the stage has reached a limit.
func (s *changeSweep) work(stage *changeStage) error {
	worker := probeWorker{binary: os.Args[0]}
	defer worker.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.failure == "" && stage.spent < s.budget && stage.runs < min(stage.size, s.maxRuns) {
		p, args := stage.nth(uint64(stage.runs))
		p.LimitMS = defaultCPULimit.Milliseconds()
		stage.runs++
		s.mu.Unlock()
		err := worker.run(&p)
		s.mu.Lock()
		if err != nil {
			return fmt.Errorf("%s: %w", args, err)
		}
		stage.spent += time.Duration(p.CPUMS) * time.Millisecond
		if p.Check != "" {
			s.failure = fmt.Sprintf("FAIL: seed %d, after %.1f CPU seconds of %s\n  check: %s\n  reproduce: %s %s\n",
				p.Seed, stage.spent.Seconds(), stage.name, p.Check, program(), args)
			break
		}
		s.change.AddRun(p.ReachCounts[1:])
		s.progress.show("%d %s in %v", stage.runs, stage.name, stage.spent.Round(time.Second))
	}
	return nil
}

func (s *changeSweep) print(w io.Writer, ran string) error {
	var gaps bytes.Buffer
	reached := s.change.WriteGaps(&gaps)
	if err := os.WriteFile(s.gapsFile, gaps.Bytes(), 0o666); err != nil {
		return err
	}
	decisions := s.change.UnreachedDecisions()
	if len(decisions) > 0 {
		fmt.Fprintln(w, "Unreached decisions:")
		decisions.Write(w)
	}
	fmt.Fprintf(w, "%s\n%s lists all unreached code\n", ran, s.gapsFile)
	if reached == 0 {
		fmt.Fprintf(w, "untested: no run failed, but none is known to have executed the change; unreached decisions: %d\n", len(decisions))
		return errRunFailed
	}
	fmt.Fprintf(w, "ok: no run failed; they reached %d of %d changed statements and outcomes of conditions; unreached decisions: %d\n",
		reached, len(s.change.Points), len(decisions))
	return nil
}
