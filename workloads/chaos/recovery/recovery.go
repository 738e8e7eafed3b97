// Package recovery checks that a program resumes after each fault of pawl chaos.
//
// Progress is new input that the program has processed under its current assignment. The checker sees only requests,
// and a client library goes on retrying, committing, prefetching and rejoining after the thread that used it has died.
// So it counts from the end of the fault or the last assignment, whichever is later, and takes three things as evidence:
//   - the commit of a record that arrived since;
//   - the output of such a record, and then of one that arrived after that output;
//   - any new work later than echoTime.
//
// It requires only the kind of work that the program has shown before the first fault.
package recovery

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const (
	pollInterval = 100 * time.Millisecond
	// echoTime outlasts the default auto.commit.interval.ms and the backoffs of retries.
	echoTime = 7 * time.Second
	// inputTime is how long a partition without pending records may take to get one.
	inputTime = 3 * time.Second
	// settleTime is how long an assignment must have lasted, since a rebalance has several steps.
	settleTime = time.Second
	// maxAssignments is how many assignments in a row, each with work, show that a program rebalances by habit.
	maxAssignments = 8
	// minRepeatedExits is how many exits at one record are a reason to wait for more.
	minRepeatedExits = 2
	// maxCalibration bounds the observation before the first fault.
	maxCalibration = 30 * time.Second
	// maxFill bounds the wait for enough input to fill the program's batch.
	maxFill = 2 * time.Minute
)

// MinLoopExits is how many exits at one record make a crash loop. Await also waits for a quarter of the allowance.
const MinLoopExits = 4

// Snapshot is the state of a program. All snapshots of a run list the same partitions and instances in the same order.
type Snapshot struct {
	Time       time.Duration
	Partitions []Partition // of the input
	Instances  []Instance
	InputEnded bool
}

// Partition is the state of an input partition.
type Partition struct {
	relay.Partition
	End, Fetched, Committed int64
	// Done is the end of the records that were committed or seen in the output. Missing is the first record that was
	// neither, and is less than Done if the program has passed over one.
	Done, Missing int64
	Sent          int64 // the end of the records that were seen in transactions, which may yet be aborted
	Reader        int   // the index of the instance that holds it
}

// Instance is the state of an instance.
type Instance struct {
	Process   string        // the name of the current one
	Started   time.Duration // the current process
	HasJoined bool          // the current process has been a member of a group
	// Produced is when a process last wrote records that it had not written before.
	Produced       time.Duration
	relay.Activity // the times are the latest of all its processes
}

// Stopped is the error for a program that has not resumed.
type Stopped struct {
	Waited     time.Duration
	Symptoms   []string
	HasBacklog bool // an input partition has stalled
}

func (s *Stopped) Error() string { return strings.Join(s.Symptoms, "; ") }

// Checker checks one run.
type Checker struct {
	Allowance time.Duration
	Observe   func() Snapshot
	// LacksOutput reports whether output may be missing for a record from Committed to End of these partitions.
	LacksOutput func([]Partition) (bool, error)
	// ExitsAt counts the processes that fetched the record at Missing, and failed after some time.
	ExitsAt func(p Partition, after time.Duration) int

	// ByFetches is set once the program has gone without writes although it was working. Its fetches then count as work.
	ByFetches bool
	// RebalancesByHabit is set once the program's assignments have kept changing although it was working, as if it exits
	// after each batch. Its progress then counts from the end of each fault.
	RebalancesByHabit bool
	// LongestStall is the longest time from the end of a fault until work went on in every partition. It is nil if that
	// was never measured.
	LongestStall *time.Duration

	batch     int64 // a number of pending records that is known to make the program work
	members   int   // the most instances that have been members at once
	producers int   // for a program without input, the instances that are known to keep producing
}

// Calibrate observes the program before the first fault. It waits for work twice, since a program may treat its first
// record specially.
func (c *Checker) Calibrate(ctx context.Context) {
	start := c.Observe()
	for range 2 {
		w := c.newWait()
		w.isCalibration = true
		for !w.isSettled() && w.isFed() && w.now.Time-start.Time < maxCalibration && ctx.Err() == nil {
			w.poll()
		}
		c.batch = 0
		for _, p := range w.now.Partitions {
			c.batch += p.End
		}
		c.producers = w.workers(start.Time - w.start.Time)
		if !w.isSettled() || w.workers(0) == 0 {
			c.ByFetches = len(start.Partitions) > 0
			return
		}
	}
}

