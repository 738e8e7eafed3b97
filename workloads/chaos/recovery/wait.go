package recovery

import (
	"fmt"
	"slices"
	"time"
)

// wait is the observation of a program since the end of one fault.
type wait struct {
	*Checker
	start, now Snapshot
	// base is the snapshot from which progress counts: start, or the first one after the last assignment.
	base          Snapshot
	isCalibration bool                  // no fault has come yet
	assignments   int                   // earlier values of base under which the program worked
	firstOutput   map[int]int64         // by partition, its end when the output first passed a record that arrived after base
	recent        []Snapshot            // those of the last echoTime and one more, oldest first
	advanced      map[int]time.Duration // by partition, when Missing last grew
	stall         time.Duration         // until there was some work for every partition
	stallEnded    bool
}

func (c *Checker) newWait() *wait {
	start := c.Observe()
	return &wait{Checker: c, start: start, now: start, base: start, recent: []Snapshot{start},
		firstOutput: map[int]int64{}, advanced: map[int]time.Duration{}}
}

func (w *wait) elapsed() time.Duration { return w.now.Time - w.start.Time }

func (w *wait) poll() {
	time.Sleep(pollInterval)
	previous := w.now
	w.now = w.Observe()
	if w.now.lastAssignment() > previous.lastAssignment() && w.followsAssignments() {
		w.rebase()
	}
	for index, p := range w.now.Partitions {
		if p.Missing > previous.Partitions[index].Missing {
			w.advanced[index] = w.now.Time
		}
		if w.firstOutput[index] == 0 && max(p.Missing, p.Sent) > w.base.Partitions[index].End {
			w.firstOutput[index] = p.End
		}
	}
	w.recent = append(w.recent, w.now)
	for w.now.Time-w.recent[1].Time > echoTime {
		w.recent = w.recent[1:]
	}
	if !w.stallEnded {
		w.stall, w.stallEnded = w.elapsed(), len(w.stalledPartitions(0)) == 0 && w.workers(0) > 0
	}
	for _, i := range w.now.Instances {
		w.members = max(w.members, w.membersAt(i.Joined))
	}
}

// lastAssignment returns when a process last got an assignment. One without a group takes its partitions as it starts.
func (s Snapshot) lastAssignment() (last time.Duration) {
	for _, i := range s.Instances {
		last = max(last, i.Assigned, i.Started)
	}
	return last
}

func (w *wait) followsAssignments() bool { return !w.isCalibration && !w.RebalancesByHabit }

// rebase discards the evidence so far, since a partition may have gone to a consumer that is dead.
func (w *wait) rebase() {
	if w.workers(w.base.Time-w.start.Time) > 0 {
		w.assignments++
	}
	w.RebalancesByHabit = w.assignments >= maxAssignments
	w.base = w.now
	clear(w.firstOutput)
}

// isOverdue reports whether the allowance is used up. An assignment during it renews it.
func (w *wait) isOverdue() bool {
	return w.now.Time >= min(w.base.Time, w.start.Time+w.Allowance)+w.Allowance
}

// crashLoops describes the partitions in which restarts have not come past one record.
func (w *wait) crashLoops() (loops []string) {
	for index, p := range w.now.Partitions {
		since := max(w.start.Time, w.advanced[index])
		if w.now.Time-since >= w.Allowance/4 && w.ExitsAt(p, since) >= minRepeatedExits && w.ExitsAt(p, 0) >= MinLoopExits {
			loops = append(loops, fmt.Sprintf("each restart fetches %s/%d@%d again, and exits", p.Topic, p.Index, p.Missing))
		}
	}
	return loops
}

// mayExitAgain reports whether processes have exited at the first missing record of a partition, and the current one
// is too young to show that it will not. Its work on other records then proves nothing.
func (w *wait) mayExitAgain(index int) bool {
	p := w.now.Partitions[index]
	since := w.advanced[index]
	if p.Missing == 0 { // the program may never commit, so that all its exits seem to be at that record
		since = w.start.Time
	}
	isYoung := w.now.Time-w.now.Instances[p.Reader].Started < w.Allowance/4
	return isYoung && w.ExitsAt(p, since) >= minRepeatedExits
}

// hasPassedOverRecord reports whether a record from before the wait has stayed without output or commit, although later
// ones have output.
func (w *wait) hasPassedOverRecord() bool {
	for index, p := range w.now.Partitions {
		isMoving := w.now.Time-w.advanced[index] < settleTime
		if p.Missing < min(p.Done, w.start.Partitions[index].End) && !isMoving {
			return true
		}
	}
	return false
}

