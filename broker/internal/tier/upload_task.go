package tier

import (
	"fmt"
	"io"
	"sort"

	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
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
	producers            []byte // the producer state at limit
	appendTime           record.Timestamp
}

func (*uploadTask) Class() objstore.Class { return objstore.Upload }
func (t *uploadTask) MemoryBytes() int64  { return t.maxBytes + int64(len(t.producers)) }

func (t *uploadTask) String() string {
	return fmt.Sprintf("upload log=%s offsets=[%d,%d) max=%d nonce=%x", storage.LogID(t.partition), t.from, t.limit, t.maxBytes, t.id.Nonce)
}

func (t *uploadTask) Run(s objstore.Store) (objstore.Output, error) {
	data, err := t.read()
	if err != nil {
		return objstore.Output{}, err
	}
	o, parts := remotelog.EncodeData(t.partition, t.id, data, t.chunkBytes)
	return objstore.Output{Meta: o.AppendTo(nil)}, putParts(s, t.partition.Key(o.ID), parts)
}

// read returns the object's contents: its batches, their aborted transactions, and the producer state at their end.
func (t *uploadTask) read() (remotelog.Data, error) {
	d := remotelog.Data{AppendTime: t.appendTime}
	// Read returns the batches' location in their segment. ReadBatches copies and verifies them.
	region, err := t.view.Read(t.from, t.limit, t.maxBytes)
	if err != nil {
		return d, err
	}
	if d.Batches, err = t.view.ReadBatches(t.from, region.Len); err != nil {
		return d, err
	}
	// A batch's CRC covers neither its leader epoch nor its base offset. ReadBatches has checked the latter.
	pos := region.Pos
	for _, b := range d.Batches {
		if want := epochOf(t.view.Epochs(), b.NextOffset()-1); b.LeaderEpoch() != want || b.NextOffset() > t.limit {
			what := fmt.Sprintf("the batch at offset %d has leader epoch %d and ends at %d, want epoch %d and at most %d",
				b.BaseOffset(), b.LeaderEpoch(), b.NextOffset(), want, t.limit)
			return d, t.damage(region, pos, what)
		}
		pos += int64(len(b))
	}
	// A gap batch stands for offsets that compaction has removed. Replicas merge those batches differently, so an
	// object from an earlier leader may end inside this replica's gap batch. Keep only the rest of the gap.
	if first := d.Batches[0]; first.IsGap() && first.BaseOffset() < t.from {
		assert.Reached("tier: upload starts within a gap")
		d.Batches[0] = record.Gap(t.from, first.NextOffset(), first.LeaderEpoch())
	}
	next := d.Batches[len(d.Batches)-1].NextOffset()
	aborted, err := t.view.Aborted(t.aborted, t.from, next)
	if err != nil {
		return d, err
	}
	for _, a := range aborted {
		d.Aborted = append(d.Aborted, remotelog.AbortedTxn(a))
	}
	producers, err := producer.Restore(t.producers, 0)
	d.Producers = producers.SnapshotBelow(next)
	return d, err
}

func (t *uploadTask) damage(region storage.Region, pos int64, what string) error {
	if region.File == nil { // the first batch extends beyond the limit
		return fmt.Errorf("log %s: %s", storage.LogID(t.partition), what)
	}
	return &storage.DamageError{File: region.File.Name(), Pos: pos, What: what}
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
	body := partsReader{parts: parts, ends: make([]int64, len(parts))}
	size := int64(0)
	for i, part := range parts {
		size += int64(len(part))
		body.ends[i] = size
	}
	return s.Put(key, body, size)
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
