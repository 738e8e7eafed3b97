// Package appendlog is the produce and consume workload. Producers, idempotent or
// not, append unique values. Consumers follow each partition, seek back and list
// its end offset. Other clients delete records and list the log start offset. Every
// partition is read in full at the end.
package appendlog

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// Config configures the workload.
type Config struct {
	// Partitions are the partitions to write and read. They must exist and be empty.
	Partitions []history.Partition
	// Producers is the number of non-idempotent producers.
	Producers int
	// IdempotentProducers is the number of idempotent producers (KIP-98).
	IdempotentProducers int
	// Readers is how many clients read.
	Readers int
	// Deleters is how many clients delete records (KIP-107).
	Deleters int
	// OperationsPerClient is the number of operations after which a client stops; 0 means no limit.
	OperationsPerClient int
	// MaxBatch is the most records in one append.
	MaxBatch int
	// MinSize and MaxSize bound a record's value, in bytes, inclusive.
	MinSize, MaxSize int
	// SeekPerMille is how many of a thousand operations of a reader seek back to a random earlier
	// offset.
	SeekPerMille int
	// ListEndPerMille is how many of a thousand operations of a reader list the end offset.
	ListEndPerMille int
	// DeletePerMille is how many of a thousand operations of a deleter delete a prefix of the log, and
	// DeleteAllPerMille how many delete up to the high watermark. The others list the log start
	// offset.
	DeletePerMille, DeleteAllPerMille int
	// ReadMaxBytes bounds what one read asks for. Kafka: max.partition.fetch.bytes.
	ReadMaxBytes int32
	// Acks is the setting of non-idempotent producers. Idempotent ones always use AcksAll.
	Acks workloads.Acks
	// Barrier sets workloads.FinalRead.Barrier.
	Barrier bool
}

// DefaultConfig is a small load on the given partitions.
func DefaultConfig(partitions ...history.Partition) Config {
	return Config{
		Partitions:          partitions,
		Producers:           2,
		IdempotentProducers: 2,
		Readers:             3,
		MaxBatch:            4,
		MinSize:             workloads.MinPayload,
		MaxSize:             200,
		SeekPerMille:        50,
		ListEndPerMille:     250,
		DeletePerMille:      600,
		DeleteAllPerMille:   50,
		ReadMaxBytes:        64 << 10,
		Acks:                workloads.AcksAll,
	}
}

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("appendlog configuration")

// Validate returns ErrConfig with the field that is wrong.
func (c Config) Validate() error {
	seen := make(map[history.Partition]bool)
	for _, p := range c.Partitions {
		if seen[p] {
			return fmt.Errorf("%w: duplicate partition %s", ErrConfig, p)
		}
		seen[p] = true
	}
	switch {
	case len(c.Partitions) == 0:
		return fmt.Errorf("%w: no partitions", ErrConfig)
	case c.Producers < 0, c.IdempotentProducers < 0, c.Readers < 0, c.Deleters < 0, c.OperationsPerClient < 0:
		return fmt.Errorf("%w: negative count", ErrConfig)
	case c.clientCount() == 0:
		return fmt.Errorf("%w: no clients", ErrConfig)
	case c.MaxBatch < 1:
		return fmt.Errorf("%w: max batch %d, want at least 1", ErrConfig, c.MaxBatch)
	case c.MinSize < workloads.MinPayload || c.MaxSize < c.MinSize:
		return fmt.Errorf("%w: sizes %d to %d, want at least %d", ErrConfig, c.MinSize, c.MaxSize, workloads.MinPayload)
	case c.SeekPerMille < 0, c.ListEndPerMille < 0, c.SeekPerMille+c.ListEndPerMille > 1000:
		return fmt.Errorf("%w: SeekPerMille %d, ListEndPerMille %d", ErrConfig, c.SeekPerMille, c.ListEndPerMille)
	case c.DeletePerMille < 0, c.DeleteAllPerMille < 0, c.DeletePerMille+c.DeleteAllPerMille > 1000:
		return fmt.Errorf("%w: DeletePerMille %d, DeleteAllPerMille %d", ErrConfig, c.DeletePerMille, c.DeleteAllPerMille)
	case c.ReadMaxBytes < 1:
		return fmt.Errorf("%w: read of %d bytes", ErrConfig, c.ReadMaxBytes)
	}
	return nil
}

