package remotelog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// A Listing is a partition in an object store, with the objects that it had when it was listed.
type Listing struct {
	Partition
	Store objstore.Store
	// IDs ascend by their end offsets.
	IDs   []ID
	items map[ID]objstore.Object
}

// List lists the objects whose keys have a prefix, which is p.Prefix or one of p.RangePrefix.
func (p Partition) List(s objstore.Store, prefix string) (*Listing, error) {
	items, err := objstore.ListAll(s, prefix)
	slices.SortStableFunc(items, func(a, b objstore.Object) int { return strings.Compare(a.Key, b.Key) })
	l := &Listing{Partition: p, Store: s, items: map[ID]objstore.Object{}}
	for _, item := range items {
		if _, id, ok := ParseKey(item.Key); ok {
			l.IDs, l.items[id] = append(l.IDs, id), item
		}
	}
	return l, err
}

// Size returns the size of an object in bytes, or 0 if it is not listed.
func (l *Listing) Size(id ID) int64 { return l.items[id].Size }

// Has reports whether an object is listed, and is neither archived nor too short for its records and their index.
func (l *Listing) Has(o Object) bool {
	return l.Size(o.ID) >= o.IndexPos()+int64(o.IndexBytes) && !l.items[o.ID].Archived
}

// Within returns the objects of a generation and level that end in (from, to].
func (l *Listing) Within(generation int32, level uint8, from, to record.Offset) (ids []ID) {
	first := sort.Search(len(l.IDs), func(i int) bool { return l.IDs[i].Next > from })
	for _, id := range l.IDs[first:] {
		if id.Next > to {
			break
		}
		if id.Generation == generation && id.Level == level {
			ids = append(ids, id)
		}
	}
	return ids
}

// download reads and decodes a range of an object, or all of it if length is wholeObject. Bytes can also change in
// transit, so the object is corrupt only if a second read returns the same invalid ones.
func download[T any](l *Listing, id ID, pos, length int64, decode func([]byte) (T, error)) (value T, err error) {
	get := objstore.GetExact
	if length == wholeObject {
		get, length = objstore.Store.Get, cmp.Or(l.Size(id), objstore.MaxObjectBytes)
	}
	var checksums [2]uint32
	for i := range checksums {
		var data []byte
		if data, err = get(l.Store, l.Key(id), pos, length); err != nil {
			return value, err
		}
		if value, err = decode(data); err == nil {
			return value, nil
		}
		checksums[i] = crc32.ChecksumIEEE(data)
	}
	if checksums[0] != checksums[1] {
		return value, fmt.Errorf("%w: two reads of %s returned different bytes", objstore.ErrUnavailable, l.Key(id))
	}
	return value, fmt.Errorf("%w: %s: %v", objstore.ErrCorrupt, l.Key(id), err)
}

const wholeObject = -1

var errOtherObject = errors.New("the header is that of another object")

// Read downloads and verifies a whole object.
func (l *Listing) Read(id ID) (*Contents, error) {
	return download(l, id, 0, wholeObject, func(data []byte) (*Contents, error) {
		c, err := Parse(data)
		if err == nil && (c.Partition != l.Partition || c.Object.ID != id) {
			err = errOtherObject
		}
		return c, err
	})
}

// Describe reads an object's descriptor from its header.
func (l *Listing) Describe(id ID) (Object, error) {
	return download(l, id, 0, HeaderBytes, func(header []byte) (Object, error) {
		p, o, err := DecodeHeader(header)
		if err == nil && (p != l.Partition || o.ID != id) {
			err = errOtherObject
		}
		return o, err
	})
}

// Children reads the list of a manifest.
func (l *Listing) Children(o Object) ([]Object, error) {
	return download(l, o.ID, o.IndexPos(), int64(o.IndexBytes), func(list []byte) ([]Object, error) { return DecodeManifest(o, list) })
}

