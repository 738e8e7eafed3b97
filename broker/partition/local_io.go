package partition

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/repair"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A LocalAppend is a batch that the broker itself writes to a partition it leads.
type LocalAppend struct {
	ID        uint64 // chosen by the caller
	Topic     string
	Partition int32
	Batch     record.Batch
}

// A LocalRead asks for committed batches of a partition that the broker leads.
type LocalRead struct {
	ID        uint64 // chosen by the caller
	Topic     string
	Partition int32
	Epoch     record.LeaderEpoch
	From      record.Offset
	MaxBytes  int64
}

// localIO serves the broker's coordinators.
type localIO struct {
	*local.Catalog
	reader   *reader
	writer   *writer
	disk     *diskGuard
	repairer *repair.Repairer
}

// AppendLocal appends a batch or a transaction marker regardless of the topic's
// limits. Its result appears in Output.Appended when it has been committed or has
// failed; there is no timeout.
func (t *Table) AppendLocal(a LocalAppend, at EventTime, out *Output) {
	if err := t.localIO.append(a, at, out); err != nil {
		out.Appended = append(out.Appended, AppendResult{ID: a.ID, Base: -1, Err: err})
	}
}

// ReadLocal locates batches without waiting for new ones. Its result appears in
// Output.Reads, at once or after a job. It may be stale, because the read does not check that this broker still
// leads; Confirm does that.
func (t *Table) ReadLocal(r LocalRead, at EventTime, out *Output) { t.localIO.read(r, at, out) }

// writable returns a partition that accepts the broker's own appends.
func (l *localIO) writable(topic string, index int32) (*local.Partition, error) {
	p, err := l.FindAny(topic, index)
	if err != nil {
		return nil, err
	}
	const internal = true // the broker's own write, which may use part of the disk reserve
	return p, cmp.Or(checkWritable(p, acksAll), l.disk.checkProduce(p, internal))
}

func (l *localIO) append(a LocalAppend, at EventTime, out *Output) error {
	p, err := l.writable(a.Topic, a.Partition)
	if err != nil {
		return err
	}
	w := appendWaiter{local: true, localID: a.ID}
	if a.Batch.Control() && skipsMarker(p, a.Batch) {
		out.Appended = append(out.Appended, AppendResult{ID: a.ID, Base: -1})
		return nil
	}
	if a.Batch.Control() {
		return l.writer.appendMarker(p, a.Batch, w, at, out)
	}
	l.writer.append(p, a.Batch, w, at, out)
	return nil
}

func (l *localIO) read(r LocalRead, at EventTime, out *Output) {
	p, err := l.Find(r.Topic, r.Partition)
	if err == nil && p.Suspended() {
		err = errSuspended
	}
	if err != nil {
		out.Reads = append(out.Reads, ReadResult{ID: r.ID, Err: err})
		return
	}
	// An arrival time of -1 precedes every lease, so the read does not wait for leadership to be confirmed.
	var check readResult
	position := session.Entry{FetchParams: session.FetchParams{Offset: r.From, LeaderEpoch: r.Epoch, LastFetchedEpoch: record.NoEpoch}}
	err = l.reader.checkConsumer(p, &position, &fetchParams{arrived: -1}, &check, at)
	result := ReadResult{
		ID: r.ID, Err: cmp.Or(err, check.blockedErr),
		Start: p.Replica.LogStart(), HighWatermark: p.Replica.HighWatermark(), End: p.Replica.LogEnd(),
	}
	inMemory := true
	if result.Err == nil && r.From < check.limit {
		result.Compaction = p.View.Compaction()
		result.Region, inMemory = p.View.Find(r.From, check.limit, r.MaxBytes)
	}
	if inMemory {
		out.Reads = append(out.Reads, result)
		return
	}
	pending := result // a copy, so that result stays on the stack
	ticket := l.Events.Await(func(res job.Result, at EventTime, out *Output) {
		l.repairer.ReadFailed(p, res.Err, at, out)
		pending.Region, pending.Err = res.Region, res.Err
		out.Reads = append(out.Reads, pending)
	})
	out.Jobs = append(out.Jobs, job.Read{Ticket: ticket, View: p.View, From: r.From, Limit: check.limit, MaxBytes: r.MaxBytes})
}
