package transactions

import (
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// CheckCut names the check of Ledger.CheckCut.
const CheckCut = "a backup is a consistent cut"

// Cut is the point at which a backup has captured the transactional clients' partitions and consumer group. It has the
// records below each partition's end offset, and the group's committed offsets.
type Cut struct {
	Name string
	// Ends has the end offset of each partition, and Offsets the group's committed offsets.
	Ends, Offsets map[history.Partition]record.Offset
	// Required lists the transactions that were acknowledged before the backup began.
	Required []*Transaction
}

// Acknowledged returns the transactions whose commit was acknowledged so far.
func (l *Ledger) Acknowledged() []*Transaction {
	return slices.DeleteFunc(slices.Clone(l.transactions), func(t *Transaction) bool { return !t.committed })
}

// has reports whether the cut has both the batch w and its commit marker. Retries may have stored several copies of the
// batch, and any of them counts.
func (c Cut) has(w *Write) bool {
	return slices.ContainsFunc(w.copies, func(r *cleanup.Record) bool { return r.VisibleBelow(c.Ends[w.partition]) })
}

// lacks reports whether the cut lacks a write, which is a batch or an offset commit. A commit also counts as present if
// the cut has a higher offset, since a later commit replaces it.
func (c Cut) lacks(w *Write) bool {
	if w.isOffset {
		return c.Offsets[w.partition] < w.offset
	}
	return !c.has(w)
}

// inputRecord identifies a record that a consume-transform-produce client reads. An output of that record is a batch
// that the client has derived from it.
type inputRecord struct {
	source history.Partition
	offset record.Offset
}

// CheckCut checks that a cut has every transaction whole or not at all, and that it preserves exactly-once processing.
func (l *Ledger) CheckCut(c Cut, violate func(check, format string, args ...any)) {
	outputs := map[inputRecord]int{} // the number of outputs in the cut
	var sources []history.Partition
	required := map[*Transaction]bool{}
	for _, t := range c.Required {
		required[t] = true
	}
	for _, t := range l.transactions {
		// The cut must have all of a transaction if it is required, or if the cut has any of its batches.
		included := required[t]
		for _, w := range t.writes {
			if w.isOffset && !slices.Contains(sources, w.partition) {
				sources = append(sources, w.partition)
			}
			if !w.isOffset && c.has(w) {
				included = true
				for _, offset := range w.Inputs {
					outputs[inputRecord{w.Source, offset}]++
				}
			}
		}
		// An Ambiguous transaction is exempt: it may have received a delayed request of an earlier one, which the
		// protocol before KIP-890 cannot prevent.
		if i := slices.IndexFunc(t.writes, c.lacks); included && i >= 0 && !t.Ambiguous {
			violate(CheckCut, "a transaction is not whole: %s lacks a write to %s (offset commit: %t) of %v",
				c.Name, t.writes[i].partition, t.writes[i].isOffset, t)
		}
	}
	// An input below the cut's committed offset must be in the cut, with one output. Any other must have no output.
	for _, source := range sources {
		for _, r := range l.logOf(source).CommittedFrom(0) {
			consumed := r.State == cleanup.Visible && r.Offset < c.Offsets[source]
			want := 0
			if consumed {
				want = 1
			}
			if consumed && !r.VisibleBelow(c.Ends[source]) {
				violate(CheckCut, "a consumed record is missing: %s lacks %s offset %d, and has the committed offset %d",
					c.Name, source, r.Offset, c.Offsets[source])
			}
			if got := outputs[inputRecord{source, r.Offset}]; got != want {
				violate(CheckCut, "the outputs do not match the offset: %s has %d of %s offset %d, and the committed offset %d",
					c.Name, got, source, r.Offset, c.Offsets[source])
			}
		}
	}
}
