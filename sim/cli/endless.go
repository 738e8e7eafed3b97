package cli

import (
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
)

// This file is the watchdog that stops a simulated run that does not terminate.

// defaultCPULimit is the CPU time limit of a run. It is many times what a terminating run takes.
const defaultCPULimit = 3 * time.Minute

// simulate executes a run. If the run exceeds defaultCPULimit, as when a node's code loops forever,
// it prints the stacks and exits the process, since a goroutine cannot be stopped.
func simulate(p plan.Plan, o sim.Options) (sim.Result, error) {
	return simulateWithin(defaultCPULimit, func() {}, p, o)
}

// simulateWithin is simulate with a limit on CPU time. It calls beforeExit if the run
// exceeds the limit, and never returns in that case.
func simulateWithin(limit time.Duration, beforeExit func(), p plan.Plan, o sim.Options) (sim.Result, error) {
	done := make(chan struct{})
	var watchdog sync.WaitGroup
	watchdog.Go(func() {
		if exceedsLimits(limit, math.MaxUint64, done) { // no memory limit
			printStacks(os.Stderr, p.Seed)
			if p.Scenario != nil {
				fmt.Fprintf(os.Stderr, "%s: the scenario exceeds the limit of %v of CPU time; shorten it, or leave out some topics\n", program(), limit)
			}
			beforeExit()
			os.Exit(1)
		}
	})
	defer watchdog.Wait()
	defer close(done)
	return sim.Run(p, o)
}

// endlessCheck names the failure of a run that exceeded its CPU limit.
const endlessCheck = "the run ends"

// endlessReport is the report of a run that exceeded its CPU limit. The simulated time of the
// violation is unknown, and is given as "?".
func endlessReport(p plan.Plan, o *runOptions, limit time.Duration) runReport {
	rep := newRunReport(p, &sim.Result{Plan: p, Verdict: sim.Stuck}, o, limit)
	rep.CPUMS = limit.Milliseconds()
	rep.Violation = newViolation(endlessCheck, fmt.Sprintf("still running after %v of CPU time", limit), "?")
	return rep
}

// exceedsLimits blocks until done is closed, and then returns false. It returns true earlier if
// the process uses more than limit of further CPU time, or more than maxBytes of memory.
func exceedsLimits(limit time.Duration, maxBytes uint64, done <-chan struct{}) bool {
	start := cpu()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	for {
		select {
		case <-done:
			return false
		case <-tick.C:
		}
		metrics.Read(memory)
		if cpu()-start > limit || memory[0].Value.Uint64() > maxBytes {
			return true
		}
	}
}

// printStacks prints the stacks of all goroutines.
func printStacks(w io.Writer, seed uint64) {
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	fmt.Fprintf(w, "pawlsim: seed %d does not terminate. Stack trace:\n\n%s\n", seed, stacks)
}
