package remotelog

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kbin"
)

// magic begins every object. Its last byte is the version of the format.
const magic = "PAWLOBJ1"

// HeaderBytes is the size of the header, which makes an object readable without the cluster's metadata.
// It holds the magic, the topic id, the partition, the object's descriptor and a CRC of those.
const HeaderBytes = int64(len(magic)) + 16 + 4 + DescriptorBytes + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// verify returns an error unless a part of an object has the given size and checksum.
func verify(part string, b []byte, size int64, crc uint32) error {
	if got := checksum(b); int64(len(b)) != size || got != crc {
		return fmt.Errorf("%s has %d bytes with checksum %#08x, want %d with %#08x", part, len(b), got, size, crc)
	}
	return nil
}

func encodeHeader(p Partition, o Object) []byte {
	b := append([]byte(magic), p.Topic[:]...)
	b = o.AppendTo(kbin.AppendInt32(b, p.Partition))
	return kbin.AppendUint32(b, checksum(b))
}

// DecodeHeader verifies and decodes the header at the start of b.
func DecodeHeader(b []byte) (Partition, Object, error) {
	if int64(len(b)) < HeaderBytes || string(b[:len(magic)]) != magic {
		return Partition{}, Object{}, errors.New("no header of version " + magic)
	}
	r := kbin.Reader{Src: b[len(magic):]}
	p := Partition{Topic: r.Uuid(), Partition: r.Int32()}
	o := readObject(&r)
	if err := verify("the header", b[:HeaderBytes-4], HeaderBytes-4, r.Uint32()); err != nil {
		return Partition{}, Object{}, err
	}
	return p, o, CheckList([]Object{o})
}

// IndexPos returns the position of the object's index or list, in bytes.
func (o Object) IndexPos() int64 {
	if o.Level > 0 {
		return HeaderBytes
	}
	return HeaderBytes + o.Bytes
}
