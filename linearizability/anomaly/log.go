package anomaly

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks the history of one partition. Every appended record has a unique value, so a value
// identifies both the record and the append that wrote it.
//
// The check first builds the reference log, which is the best available knowledge of the partition's content.
// Its main source is the final log, which was read after the run. A slot is one record of the reference log,
// and slots are numbered from 0 in offset order.
//
// The functions in this file then compare the records in each acknowledgement and each read with the
// reference log. order.go checks the times of the operations, and start.go the log start offsets.

// Options selects the guarantees to check in addition to linearizability.
type Options struct {
	// Atomic means that an append's values become visible together, like one record batch.
	Atomic bool
	// Dense means that every offset has a record: there is no compaction and there are no
	// transaction markers.
	Dense bool
}

// Log checks one partition's Append, Read, DeleteRecords, ListEnd and ListStart operations,
// and ignores other kinds. final is nil if the final log was not read. An append that no
// read returned is then not reported as lost.
//
// Each value must be appended by only one operation.
func Log(p history.Partition, ops []*history.Operation, final *history.Log, opt Options) []Finding {
	c := &logCheck{ops: ops, final: final, opt: opt, report: report{partition: p}}
	c.findWriters()
	c.buildSlots()
	c.checkFinal()
	c.checkAppends()
	c.checkReads()
	c.checkSends()
	if opt.Atomic {
		c.checkTorn() // no batch is partly visible
	}
	c.checkOrder() // the order of the log agrees with the call and return times
	c.checkStart() // log start offsets agree with the deletions
	return c.report.sorted()
}

// logCheck is the state of the check of one partition.
type logCheck struct {
	report
	ops   []*history.Operation
	final *history.Log
	opt   Options

	writers map[history.Value]writer
	// slots is the reference log. If there is a final log, slots holds its records, preceded by the read or
	// acknowledged records below its start offset. Otherwise slots holds all records that were read or
	// acknowledged.
	slots  []history.Record
	slotOf map[history.Value]int // index in slots; the first one for a duplicate
}

// writer is the append that wrote a value.
type writer struct {
	op    *history.Operation
	index int // in op.Values
}

// acked reports whether an append was acknowledged with acks=all, and so must not be lost.
func acked(o *history.Operation) bool { return o.Outcome == history.OK && !o.Weak }

// findWriters fills c.writers, which maps each value to its append.
func (c *logCheck) findWriters() {
	n := 0
	for _, o := range c.ops {
		n += len(o.Values)
	}
	c.writers = make(map[history.Value]writer, n)
	for _, o := range c.ops {
		if o.Kind != history.Append {
			continue
		}
		for i, v := range o.Values {
			c.writers[v] = writer{o, i}
		}
	}
}

// buildSlots fills slots and slotOf, and reports conflicting and duplicate records.
func (c *logCheck) buildSlots() {
	// If two different records were seen at one offset, keep the first and report the conflict.
	for _, r := range c.observedRecords() {
		if n := len(c.slots); n > 0 && c.slots[n-1].Offset == r.Offset {
			c.add(Finding{Kind: InconsistentOffsets, Offsets: []history.Offset{r.Offset},
				Values:     []history.Value{c.slots[n-1].Value, r.Value},
				Operations: append(c.firstOpShowing(r.Offset, c.slots[n-1].Value), c.firstOpShowing(r.Offset, r.Value)...),
				Text:       fmt.Sprintf("offset %d is both %#x and %#x", r.Offset, uint64(c.slots[n-1].Value), uint64(r.Value))})
			continue
		}
		c.slots = append(c.slots, r)
	}
	if c.final != nil {
		c.slots = append(c.slots, c.final.Records...)
	}

	c.slotOf = make(map[history.Value]int, len(c.slots))
	for i, r := range c.slots {
		first, duplicate := c.slotOf[r.Value]
		if !duplicate {
			c.slotOf[r.Value] = i
			continue
		}
		c.add(Finding{Kind: Duplicate, Values: []history.Value{r.Value}, Operations: c.writerOf(r.Value),
			Offsets: []history.Offset{c.slots[first].Offset, r.Offset},
			Text:    fmt.Sprintf("%#x is at %d and at %d", uint64(r.Value), c.slots[first].Offset, r.Offset)})
	}
}

