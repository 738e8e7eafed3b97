// Package checkpoint replaces checksummed files atomically: after a crash
// a file has either its old or its new contents.
package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// Layout of the header. All integers are big endian.
const (
	magic      = "PAWLCKP1"
	crcAt      = 8  // uint32, CRC-32C of everything from lengthAt
	lengthAt   = 12 // uint64, bytes after the header
	headerSize = 20
)

// Suffix is appended to a file's name while the file is being written.
const Suffix = ".tmp"

// chunkBytes is how much of a file is written between two syncs. The sync of a commit may wait for that much.
const chunkBytes = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write replaces the file durably. On ErrNoSpace the old one is untouched.
func Write(fsys vfs.FS, name string, payload []byte) error {
	return WriteParts(fsys, name, [][]byte{payload})
}

// WriteParts is Write for the concatenation of parts.
func WriteParts(fsys vfs.FS, name string, parts [][]byte) error {
	tmp := name + Suffix
	if err := fsys.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", tmp, err)
	}
	file, err := fsys.Create(tmp)
	if err != nil {
		return fmt.Errorf("create %s: %w", tmp, err)
	}
	defer file.Close()
	if err := writeChunks(file, parts); err != nil {
		if errors.Is(err, vfs.ErrNoSpace) {
			err = errors.Join(err, fsys.Remove(tmp))
		}
		return fmt.Errorf("write %s: %w", tmp, err)
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", tmp, err)
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return fmt.Errorf("rename %s: %w", tmp, err)
	}
	if err := fsys.SyncDir(parentDir(name)); err != nil {
		return fmt.Errorf("sync the directory of %s: %w", name, err)
	}
	return nil
}

// Read returns the payload that was written last. The error matches fs.ErrNotExist if the file is
// missing, and is a *vfs.CorruptionError if it is corrupt.
func Read(fsys vfs.FS, name string) ([]byte, error) {
	file, err := fsys.Open(name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", name, err)
	}
	buf := make([]byte, size)
	if n, err := file.ReadAt(buf, 0); err != nil && !(err == io.EOF && int64(n) == size) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	payload, err := Decode(buf)
	if err != nil {
		return nil, &vfs.CorruptionError{File: name, What: err.Error()}
	}
	return payload, nil
}

// parentDir returns the directory of a file. A vfs.FS names its root "".
func parentDir(name string) string {
	if d := path.Dir(name); d != "." {
		return d
	}
	return ""
}

// writeChunks writes the header and the payload, and syncs every chunk but the last.
func writeChunks(file vfs.File, parts [][]byte) error {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	chunk := make([]byte, headerSize, min(headerSize+size, chunkBytes))
	copy(chunk, magic)
	binary.BigEndian.PutUint64(chunk[lengthAt:], uint64(size))
	crc := crc32.Checksum(chunk[lengthAt:], castagnoli)
	for _, part := range parts {
		crc = crc32.Update(crc, castagnoli, part)
	}
	binary.BigEndian.PutUint32(chunk[crcAt:], crc)

	var pos int64
	for _, part := range parts {
		for len(chunk)+len(part) > chunkBytes {
			room := chunkBytes - len(chunk)
			if _, err := file.WriteAt(append(chunk, part[:room]...), pos); err != nil {
				return err
			}
			if err := file.Sync(); err != nil {
				return err
			}
			chunk, part, pos = chunk[:0], part[room:], pos+chunkBytes
		}
		chunk = append(chunk, part...)
	}
	_, err := file.WriteAt(chunk, pos)
	return err
}

// Decode verifies the bytes of a file and returns its payload.
func Decode(b []byte) ([]byte, error) {
	// The last byte of the magic is the format version. If only that differs, another release wrote the
	// file.
	const versionAt = len(magic) - 1
	if len(b) >= headerSize && string(b[:versionAt]) == magic[:versionAt] && b[versionAt] != magic[versionAt] {
		return nil, fmt.Errorf("unsupported format version %q, want %q: run the release that wrote it", b[versionAt:versionAt+1], magic[versionAt:])
	}
	if len(b) < headerSize || string(b[:len(magic)]) != magic {
		return nil, errors.New("no checkpoint header")
	}
	if n := binary.BigEndian.Uint64(b[lengthAt:]); n != uint64(len(b)-headerSize) {
		return nil, fmt.Errorf("%d bytes, header says %d", len(b)-headerSize, n)
	}
	if got, want := crc32.Checksum(b[lengthAt:], castagnoli), binary.BigEndian.Uint32(b[crcAt:]); got != want {
		return nil, fmt.Errorf("crc %#08x, header says %#08x", got, want)
	}
	return b[headerSize:], nil
}
