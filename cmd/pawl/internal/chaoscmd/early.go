package chaoscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// This file judges a run before the end of its schedule: between two faults, or after an interrupt.

const (
	// minRestartInterval spares a program whose output always seems wrong, because it buffers committed records.
	minRestartInterval = 30 * time.Second
	// routineInterval is the least time between inspections while the program's requests show no loss.
	routineInterval = 20 * time.Second
)

// errDecided ends the schedule of a run that has found a violation.
var errDecided = errors.New("the verdict is certain")

// canJudgeEarly is false if only the whole output shows how it must be compared.
func (o *options) canJudgeEarly() bool {
	return o.comparesRecords() && (len(o.outputs) < 2 || o.flags.Changed("fan-out"))
}

// endIfViolated inspects the output between two faults, and returns errDecided if the run should end.
func (r *run) endIfViolated(ctx context.Context, isBeforeLongFault bool) error {
	// An inspection postpones the next, so that large topics or a command that hangs do not take over the run.
	const pausePerRecord, costFactor = 100 * time.Microsecond, 10
	start := time.Now()
	if !r.canJudgeEarly() || r.isRepetition || start.Before(r.nextInspection) {
		return nil
	}
	skipped, _ := r.work.HasSkipped()
	if r.work.matchesOutput && !skipped && !isBeforeLongFault && start.Before(r.nextRoutine) {
		return nil
	}
	f, isSuspect, err := r.seemsViolated(ctx)
	r.nextInspection = time.Now().Add(pausePerRecord * time.Duration(len(f.input)))
	r.nextRoutine = time.Now().Add(max(routineInterval, costFactor*time.Since(start)))
	if err != nil { // the last comparison reports an error that lasts
		r.nextInspection = time.Now().Add(costFactor * time.Since(start))
	}
	if !isSuspect {
		return nil
	}
	resume := r.work.PauseInput()
	f.dropUnprocessed()
	isReversible := func(p compare.Problem) bool {
		return p.Kind != compare.Duplicated && p.Kind != compare.Reordered || r.sink != ""
	}
	if !slices.ContainsFunc(f.problems, isReversible) {
		r.decided = &f
		return errDecided
	}
	return r.tryToFinish(ctx, resume)
}