func (c Config) clientCount() int {
	return c.Producers + c.IdempotentProducers + c.Readers + c.Deleters
}

// Workload implements workloads.Workload.
type Workload struct {
	config    Config
	clients   []client
	history   history.History
	inFlight  int                  // operations in flight, not counting the final read
	readEnds  []history.Offset     // by partition, the highest offset that a reader has reached
	logStarts []history.Offset     // by partition, the highest log start offset that a client has seen
	finalRead *workloads.FinalRead // nil until Finish
}

// A client is a producer, a reader or a deleter; readers have positions.
type client struct {
	operationCount int
	valueCount     uint64           // number of record values generated
	positions      []history.Offset // by partition, the next offset to read; nil except for readers
	outOfRange     bool             // the last read was out of range, so the reader lists the log start next
	partition      int              // index of the partition of the current operation; unused by producers
}

var _ workloads.Workload = (*Workload)(nil)

// New returns a workload, or an error if c is invalid.
//
// Clients are numbered: producers, then idempotent producers, then readers, then
// deleters.
func New(c Config) (*Workload, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	w := &Workload{config: c, clients: make([]client, c.clientCount()),
		readEnds: make([]history.Offset, len(c.Partitions)), logStarts: make([]history.Offset, len(c.Partitions))}
	for i := c.Producers + c.IdempotentProducers; i < len(w.clients)-c.Deleters; i++ {
		w.clients[i].positions = make([]history.Offset, len(c.Partitions))
	}
	return w, nil
}

// Clients returns the number of clients.
func (w *Workload) Clients() int { return len(w.clients) }

// Next draws the client's next operation.
func (w *Workload) Next(id history.Client, _ history.Time, rng *rand.Rand) (workloads.Op, bool) {
	if w.finalRead != nil {
		if w.inFlight > 0 {
			// The final read waits, because an append in flight could land above the end offset that
			// it lists.
			return nil, false
		}
		return w.finalRead.Next(id)
	}
	c := &w.clients[id]
	if limit := w.config.OperationsPerClient; limit > 0 && c.operationCount >= limit {
		return nil, false
	}
	c.operationCount++
	w.inFlight++
	switch {
	case c.positions != nil:
		return w.drawRead(c, rng), true
	case int(id) >= len(w.clients)-w.config.Deleters:
		return w.drawDeletion(c, rng), true
	}
	return w.drawAppend(id, c, rng), true
}

// drawDeletion returns a deleter's next operation. A deletion usually removes a short prefix of the
// log, and occasionally names an offset beyond those that have been read.
func (w *Workload) drawDeletion(c *client, rng *rand.Rand) workloads.Op {
	c.partition = rng.IntN(len(w.config.Partitions))
	p := w.config.Partitions[c.partition]
	roll := rng.IntN(1000)
	switch {
	case roll < w.config.DeleteAllPerMille:
		return workloads.DeleteRecords{Partition: p, Below: history.NoOffset} // up to the high watermark
	case roll < w.config.DeleteAllPerMille+w.config.DeletePerMille:
		start := w.logStarts[c.partition]
		// Choose an offset from the log start to one past the highest that was read, so that some
		// deletions may be out of range. The minimum of two draws favours short prefixes.
		span := int64(max(w.readEnds[c.partition]-start, 0) + 2)
		first := rng.Int64N(span)
		second := rng.Int64N(span)
		return workloads.DeleteRecords{Partition: p, Below: start + history.Offset(min(first, second))}
	}
	return workloads.ListStart{Partition: p}
}

