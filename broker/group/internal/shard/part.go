package shard

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Part is a piece of a shard's state: the groups of one protocol, or the offsets.
type Part interface {
	// Replay applies a record to the state of its own key only, because compaction may have removed the records
	// around it. A group or member exists while any of its keys has a value. timestamp is 0 if unknown.
	Replay(r Record, timestamp record.Timestamp) error
	// Start starts sessions and periodic timers, once the log has been replayed.
	Start(at Moment, out *Out)
	// ImageChanged is called after delta has changed the shard's image from oldImage.
	ImageChanged(oldImage metadata.Image, delta metadata.Delta, at Moment, out *Out)
	// AppendIDs appends the ids of all groups, in any order.
	AppendIDs(ids []string) []string
	// AddToHash adds the durable state to h.
	AddToHash(h Hash) Hash
	// Shrink releases what is no longer used. It follows each complete check for expired offsets.
	Shrink(out *Out)
}

// Protocol holds the groups of one type.
type Protocol interface {
	Part
	// OwnsKind reports whether the protocol replays the records with a key version.
	OwnsKind(kind uint16) bool
	// Lookup returns the group with the given id, or nil.
	Lookup(id string) Group
}

// Offsets holds the committed and pending offsets of all groups. Package offsets implements it.
type Offsets interface {
	Part
	ReplayTransactional(producerID record.ProducerID, control bool, r Record) error
	Has(group string) bool
	MarkEmpty(group string, at Moment)
	TombstoneAll(group string, out *Out)
}

// PartOf returns the part of s that has type P, or s itself.
func PartOf[P any](s *Shard) P {
	for candidate := range s.parts {
		if p, ok := candidate.(P); ok {
			return p
		}
	}
	return any(s).(P)
}

// Table maps ids to groups. A protocol embeds it for the methods that need nothing else.
type Table[G Group] struct{ ByID map[string]G }

func NewTable[G Group]() Table[G] { return Table[G]{map[string]G{}} }

func (t *Table[G]) Lookup(id string) Group {
	if g, ok := t.ByID[id]; ok {
		return g
	}
	return nil
}

// Sorted yields the groups in the order of their ids.
func (t *Table[G]) Sorted(yield func(string, G) bool) {
	for _, id := range slices.Sorted(maps.Keys(t.ByID)) {
		if !yield(id, t.ByID[id]) {
			return
		}
	}
}

func (t *Table[G]) AppendIDs(ids []string) []string { return AppendKeys(ids, t.ByID) }

func (t *Table[G]) Shrink(*Out) { t.ByID = CopyToFit(t.ByID) }

// AppendKeys appends the keys of m, in any order.
func AppendKeys[V any](keys []string, m map[string]V) []string {
	keys = slices.Grow(keys, len(m))
	for key := range m { //pawl:unordered the caller sorts them
		keys = append(keys, key)
	}
	return keys
}