// isSettled reports whether the program has dealt with its input, or without input has produced, while nothing failed.
func (w *wait) isSettled() bool {
	if len(w.now.Partitions) == 0 {
		return w.workers(0) > 0
	}
	return len(w.stalledPartitions(time.Second)) == 0
}

// Await waits until the program has resumed after a fault that has just ended, and otherwise returns a *Stopped.
// If it cannot tell, unchecked says why.
func (c *Checker) Await(ctx context.Context) (unchecked string, err error) {
	w := c.newWait()
	for ; ctx.Err() == nil; w.poll() {
		stalled, absent := w.stalledPartitions(echoTime), w.absentMembers()
		silent := len(w.now.Partitions) == 0 && w.workers(inputTime) < c.producers
		resumed := len(stalled) == 0 && len(absent) == 0 && !silent
		starved := len(stalled) > 0 && len(absent) == 0 && w.mayAwaitInput(stalled)
		loops := w.crashLoops()
		switch {
		case len(loops) > 0:
			c.noteStall(w.elapsed())
			return "", &Stopped{Waited: w.elapsed(), Symptoms: loops, HasBacklog: true}
		// If the next fault came before the commit of such a record, a rewind would deliver it again and hide its loss.
		case resumed && w.hasPassedOverRecord() && w.elapsed() < c.Allowance/3:
		case resumed && w.hasPassedOverRecord():
			return "the program had passed over a record without committing it, and a later fault may have delivered it again", nil
		case resumed && w.workers(0) > 0:
			c.noteStall(w.stall)
			return "", nil
		case resumed:
			return "the program had no work", nil
		case starved && (w.elapsed() >= maxFill || w.now.InputEnded):
			return "too little input was left to tell a stop from a wait for a full batch", nil
		case starved || !w.isOverdue(): // keep waiting
		case silent:
			return w.judgeProducers()
		default:
			return w.judgeConsumers(stalled, absent)
		}
	}
	return "", ctx.Err()
}

func (c *Checker) noteStall(stall time.Duration) {
	if c.LongestStall == nil || stall > *c.LongestStall {
		c.LongestStall = &stall
	}
}

// judgeProducers decides on a program without input, which may simply have finished.
func (w *wait) judgeProducers() (unchecked string, err error) {
	var symptoms []string
	for _, i := range w.now.Instances {
		if i.WriteFailed && !w.hasWorked(i, inputTime) {
			symptoms = append(symptoms, i.Process+" is running, but has produced nothing since a Produce failed")
		}
	}
	w.noteStall(w.elapsed())
	if len(symptoms) > 0 {
		return "", &Stopped{Waited: w.elapsed(), Symptoms: symptoms}
	}
	w.producers = w.workers(inputTime)
	return fmt.Sprintf("an instance produced nothing for %v, and may have either finished or stopped", w.Allowance), nil
}

func (w *wait) judgeConsumers(stalled []int, absent []string) (unchecked string, err error) {
	symptoms := absent
	var overdue []Partition
	for _, index := range stalled {
		p := w.now.Partitions[index]
		symptoms = append(symptoms, fmt.Sprintf("%s/%d has made no progress: %s holds it; it ends at offset %d, and is committed up to %d",
			p.Topic, p.Index, w.now.Instances[p.Reader].Process, p.End, p.Committed))
		p.End = w.recent[0].Partitions[index].End // later records may be on their way
		overdue = append(overdue, p)
	}
	if len(absent) == 0 {
		lacks, err := w.LacksOutput(overdue)
		if err != nil || !lacks {
			w.ByFetches = true
			return "the pending records needed no further output", err
		}
	}
	w.noteStall(w.elapsed())
	return "", &Stopped{Waited: w.elapsed(), Symptoms: symptoms, HasBacklog: len(stalled) > 0}
}
