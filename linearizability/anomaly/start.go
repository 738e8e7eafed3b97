package anomaly

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks the log start offsets in responses against the DeleteRecords operations. In such an
// operation, From is the offset below which the client asked to delete, and Start is the log start offset in
// the response.
//
// Only deletions raise the log start offset. An acknowledged deletion must be visible to every later request.
// An unacknowledged one may be visible and then vanish again, if a replica that has not applied it becomes
// the leader. So the start offset in a response must lie between two bounds:
//
//	floor:   the highest Start of a deletion that was acknowledged before the request's call
//	ceiling: the highest From of a deletion that was called before the request's return
//
// A history that respects the floor needs no search for an order. Deletions can always be taken to happen at
// their returns and reads at their calls, which is the order that demands least of the reads.

// reportsStart reports whether an operation's response has a log start offset.
func reportsStart(o *history.Operation) bool {
	switch o.Kind {
	case history.Read, history.ListStart, history.DeleteRecords:
		return o.Outcome == history.OK && o.Start != history.NoOffset
	}
	return false
}

// deletion is the call or return of a DeleteRecords, which deletes the records below offset. After
// deletions.sort, offset and op are those of the highest deletion up to that time.
type deletion struct {
	at     history.Time
	offset history.Offset
	op     *history.Operation
}

// deletions gives the highest deleted offset as a function of time.
type deletions []deletion

// sort orders the deletions by time and replaces each offset with the running maximum.
func (s deletions) sort() {
	slices.SortStableFunc(s, func(a, b deletion) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(s); i++ {
		if s[i].offset < s[i-1].offset {
			s[i].offset, s[i].op = s[i-1].offset, s[i-1].op
		}
	}
}

// highestBefore returns the highest deletion strictly before t. If there is none, it returns the zero
// value, with offset 0 and a nil op. s must be sorted.
func (s deletions) highestBefore(t history.Time) deletion {
	if i := sort.Search(len(s), func(i int) bool { return s[i].at >= t }); i > 0 {
		return s[i-1]
	}
	return deletion{}
}

// checkStart compares the log start offsets in responses with the deletions.
func (c *logCheck) checkStart() {
	// requested gives the ceiling at each time, and acknowledged the floor.
	var requested, acknowledged deletions
	for _, o := range c.ops {
		if o.Kind != history.DeleteRecords || o.Outcome == history.Failed {
			continue
		}
		below := o.From
		// A deletion up to the high watermark names no offset, so it lifts the ceiling entirely. checkOrder
		// still checks that the deleted records had been appended.
		if below == history.NoOffset {
			below = math.MaxInt64
		}
		requested = append(requested, deletion{o.Call, below, o})
		if o.Outcome == history.OK {
			acknowledged = append(acknowledged, deletion{o.Return, o.Start, o})
		}
	}
	requested.sort()
	acknowledged.sort()
	for _, o := range c.ops {
		if o.Outcome != history.OK {
			continue
		}
		floor := acknowledged.highestBefore(o.Call)
		// The ceiling uses o.Return+1, so that a deletion called at the instant of the return
		// counts.
		ceiling := requested.highestBefore(o.Return + 1)
		if reportsStart(o) {
			c.checkStartBounds(o, o.Start, floor, ceiling)
		}
		if o.Kind == history.Read {
			c.checkReadStart(o, floor, ceiling)
		}
		// A successful deletion must report a start offset at least as high as it requested.
		if o.Kind == history.DeleteRecords && o.Start < o.From {
			c.add(Finding{Kind: DeletedRead, Operations: []int{o.ID}, Offsets: []history.Offset{o.Start, o.From},
				Text: fmt.Sprintf("records below %d were deleted, but the log start offset is %d", o.From, o.Start)})
		}
	}
	if c.final != nil {
		c.checkStartBounds(nil, c.final.Start, acknowledged.highestBefore(history.Never), requested.highestBefore(history.Never))
	}
}

// checkStartBounds checks that a start offset is between floor and ceiling, and not beyond the end
// of the final log. o is the operation that reported it, or nil if it is that of the final log.
func (c *logCheck) checkStartBounds(o *history.Operation, start history.Offset, floor, ceiling deletion) {
	f := Finding{Offsets: []history.Offset{start}}
	if o != nil {
		f.Operations = []int{o.ID}
	}
	switch {
	case floor.op != nil && start < floor.offset:
		f.Kind, f.Operations, f.Offsets = DeletedRead, append(f.Operations, floor.op.ID), append(f.Offsets, floor.offset)
		f.Text = fmt.Sprintf("log start offset is %d, but at time %d it was %d", start, floor.op.Return, floor.offset)
	case start > ceiling.offset:
		f.Kind, f.Text = StartAhead, fmt.Sprintf("log start offset is %d, but only records below %d were deleted", start, ceiling.offset)
	case c.final != nil && start > c.final.End:
		f.Kind, f.Text = EndWentBack, fmt.Sprintf("log start offset was %d, but the final log ends at %d", start, c.final.End)
	default:
		return
	}
	c.add(f)
}

// checkReadStart checks that a read is out of range if its offset was certainly deleted,
// and only if it may have been.
func (c *logCheck) checkReadStart(o *history.Operation, floor, ceiling deletion) {
	// In a read, From is the fetch offset.
	f := Finding{Operations: []int{o.ID}, Offsets: []history.Offset{o.From}}
	switch {
	case o.OutOfRange && o.From >= ceiling.offset:
		f.Kind, f.Text = StartAhead, fmt.Sprintf("offset %d is out of range, but only records below %d were deleted", o.From, ceiling.offset)
	case o.OutOfRange:
		return
	case floor.op != nil && o.From < floor.offset:
		f.Kind, f.Operations, f.Offsets = DeletedRead, append(f.Operations, floor.op.ID), append(f.Offsets, floor.offset)
		f.Text = fmt.Sprintf("a read from %d succeeded, but at time %d the log start offset was %d", o.From, floor.op.Return, floor.offset)
	case o.Start > o.From:
		f.Kind, f.Text = DeletedRead, fmt.Sprintf("a read from %d succeeded below the log start offset %d", o.From, o.Start)
	default:
		return
	}
	c.add(f)
}
