package record

import "encoding/binary"

// A Marker ends a producer's transaction in one partition (KIP-98).
type Marker struct {
	Commit           bool
	CoordinatorEpoch int32
	// Decision is the offset after the transaction's prepare record in __transaction_state. It orders the
	// markers that a coordinator sends for one producer within its epoch, so that a delayed duplicate can
	// be told from a new marker. It is 0 in an administrator's abort. It is stored as a record header,
	// which clients ignore.
	Decision Offset
}

// A marker's control record has Kafka's layout, in which both versions are 0.
const (
	markerKeySize   = 4 // int16 version; int16 type, which is 0 for an abort and 1 for a commit
	markerValueSize = 6 // int16 version; int32 coordinator epoch
	decisionHeader  = "d"
)

// NewMarker returns the control batch of a marker.
func NewMarker(id ProducerID, epoch ProducerEpoch, m Marker, timestamp Timestamp) Batch {
	var key [markerKeySize]byte
	if m.Commit {
		key[3] = 1
	}
	value := binary.BigEndian.AppendUint32(make([]byte, 2, markerValueSize), uint32(m.CoordinatorEpoch))
	decision := Header{Key: decisionHeader, Value: AppendVarlong(nil, int64(m.Decision))}
	opts := Options{Producer: &Producer{ID: id, Epoch: epoch, BaseSequence: NoSequence}, Transactional: true, Control: true}
	return NewBuilder().Append(timestamp, key[:], value, decision).Build(opts)
}

// Marker decodes a transaction marker. It reports false for any other batch.
func (b Batch) Marker() (m Marker, ok bool) {
	if !b.Control() || b.Count() != 1 || b.Codec() != 0 {
		return Marker{}, false
	}
	err := Walk(b.Payload(), 1, func(r Record) error {
		// Read as one integer, a key above 1 has another version or another type of control record.
		if len(r.Key) != markerKeySize || len(r.Value) != markerValueSize || binary.BigEndian.Uint32(r.Key) > 1 {
			return ErrInvalid
		}
		m = Marker{Commit: r.Key[3] == 1, CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:]))}
		for key, value := range r.Headers() {
			if decision, n := Varlong(value); string(key) == decisionHeader && n > 0 {
				m.Decision = Offset(decision)
			}
		}
		return nil
	})
	return m, err == nil
}

// ClearTransactional turns a batch of a finished transaction into a plain one.
func (b Batch) ClearTransactional() {
	binary.BigEndian.PutUint16(b[attributesAt:], uint16(b.Attributes()&^transactionalBit))
	b.updateCRC()
}

// ClearProducer is ClearTransactional that also removes the producer id, epoch and sequence.
func (b Batch) ClearProducer() {
	for i := producerIDAt; i < recordCountAt; i++ {
		b[i] = 0xff // each of the three fields becomes -1
	}
	b.ClearTransactional()
}
