package shard

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Part is a piece of a shard's state: the groups of one protocol, or the offsets.
type Part interface {
	// Replay applies a record to the state of its own key only, because compaction may have removed the records
	// around it. A group or member exists while any of its keys has a value. timestamp is 0 if unknown.
	Replay(r Record, timestamp record.Timestamp) error
	// StartGroup repairs a group and starts its sessions, once the log has been replayed. The part may lack the id.
	StartGroup(id string, at EventTime, out *Output)
	// Start starts the periodic timers, after all calls of StartGroup.
	Start(at EventTime, out *Output)
	// AddToHash adds the durable state to h.
	AddToHash(h Hash) Hash
	// Shrink releases what is no longer used. It follows each complete check for expired offsets.
	Shrink(out *Output)
}

// Protocol holds the groups of one type.
type Protocol interface {
	Part
	// OwnsKind reports whether the protocol replays the records with a key version.
	OwnsKind(kind uint16) bool
	// Lookup returns the group with the given id, or nil.
	Lookup(id string) Group
}

// TopicWatcher is a Protocol whose groups act on a change of Shard.TopicsVersion without waiting for a request.
type TopicWatcher interface {
	// TopicsChanged is called for every id of the shard, in slices.
	TopicsChanged(id string, at EventTime, out *Output)
}

// Offsets holds the committed and pending offsets of all groups. Package offsets implements it.
type Offsets interface {
	Part
	ReplayTransactional(producerID record.ProducerID, control bool, r Record) error
	// ImageChanged is called after delta has changed the shard's image.
	ImageChanged(delta metadata.Delta, at EventTime, out *Output)
	// Moving reports whether some offsets may be stored under the former name of their topic. Move corrects those of one
	// group, and then runs an operation.
	Moving() bool
	Move(group string, then Operation, at EventTime, out *Output)
	Has(group string) bool
	MarkEmpty(group string, at EventTime)
	TombstoneAll(group string, out *Output)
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
type Table[G Group] struct {
	ByID  map[string]G // changed only by Put and Remove
	shard *Shard
	peak  int // for component.ShrinkMap
}

func NewTable[G Group](s *Shard) Table[G] { return Table[G]{ByID: map[string]G{}, shard: s} }

// Put adds or replaces a group.
func (t *Table[G]) Put(id string, g G) {
	if _, ok := t.ByID[id]; !ok {
		t.shard.IDs.Add(id)
	}
	t.ByID[id] = g
}

// Remove removes a group, if the table has it.
func (t *Table[G]) Remove(id string) {
	delete(t.ByID, id)
	t.shard.ReleaseID(id)
}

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

func (t *Table[G]) Shrink(*Output) { t.ByID = component.ShrinkMap(t.ByID, &t.peak) }
