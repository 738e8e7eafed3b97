package faults

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// DependencyOutage is the name of the fault that needs a Dependency.
const DependencyOutage = "dependency-outage"

// Dependency is something outside the cluster that the application needs, such as its database.
type Dependency struct {
	// Restore follows each call of Break, even one that has failed.
	Break, Restore func() error
}

// failDependency exposes a program that commits a record although it could not store it, or that stops for good. It
// lasts as long as an outage, unless the program commits input that has arrived since it began.
func failDependency(j *injection) (effect string, err error) {
	const (
		overlap    = 500 * time.Millisecond // in which the program may finish a call that it made earlier
		lingerTime = time.Second            // after that commit, since a write may follow it
	)
	defer func() { err = errors.Join(err, j.Dependency.Restore()) }()
	if err := j.Dependency.Break(); err != nil {
		return "", err
	}
	start, limit := j.Relay.Now(), j.outageLength()
	j.Logf("  the dependency is broken for up to %v", limit)
	j.delay(overlap, never)
	hasCommitted := j.Work.WatchCommits()
	j.delay(limit-overlap, hasCommitted)
	if hasCommitted() {
		j.delay(lingerTime, never)
		j.miss("the program went on committing, so either it is losing input, or --break did not affect it")
	} else if !j.HasInput() {
		j.miss("the input had ended")
	}
	return fmt.Sprintf("broke the dependency (--break) for %v, and restored it", (j.Relay.Now() - start).Round(100*time.Millisecond)), nil
}

func (j *injection) outageLength() time.Duration {
	return cmp.Or(j.Outage, min(defaultOutage, j.duration))
}

// withDependencyOutage adds that fault among the aimed ones that open a schedule. It takes none of the schedule's
// time, so a seed has the same other faults with and without it.
func withDependencyOutage(steps []step, seed uint64) []step {
	aimed := 0
	for aimed < len(steps) && kinds[steps[aimed].fault].aimed {
		aimed++
	}
	position, start := int(seed%uint64(aimed+1)), time.Duration(0)
	if position > 0 {
		start = steps[position-1].end
	}
	return slices.Insert(steps, position, step{fault: DependencyOutage, start: start, end: start})
}
