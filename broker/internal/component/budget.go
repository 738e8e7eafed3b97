package component

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// DefaultSliceItems is the size of a slice in production. An item is up to about two microseconds of work, such as a
// visit to a group, an offset or a partition. Costlier work counts as several items.
const DefaultSliceItems = 2000

// slicePause separates two slices of a task, so that other events come between them.
const slicePause = 200 * time.Microsecond

// Budget counts the items that long tasks may still visit in the current step of a node. All its tasks share one.
// A nil Budget is unlimited.
type Budget struct{ left int }

// Reset begins a step.
func (b *Budget) Reset(items int) { b.left = items }

// Spend counts items that a task has visited, and reports whether it may go on in this step. A task calls it after its
// work on an item, and so advances in each of its slices even if other tasks have used up the budget.
func (b *Budget) Spend(items int) (more bool) {
	if b == nil {
		return true
	}
	b.left -= items
	return b.left > 0
}

// Spent reports whether the step has used up its budget.
func (b *Budget) Spent() bool { return !b.Spend(0) }

// NextSlice returns when a task that has used up the budget continues.
func (m EventTime) NextSlice() clock.Instant { return m.Now.Add(slicePause) }
