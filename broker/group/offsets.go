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

// groupOffsets holds the committed and pending offsets of one group.
type groupOffsets struct {
	topics []topicOffsets // sorted by name and block

	// emptySince is when the group lost its last member, from which the retention of its offsets counts. It
	// is 0 if the shard knows of no such time. If the node could not trust its wall clock at that moment,
	// it is the maximum timestamp (the constant never) until an expiry check sets it. It is transient, so
	// the state hash (Shard.Sum) ignores it.
	emptySince record.Timestamp

	// unstable holds the offsets of open transactions, in log order (KIP-447).
	unstable map[topicPartition][]pendingOffset
}

// topicOffsets holds the offsets of one block of a topic name. A block is a range of 64 consecutive
// partition indexes. Blocks are small, so that an insertion is cheap. After a topic is recreated, a block
// may mix offsets of several topic ids until the old ones are tombstoned.
type topicOffsets struct {
	name       string
	block      int32             // blockOf of every index in partitions
	partitions []committedOffset // sorted by index; not empty
}

const blockBits = 6

// blockOf returns the block of a partition index.
func blockOf(index int32) int32 { return index >> blockBits }

// committedOffset is the position at which a group resumes consuming one partition.
type committedOffset struct {
	topic       metadata.TopicID // zero if the record has no topic id
	offset      record.Offset
	commitTime  record.Timestamp
	expireTime  record.Timestamp // requested by the client, or NoTimestamp
	metadata    string           // opaque, from the client
	index       int32
	leaderEpoch record.LeaderEpoch // of the last record before offset, or NoEpoch
}

type topicPartition struct {
	topic string
	index int32
}

// belongsTo reports whether c was committed for t, which may be nil. An offset without a topic
// id, from an old record version, belongs to any topic of its name.
func (c *committedOffset) belongsTo(t *metadata.Topic) bool {
	return t != nil && (c.topic == t.ID || c.topic == metadata.TopicID{})
}

// replay applies a non-transactional offset commit or its tombstone. Either overrides the earlier
// commits of the key that are still pending in transactions.
func (k offsetKey) replay(s *Shard, value []byte) error {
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
	if len(s.pendingTxns) > 0 {
		supersede(s.offsets[k.group].unstable[topicPartition{k.topic, k.partition}])
	}
	return nil
}

// offsetsOf returns a group's offsets, and adds them if there are none.
func (s *Shard) offsetsOf(group string) *groupOffsets {
	o := s.offsets[group]
	if o == nil {
		o = &groupOffsets{}
		s.offsets[strings.Clone(group)] = o
	}
	return o
}

// putOffset stores c as the committed offset of k. It copies those strings of k that it retains, since they
// may share memory with a record.
func (s *Shard) putOffset(k offsetKey, c committedOffset) {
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
	s.cleanup.stats.Committed++
}

// removeOffset deletes the committed offset of k, if there is one, and then its block and the group's entry
// in s.offsets if they have become empty.
func (s *Shard) removeOffset(k offsetKey) {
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
	s.cleanup.stats.Committed--
	t.partitions = deleteAt(t.partitions, j)
	if len(t.partitions) == 0 {
		o.topics = deleteAt(o.topics, i)
	}
	if len(o.topics) == 0 && len(o.unstable) == 0 {
		delete(s.offsets, k.group)
	}
}

// insert is slices.Insert with less spare capacity, because most groups stop gaining partitions
// soon after they start.
func insert[T any](s []T, i int, v T) []T {
	if len(s) == cap(s) {
		s = append(make([]T, 0, len(s)+len(s)/8+1), s...)
	}
	return slices.Insert(s, i, v)
}

// find returns the position of a partition's block, or where to insert it, and whether it
// exists. o may be nil.
func (o *groupOffsets) find(topic string, index int32) (int, bool) {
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

// find returns the position of a partition in t.partitions, or where to insert it, and whether it exists.
// The index must belong to t's block.
func (t *topicOffsets) find(index int32) (int, bool) {
	// A block usually has no holes, and then the index gives the position.
	if i := int(index - t.block<<blockBits); i < len(t.partitions) && t.partitions[i].index == index {
		return i, true
	}
	return slices.BinarySearchFunc(t.partitions, index, func(c committedOffset, index int32) int { return cmp.Compare(c.index, index) })
}

// get returns the committed offset of a partition, or nil. o may be nil.
func (o *groupOffsets) get(topic string, index int32) *committedOffset {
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

func (o *groupOffsets) isUnstable(topic string, index int32) bool {
	if o == nil {
		return false
	}
	_, ok := o.unstable[topicPartition{topic, index}]
	return ok
}

// hasOffsets reports whether a group has a committed or pending offset.
func (s *Shard) hasOffsets(group string) bool { return s.offsets[group] != nil }

// tombstoneAllOffsets appends a tombstone for every committed or pending offset of a group.
func (s *Shard) tombstoneAllOffsets(group string, out *Out) {
	o := s.offsets[group]
	if o == nil {
		return
	}
	for i := range o.topics {
		t := &o.topics[i]
		for j := range t.partitions {
			out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetKey{group, t.name, t.partitions[j].index})})
		}
	}
	// A key that also has a committed offset got its tombstone above.
	for _, tp := range o.unstablePartitions() {
		if o.get(tp.topic, tp.index) == nil {
			out.Records = append(out.Records, Record{Key: encodeOffsetKey(offsetKey{group, tp.topic, tp.index})})
		}
	}
}

// sumOffsets returns a hash of all committed and pending offsets.
func (s *Shard) sumOffsets() uint64 {
	h := fnv(14695981039346656037) // the offset basis of FNV-1a
	for _, id := range slices.Sorted(maps.Keys(s.offsets)) {
		if o := s.offsets[id]; len(o.topics)+len(o.unstable) > 0 {
			h = o.sumPending(o.sum(h.str(id)))
		}
	}
	return uint64(h)
}

func (o *groupOffsets) sum(h fnv) fnv {
	h = h.num(int64(len(o.topics)))
	for i := range o.topics {
		t := &o.topics[i]
		h = h.str(t.name).num(int64(len(t.partitions)))
		for j := range t.partitions {
			c := &t.partitions[j]
			h = h.num(int64(c.index)).str(string(c.topic[:])).num(int64(c.offset)).num(int64(c.leaderEpoch)).
				num(int64(c.commitTime)).num(int64(c.expireTime)).str(c.metadata)
		}
	}
	return h
}

// fnv is the state of a 64-bit FNV-1a hash. Its methods return the state after a value has been added.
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
