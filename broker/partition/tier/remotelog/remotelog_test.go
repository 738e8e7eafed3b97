package remotelog

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

var testPartition = Partition{Topic: [16]byte{0xab, 15: 1}, Partition: 3}

// testData returns an object of the offsets [base, base+13): three batches with records, and a gap.
func testData(base record.Offset) (Object, []byte) {
	d := Data{Producers: []byte("producers"), Aborted: []AbortedTxn{{2, base, base + 30}, {1, base, base + 2}}}
	for i := range record.Offset(3) {
		b := record.NewBuilder().Append(record.Timestamp(100-base-i), nil, []byte("value")).Build(record.Options{})
		b.Assign(base+i, record.LeaderEpoch(i/2))
		d.Batches = append(d.Batches, b)
	}
	d.Batches = append(d.Batches, record.Gap(base+3, base+13, 1))
	o, parts := EncodeData(testPartition, ID{Generation: 1, Epoch: 2, Nonce: 1<<63 + 5}, d, 150)
	return o, slices.Concat(parts...)
}

func testManifest() (Object, []byte) {
	first, _ := testData(10)
	second, _ := testData(23)
	return EncodeManifest(testPartition, ID{Epoch: 4, Nonce: 6}, []Object{first, second})
}

func TestDataObject(t *testing.T) {
	o, data := testData(10)
	c, err := Parse(data)
	if err != nil || c.Object != o || c.Partition != testPartition || len(c.Batches) != 4 || string(c.Producers) != "producers" {
		t.Fatalf("got %+v, %v", c, err)
	}
	if o.Base != 10 || o.Next != 23 || o.FirstEpoch != 0 || o.LastEpoch != 1 || o.MaxTimestamp != 90 {
		t.Errorf("descriptor %+v", o)
	}
	if chunk := c.Index.ChunkAt(12); chunk.Base != 12 || chunk.RecordsEnd != 13 || chunk.Next != 23 || chunk.MaxTimestamp != 88 {
		t.Errorf("chunk %+v", chunk)
	}
	if c.Index.EpochOf(11) != 0 || c.Index.EpochOf(12) != 1 || !reflect.DeepEqual(c.Index.Aborted, []AbortedTxn{{1, 10, 12}, {2, 10, 40}}) {
		t.Errorf("index %+v", c.Index)
	}
}

func TestManifestSummarizesItsObjects(t *testing.T) {
	o, data := testManifest()
	c, err := Parse(data)
	if err != nil || c.Object != o || len(c.Children) != 2 {
		t.Fatalf("got %+v, %v", c, err)
	}
	if o.Level != 1 || o.Base != 10 || o.Next != 36 || o.Bytes != 2*c.Children[0].Bytes || o.MaxTimestamp != 90 || o.Newest != 90 {
		t.Errorf("descriptor %+v", o)
	}
}

// Stored objects outlive releases, so their encoding must not change within a version.
func TestFormatIsStable(t *testing.T) {
	o, data := testData(10)
	_, manifest := testManifest()
	got := fmt.Sprintf("%s %x", testPartition.Key(o.ID), sha256.Sum256(slices.Concat(data, manifest)))
	if want := "topics/ab000000000000000000000000000001/3/00000000000000000023-10-0-1-2-8000000000000005 45c4da564104cee1c3d23040468e39b53c4d80704dea84e8eab23fa5a1742da6"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEveryChangeIsDetected(t *testing.T) {
	_, data := testData(10)
	_, manifest := testManifest()
	for _, object := range [][]byte{data, manifest} {
		for i := range object {
			changed := slices.Clone(object)
			changed[i] ^= 0x10
			_, changedErr := Parse(changed)
			if _, truncatedErr := Parse(object[:i]); changedErr == nil || truncatedErr == nil {
				t.Fatalf("byte %d: changed: %v, truncated: %v", i, changedErr, truncatedErr)
			}
		}
		if _, err := Parse(append(object, 0)); err == nil {
			t.Error("an extra byte is accepted")
		}
	}
}

func TestChunkOfLargeBatchesIsVerified(t *testing.T) {
	var ix Index
	var data []byte
	var positions []int
	for i, size := range []int{minCombinedBytes, 10, 3*minCombinedBytes + 77} {
		b := record.NewBuilder().Append(0, nil, make([]byte, size)).Build(record.Options{})
		b.Assign(record.Offset(i), 0)
		ix.add(b, 1<<20)
		for pos := range record.HeaderSize {
			positions = append(positions, len(data)+pos, len(data)+len(b)-1-pos)
		}
		data = append(data, b...)
	}
	if batches, err := DecodeChunk(ix.Chunks[0], data); len(batches) != 3 {
		t.Fatalf("got %d batches, %v", len(batches), err)
	}
	for _, pos := range positions {
		data[pos] ^= 1
		if _, err := DecodeChunk(ix.Chunks[0], data); err == nil {
			t.Errorf("a change of byte %d is accepted", pos)
		}
		data[pos] ^= 1
	}
}

func TestRangePrefixCoversItsKeys(t *testing.T) {
	for first := record.Offset(95); first < 125; first++ {
		for last := first; last < 125; last++ {
			prefix := testPartition.RangePrefix(first, last)
			for next := first; next <= last; next++ {
				if key := testPartition.Key(ID{Next: next}); !strings.HasPrefix(key, prefix) {
					t.Fatalf("%s lacks the prefix %s", key, prefix)
				}
			}
		}
	}
	if got := testPartition.RangePrefix(120, 129); !strings.HasSuffix(got, "/0000000000000000012") {
		t.Errorf("prefix %s is too short", got)
	}
}

func FuzzParseKey(f *testing.F) {
	o, _ := testData(10)
	key := testPartition.Key(o.ID)
	if p, id, ok := ParseKey(key); !ok || p != testPartition || id != o.ID {
		f.Fatalf("%s is parsed as %v, %v", key, p, id)
	}
	for _, seed := range []string{key, key + ".tmp", strings.ToUpper(key), strings.Replace(key, "/3/", "/03/", 1), "owners/x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if p, id, ok := ParseKey(key); ok && p.Key(id) != key {
			t.Errorf("%q is parsed as %q", key, p.Key(id))
		}
	})
}

// FuzzParse gives the index a valid checksum, so that its decoder is reached.
func FuzzParse(f *testing.F) {
	o, data := testData(10)
	manifest, list := testManifest()
	f.Add(data[o.IndexPos():o.IndexPos()+int64(o.IndexBytes)], false)
	f.Add(list[HeaderBytes:], true)
	f.Fuzz(func(t *testing.T, index []byte, isManifest bool) {
		_, _ = Parse(index)
		o, body, tail := o, data[HeaderBytes:o.IndexPos()], []byte("producers")
		if isManifest {
			o, body, tail = manifest, nil, nil
		}
		o.IndexBytes, o.IndexCRC = uint32(len(index)), checksum(index)
		c, err := Parse(slices.Concat(encodeHeader(testPartition, o), body, index, tail))
		if err != nil || isManifest {
			return
		}
		for offset := o.Base; offset < o.Next; offset++ {
			c.Index.EpochOf(offset)
			if chunk := c.Index.ChunkAt(offset); offset < chunk.Base || offset >= chunk.Next {
				t.Fatalf("offset %d is in %+v", offset, chunk)
			}
		}
	})
}
