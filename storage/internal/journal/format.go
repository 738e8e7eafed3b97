package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// sectorSize is the unit that a disk writes atomically. Every group starts on a sector boundary, so
// a torn write of one group never corrupts another.
const sectorSize = 512

// Layout of a file's first sector. All integers are big endian.
const (
	fileMagic      = "PAWLJRN1"
	fileCRCAt      = 8  // uint32, CRC-32C of the bytes from fileSeqAt to fileHeaderSize
	fileReservedAt = 12 // uint32, zero
	fileSeqAt      = 16 // uint64
	fileFirstAt    = 24 // uint64, number of the first group
	fileHeaderSize = 32 // the synced size follows, and then zeros
)

// Layout of a group's header. The records follow it, then the list of escaped sectors (see escape),
// and then padding to a sector boundary.
const (
	groupMagic      = 0x50574c47 // "PWLG": no byte of it is zero, see escape
	magicAt         = 0          // uint32
	crcAt           = 4          // uint32, CRC-32C of everything from lengthAt to the end of the escapes
	lengthAt        = 8          // uint32, bytes of records
	countAt         = 12         // uint32, records
	flagsAt         = 16         // uint32
	escapesAt       = 20         // uint32, sectors escaped
	seqAt           = 24         // uint64, the file's Seq, which exposes stale groups in a recycled file
	numberAt        = 32         // uint64, counted across files
	durableAt       = 40         // uint64, the last group known to be synced when this one was written
	groupHeaderSize = 48
	recordOverhead  = 4 // uint32, bytes of the record that follows
)

const flagReset = 1 // the group replaces all earlier ones

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errInvalidGroup means that bytes are not a valid group. The caller decides whether that is a torn
// write or corruption.
var errInvalidGroup = errors.New("incomplete journal group")

// Seq numbers a journal's files, from 1.
type Seq uint64

// A Group is a list of records that were appended atomically.
type Group struct {
	Seq     Seq
	Number  uint64 // from 1
	Pos     int64  // in the file
	Size    int64  // bytes on disk, padding included
	Durable uint64 // the last group known to be synced when this one was written
	Reset   bool   // the group replaces all earlier ones
	Records [][]byte
}

func filePath(dir string, seq Seq) string { return fmt.Sprintf("%s/%020d.journal", dir, uint64(seq)) }

// parseFileName is the inverse of filePath, without the directory.
func parseFileName(base string) (Seq, bool) {
	digits, ok := strings.CutSuffix(base, ".journal")
	if !ok || len(digits) != 20 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	return Seq(n), err == nil && n > 0
}

func encodeFileHeader(seq Seq, first uint64) []byte {
	b := make([]byte, sectorSize)
	copy(b, fileMagic)
	binary.BigEndian.PutUint64(b[fileSeqAt:], uint64(seq))
	binary.BigEndian.PutUint64(b[fileFirstAt:], first)
	binary.BigEndian.PutUint32(b[fileCRCAt:], crc32.Checksum(b[fileSeqAt:fileHeaderSize], castagnoli))
	return b
}

func decodeFileHeader(b []byte) (seq Seq, first uint64, ok bool) {
	if len(b) < sectorSize || string(b[:len(fileMagic)]) != fileMagic {
		return 0, 0, false
	}
	crc := crc32.Checksum(b[fileSeqAt:fileHeaderSize], castagnoli)
	if binary.BigEndian.Uint32(b[fileReservedAt:]) != 0 || binary.BigEndian.Uint32(b[fileCRCAt:]) != crc {
		return 0, 0, false
	}
	return Seq(binary.BigEndian.Uint64(b[fileSeqAt:])), binary.BigEndian.Uint64(b[fileFirstAt:]), true
}

// describeBadHeader describes why a file's header is invalid.
func describeBadHeader(b []byte) string {
	// The last byte of the magic is the format version. If only that differs, another release wrote the
	// file.
	const versionAt = len(fileMagic) - 1
	if len(b) >= sectorSize && string(b[:versionAt]) == fileMagic[:versionAt] && b[versionAt] != fileMagic[versionAt] {
		return fmt.Sprintf("unsupported format version %q, want %q: run the release that wrote it", b[versionAt:versionAt+1], fileMagic[versionAt:])
	}
	return "journal file header is corrupt"
}

// startsGroup reports whether a sector looks like the start of a group of seq.
func startsGroup(sector []byte, seq Seq) bool {
	return len(sector) >= groupHeaderSize && binary.BigEndian.Uint32(sector) == groupMagic &&
		Seq(binary.BigEndian.Uint64(sector[seqAt:])) == seq
}