// tryToFinish ends the run as usual, while the input is paused. That comparison is the judge: if it passes, as when the
// program had only buffered a record, the program is restarted and the schedule goes on.
func (r *run) tryToFinish(ctx context.Context, resumeInput func()) error {
	r.logf("the output seems wrong; pausing the input to compare")
	f, err := findings{isEarly: true}, r.feeder.flush(ctx)
	if err == nil {
		err = r.catchUp(ctx, &f)
	}
	mustStop := err == nil && (len(f.problems) > 0 || len(r.inputs) == 0)
	restart := faults.Fault{Name: "graceful-restart", Effect: "restarted every instance to compare the output", Start: r.injector.Relay.Now()}
	if mustStop {
		err = r.stopAndCompare(ctx, &f)
	}
	hasStalled := f.stall != "" && !f.passed() // a restart would hide that
	isViolated := mustStop && err == nil && (hasStalled || slices.ContainsFunc(f.problems, isFinal))
	if isViolated && r.feeder.count() >= len(r.records) {
		r.decided = &f
		return errDecided
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	resumeInput()
	if mustStop {
		for _, i := range r.running {
			i.Restart()
		}
	}
	if isViolated {
		r.logf("  feeding the rest of the file, for which the program may be waiting")
		r.isCutShort = true
		return errDecided
	}
	r.logf("  no violation is certain, so the faults go on")
	r.nextInspection = time.Now().Add(minRestartInterval)
	if !mustStop || r.recovery == 0 {
		return nil
	}
	restart.End = r.injector.Relay.Now()
	return r.injector.AfterFault(restart)
}

// dropUnprocessed counts the records that the program had no time for as unknown.
func (f *findings) dropUnprocessed() {
	f.problems = slices.DeleteFunc(f.problems, func(p compare.Problem) bool { return !isFinal(p) })
	f.isEarly, f.unknown, f.counts[compare.Unprocessed] = true, f.counts[compare.Unprocessed], 0
}

// isFinal reports whether further work of the program cannot repair a problem.
func isFinal(p compare.Problem) bool { return p.Kind != compare.Unprocessed }

// seemsViolated reports whether the output has a wrong record, or lacks a processed one for longer than --settle.
func (r *run) seemsViolated(ctx context.Context) (f findings, isSuspect bool, err error) {
	const pause = 500 * time.Millisecond
	var suspects map[compare.Record]bool // wrong in every inspection so far
	for deadline := time.Now().Add(max(r.settle, 2*pause)); ctx.Err() == nil; time.Sleep(pause) {
		f, _, _, err = r.inspect(ctx)
		wrong := map[compare.Record]bool{}
		for _, p := range f.problems {
			for _, id := range p.Records {
				if isFinal(p) && (suspects == nil || suspects[id]) {
					wrong[id] = true
				}
			}
		}
		if suspects = wrong; err != nil || len(suspects) == 0 {
			return f, false, err
		}
		if time.Now().After(deadline) {
			return f, true, nil
		}
	}
	return f, false, ctx.Err()
}

// inspect compares while the program runs. It reads the output after whatever promises a record, and before the input.
func (r *run) inspect(ctx context.Context) (f findings, isProcessed func(*kgo.Record) bool, open, err error) {
	if isProcessed, err = r.injector.Processed(); err == nil && len(r.inputs) == 0 {
		err = r.readAcknowledged(&f)
	}
	if err == nil {
		f.output, open, err = r.readOutput(ctx, r.feeder.count())
	}
	if err == nil && len(r.inputs) > 0 {
		err = r.readInput(ctx, &f)
	}
	if err == nil {
		f.comparison = r.compare(&f, isProcessed)
	}
	return f, isProcessed, open, err
}

var errInterrupted = errors.New("interrupted")

// judgeInterrupted returns the violations that were final at the time of an interrupt, or else errInterrupted. A loss
// is final if the record is committed, each process that fetched it has ended, and the output has a later record of
// its partition. The last condition excludes a record that waits in a store of the program.
func (r *run) judgeInterrupted(ctx context.Context, at time.Duration) (findings, error) {
	if !r.canJudgeEarly() || r.feeder == nil {
		return findings{}, errInterrupted
	}
	f, isProcessed, open, err := r.inspect(ctx)
	if err != nil {
		return findings{}, fmt.Errorf("%w, and the output is unknown: %w", errInterrupted, err)
	}
	mayBeHidden := open != nil || r.checkCommitted(nil) != nil // behind a transaction, or between the stages of a pipeline
	written, writtenEnd := map[compare.Record]bool{}, map[relay.Partition]int64{}
	for _, record := range f.output {
		written[r.identifyWithRows(record)] = true
	}
	for _, record := range f.input {
		if written[r.identify(record)] {
			writtenEnd[partitionOf(record)] = record.Offset
		}
	}
	fetches := slices.DeleteFunc(r.injector.Relay.History(), func(request relay.Request) bool {
		_, end := request.Client.Lifetime()
		return request.Kind != relay.Fetch || 0 < end && end < at
	})
	f.comparison = r.compare(&f, func(record *kgo.Record) bool {
		isPassed := record.Topic != "" && record.Offset < writtenEnd[partitionOf(record)] && isProcessed(record)
		return isPassed && !mayBeHidden && !slices.ContainsFunc(fetches, func(fetch relay.Request) bool { return fetch.Covers(record) })
	})
	f.dropUnprocessed()
	f.isInterrupted = true
	if f.passed() {
		return f, fmt.Errorf("%w: no loss is final, and the fate of %s is unknown", errInterrupted, plural.Count(f.unknown, "missing record"))
	}
	return f, nil
}

func partitionOf(r *kgo.Record) relay.Partition {
	return relay.Partition{Topic: r.Topic, Index: r.Partition}
}