// membersAt counts the current processes that were in their groups at a time. Standbys that take turns count once,
// even if they leave without a request, as static members do.
func (w *wait) membersAt(t time.Duration) (count int) {
	for _, i := range w.now.Instances {
		if i.HasJoined && i.Joined <= t && t <= i.Confirmed {
			count++
		}
	}
	return count
}

// isFed is false once the input has ended, or has not changed for echoTime, as with a small file.
func (w *wait) isFed() bool {
	isQuiet := len(w.now.Partitions) > 0 && w.elapsed() > echoTime && slices.Equal(w.recent[0].Partitions, w.now.Partitions)
	return !w.now.InputEnded && !isQuiet
}

// hasWorked reports whether an instance has worked later than some time after the start.
func (w *wait) hasWorked(i Instance, after time.Duration) bool {
	return i.Wrote > w.start.Time+after || w.ByFetches && i.Fetched > w.start.Time+after
}

// workers counts the instances for which hasWorked is true.
func (w *wait) workers(after time.Duration) (count int) {
	for _, i := range w.now.Instances {
		if w.hasWorked(i, after) {
			count++
		}
	}
	return count
}

// stalledPartitions returns the indexes of the partitions without evidence of progress. Work counts from echo on.
func (w *wait) stalledPartitions(echo time.Duration) (stalled []int) {
	// A slow reader may work on one partition for long. One that keeps up with a partition has time for its others,
	// unless its processes are short-lived: each may begin with the same partitions, and exit before it reaches the rest.
	keepsUp, advanced := map[int]bool{}, map[int]time.Duration{}
	for index, p := range w.now.Partitions {
		hasLasted := w.now.Time-w.now.Instances[p.Reader].Started >= echoTime
		if p.Committed > w.recent[0].Partitions[index].End && hasLasted && !w.ByFetches {
			keepsUp[p.Reader] = true
		}
		advanced[p.Reader] = max(advanced[p.Reader], w.advanced[index])
	}
	isSettled := w.now.Time-w.now.lastAssignment() >= min(echo, settleTime) || !w.followsAssignments()
	for index, p := range w.now.Partitions {
		isCommitted := p.Committed > w.base.Partitions[index].End
		isOutput := w.firstOutput[index] > 0 && max(p.Missing, p.Sent) > w.firstOutput[index]
		isIdle := w.pending([]int{index}) == 0 && (w.now.InputEnded || w.now.Time-w.base.Time >= inputTime)
		advances := w.advanced[index] > w.base.Time+echo

		reader := w.now.Instances[p.Reader]
		worked := max(reader.Produced, advanced[p.Reader])
		if w.ByFetches {
			worked = max(worked, reader.Fetched)
		}
		readerIsBusy := worked > w.base.Time+echo && !keepsUp[p.Reader]

		hasProgress := isCommitted || isOutput || isIdle || advances || readerIsBusy
		if !hasProgress || !isSettled || w.mayExitAgain(index) {
			stalled = append(stalled, index)
		}
	}
	return stalled
}

// pending counts the records of some partitions that the program may have yet to process.
func (w *wait) pending(partitions []int) (records int64) {
	for _, index := range partitions {
		p := w.now.Partitions[index]
		done := p.Missing
		switch {
		case w.ByFetches:
			done = p.Fetched
		case done == 0: // the program may never commit
			done = w.start.Partitions[index].End
		}
		records += max(p.End-done, 0)
	}
	return records
}

// mayAwaitInput reports whether a correct program could leave the records of some partitions until more arrive.
func (w *wait) mayAwaitInput(partitions []int) bool {
	hasUnfetched := slices.ContainsFunc(partitions, func(i int) bool { return w.now.Partitions[i].Fetched < w.now.Partitions[i].End })
	return w.pending(partitions) <= w.batch || w.now.InputEnded && !hasUnfetched
}

// absentMembers describes the instances that are out of their groups, whose work the others may have taken over. It
// compares only their number, so that a standby may replace an instance.
func (w *wait) absentMembers() (absent []string) {
	for _, i := range w.now.Instances {
		isMember := i.IsMember && i.Confirmed > w.start.Time
		isAlive := i.Confirmed > w.start.Time+echoTime || w.hasWorked(i, echoTime)
		if !isMember && !isAlive {
			absent = append(absent, i.Process+" has not returned to its group")
		}
	}
	if len(w.now.Instances)-len(absent) >= w.members {
		return nil
	}
	return absent
}
