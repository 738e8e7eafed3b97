package offline

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file finds out how the transactions in a possibly corrupt log ended, so that an export can leave out
// aborted records and a recovery can warn about lost markers. It reads the log through a storage.Salvage,
// which yields the intact batches in order and skips the offsets that are lost.
//
// A transaction is undecided if lost offsets or the log end come before its marker. It is also called
// interrupted if the marker may have been in the lost part, as opposed to not having been written yet.

// A transactionRange is the offsets from the first to the last record of one transaction, inclusive. Batches
// of other producers may lie in between.
type transactionRange struct {
	Producer record.ProducerID `json:"producer_id"`
	First    record.Offset     `json:"first"`
	Last     record.Offset     `json:"last"`
}

// txnOutcomes lists the transactions of a log that are not known to have committed.
type txnOutcomes struct {
	aborted   map[record.ProducerID][]transactionRange // in offset order
	undecided map[record.ProducerID][]transactionRange // in offset order
	// interrupted is a subset of undecided.
	interrupted []transactionRange
}

// readTxnOutcomes reads the transaction markers of a log.
func readTxnOutcomes(plan *storage.Salvage, l *storage.SalvagedLog) (*txnOutcomes, error) {
	result := &txnOutcomes{aborted: map[record.ProducerID][]transactionRange{}, undecided: map[record.ProducerID][]transactionRange{}}
	// open holds each producer's transaction that has no marker yet. next is the offset at which the next
	// batch should start; a later start means that offsets are lost.
	open := map[record.ProducerID]transactionRange{}
	next := l.Start
	// markUndecided makes all open transactions undecided. If lost is set, offsets are missing at this point, so
	// they are interrupted too.
	markUndecided := func(lost bool) {
		for _, txn := range slices.SortedFunc(maps.Values(open), func(a, b transactionRange) int { return cmp.Compare(a.First, b.First) }) {
			result.undecided[txn.Producer] = append(result.undecided[txn.Producer], txn)
			if lost {
				result.interrupted = append(result.interrupted, txn)
			}
		}
		clear(open)
	}
	err := plan.Batches(l, func(_ string, b record.Batch) error {
		if b.BaseOffset() > next {
			const lost = true
			markUndecided(lost)
		}
		next = b.NextOffset()
		txn, isOpen := open[b.ProducerID()]
		// A marker ends the producer's open transaction. Only aborted ones need to be remembered.
		if marker, ok := b.Marker(); ok {
			delete(open, b.ProducerID())
			if isOpen && !marker.Commit {
				result.aborted[txn.Producer] = append(result.aborted[txn.Producer], txn)
			}
		} else if b.Transactional() && !b.Control() {
			if !isOpen {
				txn = transactionRange{Producer: b.ProducerID(), First: b.BaseOffset()}
			}
			txn.Last = b.LastOffset()
			open[txn.Producer] = txn
		}
		return nil
	})
	// Transactions that are still open are undecided. They are interrupted if the end of the log may be lost.
	markUndecided(next < l.End || l.EndUnknown)
	return result, err
}

// inTransactions reports whether a batch belongs to one of the transactions.
func inTransactions(ranges map[record.ProducerID][]transactionRange, b record.Batch) bool {
	list := ranges[b.ProducerID()]
	i := sort.Search(len(list), func(i int) bool { return list[i].Last >= b.BaseOffset() })
	return b.Transactional() && i < len(list) && list[i].First <= b.BaseOffset()
}
