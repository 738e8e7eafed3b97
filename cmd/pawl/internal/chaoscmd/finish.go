package chaoscmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/localcluster"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
)

// findings is what the program has achieved at some time after the faults.
type findings struct {
	topics       compare.Topics
	difference   compare.Difference
	problems     []compare.Problem // the differences that the options forbid
	checkFailure string            // the exit status and the output of --check, if it failed
	stall        string            // why the program was stopped before it had caught up
}

func (f *findings) passed() bool { return len(f.problems) == 0 && f.checkFailure == "" }

// finish lets the program catch up, stops it, and checks its results.
func (r *run) finish(ctx context.Context) (f findings, err error) {
	f.topics.Identify = r.identify
	if r.input != "" {
		if f.topics.Input, _, err = r.cluster.Read(r.input, r.timeout); err != nil {
			return f, err
		}
		r.logf("waiting for %s to process %s", r.program[0], plural.Count(len(f.topics.Input), "record"))
		if err := r.awaitProgram(ctx, &f); err != nil {
			return f, err
		}
	}
	r.stopProgram(ctx)
	if _, err = r.compareOutput(&f); err == nil {
		err = r.runCheck(ctx, &f)
	}
	return f, err
}

// awaitProgram waits until the verdict can no longer change: the program has committed all its input, or its
// results are already right. A slow program gets as long as it keeps making progress. The input bounds that progress.
func (r *run) awaitProgram(ctx context.Context, f *findings) error {
	var lastProgress int64
	for progressed := time.Now(); ctx.Err() == nil; time.Sleep(time.Second) {
		r.injector.ExpireSessions()
		pending := r.checkCommitted(f.topics.Input)
		complete, err := r.compareOutput(f)
		if err != nil {
			return err
		}
		if !complete {
			pending = fmt.Errorf("a transaction is open in %s", r.output)
		}
		_, progress := r.injector.Relay.Progress(r.input)
		if progress -= int64(len(f.difference.Lost)); progress != lastProgress {
			lastProgress, progressed = progress, time.Now()
		}
		switch idle := time.Since(progressed); {
		case idle < r.settle:
		case pending == nil:
			return nil
		case idle > r.timeout:
			f.stall = fmt.Sprintf("The program made no progress for %v (--timeout): %v.\n", r.timeout, pending)
			return nil
		// With exactly-once, input that a group has yet to commit may still become duplicates.
		case len(f.difference.Lost) == 0 && (r.expect == atLeastOnce || errors.Is(pending, errNoCommits)):
			if err := r.runCheck(ctx, f); err != nil || f.checkFailure == "" {
				return err
			}
		}
	}
	return ctx.Err()
}

var errNoCommits = errors.New("it has committed no offsets of the input")

// checkCommitted returns an error unless the program's groups have committed all records of their topics, which
// include those between the stages of a pipeline.
func (r *run) checkCommitted(input []*kgo.Record) error {
	pending := errNoCommits
	for _, s := range r.injector.Relay.Subscriptions() {
		records := input
		if s.Topic == r.input {
			pending = nil
		} else if read, complete, err := r.cluster.Read(s.Topic, 0); complete {
			records = read
		} else {
			return cmp.Or(err, fmt.Errorf("a transaction is open in %s", s.Topic))
		}
		if err := r.cluster.CheckCommitted(s.Group, s.Share, records); err != nil {
			return err
		}
	}
	return pending
}

// compareOutput updates f from the output topic. That is complete unless a transaction is open.
func (r *run) compareOutput(f *findings) (complete bool, err error) {
	if r.output == "" {
		return true, nil
	}
	if f.topics.Output, complete, err = r.cluster.Read(r.output, 0); err != nil {
		return false, err
	}
	f.difference = f.topics.Compare()
	f.problems = f.topics.Problems(r.forbidden(f.difference))
	return complete, nil
}

// runCheck updates f from --check. It returns an error if the command could not run.
func (r *run) runCheck(ctx context.Context, f *findings) error {
	if r.check == "" {
		return nil
	}
	var input bytes.Buffer
	for _, record := range f.topics.Input {
		if err := json.NewEncoder(&input).Encode(recordjson.From(record)); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(r.dir, "input.jsonl"), input.Bytes(), 0o600); err != nil {
		return err
	}
	var printed localcluster.LogTail
	err := r.shell(ctx, r.check, func(line string) { fmt.Fprintf(&printed, "  %s\n", line) })
	switch exit, exited := errors.AsType[*exec.ExitError](err); {
	case err == nil:
		f.checkFailure = ""
	case exited && exit.ExitCode() != exitCannotRun && exit.ExitCode() != exitNotFound:
		f.checkFailure = fmt.Sprintf("--check failed with %v:\n%s", err, &printed)
	default:
		return fmt.Errorf("--check: %w: %s", err, strings.TrimSpace(printed.String()))
	}
	return nil
}
