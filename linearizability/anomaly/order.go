package anomaly

import (
	"fmt"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks that the times of the operations fit the order of the records. It uses the reference log,
// logCheck.slots, which is the partition's content according to the final log and the responses. A slot is
// one of its records, and slots are numbered from 0 in offset order.
//
// Once the content is known, the only state of the log is its length, which only grows. Let t(k) be the
// instant at which slot k was appended. The history is linearizable if and only if there are times t(0) <=
// t(1) <= ... such that what each operation saw was true at some instant between its call and its return.
// Each operation bounds these times:
//
//	t(k) <= return of every operation that saw slot k, or appended it and was acknowledged
//	t(k) >= call of every operation that saw slot k missing, or appended it
//
// Since t ascends, a lower bound of one slot also applies to all later slots. So the times exist if and only
// if, for each k, no lower bound of the slots up to k exceeds the upper bound of k. checkOrder collects the
// bounds, and compareBounds makes this test.
//
// An operation that reports an exact length saw one slot present and the next one missing. Treating these as
// two separate bounds loses nothing: if each was true at some instant of the operation, both were true at
// once. An append of unknown outcome gives only a lower bound if its records are in the log, and is taken not
// to have happened if they are not.

// bound is a limit on a slot's append time, with the operation that implies it.
type bound struct {
	at history.Time
	op *history.Operation
}

// bounds holds the tightest bounds on the append time of each slot.
type bounds struct {
	lower, upper []bound // by slot; op is nil where there is none
}

// raiseLower records that a slot was appended no earlier than o's call. A slot beyond the last one
// is ignored.
func (b *bounds) raiseLower(slot int, o *history.Operation) {
	if slot < len(b.lower) && (b.lower[slot].op == nil || o.Call > b.lower[slot].at) {
		b.lower[slot] = bound{o.Call, o}
	}
}

// reduceUpper records that a slot was appended no later than o's return. Slot -1 is ignored.
func (b *bounds) reduceUpper(slot int, o *history.Operation) {
	if slot >= 0 && (b.upper[slot].op == nil || o.Return < b.upper[slot].at) {
		b.upper[slot] = bound{o.Return, o}
	}
}

// checkOrder checks that the history is linearizable, assuming that its records agree with the reference
// log, c.slots. Other checks report those that do not.
func (c *logCheck) checkOrder() {
	b := bounds{lower: make([]bound, len(c.slots)), upper: make([]bound, len(c.slots))}
	for _, o := range c.ops {
		switch {
		case o.Kind == history.Append:
			c.boundAppend(&b, o)
		case o.Outcome != history.OK: // observed nothing
		default:
			// The slot before the log start offset in a response was deleted, so it had been appended.
			if reportsStart(o) {
				b.reduceUpper(c.slotAtOrAfter(o.Start)-1, o)
			}
			if o.Kind == history.Read && !o.OutOfRange || o.Kind == history.ListEnd {
				present, absent := c.observedSlots(o)
				b.raiseLower(absent, o)
				b.reduceUpper(present, o)
			}
		}
	}
	if c.opt.Atomic { // the records of one append become visible together
		b.extendToBatches(c.batchStarts())
	}
	c.compareBounds(&b)
}

// boundAppend bounds the slots that the append o wrote. Its call is always a lower bound. Its
// return is an upper bound only if it was acknowledged with acks=all, at the offset where the
// record is.
func (c *logCheck) boundAppend(b *bounds, o *history.Operation) {
	for i, v := range o.Values {
		slot, ok := c.slotOf[v]
		if !ok || o.Outcome == history.Failed {
			continue
		}
		b.raiseLower(slot, o)
		if acked(o) && c.slots[slot].Offset == o.Base+history.Offset(i) {
			b.reduceUpper(slot, o)
		}
	}
}

// observedSlots returns the highest slot that a Read or ListEnd shows to exist, or -1, and
// the lowest that it shows not to exist, or the number of slots.
func (c *logCheck) observedSlots(o *history.Operation) (present, absent int) {
	present, absent = -1, len(c.slots)
	// A high watermark gives the exact length of the log.
	if o.End != history.NoOffset {
		absent = c.slotAtOrAfter(o.End)
		present = absent - 1
	}
	if o.Kind == history.ListEnd {
		return present, absent
	}
	// A read also shows that its last record exists, if the reference log has that offset. An empty
	// read without a high watermark shows that nothing exists from its fetch offset on.
	if n := len(o.Records); n > 0 {
		seen := c.slotAtOrAfter(o.Records[n-1].Offset)
		if seen < len(c.slots) && c.slots[seen].Offset == o.Records[n-1].Offset {
			present = max(present, seen)
		}
	} else if o.End == history.NoOffset {
		absent = c.slotAtOrAfter(o.From)
	}
	return present, absent
}

// compareBounds reports each slot whose upper bound is earlier than a lower bound of it or of an earlier
// slot. An operation is reported at most once.
func (c *logCheck) compareBounds(b *bounds) {
	var lower bound // the greatest lower bound of the slots so far, which belongs to lowerSlot
	lowerSlot := 0
	reported := make(map[*history.Operation]bool)
	for slot := range c.slots {
		if candidate := b.lower[slot]; candidate.op != nil && (lower.op == nil || candidate.at > lower.at) {
			lower, lowerSlot = candidate, slot
		}
		upper := b.upper[slot]
		if lower.op == nil || upper.op == nil || lower.at <= upper.at {
			continue
		}
		if !reported[lower.op] && !reported[upper.op] {
			reported[lower.op], reported[upper.op] = true, true
			c.reportOrder(lower, upper, lowerSlot, slot)
		}
	}
}

// reportOrder reports two bounds that conflict: upperSlot existed by upper.at, but lowerSlot, which is the
// same or an earlier slot, did not exist before the later time lower.at. The kind of finding depends on the
// operations behind the bounds:
//
//   - lower.op is a read: it missed a record that existed (StaleRead).
//   - lower.op is an append and upper.op a read: the read saw a record too early (FutureRead).
//   - Both are appends: the earlier one got the higher offset (RealtimeOrder).
func (c *logCheck) reportOrder(lower, upper bound, lowerSlot, upperSlot int) {
	f := Finding{
		Operations: []int{lower.op.ID, upper.op.ID},
		Offsets:    []history.Offset{c.slots[lowerSlot].Offset, c.slots[upperSlot].Offset},
	}
	proof := fmt.Sprintf("operation #%d had shown by time %d that offset %d exists", upper.op.ID, upper.at, c.slots[upperSlot].Offset)
	switch {
	case lower.op.Kind != history.Append:
		f.Kind = StaleRead
		f.Text = fmt.Sprintf("an operation called at time %d did not see offset %d, but %s", lower.at, c.slots[lowerSlot].Offset, proof)
	case upper.op.Kind != history.Append:
		f.Kind, f.Operations = FutureRead, []int{upper.op.ID, lower.op.ID}
		f.Text = fmt.Sprintf("the append of offset %d was called only at %d, but %s", c.slots[lowerSlot].Offset, lower.at, proof)
	default:
		f.Kind = RealtimeOrder
		f.Text = fmt.Sprintf("the append of offset %d was called only at %d, but %s", c.slots[lowerSlot].Offset, lower.at, proof)
	}
	c.add(f)
}

// batchStarts returns, for each slot, the first slot of its append.
func (c *logCheck) batchStarts() []int {
	first := make([]int, len(c.slots))
	for i := range first {
		first[i] = i
		if i == 0 {
			continue
		}
		previous, previousKnown := c.writers[c.slots[i-1].Value]
		current, currentKnown := c.writers[c.slots[i].Value]
		if previousKnown && currentKnown && previous.op == current.op {
			first[i] = first[i-1]
		}
	}
	return first
}

// extendToBatches tightens the bounds for atomic appends. A batch appears at one instant, so a lower bound of
// any of its slots is also one of its first slot. first is the result of batchStarts. The upper bounds need
// no change, because compareBounds applies the first slot's lower bound to the rest of the batch.
func (b *bounds) extendToBatches(first []int) {
	for i := range first {
		if l := b.lower[i]; l.op != nil {
			b.raiseLower(first[i], l.op)
		}
	}
}

// checkTorn looks for batches that are incomplete in the final log, and for reported end
// offsets inside a batch.
func (c *logCheck) checkTorn() {
	// An acknowledged append needs no check here: checkAppends requires each of its records.
	for _, o := range c.ops {
		if o.Kind == history.Append && o.Outcome != history.Failed && !acked(o) {
			c.checkContiguous(o)
		}
	}
	first := c.batchStarts()
	for _, o := range c.ops {
		isQuery := o.Kind == history.Read || o.Kind == history.ListEnd
		if o.Outcome != history.OK || !isQuery || o.End == history.NoOffset {
			continue
		}
		// The first slot at or after a high watermark must begin a batch.
		if i := c.slotAtOrAfter(o.End); i < len(c.slots) && first[i] != i {
			c.add(Finding{Kind: TornAppend, Operations: append([]int{o.ID}, c.writerOf(c.slots[i].Value)...), Offsets: []history.Offset{o.End},
				Text: fmt.Sprintf("end offset %d is inside the batch at %d", o.End, c.slots[first[i]].Offset)})
		}
	}
}

// checkContiguous checks that the final log has either all records of an append,
// contiguously, or none.
func (c *logCheck) checkContiguous(o *history.Operation) {
	if c.final == nil {
		return
	}
	// lowest is the append's first slot, and contiguous counts its records that are in consecutive
	// slots from there.
	lowest := len(c.slots)
	contiguous := 0
	for _, v := range o.Values {
		slot, ok := c.slotOf[v]
		if !ok {
			continue
		}
		if contiguous == 0 || slot == lowest+contiguous {
			contiguous++
		}
		lowest = min(lowest, slot)
	}
	if contiguous == 0 || contiguous == len(o.Values) {
		return
	}
	if c.slots[lowest].Offset <= c.final.Start && c.final.Start > 0 {
		return // a deletion may have moved the log start into the batch
	}
	c.add(Finding{Kind: TornAppend, Operations: []int{o.ID}, Offsets: []history.Offset{c.slots[lowest].Offset}, Values: o.Values,
		Text: fmt.Sprintf("only %d of the batch's %d records are contiguous in the log", contiguous, len(o.Values))})
}
