package transactions

import (
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// CheckFetchedBatch checks a data batch in a read_committed response. dropped says that the response's
// list of aborted transactions made the consumer discard it.
func (l *Ledger) CheckFetchedBatch(p history.Partition, base record.Offset, dropped bool) {
	records := l.logOf(p).CommittedFrom(base)
	switch {
	case len(records) == 0 || records[0].State == cleanup.Open:
		l.violate(CheckUncommitted, "an undecided record is served: %s offset %d", p, base)
	case records[0].State == cleanup.Aborted && !dropped:
		l.violate(CheckAborted, "an aborted record is delivered: %s offset %d", p, base)
	case records[0].State == cleanup.Visible && dropped:
		l.violate(CheckAborted, "a committed record is listed as aborted: %s offset %d", p, base)
	}
}

// LastStable returns the lowest last stable offset that a leader may report from now on: the offset of
// the first record of an open transaction, or else the high watermark.
func (l *Ledger) LastStable(p history.Partition) record.Offset {
	if log := l.logOf(p); log != nil {
		return log.LastStable(0)
	}
	return 0 // no node has opened the partition yet
}

// CheckLastStableOffset checks a last stable offset that a leader returned. It must not pass an open
// transaction, unless those records may be deleted. atLeast is the result of LastStable when the
// request was sent.
func (l *Ledger) CheckLastStableOffset(p history.Partition, got, atLeast record.Offset) {
	log := l.logOf(p)
	// Look for open transactions only from Deletable on, since the records below it may be gone.
	atMost := log.LastStable(log.Deletable)
	if got > atMost {
		l.violate(CheckUncommitted, "the last stable offset passes an undecided record: %s has %d, want at most %d", p, got, atMost)
	} else if got < atLeast {
		l.violate(CheckLastStable, "it is behind the decided transactions: %s has %d, want at least %d", p, got, atLeast)
	}
}

// CommittedOffset returns the highest offset that an acknowledged transaction has committed.
func (l *Ledger) CommittedOffset(p history.Partition) record.Offset { return l.committedOffsets[p] }

// CheckFetchedOffset checks the committed offset got, and its metadata string, that an OffsetFetch with
// RequireStable returned. got is -1 if the group has no offset. The metadata identifies the write that
// committed the offset, whose transaction must have committed. atLeast is the value of CommittedOffset when the
// request was sent.
func (l *Ledger) CheckFetchedOffset(p history.Partition, got record.Offset, metadata string, atLeast record.Offset) {
	w := l.offsetCommits[metadata]
	wasCommitted := w != nil && w.partition == p && w.offset == got && w.isVisible()
	if got >= 0 && !wasCommitted {
		l.violate(CheckOffsets, "no committed transaction has this offset: %s at %d, metadata %q", p, got, metadata)
	} else if max(got, 0) < atLeast {
		l.violate(CheckOffsets, "a stable offset is stale: %s at %d, %d was committed", p, got, atLeast)
	}
}

// PendingOffsets returns the offset commits for a partition that are in the log, and whose transaction is open.
func (l *Ledger) PendingOffsets(p history.Partition) (pending []*Write) {
	for _, t := range l.transactions {
		for _, w := range t.writes {
			if w.isOffset && w.partition == p && w.hasCopyIn(cleanup.Open) {
				pending = append(pending, w)
			}
		}
	}
	return pending
}

// CheckNonePending is called when an OffsetFetch with RequireStable has succeeded, with the result of
// PendingOffsets from before the request. The transactions of those offsets must have ended.
func (l *Ledger) CheckNonePending(pending []*Write) {
	for _, w := range pending {
		// A retry may have stored the same offset commit in the log again later, so only its first copy counts.
		if w.copies[0].State == cleanup.Open {
			l.violate(CheckOffsets, "an offset is reported as stable while another is pending: %s at %d, by %v", w.partition, w.offset, w.txn)
		}
	}
}
