package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// This file tracks transactional offset commits. They are pending, or "unstable", until the
// transaction's marker commits or aborts them (KIP-447).

// TxnRecords are offset commits that form one transactional batch.
type TxnRecords struct {
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	Records       []Record
}

// pendingOffset is an offset commit of an open transaction.
type pendingOffset struct {
	committedOffset
	producer record.ProducerID
	// superseded means that a later record of the same key (group, topic and partition) has taken effect.
	// Compaction keeps that record, so this offset must not replace it, even if this transaction commits
	// last.
	superseded bool
}

func supersede(pending []pendingOffset) {
	for i := range pending {
		pending[i].superseded = true
	}
}

// ReplayTransactional applies a record of a transactional batch: an offset commit, or
// with control set, the marker that ends the producer's transaction.
func (s *Shard) ReplayTransactional(id record.ProducerID, control bool, r Record) error {
	if control {
		var key kmsg.ControlRecordKey
		if key.ReadFrom(r.Key) != nil || key.Type != kmsg.ControlRecordKeyTypeCommit && key.Type != kmsg.ControlRecordKeyTypeAbort {
			return fmt.Errorf("%w: control record is not a transaction marker", errUnknownKey)
		}
		s.endTransaction(id, key.Type == kmsg.ControlRecordKeyTypeCommit)
		return nil
	}
	if !isOffsetKey(r.Key) {
		return fmt.Errorf("%w: transactional record is not an offset commit", errUnknownKey)
	}
	// The decoded strings share memory with the argument and are retained below, hence the clone.
	k, keyErr := decodeOffsetKey(slices.Clone(r.Key))
	c, valueErr := decodeOffset(r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return err
	}
	c.index = k.partition
	o, tp := s.offsetsOf(k.group), topicPartition{k.topic, k.partition}
	if o.unstable == nil {
		o.unstable = map[topicPartition][]pendingOffset{}
	}
	// A transaction has at most one pending offset per key. A repeated commit replaces the earlier one and
	// goes to the end of the list, which is in log order.
	if i := o.pendingOf(tp, id); i >= 0 {
		o.unstable[tp] = slices.Delete(o.unstable[tp], i, i+1)
	} else {
		s.pendingTxns[id] = append(s.pendingTxns[id], k)
	}
	o.unstable[tp] = append(o.unstable[tp], pendingOffset{committedOffset: c, producer: id})
	return nil
}

// pendingOf returns the index in o.unstable[tp] of a producer's pending offset, or -1. o may be nil.
func (o *groupOffsets) pendingOf(tp topicPartition, id record.ProducerID) int {
	if o == nil {
		return -1
	}
	return slices.IndexFunc(o.unstable[tp], func(p pendingOffset) bool { return p.producer == id })
}

// endTransaction removes a producer's pending offsets. With commit, each becomes the committed offset,
// unless a later record of its key has already taken effect.
func (s *Shard) endTransaction(id record.ProducerID, commit bool) {
	for _, k := range s.pendingTxns[id] {
		o, tp := s.offsets[k.group], topicPartition{k.topic, k.partition}
		i := o.pendingOf(tp, id)
		if i < 0 {
			continue // deleted by a tombstone
		}
		pending := o.unstable[tp]
		if commit && !pending[i].superseded {
			s.putOffset(k, pending[i].committedOffset)
			// The offsets of other open transactions that precede this one in the log can no longer take
			// effect.
			supersede(pending[:i])
		}
		// Remove the offset. pending still has its old length, so 1 means that none is left.
		if o.unstable[tp] = slices.Delete(pending, i, i+1); len(pending) == 1 {
			s.removePending(k)
		}
	}
	delete(s.pendingTxns, id)
}

// removePending drops all pending offsets of a key. If the group then has neither pending nor committed
// offsets, it also removes the group's entry from s.offsets.
func (s *Shard) removePending(k offsetKey) {
	o := s.offsets[k.group]
	if o == nil {
		return
	}
	if delete(o.unstable, topicPartition{k.topic, k.partition}); len(o.unstable) == 0 {
		if o.unstable = nil; len(o.topics) == 0 {
			delete(s.offsets, k.group)
		}
	}
}

// unstablePartitions returns the partitions with pending offsets, in order.
func (o *groupOffsets) unstablePartitions() []topicPartition {
	//pawl:total-order keys of one map differ
	return slices.SortedFunc(maps.Keys(o.unstable), func(a, b topicPartition) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
	})
}

// sumPending adds the pending offsets to the hash h.
func (o *groupOffsets) sumPending(h fnv) fnv {
	for _, tp := range o.unstablePartitions() {
		for _, p := range o.unstable[tp] {
			h = h.str(tp.topic).num(int64(tp.index)).num(int64(p.producer)).num(int64(p.offset))
		}
	}
	return h
}