// observedRecords returns the distinct records that were read or acknowledged, sorted by offset and value. If there
// is a final log, it returns only those below its start.
func (c *logCheck) observedRecords() []history.Record {
	var seen []history.Record
	limit := history.Offset(math.MaxInt64) // records below it come from reads and acknowledgements
	if c.final != nil {
		limit = c.final.Start
	}
	for _, o := range c.ops {
		switch {
		case o.Kind == history.Read && o.Outcome == history.OK:
			for _, r := range o.Records {
				if r.Offset < limit {
					seen = append(seen, r)
				}
			}
		case o.Kind == history.Append && acked(o):
			for i, v := range o.Values {
				if at := o.Base + history.Offset(i); at < limit {
					seen = append(seen, history.Record{Offset: at, Value: v})
				}
			}
		}
	}

	sort.Slice(seen, func(i, j int) bool {
		if seen[i].Offset != seen[j].Offset {
			return seen[i].Offset < seen[j].Offset
		}
		return seen[i].Value < seen[j].Value
	})
	return slices.Compact(seen)
}

// firstOpShowing returns the ID of the first operation that shows v at an offset. It scans
// the whole history, so call it only to report a finding.
func (c *logCheck) firstOpShowing(at history.Offset, v history.Value) []int {
	for _, o := range c.ops {
		if o.Outcome != history.OK {
			continue
		}
		read := o.Kind == history.Read && slices.Contains(o.Records, history.Record{Offset: at, Value: v})
		appended := o.Kind == history.Append && at >= o.Base && at < o.Base+history.Offset(len(o.Values)) && o.Values[at-o.Base] == v
		if read || appended {
			return []int{o.ID}
		}
	}
	return nil
}

// writerOf returns the ID of the append of v as a list for Finding.Operations, or nil if there is
// none.
func (c *logCheck) writerOf(v history.Value) []int {
	if w, ok := c.writers[v]; ok {
		return []int{w.op.ID}
	}
	return nil
}

// slotAtOrAfter returns the index of the first slot at or after an offset, or len(c.slots) if there is none.
func (c *logCheck) slotAtOrAfter(at history.Offset) int {
	n := len(c.slots)
	if n == 0 || at <= c.slots[0].Offset {
		return 0
	}
	// In a dense log the index can be computed.
	if i := int64(at - c.slots[0].Offset); i < int64(n) && c.slots[i].Offset == at {
		return int(i)
	}
	return sort.Search(n, func(i int) bool { return c.slots[i].Offset >= at })
}

func (c *logCheck) valueAt(offset history.Offset) (history.Value, bool) {
	if i := c.slotAtOrAfter(offset); i < len(c.slots) && c.slots[i].Offset == offset {
		return c.slots[i].Value, true
	}
	return 0, false
}

// checkFinal checks the offsets of the reference log, and that a client wrote each of its
// records.
func (c *logCheck) checkFinal() {
	for i, r := range c.slots {
		if i > 0 && r.Offset <= c.slots[i-1].Offset {
			c.add(Finding{Kind: IntNonmonotonicPoll, Offsets: []history.Offset{c.slots[i-1].Offset, r.Offset},
				Text: fmt.Sprintf("in the final log offset %d follows %d", r.Offset, c.slots[i-1].Offset)})
		}
		c.checkWriter(r, nil)
	}
	if c.final == nil {
		return
	}
	if n := len(c.final.Records); n > 0 {
		first, last := c.final.Records[0].Offset, c.final.Records[n-1].Offset
		if first < c.final.Start || last >= c.final.End {
			c.add(Finding{Kind: ReadPastEnd, Offsets: []history.Offset{first, last},
				Text: fmt.Sprintf("the final log holds %d to %d, but reports the range [%d, %d)", first, last, c.final.Start, c.final.End)})
		}
	}
	if c.opt.Dense {
		next := c.final.Start
		for _, r := range c.final.Records {
			c.checkDense(next, r.Offset)
			next = r.Offset + 1
		}
		c.checkDense(next, c.final.End)
	}
}

// checkDense reports a gap if the final log continues at offset found rather than at next.
func (c *logCheck) checkDense(next, found history.Offset) {
	if found > next {
		c.add(Finding{Kind: Gap, Offsets: []history.Offset{next, found},
			Text: fmt.Sprintf("gap at [%d, %d) in the final log", next, found)})
	}
}

