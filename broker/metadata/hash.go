package metadata

// Hash returns a checksum of the image's contents. It does not depend on the offset, on
// the history that led to the image, or on the machine. Apply maintains it, so the call
// takes constant time.
//
// The checksum is the sum of the hashes of the records that make up the image, so an
// update costs only as much as the change. It detects accidental divergence between nodes
// and is not cryptographic.
func (m Image) Hash() uint64 { return m.hashSum }

// addToHash and removeFromHash update Hash for a record that enters or leaves the image.
func (m *Image) addToHash(r Record)      { m.hashSum += hashRecord(r) }
func (m *Image) removeFromHash(r Record) { m.hashSum -= hashRecord(r) }

func (t *Topic) addTopicRecord() *AddTopic {
	return &AddTopic{t.ID, t.OriginalName(), t.Configs, t.FollowsSize}
}

// hashRecord is FNV-1a over the encoding of a record, with its bits mixed so that
// sums of similar records do not cancel out.
func hashRecord(r Record) uint64 {
	var encoded []byte
	if p, ok := r.(*Partition); ok { // a direct call keeps the buffer on the stack
		encoded = p.encode(append(make([]byte, 0, 128), byte(r.kind())))
	} else {
		encoded = r.encode(append(make([]byte, 0, 128), byte(r.kind())))
	}
	const fnvOffsetBasis, fnvPrime, goldenRatio = 14695981039346656037, 1099511628211, 0x9e3779b97f4a7c15
	h := uint64(fnvOffsetBasis)
	for _, c := range encoded {
		h = (h ^ uint64(c)) * fnvPrime
	}
	h ^= h >> 32
	h *= goldenRatio
	h ^= h >> 29
	return h
}
