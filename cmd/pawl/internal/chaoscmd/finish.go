package chaoscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/localcluster"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
)

// findings is what the program has achieved at some time after the faults.
type findings struct {
	input, output []*kgo.Record
	expected      []*kgo.Record // the input that must be output
	comparison
	checkFailure string // the exit status and the output of --check, if it failed
	stall        string // why the program was stopped before it had caught up
	stopped      bool   // it has not resumed after a fault
}

func (f *findings) passed() bool { return len(f.problems) == 0 && f.checkFailure == "" && !f.stopped }

// finish lets the program catch up, stops it, and checks its results.
func (r *run) finish(ctx context.Context) (f findings, err error) {
	if r.stop != nil {
		f.stopped, f.stall = true, r.stop.explain()
	}
	if len(r.inputs) > 0 {
		if err := r.readInput(ctx, &f); err != nil {
			return f, err
		}
	}
	if len(r.inputs) > 0 && r.stop == nil {
		r.logf("waiting for %s to process %s", r.program[0], plural.Count(len(f.input), "record"))
		if err := r.awaitProgram(ctx, &f); err != nil {
			return f, err
		}
	}
	r.stopProgram(ctx)
	if len(r.inputs) == 0 && len(r.outputs) > 0 {
		if err := r.readAcknowledged(&f); err != nil {
			return f, err
		}
	}
	open, err := r.compareOutput(ctx, &f, 0)
	// An open transaction hides the records behind it, which matters unless only their presence was in question.
	if open != nil && f.stall == "" && (r.expect == exactlyOnce || f.missing() > 0) {
		open, err = r.compareOutput(ctx, &f, r.timeout)
	}
	if err != nil {
		return f, err
	}
	if open != nil && f.passed() && r.expect == exactlyOnce {
		return f, fmt.Errorf("%w, and may hide duplicates; lower transaction.timeout.ms or raise --timeout", open)
	}
	if f.passed() && f.ambiguous != nil {
		return f, f.ambiguous
	}
	if f.missing() > 0 {
		isProcessed, err := r.injector.Processed()
		if err != nil {
			return f, err
		}
		f.comparison = r.compare(f.expected, f.output, isProcessed)
	}
	if r.stop == nil {
		return f, r.runCheck(ctx, &f)
	}
	if !r.stop.HasBacklog { // the other instances had no time to catch up
		f.problems = slices.DeleteFunc(f.problems, func(p compare.Problem) bool { return p.Kind == compare.Unprocessed })
	}
	return f, nil
}

// awaitProgram waits until the verdict can no longer change: the program has committed all its input, or its
// results are already right. A slow program gets as long as it keeps making progress. The input bounds that progress.
func (r *run) awaitProgram(ctx context.Context, f *findings) error {
	var lastProgress int64
	var pause time.Duration
	for progressed := time.Now(); ctx.Err() == nil; time.Sleep(pause) {
		start := time.Now()
		r.injector.ExpireSessions()
		pending := r.checkCommitted(f.input)
		open, err := r.compareOutput(ctx, f, 0)
		if err != nil {
			return err
		}
		pending = cmp.Or(open, pending)
		pause = min(max(3*time.Since(start), time.Second), 10*time.Second) // reading the topics must not starve the program
		progress := -int64(f.missing())
		for _, topic := range r.inputs {
			_, own := r.injector.Relay.Progress(topic)
			progress += own
		}
		if progress != lastProgress {
			lastProgress, progressed = progress, time.Now()
		}
		switch idle := time.Since(progressed); {
		case idle < r.settle:
		case pending == nil:
			return nil
		case idle > r.timeout:
			f.stall = fmt.Sprintf("The program made no progress for %v (--timeout): %v.\n", r.timeout, pending)
			return nil
		// With exactly-once, input that a group has yet to commit may still become duplicates. With a filter, it may
		// still be output by mistake.
		case f.missing() == 0 && (r.expect == atLeastOnce && r.filter == "" || errors.Is(pending, errNoCommits)):
			if err := r.runCheck(ctx, f); err != nil || f.checkFailure == "" {
				if !r.comparesRecords() {
					f.note = fmt.Sprintf("Only --check shows that the program has processed its input: %v.\n", pending)
				}
				return err
			}
		}
	}
	return ctx.Err()
}

var errNoCommits = errors.New("it has committed no offsets")

// checkCommitted returns an error unless the program's groups have committed all records of their topics, which
// include those between the stages of a pipeline.
func (r *run) checkCommitted(input []*kgo.Record) error {
	subscriptions := r.injector.Relay.Subscriptions()
	for _, s := range subscriptions {
		records := slices.DeleteFunc(slices.Clone(input), func(record *kgo.Record) bool { return record.Topic != s.Topic })
		if !slices.Contains(r.inputs, s.Topic) {
			var open, err error
			if records, open, err = r.read([]string{s.Topic}, 0); cmp.Or(err, open) != nil {
				return cmp.Or(err, open)
			}
		}
		if err := r.cluster.CheckCommitted(s.Group, s.Share, records); err != nil {
			return err
		}
	}
	for _, record := range input {
		if !slices.ContainsFunc(subscriptions, func(s relay.Subscription) bool { return s.Topic == record.Topic }) {
			return fmt.Errorf("%w of %s", errNoCommits, record.Topic)
		}
	}
	return nil
}

// read returns the committed records of topics. open names a topic in which a transaction outlasted patience.
func (r *run) read(topics []string, patience time.Duration) (records []*kgo.Record, open, err error) {
	for _, topic := range topics {
		read, complete, err := r.cluster.Read(topic, patience)
		if err != nil {
			return nil, nil, err
		}
		if records = append(records, read...); !complete {
			open = fmt.Errorf("a transaction is open in %s", topic)
		}
	}
	return records, open, nil
}

// readOutput is read for the output topics, or else returns the rows of the sink. f has the input.
func (r *run) readOutput(ctx context.Context, f *findings, patience time.Duration) (records []*kgo.Record, open, err error) {
	if r.sink == "" {
		return r.read(r.outputs, patience)
	}
	records, err = r.readSink(ctx, len(f.input))
	return records, nil, err
}

// compareOutput updates f from the output topics or the sink. It counts all missing records as lost.
func (r *run) compareOutput(ctx context.Context, f *findings, patience time.Duration) (open, err error) {
	if !r.comparesRecords() {
		return nil, nil
	}
	if f.output, open, err = r.readOutput(ctx, f, patience); err == nil {
		f.comparison = r.compare(f.expected, f.output, func(*kgo.Record) bool { return true })
	}
	return open, err
}

// runCheck updates f from --check. It returns an error if the command could not run.
func (r *run) runCheck(ctx context.Context, f *findings) error {
	if r.check == "" {
		return nil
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
