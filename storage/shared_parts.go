package storage

// Most of an old log's state does not change between checkpoints: its idle producers, its sealed segments and its leader
// epochs. That state is cut into shared parts, which are named by their contents. A checkpoint or a journal record has
// only the name of a shared part that recovery finds elsewhere. A name can never resolve to other bytes, so a stale or
// foreign file cannot give a log the wrong state.

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
)

// A Part is an immutable piece of a partition snapshot, which is the concatenation of its parts. A snapshot at the log
// start must stay valid without any of its shared parts, because a salvage leaves out those that it cannot find.
type Part struct {
	Data   []byte
	shared *lazyKey // nil unless the part is shared
}

// SharedPart returns a part that many snapshots will have. The store avoids writing it again. Releases up to 0.9.0 cannot
// open a store that has saved one.
func SharedPart(data []byte) Part { return Part{Data: data, shared: new(lazyKey)} }

// IsShared reports whether the part comes from SharedPart.
func (p Part) IsShared() bool { return p.shared != nil }

// A partKey names a shared part. It is the beginning of the SHA-256 of its data.
type partKey [16]byte

// A lazyKey is computed at its first use, on any goroutine.
type lazyKey struct {
	once sync.Once
	key  partKey
}

func (p Part) key() partKey {
	p.shared.once.Do(func() {
		sum := sha256.Sum256(p.Data)
		copy(p.shared.key[:], sum[:])
	})
	return p.shared.key
}

// isReference reports whether p has only the key of a shared part.
func (p Part) isReference() bool { return p.IsShared() && p.Data == nil }

// plainParts returns data as one part that is not shared, or nil for nil.
func plainParts(data []byte) []Part {
	if data == nil {
		return nil
	}
	return []Part{{Data: data}}
}

// joinParts returns the concatenation of parts, or nil if there are none.
func joinParts(parts []Part) []byte {
	switch len(parts) {
	case 0:
		return nil
	case 1:
		return parts[0].Data
	}
	joined := make([]byte, 0, partsSize(parts))
	for _, p := range parts {
		joined = append(joined, p.Data...)
	}
	return joined
}

func partsSize(parts []Part) (size int) {
	for _, p := range parts {
		size += len(p.Data)
	}
	return size
}

// A partSet holds shared parts by their keys. A writer needs only the keys, and keeps references.
type partSet map[partKey]Part

// add adds the shared parts that have their data.
func (set partSet) add(parts []Part) {
	for _, p := range parts {
		if p.IsShared() && !p.isReference() {
			set[p.key()] = p
		}
	}
}

// abbreviate returns parts with references in place of the shared parts that are in the set, or that occur earlier.
// written has references to the other shared parts.
func (set partSet) abbreviate(parts []Part) (abbreviated []Part, written partSet) {
	abbreviated, written = slices.Clone(parts), partSet{}
	for i, p := range parts {
		if !p.IsShared() {
			continue
		}
		if reference := (Part{shared: p.shared}); set[p.key()].IsShared() || written[p.key()].IsShared() {
			abbreviated[i] = reference
		} else {
			written[p.key()] = reference
		}
	}
	return abbreviated, written
}

// resolve reverses abbreviate, and adds the new shared parts to the set. It leaves out the parts that the set lacks.
func (set partSet) resolve(parts []Part) (resolved []Part, complete bool) {
	set.add(parts)
	resolved = make([]Part, 0, len(parts))
	for _, p := range parts {
		if !p.IsShared() {
			resolved = append(resolved, p)
		} else if found, ok := set[p.key()]; ok {
			resolved = append(resolved, found)
		}
	}
	return resolved, len(resolved) == len(parts)
}

// The kinds of encoded part; see FORMAT.md.
const (
	partPlain     = 0 // length and data
	partShared    = 1 // key, length and data
	partReference = 2 // key
)

// encodeParts returns the slices whose concatenation encodes parts. It copies no data, and merges adjacent plain parts.
func encodeParts(parts []Part) (encoded [][]byte) {
	const maxHeaderBytes = 1 + len(partKey{}) + 4
	encoded = make([][]byte, 0, 2*len(parts))
	free := make([]byte, 0, maxHeaderBytes*len(parts)) // for the headers
	for len(parts) > 0 {
		p, header, n := parts[0], free, 1
		switch {
		case p.isReference():
			key := p.key()
			header = append(append(header, partReference), key[:]...)
		case p.IsShared():
			key := p.key()
			header = binary.BigEndian.AppendUint32(append(append(header, partShared), key[:]...), uint32(len(p.Data)))
		default:
			for n < min(len(parts), maxMergedParts) && !parts[n].IsShared() && len(parts[n].Data) < maxMergedBytes {
				n++
			}
			header = binary.BigEndian.AppendUint32(append(header, partPlain), uint32(partsSize(parts[:n])))
		}
		encoded, free = append(encoded, header), header[len(header):]
		for _, p := range parts[:n] {
			encoded = append(encoded, p.Data)
		}
		parts = parts[n:]
	}
	return encoded
}

// These limits keep the length of merged parts within 32 bits.
const maxMergedParts, maxMergedBytes = 1 << 10, 1 << 20

// parts reverses encodeParts for the rest of the payload. Plain parts alias the payload. Shared ones are copies, since they
// outlive it.
func (r *payloadReader) parts() (parts []Part) {
	for len(r.rest) > 0 {
		var p Part
		kind := r.u8()
		if kind != partPlain {
			p = SharedPart(nil)
			p.shared.once.Do(func() { copy(p.shared.key[:], r.take(len(partKey{}))) })
		}
		switch kind {
		case partPlain:
			p.Data = r.take(int(r.u32()))
		case partShared:
			p.Data = r.bytes()
		case partReference:
		default:
			r.rest, r.failed = nil, true
		}
		parts = append(parts, p)
	}
	return parts
}
