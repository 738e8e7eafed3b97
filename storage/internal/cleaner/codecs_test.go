package cleaner

import (
	"bytes"
	"testing"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// Compaction keeps the codec of a batch, and reads what Produce no longer accepts.
func TestCompactsEveryStoredCodec(t *testing.T) {
	value := bytes.Repeat([]byte("v"), 20)
	plain := record.NewBuilder().Append(1, []byte("k"), value).Append(1, []byte("k"), value).Build(record.Options{})
	// In S2, the bytes 11 00 repeat the offset of the previous copy for 8 bytes.
	p := plain.Payload()
	repeat := append([]byte{byte(len(p)), 7 << 2}, p[:8]...)
	repeat = append(append(repeat, 0x1d, 0x01, 0x11, 0x00, byte(len(p)-28)<<2), p[27:]...)
	batches := []record.Batch{plain.WithRecords(codec.Snappy, repeat)}
	if _, _, err := codec.Validate(batches[0], 1000); err == nil {
		t.Fatal("Produce accepts the S2 batch")
	}
	for id := codec.Gzip; id <= codec.Zstd; id++ {
		b, err := codec.Recompress(plain, id, 1, 1000)
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, b)
	}
	for _, b := range batches {
		var c Cleaner
		c.Reset(Options{Limit: 2, MaxBytes: 1 << 16, MaxBatchBytes: 1000})
		if err := c.Index(b, false); err != nil {
			t.Fatal(err)
		}
		kept, err := c.Filter(b, false)
		if err != nil || kept.Count() != 1 || kept.Codec() != b.Codec() {
			t.Fatalf("%s: kept %x: %v", codec.Name(b.Codec()), kept, err)
		}
		for e, err := range codec.Records(kept, 1000) {
			if err != nil || e.Offset != 1 || !bytes.Equal(e.Value, value) {
				t.Errorf("%s: kept %+v: %v", codec.Name(b.Codec()), e, err)
			}
		}
	}
}
