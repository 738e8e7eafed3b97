package journal

// A journal file's header sector records its synced size, a size that the file is known to have durably. The rest of
// the file is a series of groups, each a set of records that become durable together. Without the synced size, a file
// that was truncated between two groups would look complete.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// The field follows the file header. Releases that do not know it leave it zero.
const (
	syncedSizeAt  = fileHeaderSize // uint64, and its CRC-32C
	syncedSizeLen = 8 + 4
)

// decodeSyncedSize returns the synced size in a file's bytes, which must include its header sector. It
// returns 0 if the field is unset or corrupt.
func decodeSyncedSize(file []byte) int64 {
	field := file[syncedSizeAt:][:syncedSizeLen]
	if crc32.Checksum(field[:8], castagnoli) != binary.BigEndian.Uint32(field[8:]) {
		return 0
	}
	return int64(binary.BigEndian.Uint64(field))
}

// writeSyncedSize writes the field without syncing it. A copy-on-write file system may
// have no space for that, which leaves the field as it was.
func (j *Journal) writeSyncedSize(size int64) error {
	field := binary.BigEndian.AppendUint64(nil, uint64(size))
	field = binary.BigEndian.AppendUint32(field, crc32.Checksum(field, castagnoli))
	_, err := j.file.WriteAt(field, syncedSizeAt)
	if err == nil {
		j.syncedSize = size
	} else if !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	return nil
}

// truncate shortens the file to the write position. It first lowers the synced size durably, so that a
// crash cannot leave a file shorter than its synced size.
func (j *Journal) truncate() error {
	// The field on the disk may be higher than j.syncedSize, whose write may not be durable yet. So it is
	// also rewritten if the file is merely longer than j.pos.
	if max(j.size, j.syncedSize) > j.pos {
		if err := j.writeSyncedSize(j.pos); err != nil {
			return err
		}
		if err := j.file.Sync(); err != nil {
			return err
		}
	}
	if err := j.file.Truncate(j.pos); err != nil {
		return err
	}
	j.size = j.pos
	return nil
}

// checkSize reports corruption if a file is shorter than its synced size, unless it has lost only
// preallocated space. Its intact groups end at pos. If a whole sector follows there and does not start a
// group, the journal ended at pos, so nothing after it was in use.
func checkSize(file []byte, dir string, seq Seq, pos int64) error {
	size, synced := int64(len(file)), decodeSyncedSize(file)
	lostOnlyUnusedSpace := pos+sectorSize <= size && !startsGroup(file[pos:], seq)
	if size >= synced || lostOnlyUnusedSpace {
		return nil
	}
	return corruptionError(dir, seq, size, fmt.Sprintf("journal file is truncated; %d bytes were synced", synced))
}
