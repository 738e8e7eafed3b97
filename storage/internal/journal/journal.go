// Package journal is a checksummed write-ahead log in rotated files. Its unit is
// the group: records that become durable together.
//
// Files are preallocated with zeros and recycled, so that syncing a small group
// overwrites existing blocks and changes no file system metadata. An obsolete file
// that is kept for reuse is a spare. A file starts with a header sector, and each
// group is padded to whole sectors.
//
// An unreadable group is treated as a torn write, unless a later group, the next
// file or the caller proves that it was synced. Then it is corruption, which is
// reported and never truncated.
package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Config configures a Journal.
type Config struct {
	// FileBytes is the size at which the journal rotates. A larger group gets a file of its own.
	FileBytes int64
	// GrowBytes is how much is preallocated with zeros at a time. A file grows when less than a
	// quarter of that is left after a group of at most GrowBytes. Zero disables preallocation.
	GrowBytes int64
	// Spares is the number of obsolete files to keep for reuse.
	Spares int
}

// Journal is an open journal. Only one goroutine at a time may call its methods, except for Recycle
// and Room, which may run concurrently with the others.
//
// Invariants:
//   - durableGroup < nextGroup.
//   - pos is a multiple of the sector size, and at most size.
//   - Between calls, room is max(0, min(size, FileBytes) - pos).
//   - Every file before the current one is completely synced.
type Journal struct {
	fs  vfs.FS
	dir string
	cfg Config

	file           vfs.File
	seq            Seq
	pos            int64        // position of the next group
	size           int64        // of the file
	nextGroup      uint64       // number of the next group
	durableGroup   uint64       // every group up to this one is synced
	preallocFailed bool         // preallocation hit a full disk, and is not retried in this file
	room           atomic.Int64 // see Room
	err            error        // the first fatal error; Append, Sync and Rotate return it from then on

	syncedSize int64 // a size that the file is known to have durably, as written in its header sector

	onSync func(group uint64) // see OnSync; may be nil

	mu       sync.Mutex
	oldFiles []Seq // earlier files that recovery may need, ascending; guarded by mu
	spares   []Seq // obsolete files kept for reuse; guarded by mu
}

// A Draft is a group under construction. It may be reused once it has been appended. The zero Draft
// is ready for Begin.
type Draft struct {
	buf   []byte
	count int // records in it
}

// Begin empties the draft. sizeBytes is an estimate of its final size.
func (d *Draft) Begin(sizeBytes int) {
	const maxKeptBytes = 16 << 20 // a larger buffer is released when groups are small again
	need := groupHeaderSize + sizeBytes
	oversized := cap(d.buf) > maxKeptBytes && sizeBytes < maxKeptBytes/4
	if cap(d.buf) < need || oversized {
		// Leave a quarter more for the next groups, and two sectors for padding and escapes.
		d.buf = make([]byte, groupHeaderSize, need*5/4+2*sectorSize)
	}
	d.buf = d.buf[:groupHeaderSize]
	d.count = 0
}

// Add adds a record of n bytes and returns the slice for the caller to fill. If Begin's estimate
// covers the whole group, the slice is valid until the group is appended; otherwise only until the
// next Add.
func (d *Draft) Add(n int) []byte {
	d.buf = binary.BigEndian.AppendUint32(d.buf, uint32(n))
	start := len(d.buf)
	d.buf = slices.Grow(d.buf, n)[:start+n]
	d.count++
	return d.buf[start : start+n : start+n]
}

// Room returns an upper bound of the group's size in a journal file. Besides padding, the group grows by a
// 4-byte escape for each of its sectors that happens to start like a group header.
func (d *Draft) Room() int64 {
	n := int64(len(d.buf))
	return n + n/sectorSize*4 + paddingAllowance
}

// paddingAllowance is the allowance for a group's padding and a few escapes.
const paddingAllowance = 2 * sectorSize

// RecordOverhead is the size of a record's length prefix.
const RecordOverhead = recordOverhead

// Append writes a group, which is durable after the next Sync. On ErrNoSpace the journal and the
// draft are unchanged, so the draft may be appended again.
func (j *Journal) Append(d *Draft) error { return j.append(d, 0) }

func (j *Journal) append(d *Draft, flags uint32) error {
	if j.err != nil {
		return j.err
	}
	// Start a new file if the group does not fit, unless this one has nothing but its header sector.
	if j.pos > sectorSize && j.pos+int64(len(d.buf))+paddingAllowance > j.cfg.FileBytes {
		if err := j.Rotate(); err != nil {
			return err
		}
	}
	// sealGroup adds the header, escapes and padding in place. unsealGroup removes them, so that the caller can
	// retry.
	d.buf = sealGroup(d.buf, d.count, flags, j.seq, j.nextGroup, j.durableGroup)
	if err := j.writeGroup(d.buf); err != nil {
		if errors.Is(err, vfs.ErrNoSpace) {
			d.buf = unsealGroup(d.buf)
			return j.rollBack(err)
		}
		return j.fail(err)
	}
	j.nextGroup++
	j.pos += int64(len(d.buf))
	j.size = max(j.size, j.pos)
	err := j.preallocate(int64(len(d.buf)))
	j.updateRoom()
	return err
}

