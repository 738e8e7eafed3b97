// Package transactions is the transactional workload. Each writer appends to two partitions and commits an offset
// in a transaction, which it commits, aborts, or tries to commit after a successor has fenced it. Readers follow
// the partitions with read_committed. The offsets and partitions are read in full at the end.
package transactions

import (
	"errors"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

const readMaxBytes = 64 << 10

// Config configures the workload.
type Config struct {
	// Partitions must exist and be empty.
	Partitions []history.Partition
	// Writers has a name for each writer, which is its transactional id and its group.
	Writers []string
	// Readers is how many clients read.
	Readers int
}

// Workload implements workloads.Workload. Its clients are the writers, followed by the readers.
type Workload struct {
	config    Config
	clients   []client
	history   history.History
	finishing bool
	finalRead *workloads.FinalRead
}

type client struct {
	plan       []workloads.Op // the operation in flight, if any, and those that follow it
	valueCount uint64
	positions  map[history.Partition]history.Offset // of a reader
}

// New returns a workload, or an error if c is invalid.
func New(c Config) (*Workload, error) {
	if len(c.Partitions) == 0 || len(c.Writers) == 0 || c.Readers < 0 {
		return nil, errors.New("transactions configuration: want a partition, a writer and no negative count")
	}
	w := &Workload{config: c, finalRead: workloads.NewFinalRead(c.Partitions, readMaxBytes)}
	w.finalRead.Barrier, w.finalRead.ReadCommitted = true, true
	for _, name := range c.Writers {
		w.clients = append(w.clients, client{plan: w.recovery(name)})
	}
	for range c.Readers {
		w.clients = append(w.clients, client{positions: map[history.Partition]history.Offset{}})
	}
	return w, nil
}

// Clients returns the number of clients.
func (w *Workload) Clients() int { return len(w.clients) }

// Next draws the client's next operation.
func (w *Workload) Next(id history.Client, _ history.Time, rng *rand.Rand) (workloads.Op, bool) {
	c := &w.clients[id]
	switch {
	case len(c.plan) > 0:
	case w.finishing:
		for _, other := range w.clients {
			if len(other.plan) > 0 {
				return nil, false
			}
		}
		return w.finalRead.Next(id)
	case c.positions != nil:
		p := w.config.Partitions[rng.IntN(len(w.config.Partitions))]
		c.plan = []workloads.Op{workloads.Read{Partition: p, From: c.positions[p], MaxBytes: readMaxBytes, ReadCommitted: true}}
	default:
		c.plan = w.drawTransaction(id, rng)
	}
	return c.plan[0], true
}

func (w *Workload) drawTransaction(id history.Client, rng *rand.Rand) []workloads.Op {
	c, name, partitions := &w.clients[id], w.config.Writers[id], w.config.Partitions
	newValue := func() history.Value {
		c.valueCount++
		return workloads.MakeValue(id, c.valueCount)
	}
	txn, first := newValue(), rng.IntN(len(partitions))
	appendTo := func(i int) workloads.Op {
		return workloads.Append{Txn: txn, Partition: partitions[i%len(partitions)], Values: []history.Value{newValue(), newValue()},
			Idempotent: true, Acks: workloads.AcksAll}
	}
	plan := []workloads.Op{
		appendTo(first),
		// The previous transaction is complete once this one has begun, so its offset is stable.
		workloads.FetchCommitted{Group: name, Partition: partitions[0]},
		appendTo(first + 1),
	}
	if rng.IntN(2) == 0 {
		plan = append(plan, workloads.Commit{Txn: txn, Group: name, Partition: partitions[0], Offset: history.Offset(c.valueCount), Token: txn})
	}
	const fencedPercent, abortedPercent = 5, 20
	roll := rng.IntN(100)
	if roll < fencedPercent {
		plan = append(plan, workloads.InitProducer{TransactionalID: name, Fences: txn})
	}
	return append(plan, workloads.EndTxn{Txn: txn, Commit: roll < 100-abortedPercent})
}

// recovery ends a writer's last transaction, whatever its state, and fetches the resulting offset.
func (w *Workload) recovery(name string) []workloads.Op {
	return []workloads.Op{workloads.InitProducer{TransactionalID: name}, workloads.FetchCommitted{Group: name, Partition: w.config.Partitions[0]}}
}

// Done records how the client's operation ended.
func (w *Workload) Done(id history.Client, op workloads.Op, call, ret history.Time, r workloads.Result) {
	workloads.Record(&w.history, id, op, call, ret, r)
	if w.finalRead.Done(id, op, r) {
		if w.Finished() {
			w.history.Final = w.finalRead.Logs()
		}
		return
	}
	c := &w.clients[id]
	c.plan = c.plan[1:]
	switch read, isRead := op.(workloads.Read); {
	case isRead && r.Outcome == history.OK:
		c.positions[read.Partition] = r.Next
	case !isRead && r.Outcome != history.OK:
		c.plan = w.recovery(w.config.Writers[id])
	}
}

// Finish lets the writers end their transactions, and then starts the final read.
func (w *Workload) Finish() {
	if w.finishing {
		return
	}
	w.finishing = true
	for id, name := range w.config.Writers {
		w.clients[id].plan = append(w.clients[id].plan, w.recovery(name)...)
	}
}

// Finished reports whether everything is read; then History has the final logs.
func (w *Workload) Finished() bool { return w.finalRead.Finished() }

// History returns the operations recorded so far.
func (w *Workload) History() *history.History { return &w.history }