// checkWriter checks that a record comes from an append that did not fail. reader is the
// read that returned it, or nil for the reference log.
func (c *logCheck) checkWriter(r history.Record, reader *history.Operation) {
	f := Finding{Offsets: []history.Offset{r.Offset}, Values: []history.Value{r.Value}}
	if reader != nil {
		f.Operations = []int{reader.ID}
	}
	w, ok := c.writers[r.Value]
	switch {
	case !ok:
		f.Kind, f.Text = Unwritten, fmt.Sprintf("%#x at %d was never appended", uint64(r.Value), r.Offset)
	case w.op.Outcome == history.Failed:
		f.Kind, f.Operations = AbortedRead, append(f.Operations, w.op.ID)
		f.Text = fmt.Sprintf("%#x at %d is visible, but its append failed", uint64(r.Value), r.Offset)
		if w.op.Txn != 0 {
			f.Text = fmt.Sprintf("%#x at %d is visible, but its transaction did not commit", uint64(r.Value), r.Offset)
		}
	default:
		return
	}
	c.add(f)
}

// checkAppends checks that each acknowledged record is at its acknowledged offset.
func (c *logCheck) checkAppends() {
	if c.final == nil {
		return
	}
	for _, o := range c.ops {
		if o.Kind != history.Append || !acked(o) {
			continue
		}
		for i, v := range o.Values {
			c.checkAckedRecord(o, history.Record{Offset: o.Base + history.Offset(i), Value: v})
		}
	}
}

// checkAckedRecord checks that the reference log has want, a record that the append o was acknowledged for.
// It reports:
//
//   - InconsistentOffsets if the value is at another offset, or another value is at its offset.
//   - LostWrite if the value is missing, and the final log extends beyond its offset.
//   - Unseen if the value is missing, and the final log ends at or before its offset.
func (c *logCheck) checkAckedRecord(o *history.Operation, want history.Record) {
	actual, occupied := c.valueAt(want.Offset)
	if occupied && actual == want.Value {
		return
	}
	f := Finding{Operations: []int{o.ID}, Offsets: []history.Offset{want.Offset}, Values: []history.Value{want.Value}}
	i, elsewhere := c.slotOf[want.Value]
	if elsewhere {
		f.Kind, f.Offsets = InconsistentOffsets, append(f.Offsets, c.slots[i].Offset)
		f.Text = fmt.Sprintf("%#x was acknowledged at %d but is at %d", uint64(want.Value), want.Offset, c.slots[i].Offset)
		c.add(f)
		return
	}
	if occupied {
		conflict := f
		conflict.Kind, conflict.Values = InconsistentOffsets, []history.Value{want.Value, actual}
		conflict.Operations = append([]int{o.ID}, c.writerOf(actual)...)
		conflict.Text = fmt.Sprintf("%#x was acknowledged at %d, which holds %#x", uint64(want.Value), want.Offset, uint64(actual))
		c.add(conflict)
	}
	f.Kind = Unseen
	if want.Offset < c.final.End {
		f.Kind = LostWrite
	}
	f.Text = fmt.Sprintf("%#x was acknowledged at %d but is missing from the final log [%d, %d)",
		uint64(want.Value), want.Offset, c.final.Start, c.final.End)
	c.add(f)
}

// checkReads compares each response with the reference log and with its request.
func (c *logCheck) checkReads() {
	for _, o := range c.ops {
		if o.Outcome != history.OK || o.Kind != history.Read && o.Kind != history.ListEnd {
			continue
		}
		if c.final != nil && o.End > c.final.End {
			c.add(Finding{Kind: EndWentBack, Operations: []int{o.ID}, Offsets: []history.Offset{o.End, c.final.End},
				Text: fmt.Sprintf("end offset was %d, but the final log ends at %d", o.End, c.final.End)})
		}
		if o.Kind == history.Read && len(o.Records) > 0 {
			c.checkRead(o)
		}
	}
}

