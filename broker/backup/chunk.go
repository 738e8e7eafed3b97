package backup

import (
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file reads chunks, the objects that each hold a run of one partition's batches. They include markers and
// aborted or open transactions, which are filtered out here.

// getBatches returns the verified batches of a chunk.
func (r repository) getBatches(c Chunk) ([]record.Batch, error) {
	data, err := r.getChunk(c)
	if err != nil {
		return nil, err
	}
	return decodeChunk(c, data)
}

// decodeChunk splits the bytes of a chunk into batches, without copying them. Any error wraps objstore.ErrCorrupt.
func decodeChunk(c Chunk, data []byte) (batches []record.Batch, err error) {
	next := c.Base
	for rest := data; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		if err == nil {
			_, isMarker := b.Marker()
			if b.BaseOffset() < next || b.BaseOffset() >= c.Next || b.Count() <= 0 || b.Control() != isMarker {
				err = fmt.Errorf("unexpected batch of %d records at offset %d", b.Count(), b.BaseOffset())
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s at position %d: %v", objstore.ErrCorrupt, c.Key, len(data)-len(rest), err)
		}
		batches = append(batches, b)
		next, rest = b.NextOffset(), after
	}
	if next != c.Next {
		return nil, fmt.Errorf("%w: %s ends at offset %d instead of %d", objstore.ErrCorrupt, c.Key, next, c.Next)
	}
	return batches, nil
}

// uncommitted lists, by producer, the transactions that are aborted in a later chunk than the one they begin in, or are
// still open at the end of the backup. It decides whether to drop a batch whose marker is not in the same chunk.
type uncommitted map[record.ProducerID][]Transaction

func uncommittedOf(p *Partition) uncommitted {
	u := uncommitted{}
	for _, c := range p.Chunks {
		for _, t := range c.Aborted {
			u[t.Producer] = append(u[t.Producer], t)
		}
	}
	for _, t := range p.Open {
		// An open transaction has no marker, so all later batches of its producer belong to it.
		t.Marker = math.MaxInt64
		u[t.Producer] = append(u[t.Producer], t)
	}
	return u
}

// contains reports whether a batch belongs to one of the transactions.
func (u uncommitted) contains(b record.Batch) bool {
	return slices.ContainsFunc(u[b.ProducerID()], func(t Transaction) bool {
		return t.First <= b.BaseOffset() && b.BaseOffset() < t.Marker
	})
}

// committed reduces the batches of a chunk, in place, to those that a read_committed consumer gets.
func (u uncommitted) committed(batches []record.Batch) []record.Batch {
	// Walking backward finds each marker before the batches that it decides. commits has the outcome of each
	// producer's next marker in the chunk. Batches to drop are set to nil.
	commits := map[record.ProducerID]bool{}
	for i, b := range slices.Backward(batches) {
		if marker, ok := b.Marker(); ok {
			commits[b.ProducerID()] = marker.Commit
			batches[i] = nil
			continue
		}
		if !b.Transactional() {
			continue
		}
		commit, known := commits[b.ProducerID()]
		if !known {
			commit = !u.contains(b)
		}
		if !commit {
			batches[i] = nil
		}
	}
	return slices.DeleteFunc(batches, func(b record.Batch) bool { return b == nil })
}

// EachCommitted calls visit for the batches of a partition that a restore keeps and that end above from.
func EachCommitted(env *Env, p *Partition, from record.Offset, visit func(record.Batch) error) error {
	u := uncommittedOf(p)
	from = max(from, p.Start)
	for _, c := range p.Chunks {
		if c.Next <= from {
			continue
		}
		batches, err := repository{env}.getBatches(c)
		if err != nil {
			return err
		}
		for _, b := range u.committed(batches) {
			if b.NextOffset() <= from {
				continue
			}
			if err := visit(b); err != nil {
				return err
			}
		}
	}
	return nil
}
