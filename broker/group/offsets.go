package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// offsets are what is committed of one group.
type offsets struct {
	topics []topicOffsets // by name and block

	// emptied is when the group lost its last member, as far as the shard knows; 0
	// before, and never until there is a verified wall time to count from. It is soft: Sum
	// does not count it.
	emptied record.Timestamp

	// unstable holds the offsets of open transactions, in log order (KIP-447).
	unstable map[topicPartition][]pendingOffset
}

// topicOffsets are what is committed of one topic's name, or of a block of its
// partitions: no more than can be moved at no cost when one more comes. They may be of
// several topics that had the name one after the other, until the older ones' are buried.
type topicOffsets struct {
	name       string
	block      int32       // of every index in partitions
	partitions []committed // by index; not empty
}

const blockBits = 6

// blockOf is the block of a partition.
func blockOf(index int32) int32 { return index >> blockBits }

// committed is the offset of one partition at which a group goes on.
type committed struct {
	topic    metadata.TopicID // zero if the record does not say
	offset   record.Offset
	at       record.Timestamp // of the commit
	expires  record.Timestamp // as the client asked, or NoTimestamp
	metadata string           // the client's
	index    int32
	epoch    record.LeaderEpoch // of the last record before offset, or NoEpoch
}

type topicPartition struct {
	topic string
	index int32
}

// of reports whether c was committed for a topic. What a record of an old version says is
// of whatever topic has the name.
func (c *committed) of(t *metadata.Topic) bool {
	return t != nil && (c.topic == t.ID || c.topic == metadata.TopicID{})
}

func (k offsetOf) replay(s *Shard, value []byte) error {
	if value == nil {
		s.removePending(k)
		s.removeOffset(k)
		return nil
	}
	c, err := decodeOffset(value)
	if err != nil {
		return err
	}
	c.index = k.partition
	s.putOffset(k, c)
	if len(s.pending) > 0 {
		supersede(s.offsets[k.group].unstable[topicPartition{k.topic, k.partition}])
	}
	return nil
}

// offsetsOf returns a group's offsets, and adds them if there are none.
func (s *Shard) offsetsOf(group string) *offsets {
	o := s.offsets[group]
	if o == nil {
		o = &offsets{}
		s.offsets[strings.Clone(group)] = o
	}
	return o
}

func (s *Shard) putOffset(k offsetOf, c committed) {
	o := s.offsetsOf(k.group)
	i, ok := o.find(k.topic, k.partition)
	if !ok {
		var name string
		if t, ok := s.image.Topic(k.topic); ok {
			name = t.Name // one string for all groups
		} else {
			name = strings.Clone(k.topic)
		}
		o.topics = insert(o.topics, i, topicOffsets{name: name, block: blockOf(k.partition)})
	}
	t := &o.topics[i]
	j, ok := t.find(k.partition)
	if ok {
		t.partitions[j] = c
		return
	}
	t.partitions = insert(t.partitions, j, c)
	s.upkeep.stats.Committed++
}

func (s *Shard) removeOffset(k offsetOf) {
	o := s.offsets[k.group]
	i, ok := o.find(k.topic, k.partition)
	if !ok {
		return
	}
	t := &o.topics[i]
	j, ok := t.find(k.partition)
	if !ok {
		return
	}
	s.upkeep.stats.Committed--
	t.partitions = deleteAt(t.partitions, j)
	if len(t.partitions) == 0 {
		o.topics = deleteAt(o.topics, i)
	}
	if len(o.topics) == 0 && len(o.unstable) == 0 {
		delete(s.offsets, k.group)
	}
}

// insert is slices.Insert with less room to spare: most groups never have more
// partitions than they have after a minute.
func insert[T any](s []T, i int, v T) []T {
	if len(s) == cap(s) {
		s = append(make([]T, 0, len(s)+len(s)/8+1), s...)
	}
	return slices.Insert(s, i, v)
}

// find is where the block of a partition is or belongs, and whether it is there. A group
// that never committed is nil.
func (o *offsets) find(topic string, index int32) (int, bool) {
	if o == nil {
		return 0, false
	}
	// slices.BinarySearchFunc would copy every element that it compares.
	low, high, block := 0, len(o.topics), blockOf(index)
	for low < high {
		mid := (low + high) / 2
		t := &o.topics[mid]
		switch order := strings.Compare(t.name, topic); {
		case order == 0 && t.block == block:
			return mid, true
		case order < 0 || order == 0 && t.block < block:
			low = mid + 1
		default:
			high = mid
		}
	}
	return low, false
}

func (t *topicOffsets) find(index int32) (int, bool) {
	// A block usually has no holes, and then the index gives the position.
	if i := int(index - t.block<<blockBits); i < len(t.partitions) && t.partitions[i].index == index {
		return i, true
	}
	return slices.BinarySearchFunc(t.partitions, index, func(c committed, index int32) int { return cmp.Compare(c.index, index) })
}

// get is what is committed of a partition, or nil.
func (o *offsets) get(topic string, index int32) *committed {
	i, ok := o.find(topic, index)
	if !ok {
		return nil
	}
	j, ok := o.topics[i].find(index)
	if !ok {
		return nil
	}
	return &o.topics[i].partitions[j]
}

func (o *offsets) isUnstable(topic string, index int32) bool {
	if o == nil {
		return false
	}
	_, ok := o.unstable[topicPartition{topic, index}]
	return ok
}

// hasOffsets reports whether a group has committed anything that is still there.
func (s *Shard) hasOffsets(group string) bool { return s.offsets[group] != nil }

// forgetOffsets appends tombstones of all that a group committed.
func (s *Shard) forgetOffsets(group string, out *Out) {
	o := s.offsets[group]
	if o == nil {
		return
	}
	for i := range o.topics {
		t := &o.topics[i]
		for j := range t.partitions {
			out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetOf{group, t.name, t.partitions[j].index})})
		}
	}
	for _, tp := range o.unstablePartitions() {
		if o.get(tp.topic, tp.index) == nil {
			out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetOf{group, tp.topic, tp.index})})
		}
	}
}

// sumOffsets is a hash of all that is committed.
func (s *Shard) sumOffsets() uint64 {
	h := fnv(14695981039346656037)
	for _, id := range slices.Sorted(maps.Keys(s.offsets)) {
		if o := s.offsets[id]; len(o.topics)+len(o.unstable) > 0 {
			h = o.sumPending(o.sum(h.str(id)))
		}
	}
	return uint64(h)
}

func (o *offsets) sum(h fnv) fnv {
	h = h.num(int64(len(o.topics)))
	for i := range o.topics {
		t := &o.topics[i]
		h = h.str(t.name).num(int64(len(t.partitions)))
		for j := range t.partitions {
			c := &t.partitions[j]
			h = h.num(int64(c.index)).str(string(c.topic[:])).num(int64(c.offset)).num(int64(c.epoch)).
				num(int64(c.at)).num(int64(c.expires)).str(c.metadata)
		}
	}
	return h
}

// fnv is FNV-1a.
type fnv uint64

func (h fnv) num(v int64) fnv {
	for range 8 {
		h = (h ^ fnv(v&math.MaxUint8)) * 1099511628211
		v >>= 8
	}
	return h
}

func (h fnv) str(s string) fnv {
	h = h.num(int64(len(s)))
	for i := range len(s) {
		h = (h ^ fnv(s[i])) * 1099511628211
	}
	return h
}
