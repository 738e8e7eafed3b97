// Package transactions checks transactions. It compares what clients requested and were told
// with the batches that partitions committed, and never reads a coordinator's state.
//
// Clients report each step to a Ledger. A grant is a producer id and epoch that a client received, and is
// fenced once a client has received a later one for the same transactional id. A write is a batch or an
// offset commit that a client sent in a transaction. The state of each record in a log (open, aborted or
// visible) comes from the model in package cleanup.
package transactions

import (
	"fmt"
	"strconv"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// The names of the checks.
const (
	CheckAtomic       = "transactions are atomic"
	CheckFencing      = "fenced producers have no effect"
	CheckEpochs       = "producer epochs are unique and in range"
	CheckEnds         = "every transaction ends"
	CheckUncommitted  = "read_committed hides open transactions"
	CheckAborted      = "read_committed hides exactly the aborted records"
	CheckLastStable   = "the last stable offset advances"
	CheckOffsets      = "offsets follow their transaction"
	CheckExactlyOnce  = "each input has exactly one output"
	CheckIDsAvailable = "transactional ids stay usable"
	CheckIDsExpire    = "idle transactional ids expire"
)

// Producer is a producer id with an epoch.
type Producer struct {
	ID    record.ProducerID
	Epoch record.ProducerEpoch
}

// Grant is a producer id and epoch that a coordinator gave to a client.
type Grant struct {
	Producer
	// Ambiguous is set when a client of the protocol before KIP-890 begins a transaction while a
	// delayed request of an earlier one may still arrive in the same epoch. That protocol does
	// not guarantee atomicity then, so it is not checked.
	Ambiguous bool

	// id is the transactional id.
	id     string
	fenced bool // a later grant of the transactional id has reached its client
}

// Transaction is a transaction as its client sees it.
type Transaction struct {
	*Grant
	number                     int
	writes                     []*Write
	commitRequested, committed bool // by the client, and acknowledged to it
	commitFenced               bool // the grant was fenced before the commit was requested
}

func (t *Transaction) String() string {
	return fmt.Sprintf("transaction %d of %s (producer %d, epoch %d)", t.number, t.id, t.ID, t.Epoch)
}

// Write is a batch or an offset commit of a transaction. A retry may store it in the log more than once,
// and each occurrence is called a copy.
type Write struct {
	// Inputs are the offsets in Source from which a processor derived the batch.
	Source history.Partition
	Inputs []record.Offset

	txn       *Transaction
	partition history.Partition // written to, or whose offset is committed
	isOffset  bool
	offset    record.Offset     // the committed offset
	fenced    bool              // the grant was fenced before the write was sent
	copies    []*cleanup.Record // the first record of each copy in the log
}

// batchID identifies a produced batch, because clients never reuse a sequence.
type batchID struct {
	partition history.Partition
	producer  Producer
	sequence  record.Sequence
}

// Ledger holds the transactions of a run.
type Ledger struct {
	violate  func(check, format string, args ...any)
	log      func(history.Partition) *cleanup.Log
	maxEpoch record.ProducerEpoch

	grants       []*Grant // in the order received
	transactions []*Transaction
	batches      map[batchID]*Write
	commits      map[string]*Write                   // by offset metadata
	consumed     map[history.Partition]record.Offset // by acknowledged transactions
	producers    map[partitionProducer]*producerState
}

// New returns an empty ledger. log returns the model of a partition.
func New(maxEpoch record.ProducerEpoch, log func(history.Partition) *cleanup.Log, violate func(check, format string, args ...any)) *Ledger {
	return &Ledger{
		violate: violate, log: log, maxEpoch: maxEpoch, batches: map[batchID]*Write{}, commits: map[string]*Write{},
		consumed: map[history.Partition]record.Offset{}, producers: map[partitionProducer]*producerState{},
	}
}

// Grants returns the number of grants so far.
func (l *Ledger) Grants() int { return len(l.grants) }

// Granted records a new grant for a transactional id, and reports whether its producer id is new too. n
// is the result of Grants when the request was sent. The first n grants certainly precede the new one, so
// those with the same transactional id are now fenced. Later grants were concurrent with it, and may be
// in either order.
func (l *Ledger) Granted(id string, p Producer, n int) (g *Grant, newID bool) {
	if p.ID < 0 || p.Epoch < 0 || p.Epoch > l.maxEpoch {
		l.violate(CheckEpochs, "out of range: %s gets %+v, the last epoch is %d", id, p, l.maxEpoch)
	}
	newID = true
	for i, old := range l.grants {
		old.fenced = old.fenced || i < n && old.id == id
		if old.ID != p.ID {
			continue
		}
		// The producer id was granted before. It must belong to the same transactional id, and the epoch
		// must be unused and greater than those of the grants that certainly precede it.
		if newID = false; old.id != id || old.Epoch == p.Epoch || i < n && old.Epoch > p.Epoch {
			l.violate(CheckEpochs, "granted again: %s gets %+v after %s got %+v", id, p, old.id, old.Producer)
		}
	}
	g = &Grant{Producer: p, id: id}
	l.grants = append(l.grants, g)
	return g, newID
}

// Begin records a new transaction.
func (l *Ledger) Begin(g *Grant) *Transaction {
	t := &Transaction{Grant: g, number: len(l.transactions)}
	l.transactions = append(l.transactions, t)
	return t
}

func (t *Transaction) write(p history.Partition) *Write {
	w := &Write{txn: t, partition: p, fenced: t.fenced}
	t.writes = append(t.writes, w)
	return w
}

// Producing records a batch that is about to be sent.
func (l *Ledger) Producing(t *Transaction, p history.Partition, sequence record.Sequence) *Write {
	w := t.write(p)
	l.batches[batchID{p, t.Producer, sequence}] = w
	return w
}

// CommittingOffset records an offset commit, and returns the metadata to send with it.
func (l *Ledger) CommittingOffset(t *Transaction, p history.Partition, offset record.Offset) string {
	w, metadata := t.write(p), strconv.Itoa(len(l.commits))
	w.isOffset, w.offset, l.commits[metadata] = true, offset, w
	return metadata
}

// Committing records that the client requests a commit. All its writes were acknowledged.
func (l *Ledger) Committing(t *Transaction) { t.commitRequested, t.commitFenced = true, t.fenced }

// Committed records that a commit was acknowledged.
func (l *Ledger) Committed(t *Transaction) {
	if t.committed = true; t.commitFenced {
		l.violate(CheckFencing, "a fenced producer commits: %v", t)
	}
	for _, w := range t.writes {
		if w.isOffset {
			l.consumed[w.partition] = max(l.consumed[w.partition], w.offset)
		}
	}
	l.checkAtomic(t)
}
