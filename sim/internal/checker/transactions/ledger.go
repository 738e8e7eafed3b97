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

	transactionalID string
	fenced          bool // a later grant of the transactional id has reached its client
}

// Transaction is a transaction as its client sees it.
type Transaction struct {
	*Grant
	number          int
	writes          []*Write
	commitRequested bool
	committed       bool // the commit was acknowledged to the client
	commitFenced    bool // the grant was fenced before the commit was requested
}

func (t *Transaction) String() string {
	return fmt.Sprintf("transaction %d of %s (producer %d, epoch %d)", t.number, t.transactionalID, t.ID, t.Epoch)
}

// Write is a batch or an offset commit of a transaction. A retry may store it in the log more than once,
// and each occurrence is called a copy.
type Write struct {
	// Source and Inputs are set if a consume-transform-produce client wrote the batch. They are the partition and
	// the offsets of the records from which it derived the batch.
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
	logOf    func(history.Partition) *cleanup.Log
	maxEpoch record.ProducerEpoch

	grants           []*Grant // in the order received
	transactions     []*Transaction
	batches          map[batchID]*Write
	offsetCommits    map[string]*Write                   // by offset metadata
	committedOffsets map[history.Partition]record.Offset // by acknowledged transactions
	producers        map[partitionProducer]*producerState
}

// New returns an empty ledger. logOf returns the model of a partition.
func New(maxEpoch record.ProducerEpoch, logOf func(history.Partition) *cleanup.Log, violate func(check, format string, args ...any)) *Ledger {
	return &Ledger{
		violate:          violate,
		logOf:            logOf,
		maxEpoch:         maxEpoch,
		batches:          map[batchID]*Write{},
		offsetCommits:    map[string]*Write{},
		committedOffsets: map[history.Partition]record.Offset{},
		producers:        map[partitionProducer]*producerState{},
	}
}

// GrantCount returns the number of grants so far.
func (l *Ledger) GrantCount() int { return len(l.grants) }

// Granted records a new grant for a transactional id, and reports whether its producer id is new too.
// earlierGrants is the result of GrantCount when the request was sent. That many grants certainly precede the
// new one, so those with the same transactional id are now fenced. Later grants were concurrent with it, and
// may be in either order.
func (l *Ledger) Granted(transactionalID string, p Producer, earlierGrants int) (g *Grant, isNewID bool) {
	if p.ID < 0 || p.Epoch < 0 || p.Epoch > l.maxEpoch {
		l.violate(CheckEpochs, "out of range: %s gets %+v, the last epoch is %d", transactionalID, p, l.maxEpoch)
	}
	isNewID = true
	for i, old := range l.grants {
		precedes := i < earlierGrants
		if precedes && old.transactionalID == transactionalID {
			old.fenced = true
		}
		if old.ID != p.ID {
			continue
		}
		// The producer id was granted before. It must belong to the same transactional id, and the epoch
		// must be unused and greater than those of the grants that certainly precede it.
		isNewID = false
		if old.transactionalID != transactionalID || old.Epoch == p.Epoch || precedes && old.Epoch > p.Epoch {
			l.violate(CheckEpochs, "granted again: %s gets %+v after %s got %+v", transactionalID, p, old.transactionalID, old.Producer)
		}
	}
	g = &Grant{Producer: p, transactionalID: transactionalID}
	l.grants = append(l.grants, g)
	return g, isNewID
}

// Begin records a new transaction.
func (l *Ledger) Begin(g *Grant) *Transaction {
	t := &Transaction{Grant: g, number: len(l.transactions)}
	l.transactions = append(l.transactions, t)
	return t
}

func (t *Transaction) addWrite(p history.Partition) *Write {
	w := &Write{txn: t, partition: p, fenced: t.fenced}
	t.writes = append(t.writes, w)
	return w
}

// Producing records a batch that is about to be sent.
func (l *Ledger) Producing(t *Transaction, p history.Partition, sequence record.Sequence) *Write {
	w := t.addWrite(p)
	l.batches[batchID{p, t.Producer, sequence}] = w
	return w
}

// CommittingOffset records an offset commit, and returns the metadata to send with it.
func (l *Ledger) CommittingOffset(t *Transaction, p history.Partition, offset record.Offset) string {
	w := t.addWrite(p)
	w.isOffset = true
	w.offset = offset
	metadata := strconv.Itoa(len(l.offsetCommits))
	l.offsetCommits[metadata] = w
	return metadata
}

// Committing records that the client requests a commit. All its writes were acknowledged.
func (l *Ledger) Committing(t *Transaction) {
	t.commitRequested = true
	t.commitFenced = t.fenced
}

// Committed records that a commit was acknowledged.
func (l *Ledger) Committed(t *Transaction) {
	t.committed = true
	if t.commitFenced {
		l.violate(CheckFencing, "a fenced producer commits: %v", t)
	}
	for _, w := range t.writes {
		if w.isOffset {
			l.committedOffsets[w.partition] = max(l.committedOffsets[w.partition], w.offset)
		}
	}
	l.checkAtomic(t)
}
