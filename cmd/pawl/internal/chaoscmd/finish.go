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

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// findings is what the program has achieved at some time after the faults.
type findings struct {
	input, output []*kgo.Record
	expected      []*kgo.Record // the input that must be output
	aborted       []*kgo.Record // in the input topics, but not in input
	comparison
	isChecked     bool   // --check has run
	checkFailure  string // the exit status and the output of --check, if it failed
	stall         string // why the program was stopped before it had caught up
	stopped       bool   // it has not resumed after a fault
	isEarly       bool   // the schedule had not ended
	isInterrupted bool
	unknown       int // the missing records that an early end has left undecided
}

func (f *findings) passed() bool { return len(f.problems) == 0 && f.checkFailure == "" && !f.stopped }

// finish lets the program catch up, stops it, and checks its results.
func (r *run) finish(ctx context.Context) (f findings, err error) {
	if r.stop != nil {
		f.stopped, f.stall = true, r.stop.explain()
	}
	if err := r.catchUp(ctx, &f); err != nil {
		return f, err
	}
	return f, r.stopAndCompare(ctx, &f)
}

// catchUp reads the input, which must no longer grow, and waits for a program that has not stopped.
func (r *run) catchUp(ctx context.Context, f *findings) error {
	if len(r.inputs) == 0 {
		return nil
	}
	if err := r.readInput(ctx, f); err != nil || f.stopped {
		return err
	}
	r.logf("waiting for %s to process %s", r.program[0], plural.Count(len(f.input), "record"))
	return r.awaitProgram(ctx, f)
}

// stopAndCompare is the final comparison.
func (r *run) stopAndCompare(ctx context.Context, f *findings) error {
	r.stopProgram(ctx)
	if err := ctx.Err(); err != nil { // the program had no time to finish
		return err
	}
	if len(r.inputs) == 0 && len(r.outputs) > 0 {
		if err := r.readAcknowledged(f); err != nil {
			return err
		}
	}
	open, err := r.compareOutput(ctx, f)
	// An open transaction hides the records behind it, which matters if some are missing or may be duplicates.
	matters := func() bool {
		return open != nil && f.stall == "" && (f.missing() > 0 || r.expect == exactlyOnce && f.passed())
	}
	for deadline := time.Now().Add(r.timeout); matters() && time.Now().Before(deadline) && ctx.Err() == nil; {
		time.Sleep(time.Second)
		open, err = r.compareOutput(ctx, f)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if open != nil && f.passed() && r.expect == exactlyOnce {
		return fmt.Errorf("%w, and may hide duplicates; lower transaction.timeout.ms or raise --timeout", open)
	}
	if f.passed() && f.ambiguous != nil {
		return f.ambiguous
	}
	if f.missing() > 0 {
		isProcessed, err := r.injector.Processed()
		if err != nil {
			return err
		}
		f.comparison = r.compare(f, isProcessed)
	}
	if r.stop == nil {
		return r.runCheck(ctx, f)
	}
	if !r.stop.HasBacklog { // the other instances had no time to catch up
		f.problems = slices.DeleteFunc(f.problems, func(p compare.Problem) bool { return p.Kind == compare.Unprocessed })
	}
	return nil
}

// awaitProgram waits until the verdict can no longer change: the program has committed all its input, or its
// results are already right. A slow program gets as long as it keeps making progress. The input bounds that progress.
func (r *run) awaitProgram(ctx context.Context, f *findings) error {
	var lastProgress int64
	var pause time.Duration
	for progressed := time.Now(); ctx.Err() == nil; time.Sleep(pause) {
		start := time.Now()
		r.injector.ExpireSessions()
		awaited := f.input
		if f.isEarly { // one final problem is enough, so the commits of records that are in the output do not matter
			awaited = r.missingInput(f)
		}
		pending := r.checkCommitted(awaited)
		open, err := r.compareOutput(ctx, f)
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
		case f.missing() == 0 && f.isEarly:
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

// missingInput returns the expected records that the last comparison did not find in every output that needs them.
func (r *run) missingInput(f *findings) []*kgo.Record {
	isMissing := map[compare.Record]bool{}
	for _, p := range f.problems {
		for _, id := range p.Records {
			isMissing[id] = isMissing[id] || p.Kind == compare.Lost
		}
	}
	return slices.DeleteFunc(slices.Clone(f.expected), func(record *kgo.Record) bool { return f.counts != nil && !isMissing[r.identify(record)] })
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

// readOutput is read for the output topics, or else returns the rows of the sink. inputCount bounds those.
func (r *run) readOutput(ctx context.Context, inputCount int) (records []*kgo.Record, open, err error) {
	if r.sink == "" {
		return r.read(r.outputs, 0)
	}
	records, err = r.readSink(ctx, inputCount)
	return records, nil, err
}

// compareOutput updates f from the output topics or the sink. It counts all missing records as lost.
func (r *run) compareOutput(ctx context.Context, f *findings) (open, err error) {
	if !r.comparesRecords() {
		return nil, nil
	}
	if f.output, open, err = r.readOutput(ctx, len(f.input)); err == nil {
		f.comparison = r.compare(f, func(*kgo.Record) bool { return true })
	}
	return open, err
}

// runCheck updates f from --check. It returns an error if the command could not run.
func (r *run) runCheck(ctx context.Context, f *findings) error {
	if r.check == "" {
		return nil
	}
	f.isChecked = true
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
