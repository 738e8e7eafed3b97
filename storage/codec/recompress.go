package codec

import "github.com/pawlbroker/pawl/storage/record"

// Recompress returns a copy of b whose records are compressed with another codec.
// level is Kafka's compression.<codec>.level, or 0 for the default. The records and
// all other header fields are unchanged. The errors are those of Decompress.
func Recompress(b record.Batch, id int8, level, maxBytes int) (out record.Batch, err error) {
	err = WithPayload(b, maxBytes, func(payload []byte) error {
		if id == None {
			out = b.WithRecords(None, payload)
			return nil
		}
		// Compress into a pooled buffer and copy the result. The copy has no spare capacity,
		// so callers can account for its memory by its length.
		buffer := buffers.Get().(*[]byte)
		defer buffers.Put(buffer)
		packed, err := compress(id, level, (*buffer)[:0], payload)
		if err == nil {
			out = b.WithRecords(id, packed)
			retainGrown(buffer, packed)
		}
		return err
	})
	return out, err
}
