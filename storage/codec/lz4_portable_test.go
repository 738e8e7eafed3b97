package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pierrec/lz4/v4"

	"github.com/pawlbroker/pawl/storage/record"
)

// lz4CommonHeader is the frame header of the Java producer and librdkafka.
const (
	lz4CommonHeader     = "\x04\x22\x4d\x18\x60\x40\x82"
	lz4CommonBlockBytes = lz4MinBlockBytes
)

// commonFrame wraps one compressed block.
func commonFrame(block []byte) []byte {
	frame := binary.LittleEndian.AppendUint32([]byte(lz4CommonHeader), uint32(len(block)))
	return append(append(frame, block...), 0, 0, 0, 0)
}

// runOfBytes returns a sequence that decompresses to size equal bytes.
func runOfBytes(size int) []byte {
	rest := size - 1 - lz4MinMatch - 15
	return append(append([]byte{0x1f, 'a', 1, 0}, bytes.Repeat([]byte{255}, rest/255)...), byte(rest%255))
}

// checkOnePass fails unless two passes accept what one pass does, with the same output.
func checkOnePass(t *testing.T, frame []byte) (onePass, twoPasses bool) {
	t.Helper()
	const limit = 1 << 20
	got, onePass := decompressCommonLZ4(nil, frame, limit)
	want, err := Decompress(LZ4, frame, limit)
	if err == nil {
		err = checkPortable(LZ4, frame, len(want))
	}
	if onePass && (err != nil || !bytes.Equal(got, want)) {
		t.Fatalf("frame %x: one pass gives %d bytes, two give %d and %v", frame, len(got), len(want), err)
	}
	return onePass, err == nil
}

func TestOnePassLZ4AgreesOnEveryBlockEnding(t *testing.T) {
	accepted, rejected := 0, 0
	for _, size := range []int{100, lz4CommonBlockBytes - 3, lz4CommonBlockBytes - 2, lz4CommonBlockBytes - 1, lz4CommonBlockBytes, lz4CommonBlockBytes + 1} {
		for match := lz4MinMatch; match < 15; match++ {
			for literals := -1; literals < 15; literals++ { // -1 ends the block in the match
				block := append(runOfBytes(size-match-max(literals, 0)), byte(match-lz4MinMatch), 1, 0)
				if literals >= 0 {
					block = append(append(block, byte(literals<<4)), "0123456789abcdef"[:literals]...)
				}
				switch onePass, twoPasses := checkOnePass(t, commonFrame(block)); {
				case onePass:
					accepted++
				case twoPasses:
					t.Errorf("%d bytes ending in a match of %d and %d literals take two passes", size, match, literals)
				default:
					rejected++
				}
			}
		}
	}
	if accepted == 0 || rejected == 0 {
		t.Errorf("%d blocks accepted and %d rejected, want some of each", accepted, rejected)
	}
}

func TestOnePassLZ4FindsALateMatchAfterAnyLiterals(t *testing.T) {
	for _, before := range []int{0, 1, 14, 15, 16, 200} {
		for match := lz4MinMatch; match < 9; match++ {
			block := append(runOfBytes(lz4CommonBlockBytes-before-match-lz4LastLiterals), byte(min(before, 15)<<4|(match-lz4MinMatch)))
			if before >= 15 {
				block = append(block, byte(before-15))
			}
			block = slices.Concat(block, bytes.Repeat([]byte("x"), before), []byte("\x01\x00\x5001234"))
			if onePass, _ := checkOnePass(t, commonFrame(block)); onePass != (match+lz4LastLiterals >= lz4LastMatch) {
				t.Errorf("%d literals and a match of %d: accepted is %t", before, match, onePass)
			}
		}
	}
}

// Go's library writes blocks of 4 MiB and a checksum by default.
func TestOnePassLZ4TakesEveryBlockSizeAndChecksTheContent(t *testing.T) {
	for _, blockSize := range []lz4.BlockSize{lz4.Block64Kb, lz4.Block256Kb, lz4.Block1Mb, lz4.Block4Mb} {
		for _, size := range []int{1, 3, 4, 15, 16, 17, 35, 1000, 256 << 10, 300_001} {
			var plain []byte
			for i := 0; len(plain) < size; i++ {
				plain = fmt.Appendf(plain, "record %d,", i*7919)
			}
			var frame bytes.Buffer
			w := lz4.NewWriter(&frame)
			applyErr := w.Apply(lz4.BlockSizeOption(blockSize))
			_, err := w.Write(plain[:size])
			if err := errors.Join(applyErr, err, w.Close()); err != nil {
				t.Fatal(err)
			}
			if onePass, _ := checkOnePass(t, frame.Bytes()); !onePass {
				t.Errorf("%d bytes in blocks of %d take two passes", size, blockSize)
			}
			for _, pos := range []int{lz4HeaderBytes - 1, frame.Len() / 2, frame.Len() - 1} {
				corrupt := bytes.Clone(frame.Bytes())
				corrupt[pos] ^= 1
				checkOnePass(t, corrupt)
			}
		}
	}
}

func FuzzOnePassLZ4(f *testing.F) {
	f.Add([]byte("\x14a\x01\x00\x50bcdef"), uint8(13))
	f.Add([]byte("\x00\x01\x00\x70bcdefgh"), uint8(11))
	f.Fuzz(func(t *testing.T, data []byte, freeBytes uint8) {
		checkOnePass(t, append([]byte(lz4CommonHeader), data...))
		checkOnePass(t, commonFrame(data))
		checkOnePass(t, append([]byte("\x04\x22\x4d\x18\x64\x70\xb9"), data...)) // the header of Go's library
		full := commonFrame(append(runOfBytes(256<<10-int(freeBytes)), data...))
		checkOnePass(t, append([]byte("\x04\x22\x4d\x18\x60\x50\xfb"), full[lz4HeaderBytes:]...)) // blocks of 256 KiB
		checkOnePass(t, commonFrame(append(runOfBytes(lz4CommonBlockBytes-int(freeBytes)), data...)))
	})
}

// The Java consumer ignores a second frame without data, but librdkafka fails on it.
func TestLZ4BytesAfterTheFrameAreRejectedButStayReadable(t *testing.T) {
	plain := record.NewBuilder().Append(1, []byte("k"), bytes.Repeat([]byte("a"), 40)).Build(record.Options{})
	frame, _ := Compress(LZ4, nil, plain.Payload())
	for name, trailer := range map[string]string{"empty": lz4CommonHeader + "\x00\x00\x00\x00", "skippable": "\x50\x2a\x4d\x18\x01\x00\x00\x00\xff"} {
		b := plain.WithRecords(LZ4, slices.Concat(frame, []byte(trailer)))
		if _, _, err := Validate(b, 1<<20); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s frame: got %v, want ErrCorrupt", name, err)
		}
		if got, err := Recompress(b, None, 0, 1<<20); !bytes.Equal(got, plain) {
			t.Errorf("%s frame in a log: %v", name, err)
		}
	}
}
