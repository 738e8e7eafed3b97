package offsets

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/storage/record"
)

// pendingOffset is an offset commit of an open transaction.
type pendingOffset struct {
	committedOffset
	producer record.ProducerID
	// superseded means that a later record of the same key (group, topic and partition) has taken effect.
	// Compaction keeps that record, so this offset must not replace it, even if this transaction commits
	// last.
	superseded bool
}

// supersede marks pending offsets as superseded, so that they never take effect.
func supersede(pending []pendingOffset) {
	for i := range pending {
		pending[i].superseded = true
	}
}

// ReplayTransactional applies a record of a transactional batch: an offset commit, or
// with control set, the marker that ends the producer's transaction.
func (s *Store) ReplayTransactional(producerID record.ProducerID, control bool, r shard.Record) error {
	if control {
		var key kmsg.ControlRecordKey
		err := key.ReadFrom(r.Key)
		isMarker := key.Type == kmsg.ControlRecordKeyTypeCommit || key.Type == kmsg.ControlRecordKeyTypeAbort
		if err != nil || !isMarker {
			return fmt.Errorf("%w: control record is not a transaction marker", format.ErrUnknownRecord)
		}
		s.endTransaction(producerID, key.Type == kmsg.ControlRecordKeyTypeCommit)
		return nil
	}
	if !isOffsetKey(r.Key) {
		return fmt.Errorf("%w: transactional record is not an offset commit", format.ErrUnknownRecord)
	}
	// The decoded strings share memory with the argument and are retained below, hence the clone.
	k, keyErr := decodeOffsetKey(slices.Clone(r.Key))
	c, valueErr := decodeOffset(r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return err
	}
	c.partition = k.partition
	offsets := s.getOrCreateOffsets(k.group)
	tp := topicPartition{k.topic, k.partition}
	if offsets.pending == nil {
		offsets.pending = map[topicPartition][]pendingOffset{}
	}
	// A transaction has at most one pending offset per key. A repeated commit replaces the earlier one and
	// goes to the end of the list, which is in log order.
	if i := offsets.pendingIndex(tp, producerID); i >= 0 {
		offsets.pending[tp] = slices.Delete(offsets.pending[tp], i, i+1)
	} else {
		s.pendingTxns[producerID] = append(s.pendingTxns[producerID], k)
	}
	offsets.pending[tp] = append(offsets.pending[tp], pendingOffset{committedOffset: c, producer: producerID})
	return nil
}

// pendingIndex returns the index in o.pending[tp] of a producer's pending offset, or -1. o may be nil.
func (o *groupOffsets) pendingIndex(tp topicPartition, id record.ProducerID) int {
	if o == nil {
		return -1
	}
	return slices.IndexFunc(o.pending[tp], func(p pendingOffset) bool { return p.producer == id })
}

// endTransaction removes a producer's pending offsets. With commit, each becomes the committed offset,
// unless a later record of its key has already taken effect.
func (s *Store) endTransaction(producerID record.ProducerID, commit bool) {
	for _, k := range s.pendingTxns[producerID] {
		offsets := s.byGroup[k.group]
		tp := topicPartition{k.topic, k.partition}
		i := offsets.pendingIndex(tp, producerID)
		if i < 0 {
			continue // deleted by a tombstone
		}
		pending := offsets.pending[tp]
		s.pendingOffsetEnded(k, pending[i].topicID)
		if commit && !pending[i].superseded {
			s.putOffset(k, pending[i].committedOffset)
			// The offsets of other open transactions that precede this one in the log can no longer take
			// effect.
			supersede(pending[:i])
		}
		offsets.pending[tp] = slices.Delete(pending, i, i+1)
		if len(offsets.pending[tp]) == 0 {
			s.removePending(k)
		}
	}
	delete(s.pendingTxns, producerID)
}

// removePending drops all pending offsets of a key. If the group then has neither pending nor committed
// offsets, it also removes the group's entry from s.byGroup.
func (s *Store) removePending(k offsetKey) {
	o := s.byGroup[k.group]
	if o == nil {
		return
	}
	delete(o.pending, topicPartition{k.topic, k.partition})
	if len(o.pending) > 0 {
		return
	}
	o.pending = nil
	if len(o.blocks) == 0 { // no committed offsets either
		s.removeGroup(k.group)
	}
}

func (o *groupOffsets) pendingPartitions() []topicPartition {
	//pawl:total-order keys of one map differ
	return slices.SortedFunc(maps.Keys(o.pending), func(a, b topicPartition) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
	})
}

func (o *groupOffsets) addPendingToHash(h shard.Hash) shard.Hash {
	for _, tp := range o.pendingPartitions() {
		for _, p := range o.pending[tp] {
			h = h.AddString(tp.topic).AddInt(int64(tp.index)).AddInt(int64(p.producer)).AddInt(int64(p.offset))
		}
	}
	return h
}