// Index reads the index of a data object.
func (l *Listing) Index(o Object) (*Index, error) {
	return download(l, o.ID, o.IndexPos(), int64(o.IndexBytes), func(data []byte) (*Index, error) { return DecodeIndex(o, data) })
}

// Batches reads a chunk of a data object.
func (l *Listing) Batches(id ID, c Chunk) ([]record.Batch, error) {
	return download(l, id, c.Pos, c.Bytes, func(data []byte) ([]record.Batch, error) { return DecodeChunk(c, data) })
}

// Expand follows objects through their manifests, and returns those that end above from. The leaves are contiguous:
// they are the data objects, and the manifests that cannot be read. Only a failure of the whole store is an error.
func (l *Listing) Expand(objects []Object, from record.Offset) (leaves, manifests []Object, err error) {
	return l.ExpandFirst(objects, from, math.MaxInt)
}

// ExpandFirst is Expand for at most limit leaves. It reads no manifest beyond them.
func (l *Listing) ExpandFirst(objects []Object, from record.Offset, limit int) (leaves, manifests []Object, err error) {
	for _, o := range objects[Find(objects, from):] {
		if len(leaves) == limit {
			break
		}
		var children []Object
		if o.Level > 0 {
			if children, err = l.Children(o); objstore.StoreFailed(err) {
				return nil, nil, err
			}
		}
		if len(children) == 0 {
			leaves = append(leaves, o)
			continue
		}
		moreLeaves, moreManifests, err := l.ExpandFirst(children, from, limit-len(leaves))
		if err != nil {
			return nil, nil, err
		}
		leaves, manifests = append(leaves, moreLeaves...), append(append(manifests, o), moreManifests...)
	}
	return leaves, manifests, nil
}

// Continuation returns up to limit data objects that continue a log, which has objects or else begins at start.
func (l *Listing) Continuation(generation int32, start record.Offset, objects []Object, limit int) (more []Object, err error) {
	last := Object{ID: ID{Next: start}, LastEpoch: record.NoEpoch}
	if len(objects) > 0 {
		last = objects[len(objects)-1]
	}
	ids := slices.DeleteFunc(l.Within(generation, 0, last.Next, math.MaxInt64), func(id ID) bool { return len(objects) > 0 && id.Base < last.Next })
	chain := LongestChain(ids, last.Next)
	if len(objects) > 0 && len(chain) > 0 && chain[0].Base != last.Next {
		return nil, nil
	}
	for _, id := range chain[:min(len(chain), limit)] {
		o, err := l.Describe(id)
		if objstore.StoreFailed(err) {
			return nil, err
		}
		// Within one history, the leader epochs of the records never decrease.
		if err != nil || o.FirstEpoch != record.NoEpoch && o.FirstEpoch < last.LastEpoch {
			break
		}
		more, last = append(more, o), o
	}
	return more, nil
}

// LongestChain considers the chains that start at from, or else nearest after it, and picks the one that reaches
// furthest. In a chain each object begins where the previous one ends. There may be several, because failed uploads
// leave objects that nothing continues.
func LongestChain(ids []ID, from record.Offset) []ID {
	// Visit the objects by descending base offset, so that the best chain from the end of each is already known.
	ids = slices.Clone(ids)
	slices.SortStableFunc(ids, func(a, b ID) int {
		return cmp.Or(cmp.Compare(b.Base, a.Base), cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(a.Nonce, b.Nonce))
	})
	type link struct {
		id    ID
		reach record.Offset // the end of the best chain that begins with id
	}
	best := map[record.Offset]link{} // by the offset from which the object continues
	start := record.Offset(math.MaxInt64)
	for _, id := range ids {
		start = max(id.Base, from)
		if reach := max(id.Next, best[id.Next].reach); reach > best[start].reach {
			best[start] = link{id, reach}
		}
	}
	// start is now the lowest offset from which any object continues.
	var chain []ID
	for l, ok := best[start]; ok; l, ok = best[l.id.Next] {
		chain = append(chain, l.id)
	}
	return chain
}