// checkRead compares the records of a non-empty read with the reference log, and with the high
// watermark in the same response.
func (c *logCheck) checkRead(o *history.Operation) {
	next := c.slotAtOrAfter(o.From) // the slot expected next
	for i, r := range o.Records {
		if !c.checkReadOffset(o, i, next) {
			return
		}
		next = c.slotAtOrAfter(r.Offset)
		actual, ok := c.valueAt(r.Offset)
		switch {
		case ok && actual == r.Value:
			next++
			continue
		case ok: // the reference log has another value at this offset
			next++
			c.add(Finding{Kind: InconsistentOffsets, Offsets: []history.Offset{r.Offset}, Values: []history.Value{r.Value, actual},
				Operations: append([]int{o.ID}, c.writerOf(r.Value)...),
				Text:       fmt.Sprintf("%#x was read at %d, which holds %#x", uint64(r.Value), r.Offset, uint64(actual))})
		default:
			c.add(Finding{Kind: LostWrite, Offsets: []history.Offset{r.Offset}, Values: []history.Value{r.Value},
				Operations: append([]int{o.ID}, c.writerOf(r.Value)...),
				Text:       fmt.Sprintf("%#x was read at %d, which is not in the final log", uint64(r.Value), r.Offset)})
		}
		// checkFinal has already checked the writers of the values in the reference log.
		if _, inLog := c.slotOf[r.Value]; !inLog {
			c.checkWriter(r, o)
		}
	}
	if last := o.Records[len(o.Records)-1].Offset; o.End != history.NoOffset && last >= o.End {
		c.add(Finding{Kind: ReadPastEnd, Operations: []int{o.ID}, Offsets: []history.Offset{last, o.End},
			Text: fmt.Sprintf("offset %d was read, but the end offset was %d", last, o.End)})
	}
}

// checkReadOffset checks the offset of record i of the read o. It must be above that of the previous record,
// and must not skip next, the slot that the read should return at this point. The result is false if the
// offset did not increase, which makes the rest of the read meaningless to compare.
func (c *logCheck) checkReadOffset(o *history.Operation, i, next int) bool {
	// skip and backwards are the kinds to report for a skipped record and for an offset that does not
	// increase. Jepsen has separate names for them at the start of a response and inside it
	// ("Int").
	skip, backwards := PollSkip, NonmonotonicPoll
	previous := o.From - 1
	if i > 0 {
		skip, backwards = IntPollSkip, IntNonmonotonicPoll
		previous = o.Records[i-1].Offset
	}
	offset := o.Records[i].Offset
	if offset <= previous {
		c.add(Finding{Kind: backwards, Operations: []int{o.ID}, Offsets: []history.Offset{previous, offset},
			Text: fmt.Sprintf("a read from %d returned %d, want an offset above %d", o.From, offset, previous)})
		return false
	}
	// The read skipped the expected slot if it returned a higher offset. A slot below the final
	// start offset is exempt, because it may have been deleted before the read.
	if next < len(c.slots) && c.slots[next].Offset < offset && (c.final == nil || c.slots[next].Offset >= c.final.Start) {
		c.add(Finding{Kind: skip, Operations: []int{o.ID}, Offsets: []history.Offset{c.slots[next].Offset, offset},
			Values: []history.Value{c.slots[next].Value},
			Text:   fmt.Sprintf("a read from %d returned %d but skipped %d", o.From, offset, c.slots[next].Offset)})
	}
	return true
}

// checkSends checks that the offsets of each client's acknowledged appends increase.
func (c *logCheck) checkSends() {
	last := make(map[history.Client]*history.Operation)
	for _, o := range c.opsByCall() {
		if o.Kind != history.Append || !acked(o) || len(o.Values) == 0 {
			continue
		}
		before := last[o.Client]
		last[o.Client] = o
		// Appends that overlap in time may land in either order.
		if before == nil || before.Return >= o.Call {
			continue
		}
		if end := before.Base + history.Offset(len(before.Values)); o.Base < end {
			c.add(Finding{Kind: NonmonotonicSend, Operations: []int{o.ID, before.ID}, Offsets: []history.Offset{o.Base, before.Base},
				Text: fmt.Sprintf("client %d appended to [%d, %d) and then to %d", o.Client, before.Base, end, o.Base)})
		}
	}
}

// opsByCall returns the operations in call order.
func (c *logCheck) opsByCall() []*history.Operation {
	compare := func(a, b *history.Operation) int {
		return cmp.Or(cmp.Compare(a.Call, b.Call), a.ID-b.ID)
	}
	if slices.IsSortedFunc(c.ops, compare) {
		return c.ops
	}
	return slices.SortedFunc(slices.Values(c.ops), compare)
}
