package partition

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/storage"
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

// AppendResult is the outcome of a LocalAppend.
type AppendResult struct {
	ID   uint64
	Base record.Offset // the batch's first offset, or -1 if it was not appended
	Err  error         // as for a produce with acks=all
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

// ReadResult is the outcome of a LocalRead. Start and End are the log start and end offsets. Region locates
// the batches, and Compaction says how far their log has been compacted.
type ReadResult struct {
	ID                        uint64
	Err                       error // as for a consumer's fetch
	Start, HighWatermark, End record.Offset
	Region                    storage.Region
	Compaction                storage.Compaction
}

// localIO serves the broker's coordinators.
type localIO struct {
	table *Table
	reads map[job.Ticket]pendingRead
}

type pendingRead struct {
	partition *Partition
	result    ReadResult
}

// AppendLocal appends a batch or a transaction marker regardless of the topic's
// limits. Its result appears in Out.Appended when it has been committed or has
// failed; there is no timeout.
func (t *Table) AppendLocal(a LocalAppend, at Moment, out *Out) {
	if err := t.local.append(a, at, out); err != nil {
		out.Appended = append(out.Appended, AppendResult{ID: a.ID, Base: -1, Err: err})
	}
}

// ReadLocal locates batches without waiting for new ones. Its result appears in
// Out.Reads, at once or after a job. It may be stale, because the read does not check that this broker still
// leads; Confirm does that.
func (t *Table) ReadLocal(r LocalRead, at Moment, out *Out) { t.local.read(r, at, out) }

// writable returns a partition that accepts the broker's own appends.
func (l *localIO) writable(topic string, index int32) (*Partition, error) {
	p, err := l.table.findAny(topic, index)
	if err != nil {
		return nil, err
	}
	const internal = true // the broker's own write, which may use part of the disk reserve
	return p, cmp.Or(p.checkWritable(acksAll), l.table.disk.checkProduce(p, internal))
}

func (l *localIO) append(a LocalAppend, at Moment, out *Out) error {
	p, err := l.writable(a.Topic, a.Partition)
	if err != nil {
		return err
	}
	w := appendWaiter{local: true, localID: a.ID}
	// While the topic is being restored from a backup, a marker that ends no open transaction succeeds without being
	// appended, because it would take the offset of a restored record.
	if a.Batch.Control() && p.skipsMarker(a.Batch) {
		out.Appended = append(out.Appended, AppendResult{ID: a.ID, Base: -1})
		return nil
	}
	if a.Batch.Control() {
		return l.table.writer.appendMarker(p, a.Batch, w, at, out)
	}
	l.table.writer.append(p, a.Batch, w, at, out)
	return nil
}

func (l *localIO) read(r LocalRead, at Moment, out *Out) {
	t := l.table
	p, err := t.find(r.Topic, r.Partition)
	if err != nil {
		out.Reads = append(out.Reads, ReadResult{ID: r.ID, Err: err})
		return
	}
	// Validate the position as for a consumer's fetch, which sets check.limit to the high watermark, or
	// check.blockedErr if the leader cannot serve yet. An arrival time of -1 precedes every lease, so the
	// read does not wait for leadership to be confirmed.
	var check readResult
	position := session.Entry{Ask: session.Ask{Offset: r.From, LeaderEpoch: r.Epoch, LastFetchedEpoch: record.NoEpoch}}
	err = t.reader.checkConsumer(p, &position, &fetchParams{arrived: -1}, &check, at)
	result := ReadResult{
		ID: r.ID, Err: cmp.Or(err, check.blockedErr),
		Start: p.replica.LogStart(), HighWatermark: p.replica.HighWatermark(), End: p.replica.LogEnd(),
	}
	// inMemory is false if the batches are not in the log's in-memory tail, so that a job must locate them.
	inMemory := true
	if result.Err == nil && r.From < check.limit {
		result.Compaction = p.view.Compaction()
		result.Region, inMemory = p.view.Find(r.From, check.limit, r.MaxBytes)
	}
	if inMemory {
		out.Reads = append(out.Reads, result)
		return
	}
	t.lastTicket++
	l.reads[t.lastTicket] = pendingRead{p, result}
	out.Jobs = append(out.Jobs, job.Read{Ticket: t.lastTicket, View: p.view, From: r.From, Limit: check.limit, MaxBytes: r.MaxBytes})
}

// readDone takes the result of a read job and reports whether it was a local one.
func (l *localIO) readDone(j job.Read, res job.Result, at Moment, out *Out) bool {
	r, ok := l.reads[j.Ticket]
	if !ok {
		return false
	}
	delete(l.reads, j.Ticket)
	if res.Err != nil && l.table.stillOpen(r.partition) {
		l.table.readFailed(r.partition, res.Err, at, out)
	}
	r.result.Region, r.result.Err = res.Region, res.Err
	out.Reads = append(out.Reads, r.result)
	return true
}
