package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/cli/internal/change"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const (
	aimedSeedOffset = 1_000_000_000 // keeps the aimed seeds apart from the others
	maxCandidates   = 100           // the seeds among which an aimed one is chosen
)

// aimedSweep is the second half of make check-change. It runs in a build that has counters in the changed code.
type aimedSweep struct {
	change   change.Change
	budget   time.Duration
	progress *progress

	mu           sync.Mutex
	plain, aimed seedSource
	runs         []change.Run
	failed       *probe
}

// seedSource is one half of an aimedSweep.
type seedSource struct {
	next           uint64
	runs, reaching int
	spent          time.Duration // CPU time
}

func aimCommand() *cobra.Command {
	var s aimedSweep
	var jobs int
	cmd := &cobra.Command{
		Use: "aim", Hidden: true, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if s.budget <= 0 || jobs < 1 {
				return fmt.Errorf("%w: --time and --jobs must be positive", errUsage)
			}
			if err := json.NewDecoder(cmd.InOrStdin()).Decode(&s.change); err != nil {
				return fmt.Errorf("reading the change: %w", err)
			}
			s.aimed.next, s.progress = s.plain.next+aimedSeedOffset, newProgress(cmd.ErrOrStderr())
			var group sync.WaitGroup
			errs := make([]error, jobs)
			for i := range jobs {
				group.Go(func() { errs[i] = s.work() })
			}
			group.Wait()
			s.progress.clear()
			if err := errors.Join(errs...); err != nil && s.failed == nil {
				return err
			}
			return s.print(cmd.OutOrStdout())
		},
	}
	cmd.Flags().DurationVar(&s.budget, "time", 2*time.Minute, "CPU time after which no run starts")
	cmd.Flags().Uint64Var(&s.plain.next, "seed", 1, "first seed")
	cmd.Flags().IntVar(&jobs, "jobs", runtime.GOMAXPROCS(0), "number of worker processes")
	return cmd
}

// work runs seeds in one worker process, until a run has failed or the time is spent.
func (s *aimedSweep) work() error {
	worker := probeWorker{binary: os.Args[0]}
	defer worker.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.failed == nil && s.plain.spent+s.aimed.spent < s.budget {
		start, source := cpu(), &s.plain
		var features, workloads []string
		if s.aimed.spent < s.plain.spent {
			source = &s.aimed
			features, workloads = s.change.Aim(s.runs, kernel.Stream(s.aimed.next, "aim"))
		}
		p, run := source.take(features, cmp.Or(strings.Join(workloads, ","), "all"))
		source.spent += cpu() - start

		s.mu.Unlock()
		err := worker.run(&p)
		s.mu.Lock()
		if err != nil {
			return err
		}
		source.runs++
		source.spent += time.Duration(p.CPUMS) * time.Millisecond
		if p.Check != "" {
			s.failed = &p
			break
		}
		run.Counts = slices.Clone(p.ReachCounts[1 : 1+len(s.change.Points)])
		source.reaching += int(min(slices.Max(p.ReachCounts), 1))
		s.runs = append(s.runs, run)
		s.progress.show("%v of %v", (s.plain.spent + s.aimed.spent).Round(time.Second), s.budget)
	}
	return nil
}

// take returns the next seed that has all features of an aim, or else the candidate with the longest prefix of them.
func (s *seedSource) take(aim []string, workloads string) (p probe, run change.Run) {
	p = probe{Seed: s.next, Workloads: "all", LimitMS: defaultCPULimit.Milliseconds()} // if no candidate is legal
	best := -1
	for i := 0; i < maxCandidates && best < len(aim); i++ {
		cfg, _, err := swarm.Options{Faults: "all", Workloads: workloads}.Config(s.next)
		candidate, matched := change.Features(cfg.String()), 0
		for matched < len(aim) && slices.Contains(candidate, aim[matched]) {
			matched++
		}
		if err == nil && matched > best {
			p.Seed, p.Workloads, best = s.next, workloads, matched
			run = change.Run{Features: candidate, Workloads: cfg.Workloads()}
		}
		s.next++
	}
	return p, run
}

func (s seedSource) String() string {
	return fmt.Sprintf("%d runs in %.1f CPU seconds, %d reached the change", s.runs, s.spent.Seconds(), s.reaching)
}

func (s *aimedSweep) print(w io.Writer) error {
	if p := s.failed; p != nil {
		fmt.Fprintf(w, "FAIL: seed %d, after %.1f CPU seconds\n", p.Seed, (s.plain.spent + s.aimed.spent).Seconds())
		fmt.Fprintf(w, "  check: %s\n  reproduce: %s run --seed %d --workload %s\n", p.Check, program(), p.Seed, p.Workloads)
		return errRunFailed
	}
	fmt.Fprintf(w, "default: %v\naimed:   %v\n", s.plain, s.aimed)
	reached := s.change.WriteGaps(w, s.runs)
	if reached == 0 {
		fmt.Fprintln(w, "untested: no run failed, but none is known to have executed the change")
		return errRunFailed
	}
	fmt.Fprintf(w, "ok: no run failed; they reached %d of %d changed statements and outcomes of conditions\n",
		reached, len(s.change.Points))
	return nil
}
