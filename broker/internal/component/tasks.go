package component

import "github.com/pawlbroker/pawl/broker/clock"

// Tasks holds the continuations of long tasks, which take turns. O is the output of their owner.
type Tasks[O any] struct {
	queue  []func(EventTime, *O)
	wakeAt clock.Instant
}

// Continue runs a task's next slice in a later step. The slice calls Continue again if work remains.
func (t *Tasks[O]) Continue(at EventTime, slice func(EventTime, *O)) {
	if len(t.queue) == 0 {
		t.wakeAt = at.NextSlice()
	}
	t.queue = append(t.queue, slice)
}

// NextWake returns when Wake is due, or clock.Never.
func (t *Tasks[O]) NextWake() clock.Instant {
	if len(t.queue) == 0 {
		return clock.Never
	}
	return t.wakeAt
}

// Wake runs the slice that has waited longest, if it is due.
func (t *Tasks[O]) Wake(at EventTime, out *O) {
	if at.Now < t.NextWake() {
		return
	}
	slice := t.queue[0]
	t.queue[0] = nil
	t.queue, t.wakeAt = t.queue[1:], at.NextSlice()
	slice(at, out)
}
