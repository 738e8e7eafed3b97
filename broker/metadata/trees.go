package metadata

// The entries and orders of an image's B-trees. Large trees hold their keys inline, so
// that a lookup allocates nothing and a comparison follows no pointer.

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"

	"github.com/google/btree"
)

const btreeDegree = 32

// tree is a *btree.BTreeG. With that type in a field of Image, the compiler would instantiate
// all of its methods, for each entry type, in every package that uses an Image.
type tree[T any] interface {
	Get(key T) (T, bool)
	Has(key T) bool
	Len() int
	Ascend(btree.ItemIteratorG[T])
	AscendGreaterOrEqual(pivot T, _ btree.ItemIteratorG[T])
	DescendLessOrEqual(pivot T, _ btree.ItemIteratorG[T])
	ReplaceOrInsert(T) (T, bool)
	Delete(key T) (T, bool)
	DeleteMin() (T, bool)
}

// cloneTree returns a copy-on-write clone of t, or an empty tree with the given order if t is nil.
func cloneTree[T any](t tree[T], less btree.LessFunc[T]) tree[T] {
	if t == nil {
		return btree.NewG(btreeDegree, less)
	}
	return t.(*btree.BTreeG[T]).Clone()
}

// treeKey is a topic id and a partition index. It sorts as the id's bytes do.
type treeKey struct {
	high, low uint64
	index     int32
}

func keyOf(id TopicID, index int32) treeKey {
	return treeKey{binary.BigEndian.Uint64(id[:8]), binary.BigEndian.Uint64(id[8:]), index}
}

// nodeKey is the key of an entry that belongs to a node.
func nodeKey(node NodeID) treeKey { return treeKey{index: int32(node)} }

func (k treeKey) less(other treeKey) bool {
	switch {
	case k.high != other.high:
		return k.high < other.high
	case k.low != other.low:
		return k.low < other.low
	}
	return k.index < other.index
}

// keyed is a tree entry whose value belongs to a node, to a partition or, with index 0, to a topic.
type keyed[T any] struct {
	key   treeKey
	value *T
}

func (p *Partition) entry() keyed[Partition] { return keyed[Partition]{keyOf(p.Topic, p.Index), p} }

type namedTopic struct {
	name  string
	topic *Topic
}

// replicaKey is an entry of Image.replicasByNode: a partition key under the id of a node that hosts it. It repeats
// the fields of treeKey, because with an embedded treeKey padding would make it a third larger.
type replicaKey struct {
	high, low uint64
	index     int32
	node      NodeID
}

// replicaKey returns the key of the partition's replica on a node, and partitionKey is its inverse.
func (k treeKey) replicaKey(node NodeID) replicaKey { return replicaKey{k.high, k.low, k.index, node} }
func (r replicaKey) partitionKey() treeKey          { return treeKey{r.high, r.low, r.index} }

func byName(a, b namedTopic) bool             { return a.name < b.name }
func bySeq(a, b tombstone) bool               { return a.seq < b.seq }
func lessID(a, b TopicID) bool                { return compareID(a, b) < 0 }
func compareID(a, b TopicID) int              { return bytes.Compare(a[:], b[:]) }
func byCollisionKey(a, b collisionEntry) bool { return a.key < b.key }

func byKey[T any](a, b keyed[T]) bool { return a.key.less(b.key) }

func byReplica(a, b replicaKey) bool {
	if a.node != b.node {
		return a.node < b.node
	}
	return a.partitionKey().less(b.partitionKey())
}

func byNodeAndName(a, b brokerConfig) bool {
	return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.name, b.name)) < 0
}

func comparePartition(a, b *Partition) int {
	return cmp.Or(compareID(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// treeGet, treeLen, treeItems, treeLookup and treeValues read a tree that may be nil, as in the zero Image,
// and treat it as empty.
func treeGet[T any](t tree[T], key T) (v T, ok bool) {
	if t == nil {
		return v, false
	}
	return t.Get(key)
}

func treeLen[T any](t tree[T]) int {
	if t == nil {
		return 0
	}
	return t.Len()
}

func treeItems[T any](t tree[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		if t != nil {
			t.Ascend(yield)
		}
	}
}

func treeLookup[T any](t tree[keyed[T]], key treeKey) (*T, bool) {
	entry, ok := treeGet(t, keyed[T]{key: key})
	return entry.value, ok
}

func treeDelete[T any](t tree[keyed[T]], key treeKey) (*T, bool) {
	entry, ok := t.Delete(keyed[T]{key: key})
	return entry.value, ok
}

func treeValues[T any](t tree[keyed[T]]) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		treeItems(t)(func(entry keyed[T]) bool { return yield(entry.value) })
	}
}