// sealGroup completes a group for writing. buf holds room for the header, followed by the records. It
// fills in the header and appends the escape list and the padding.
func sealGroup(buf []byte, count int, flags uint32, seq Seq, number, durable uint64) []byte {
	length := len(buf) - groupHeaderSize
	buf, escapes := escape(buf)
	h := buf[:groupHeaderSize]
	binary.BigEndian.PutUint32(h[magicAt:], groupMagic)
	binary.BigEndian.PutUint32(h[lengthAt:], uint32(length))
	binary.BigEndian.PutUint32(h[countAt:], uint32(count))
	binary.BigEndian.PutUint32(h[flagsAt:], flags)
	binary.BigEndian.PutUint32(h[escapesAt:], uint32(escapes))
	binary.BigEndian.PutUint64(h[seqAt:], uint64(seq))
	binary.BigEndian.PutUint64(h[numberAt:], number)
	binary.BigEndian.PutUint64(h[durableAt:], durable)
	binary.BigEndian.PutUint32(h[crcAt:], crc32.Checksum(buf[lengthAt:], castagnoli))
	return pad(buf)
}

// unsealGroup reverses sealGroup, so that a group whose write failed can be appended again.
func unsealGroup(buf []byte) []byte {
	body := groupHeaderSize + int(binary.BigEndian.Uint32(buf[lengthAt:]))
	escapes := int(binary.BigEndian.Uint32(buf[escapesAt:]))
	for list := buf[body : body+4*escapes]; len(list) > 0; list = list[4:] {
		sector := binary.BigEndian.Uint32(list)
		binary.BigEndian.PutUint32(buf[sector*sectorSize:], groupMagic)
	}
	return buf[:body]
}

// escape ensures that only a group's first sector starts with groupMagic, whatever a client has put in
// its records: recovery searches every sector for groups, and must not find forged ones. It zeroes the
// magic at the start of any other sector, appends that sector's number to buf, and returns the count.
// That list needs no escaping itself: a sector number is below 2^23, so it has a zero byte, and the
// magic has none.
func escape(buf []byte) ([]byte, int) {
	end, n := len(buf), 0
	for pos := sectorSize; pos+4 <= end; pos += sectorSize {
		if binary.BigEndian.Uint32(buf[pos:]) == groupMagic {
			binary.BigEndian.PutUint32(buf[pos:], 0)
			buf = binary.BigEndian.AppendUint32(buf, uint32(pos/sectorSize))
			n++
		}
	}
	return buf, n
}

var zeroSector [sectorSize]byte

func pad(buf []byte) []byte {
	if over := len(buf) % sectorSize; over > 0 {
		buf = append(buf, zeroSector[over:]...)
	}
	return buf
}

// groupSize returns the size of the group at the start of buf, without and with its padding, according to its
// unverified header. ok is false unless all of it is in buf: a group that lacks its padding was never synced.
func groupSize(buf []byte, seq Seq) (unpadded, size int64, ok bool) {
	if !startsGroup(buf, seq) {
		return 0, 0, false
	}
	length := int64(binary.BigEndian.Uint32(buf[lengthAt:]))
	escapes := int64(binary.BigEndian.Uint32(buf[escapesAt:]))
	unpadded = groupHeaderSize + length + 4*escapes
	size = (unpadded + sectorSize - 1) / sectorSize * sectorSize
	return unpadded, size, size <= int64(len(buf))
}

// decodeGroup decodes the group at the start of buf. Its records alias buf unless the group was
// escaped.
func decodeGroup(buf []byte, seq Seq) (Group, error) {
	unpadded, size, ok := groupSize(buf, seq)
	if !ok || crc32.Checksum(buf[lengthAt:unpadded], castagnoli) != binary.BigEndian.Uint32(buf[crcAt:]) {
		return Group{}, errInvalidGroup
	}
	flags := binary.BigEndian.Uint32(buf[flagsAt:])
	g := Group{
		Seq:     seq,
		Number:  binary.BigEndian.Uint64(buf[numberAt:]),
		Size:    size,
		Durable: binary.BigEndian.Uint64(buf[durableAt:]),
		Reset:   flags&flagReset != 0,
	}
	body := buf[:groupHeaderSize+int64(binary.BigEndian.Uint32(buf[lengthAt:]))]
	if list := buf[len(body):unpadded]; len(list) > 0 {
		// Undo escape in a copy: put the magic back at the start of each listed sector.
		body = append([]byte(nil), body...)
		for ; len(list) > 0; list = list[4:] {
			pos := int64(binary.BigEndian.Uint32(list)) * sectorSize
			if pos < sectorSize || pos+4 > int64(len(body)) {
				return Group{}, errInvalidGroup
			}
			binary.BigEndian.PutUint32(body[pos:], groupMagic)
		}
	}
	rest := body[groupHeaderSize:]
	for n := binary.BigEndian.Uint32(buf[countAt:]); n > 0; n-- {
		if len(rest) < recordOverhead {
			return Group{}, errInvalidGroup
		}
		end := recordOverhead + int64(binary.BigEndian.Uint32(rest))
		if end > int64(len(rest)) {
			return Group{}, errInvalidGroup
		}
		g.Records = append(g.Records, rest[recordOverhead:end:end])
		rest = rest[end:]
	}
	if len(rest) > 0 || flags&^flagReset != 0 {
		return Group{}, errInvalidGroup
	}
	return g, nil
}