func (w *Workload) drawAppend(id history.Client, c *client, rng *rand.Rand) workloads.Op {
	op := workloads.Append{
		Partition:  w.config.Partitions[rng.IntN(len(w.config.Partitions))],
		Values:     make([]history.Value, 1+rng.IntN(w.config.MaxBatch)),
		Size:       w.config.MinSize + rng.IntN(w.config.MaxSize-w.config.MinSize+1),
		Idempotent: int(id) >= w.config.Producers,
		Acks:       w.config.Acks,
	}
	if op.Idempotent {
		op.Acks = workloads.AcksAll
	}
	for i := range op.Values {
		op.Values[i] = workloads.MakeValue(id, c.valueCount)
		c.valueCount++
	}
	return op
}

// drawRead returns a reader's next operation: usually a read at its position, sometimes after seeking
// back, or a listing of the end offset. After an out-of-range read it lists the log start, to resume
// there.
func (w *Workload) drawRead(c *client, rng *rand.Rand) workloads.Op {
	if c.outOfRange {
		return workloads.ListStart{Partition: w.config.Partitions[c.partition]}
	}
	c.partition = rng.IntN(len(w.config.Partitions))
	p := w.config.Partitions[c.partition]
	roll := rng.IntN(1000)
	switch {
	case roll < w.config.ListEndPerMille:
		return workloads.ListEnd{Partition: p}
	case roll < w.config.ListEndPerMille+w.config.SeekPerMille:
		c.positions[c.partition] = history.Offset(rng.Int64N(int64(c.positions[c.partition]) + 1))
	}
	return workloads.Read{Partition: p, From: c.positions[c.partition], MaxBytes: w.config.ReadMaxBytes}
}

// Done records how the client's operation ended.
func (w *Workload) Done(id history.Client, op workloads.Op, call, ret history.Time, r workloads.Result) {
	workloads.Record(&w.history, id, op, call, ret, r)
	wasFinalRead := false
	if w.finalRead != nil {
		wasFinalRead = w.finalRead.Done(id, op, r)
	}
	if wasFinalRead {
		if w.finalRead.Finished() {
			w.history.Final = w.finalRead.Logs()
		}
		return
	}
	w.inFlight--
	if r.Outcome == history.OK {
		w.updateOffsets(&w.clients[id], op, r)
	}
}

// updateOffsets advances the client's position and the known offsets of the partition after a
// successful operation.
func (w *Workload) updateOffsets(c *client, op workloads.Op, r workloads.Result) {
	switch op.(type) {
	case workloads.Read:
		c.outOfRange = r.OutOfRange
		if c.outOfRange {
			return
		}
		c.positions[c.partition] = max(c.positions[c.partition], r.Next)
		w.readEnds[c.partition] = max(w.readEnds[c.partition], r.Next)
	case workloads.ListStart, workloads.DeleteRecords:
		w.logStarts[c.partition] = max(w.logStarts[c.partition], r.Start)
		if c.positions != nil {
			c.positions[c.partition] = max(c.positions[c.partition], r.Start)
			c.outOfRange = false
		}
	}
}

// finalMaxBytes is the minimum fetch size of the final read, which keeps it fast. The main phase
// covers small fetches.
const finalMaxBytes = 64 << 10

// Finish starts the final read of every partition.
func (w *Workload) Finish() {
	if w.finalRead == nil {
		w.finalRead = workloads.NewFinalRead(w.config.Partitions, max(w.config.ReadMaxBytes, finalMaxBytes))
		w.finalRead.Barrier = w.config.Barrier
	}
}

// Finished reports whether everything is read; then History has the final
// logs.
func (w *Workload) Finished() bool { return w.finalRead != nil && w.finalRead.Finished() }

// History returns the operations recorded so far.
func (w *Workload) History() *history.History { return &w.history }