// writeGroup writes a sealed group at j.pos. A large one goes to the device piece by piece, so that the device works
// while the rest is copied.
func (j *Journal) writeGroup(b []byte) error {
	const piecesPerFile = 128
	pieceBytes := max(j.cfg.FileBytes/piecesPerFile, 4*sectorSize)
	pos := j.pos
	for int64(len(b)) > pieceBytes {
		n := pieceBytes - pos%pieceBytes
		if _, err := j.file.WriteAt(b[:n], pos); err != nil {
			return err
		}
		assert.Reached("journal: group written in pieces")
		vfs.StartWriteBack(j.file, pos, n)
		b, pos = b[n:], pos+n
	}
	_, err := j.file.WriteAt(b, pos)
	return err
}

// Room returns how many bytes of groups fit without allocating disk space. An append reduces it by
// at most Draft.Room. It is never negative.
func (j *Journal) Room() int64 { return j.room.Load() }

// updateRoom recomputes the result of Room, after pos or size has changed.
func (j *Journal) updateRoom() { j.room.Store(max(0, min(j.size, j.cfg.FileBytes)-j.pos)) }

// rollBack removes the partial write of a group that hit a full disk. The caller will report that
// the group was not written, so the truncation must be durable.
func (j *Journal) rollBack(cause error) error {
	assert.Reached("journal: commit group rolled back on a full disk")
	if err := j.truncate(); err != nil {
		return j.fail(err)
	}
	j.updateRoom()
	if err := j.Sync(); err != nil {
		return err
	}
	return fmt.Errorf("append to %s: %w", filePath(j.dir, j.seq), cause)
}

// preallocate extends the file with zeros to the next multiple of GrowBytes, after a group of groupBytes
// was appended. A full disk is not an error.
func (j *Journal) preallocate(groupBytes int64) error {
	enoughFree := j.size-j.pos >= j.cfg.GrowBytes/4
	hasFinalSize := j.size >= j.cfg.FileBytes
	groupsTooLarge := groupBytes > j.cfg.GrowBytes // another such group would outgrow the new space anyway
	if j.preallocFailed || enoughFree || hasFinalSize || groupsTooLarge {
		return nil
	}
	newSize := min((j.size/j.cfg.GrowBytes+1)*j.cfg.GrowBytes, j.cfg.FileBytes)
	_, err := j.file.WriteAt(make([]byte, newSize-j.size), j.size)
	switch {
	case err == nil:
		j.size = newSize
		return nil
	case !errors.Is(err, vfs.ErrNoSpace):
		return j.fail(err)
	}
	assert.Reached("journal: no space to preallocate")
	j.preallocFailed = true
	// The failed write may have extended the file partly.
	if j.size, err = j.file.Size(); err != nil {
		return j.fail(err)
	}
	return nil
}

// Sync makes every appended group durable. A failure is permanent, because the contents of the file
// are then unknown.
func (j *Journal) Sync() error {
	if j.err != nil {
		return j.err
	}
	through := j.nextGroup - 1
	if err := j.file.Sync(); err != nil {
		return j.fail(err)
	}
	j.durableGroup = through
	if j.onSync != nil {
		j.onSync(through)
	}
	// Record the size that is now durable, so that recovery can detect a file that has lost its end.
	// Without preallocation the size changes with every group, so it is not recorded.
	if j.size != j.syncedSize && j.cfg.GrowBytes > 0 {
		if err := j.writeSyncedSize(j.size); err != nil {
			return j.fail(err)
		}
	}
	return nil
}

// OnSync makes every later Sync call f with the last durable group, before it returns.
func (j *Journal) OnSync(f func(group uint64)) { j.onSync = f }

// Rotate syncs the journal and starts the next file. If the current file has no groups, Rotate does nothing
// unless there is a spare file, which may have more preallocated space. On ErrNoSpace the journal continues
// in the current file.
func (j *Journal) Rotate() error {
	j.mu.Lock()
	spares := len(j.spares)
	j.mu.Unlock()
	if j.err != nil || j.pos == sectorSize && spares == 0 {
		return j.err
	}
	if j.durableGroup < j.nextGroup-1 {
		if err := j.Sync(); err != nil {
			return err
		}
	}
	file, size, err := j.nextFile(j.seq+1, j.nextGroup)
	if err != nil {
		if errors.Is(err, vfs.ErrNoSpace) {
			return err
		}
		return j.fail(err)
	}
	if err := j.file.Close(); err != nil {
		return j.fail(err)
	}
	j.mu.Lock()
	j.oldFiles = append(j.oldFiles, j.seq)
	j.mu.Unlock()
	j.file = file
	j.seq++
	j.pos = sectorSize
	j.size = size
	j.syncedSize = 0
	j.preallocFailed = false
	j.updateRoom()
	return nil
}

