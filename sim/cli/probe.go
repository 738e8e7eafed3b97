package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"os"
	"os/exec"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/mutate/lever"
	"github.com/pawlbroker/pawl/sim/plan"
)

// This file has both ends of the worker protocol of pawlsim mutate. The worker is a simulator binary that
// contains many mutants: small changes to the broker, each behind a numbered switch. The parent (prober)
// writes a probe to the worker's standard input as JSON. The worker (probeCommand) runs it and writes it back
// with the result.
//
// A mutant may loop or allocate forever, and a goroutine cannot be stopped. So a worker that exceeds a limit
// exits, and the parent records that as the result and starts another.

// probe is the run of one seed with one mutant. The parent sets Mutant, Seed and LimitMS, and the
// worker process returns it with the other fields set. Failed assertions are recorded and do not
// stop the run.
type probe struct {
	Mutant    int    `json:"mutant"` // mutant number, or 0 for none
	Seed      uint64 `json:"seed"`
	LimitMS   int64  `json:"limit_ms"`            // CPU time limit
	Check     string `json:"check,omitempty"`     // the check that failed
	Assertion string `json:"assertion,omitempty"` // the first assertion that failed
	CPUMS     int64  `json:"cpu_ms"`
	Events    int64  `json:"events"`
	// Asked says, by mutant number, how often this run reached each mutant, meaning that the mutant
	// would have changed the result of its expression. Each entry is the bit length of that count.
	// It is set only in a run without a mutant.
	Asked []byte `json:"asked,omitempty"`
}

func (p *probe) run() error {
	o := options{workload: "all", faults: "all"}
	cfg, err := o.config(p.Seed)
	if err != nil {
		return err
	}
	// Package lever holds the switches of the compiled-in mutants. Set switches this one on, and
	// resets what Failed and Asked report.
	lever.Set(p.Mutant)
	start := cpu()
	r, err := sim.Run(plan.Of(p.Seed, cfg), sim.Options{})
	if err != nil {
		return err
	}
	p.CPUMS, p.Events, p.Assertion = (cpu() - start).Milliseconds(), r.Events, lever.Failed()
	if r.Violation != nil {
		p.Check = r.Violation.Check
	}
	if p.Mutant == 0 {
		for _, n := range lever.Asked() {
			p.Asked = append(p.Asked, byte(bits.Len32(n)))
		}
	}
	return nil
}

// probeMemoryLimit is the memory limit of a probe process, in bytes.
const probeMemoryLimit = 2 << 30

// guard exits the process if a probe exceeds its CPU time or memory limit.
func guard(limit time.Duration, done <-chan struct{}) {
	if exceedsLimits(limit, probeMemoryLimit, done) {
		os.Exit(1)
	}
}

// probeCommand is the worker of pawlsim mutate. It runs the probes on its standard input,
// in a binary that contains all mutants.
func probeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "probe", Hidden: true, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A small stack limit ends a mutant's infinite recursion quickly.
			debug.SetMaxStack(64 << 20)
			in, out := json.NewDecoder(cmd.InOrStdin()), json.NewEncoder(cmd.OutOrStdout())
			for {
				var p probe
				if err := in.Decode(&p); errors.Is(err, io.EOF) {
					return nil
				} else if err != nil {
					return err
				}
				done := make(chan struct{})
				go guard(time.Duration(p.LimitMS)*time.Millisecond, done)
				err := p.run()
				close(done)
				if err == nil {
					err = out.Encode(p)
				}
				if err != nil {
					return err
				}
			}
		},
	}
}

// prober manages a worker process that runs one probe at a time.
type prober struct {
	binary string
	cmd    *exec.Cmd // nil while no process is running
	to     io.Closer
	in     *json.Encoder
	out    *json.Decoder
}

// noEnd names the failure of a run that exceeds its limit on time, memory or stack.
const noEnd = "every run ends"

// try runs a probe and stores the result in it. It starts a worker if there is none. A worker that
// exits by itself instead of responding is assumed to have exceeded a limit, which becomes the
// probe's result. If a signal killed the worker, try returns an error.
func (r *prober) try(p *probe) error {
	if r.cmd == nil {
		if err := r.open(); err != nil {
			return err
		}
	}
	if r.in.Encode(p) == nil && r.out.Decode(p) == nil {
		return nil
	}
	_ = r.cmd.Wait() // ProcessState has the details
	state := r.cmd.ProcessState
	r.cmd = nil
	if !state.Exited() {
		return fmt.Errorf("seed %d with mutant %d: %v", p.Seed, p.Mutant, state)
	}
	p.Check = noEnd
	return nil
}

func (r *prober) open() error {
	cmd := exec.Command(r.binary, "probe")
	to, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	r.cmd, r.to, r.in, r.out = cmd, to, json.NewEncoder(to), json.NewDecoder(out)
	return cmd.Start()
}

// close ends the worker process.
func (r *prober) close() {
	if r.cmd != nil {
		_ = r.to.Close()
		_ = r.cmd.Wait()
	}
}
