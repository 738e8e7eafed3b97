package recovery

import (
	"slices"
	"time"
)

// wait is the observation of a program since the end of one fault.
type wait struct {
	*Checker
	start, now Snapshot
	recent     []Snapshot            // those of the last echoTime and one more, oldest first
	advanced   map[int]time.Duration // by partition, when its committed offset last grew
	stall      time.Duration         // until there was some work for every partition
	stallEnded bool
}

func (c *Checker) newWait() *wait {
	start := c.Observe()
	return &wait{Checker: c, start: start, now: start, recent: []Snapshot{start}, advanced: map[int]time.Duration{}}
}

func (w *wait) elapsed() time.Duration { return w.now.Time - w.start.Time }

func (w *wait) poll() {
	time.Sleep(pollInterval)
	previous := w.now
	w.now = w.Observe()
	for index, p := range w.now.Partitions {
		if p.Committed > previous.Partitions[index].Committed {
			w.advanced[index] = w.now.Time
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
	// A slow reader may work on one partition for long. One that keeps up with a partition has time for its others.
	keepsUp := map[int]bool{}
	for index, p := range w.now.Partitions {
		if p.Committed > w.recent[0].Partitions[index].End && !w.ByFetches {
			keepsUp[p.Reader] = true
		}
	}
	for index, p := range w.now.Partitions {
		isFresh := p.Committed > w.start.Partitions[index].End
		isIdle := w.pending([]int{index}) == 0 && (w.now.InputEnded || w.elapsed() >= inputTime)
		advances := w.advanced[index] > w.start.Time+echo
		readerIsBusy := w.hasWorked(w.now.Instances[p.Reader], echo) && !keepsUp[p.Reader]
		if !isFresh && !isIdle && !advances && !readerIsBusy {
			stalled = append(stalled, index)
		}
	}
	return stalled
}

// pending counts the records of some partitions that the program may have yet to process.
func (w *wait) pending(partitions []int) (records int64) {
	for _, index := range partitions {
		p := w.now.Partitions[index]
		done := p.Committed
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