// nextFile durably creates the file seq, whose first group has the number first, from a spare if there is
// one. It returns the file and its size. After a crash, a file with that name has a valid header or no
// groups.
func (j *Journal) nextFile(seq Seq, first uint64) (vfs.File, int64, error) {
	j.mu.Lock()
	var spare Seq
	if len(j.spares) > 0 {
		spare = j.spares[0]
		j.spares = j.spares[1:]
	}
	j.mu.Unlock()
	if spare == 0 {
		file, err := j.create(seq, first)
		return file, sectorSize, err
	}
	file, size, err := j.reuse(spare, seq, first)
	if errors.Is(err, vfs.ErrNoSpace) {
		j.mu.Lock()
		j.spares = append(j.spares, spare)
		j.mu.Unlock()
	}
	return file, size, err
}

// reuse turns a spare file into the file seq. The new header is synced before the rename. The old groups
// stay in the file, but recovery ignores them, because they carry the old file number.
func (j *Journal) reuse(spare, seq Seq, first uint64) (vfs.File, int64, error) {
	file, err := j.fs.Open(filePath(j.dir, spare))
	if err != nil {
		return nil, 0, err
	}
	size, err := file.Size()
	if err == nil && size > j.cfg.FileBytes { // release the space of an oversized group
		size = j.cfg.FileBytes
		err = file.Truncate(size)
	}
	if err != nil {
		return nil, 0, err
	}
	if _, err := file.WriteAt(encodeFileHeader(seq, first), 0); err != nil {
		return nil, 0, err
	}
	if err := file.Sync(); err != nil {
		return nil, 0, err
	}
	if err := j.fs.Rename(filePath(j.dir, spare), filePath(j.dir, seq)); err != nil {
		return nil, 0, err
	}
	assert.Reached("journal: file recycled")
	return file, size, j.fs.SyncDir(j.dir)
}

func (j *Journal) create(seq Seq, first uint64) (vfs.File, error) {
	file, err := j.fs.Create(filePath(j.dir, seq))
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt(encodeFileHeader(seq, first), 0); err != nil {
		if errors.Is(err, vfs.ErrNoSpace) {
			err = errors.Join(err, j.fs.Remove(filePath(j.dir, seq)))
		}
		return nil, err
	}
	if err := file.Sync(); err != nil {
		return nil, err
	}
	return file, j.fs.SyncDir(j.dir)
}

// Replace durably writes a group that replaces all earlier ones, and removes their files.
func (j *Journal) Replace(d *Draft) error {
	if err := j.Rotate(); err != nil {
		return err
	}
	if err := j.append(d, flagReset); err != nil {
		return err
	}
	if err := j.Sync(); err != nil {
		return err
	}
	if err := j.Recycle(j.seq); err != nil {
		return j.fail(err)
	}
	if err := j.fs.SyncDir(j.dir); err != nil {
		return j.fail(err)
	}
	return nil
}

// Recycle releases the files whose numbers are below before, for reuse or removal. The caller must have
// durably ensured that recovery will not need them.
func (j *Journal) Recycle(before Seq) error {
	j.mu.Lock()
	var drop []Seq
	for len(j.oldFiles) > 0 && j.oldFiles[0] < before {
		if len(j.spares) < j.cfg.Spares {
			j.spares = append(j.spares, j.oldFiles[0])
		} else {
			drop = append(drop, j.oldFiles[0])
		}
		j.oldFiles = j.oldFiles[1:]
	}
	j.mu.Unlock()
	for _, seq := range drop {
		if err := j.fs.Remove(filePath(j.dir, seq)); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the current file without syncing it.
func (j *Journal) Close() error {
	if j.err == nil {
		j.err = errors.New("journal is closed")
	}
	return j.file.Close()
}

// Seq returns the number of the current file. The next group goes there if it fits.
func (j *Journal) Seq() Seq { return j.seq }

// Last returns the number of the last group appended.
func (j *Journal) Last() uint64 { return j.nextGroup - 1 }

// Pos returns the position of the next group in the current file.
func (j *Journal) Pos() int64 { return j.pos }

// fail makes err the journal's permanent error, unless it already has one, and returns that error.
func (j *Journal) fail(err error) error {
	if j.err == nil {
		j.err = fmt.Errorf("journal %s: %w", filePath(j.dir, j.seq), err)
	}
	return j.err
}
