package tier

import (
	"fmt"
	"io"
	"sort"

	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// An uploadTask copies up to maxBytes of a tiered partition's local batches in [from, limit) to one object in the
// object store. It reads and verifies them first, and sends that copy, so that neither a failing disk nor the reuse of
// the file can change what is stored.
//
// Its output is the object's descriptor (remotelog.Object), which has its id, offsets and size. Run returns that even
// if the write fails.
type uploadTask struct {
	leader *leader // the partition's upload state, for the method done; Run must not use it

	partition            remotelog.Partition
	id                   remotelog.ID
	view                 storage.View
	from, limit          record.Offset // limit is at most the last stable offset
	maxBytes, chunkBytes int64
	aborted              storage.AbortIndex
	producers            *producer.State // covers at least the records below limit
	appendTime           record.Timestamp
	spansSegments        bool // one object may have the batches of several segments, up to maxBytes

	dir    int
	urgent bool
	yield  objstore.YieldFunc // nil if the task runs at full speed
}

// readStepBytes is how much an upload reads between two calls of yield.
const readStepBytes = 512 << 10

// WithYield implements objstore.WithYield.
func (t *uploadTask) WithYield(yield objstore.YieldFunc) objstore.Task {
	paced := *t
	if !t.urgent {
		paced.yield = yield
	}
	return &paced
}

func (t *uploadTask) processed(bytes int64) {
	if t.yield != nil {
		t.yield(t.dir, bytes)
	}
}

func (*uploadTask) Class() objstore.Class { return objstore.Upload }
func (t *uploadTask) MemoryBytes() int64 {
	const bytesPerProducer = 150 // with five batches
	return t.maxBytes + int64(t.producers.Len())*bytesPerProducer
}

func (t *uploadTask) String() string {
	return fmt.Sprintf("upload log=%s offsets=[%d,%d) max=%d nonce=%x", storage.LogID(t.partition), t.from, t.limit, t.maxBytes, t.id.Nonce)
}

func (t *uploadTask) Run(s objstore.Store) (objstore.Output, error) {
	data, err := t.read()
	if err != nil {
		return objstore.Output{}, err
	}
	o, parts := remotelog.EncodeData(t.partition, t.id, data, t.chunkBytes)
	body, size := newPartsReader(parts)
	return objstore.Output{Meta: o.AppendTo(nil)}, s.Put(t.partition.Key(o.ID), yieldingBody{body, t}, size)
}

// A yieldingBody paces the hashing and the sending of an object.
type yieldingBody struct {
	body io.ReaderAt
	task *uploadTask
}

func (b yieldingBody) ReadAt(p []byte, pos int64) (int, error) {
	n, err := b.body.ReadAt(p, pos)
	b.task.processed(int64(n))
	return n, err
}

// read returns the object's contents: its batches, their aborted transactions, and the producer state at their end.
func (t *uploadTask) read() (remotelog.Data, error) {
	d := remotelog.Data{AppendTime: t.appendTime}
	next, bytesLeft := t.from, t.maxBytes
	for len(d.Batches) == 0 || t.spansSegments && next < t.limit && bytesLeft > 0 {
		var batches []record.Batch
		region, err := t.view.Read(next, t.limit, bytesLeft)
		if err == nil {
			batches, err = t.readBatches(region, next)
		}
		if err != nil && len(d.Batches) == 0 {
			return d, err
		}
		if err != nil { // keep the intact batches; the read for the next object reports the error
			break
		}
		d.Batches = append(d.Batches, batches...)
		next, bytesLeft = batches[len(batches)-1].NextOffset(), bytesLeft-region.Len
	}
	// A gap batch stands for offsets that compaction has removed. Replicas merge those batches differently, so an
	// object from an earlier leader may end inside this replica's gap batch. Keep only the rest of the gap.
	if first := d.Batches[0]; first.IsGap() && first.BaseOffset() < t.from {
		assert.Reached("tier: upload starts within a gap")
		d.Batches[0] = record.Gap(t.from, first.NextOffset(), first.LeaderEpoch())
	}
	aborted, err := t.view.Aborted(t.aborted, t.from, next)
	if err != nil {
		return d, err
	}
	for _, a := range aborted {
		d.Aborted = append(d.Aborted, remotelog.AbortedTxn(a))
	}
	d.Producers = t.producers.SnapshotBelow(next)
	return d, nil
}

// readBatches copies and verifies the batches of a region that starts with from.
func (t *uploadTask) readBatches(region storage.Region, from record.Offset) (batches []record.Batch, err error) {
	pos, end := region.Pos, region.Pos+region.Len
	for len(batches) == 0 || pos < end {
		step, err := t.view.ReadBatches(from, min(end-pos, readStepBytes))
		if err != nil {
			return nil, err
		}
		// A batch's CRC covers neither its base offset nor its leader epoch.
		if len(step) == 0 || len(batches) > 0 && step[0].BaseOffset() != from {
			return nil, t.damage(region, pos, fmt.Sprintf("no batch starts at offset %d", from))
		}
		stepPos := pos
		for _, b := range step {
			if want := epochOf(t.view.Epochs(), b.NextOffset()-1); b.LeaderEpoch() != want || b.NextOffset() > t.limit {
				what := fmt.Sprintf("the batch at offset %d has leader epoch %d and ends at %d, want epoch %d and at most %d",
					b.BaseOffset(), b.LeaderEpoch(), b.NextOffset(), want, t.limit)
				return nil, t.damage(region, pos, what)
			}
			from, pos = b.NextOffset(), pos+int64(len(b))
		}
		batches = append(batches, step...)
		t.processed(pos - stepPos)
	}
	return batches, nil
}

func (t *uploadTask) damage(region storage.Region, pos int64, what string) error {
	if region.File == nil { // the first batch extends beyond the limit
		return fmt.Errorf("log %s: %s", storage.LogID(t.partition), what)
	}
	return &storage.CorruptionError{File: region.File.Name(), Pos: pos, What: what}
}

// epochOf returns the leader epoch of an offset, or NoEpoch if it precedes epochs.
func epochOf(epochs []storage.EpochStart, offset record.Offset) record.LeaderEpoch {
	i := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start > offset })
	if i == 0 {
		return record.NoEpoch
	}
	return epochs[i-1].Epoch
}

// putParts writes the concatenation of parts.
func putParts(s objstore.Store, key string, parts [][]byte) error {
	body, size := newPartsReader(parts)
	return s.Put(key, body, size)
}

func newPartsReader(parts [][]byte) (body partsReader, size int64) {
	body = partsReader{parts: parts, ends: make([]int64, len(parts))}
	for i, part := range parts {
		size += int64(len(part))
		body.ends[i] = size
	}
	return body, size
}

// A partsReader reads the concatenation of byte slices.
type partsReader struct {
	parts [][]byte
	ends  []int64 // the position after each part
}

func (r partsReader) ReadAt(p []byte, pos int64) (n int, err error) {
	i := sort.Search(len(r.ends), func(i int) bool { return r.ends[i] > pos })
	for ; n < len(p) && i < len(r.parts); i++ {
		part, left := r.parts[i], r.ends[i]-pos-int64(n)
		n += copy(p[n:], part[int64(len(part))-left:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
