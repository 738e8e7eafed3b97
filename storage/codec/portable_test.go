package codec

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

func TestOnlyPortableCompressionIsAccepted(t *testing.T) {
	text, err := os.ReadFile("testdata/portability.txt")
	if err != nil {
		t.Fatal(err)
	}
	plain := record.NewBuilder().Append(1, []byte("k"), bytes.Repeat([]byte("a"), 40)).Build(record.Options{})
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		fields := strings.Fields(line)
		name, verdict := fields[0], fields[1]
		id, _ := Parse(strings.Split(name, "-")[0])
		var payload []byte
		for _, field := range fields[2:] {
			digits, times, _ := strings.Cut(field, "*")
			part, _ := hex.DecodeString(digits)
			n, _ := strconv.Atoi(cmp.Or(times, "1"))
			payload = append(payload, bytes.Repeat(part, n)...)
		}
		b := plain.WithRecords(id, payload)
		if _, _, err := Validate(b, 1<<20); verdict == "ok" && err != nil || verdict != "ok" && !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: want %s, got %v", name, verdict, err)
		}
		// Compaction and lookups decompress in the same way.
		if got, err := Recompress(b, None, 0, 1<<20); (verdict != "rejected") != bytes.Equal(got, plain) {
			t.Errorf("%s: want %s, read %x: %v", name, verdict, got, err)
		}
	}
}

func TestRecompressChangesOnlyTheCodec(t *testing.T) {
	builder := record.NewBuilder()
	for i := range 3000 {
		builder.Append(record.Timestamp(i), strconv.AppendInt(nil, int64(i*i), 10), []byte(strings.Repeat(strconv.Itoa(i%97), i%40)))
	}
	plain := builder.Build(record.Options{Producer: &record.Producer{ID: 7, Epoch: 2, BaseSequence: 9}, Transactional: true})
	levels := [][]int{None: {0}, Gzip: {1, -1, 9}, Snappy: {0}, LZ4: {9, 1, 17}, Zstd: {-131072, 3, 7, 22}}
	from := plain
	for id, levels := range levels {
		sizes := map[int]bool{}
		for _, level := range levels {
			b, err := Recompress(from, int8(id), level, len(plain))
			if err == nil {
				_, _, err = record.Cut(b)
			}
			if err == nil {
				_, _, err = Validate(b, len(plain))
			}
			if err != nil || b.Codec() != int8(id) {
				t.Fatalf("%s at level %d: %v", names[id], level, err)
			}
			if back, err := Recompress(b, None, 0, len(plain)); !bytes.Equal(back, plain) {
				t.Errorf("%s at level %d changes the batch: %v", names[id], level, err)
			}
			sizes[len(b)], from = true, b
		}
		if len(levels) > 1 && len(sizes) == 1 {
			t.Errorf("the level of %s has no effect", names[id])
		}
	}
}

// FuzzPortable checks that the walks over compressed data end without a panic on whatever
// the decoders accept, and that they accept what the encoders write.
func FuzzPortable(f *testing.F) {
	for id := range int8(len(names)) {
		packed, _ := Compress(id, nil, bytes.Repeat([]byte("abcabd"), 50))
		f.Add(id, packed)
	}
	f.Fuzz(func(t *testing.T, id int8, data []byte) {
		if out, err := Decompress(id, data, 1<<20); err == nil {
			_ = checkPortable(id, data, len(out))
		}
		if packed, err := Compress(id, nil, data); err == nil && len(data) > 0 {
			if err := checkPortable(id, packed, len(data)); err != nil {
				t.Fatal(err)
			}
		}
	})
}
