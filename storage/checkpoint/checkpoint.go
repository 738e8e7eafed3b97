// Package checkpoint replaces small checksummed files atomically: after a crash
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

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write replaces the file durably. On ErrNoSpace the old one is untouched.
func Write(fsys vfs.FS, name string, payload []byte) error {
	tmp := name + Suffix
	if err := fsys.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", tmp, err)
	}
	file, err := fsys.Create(tmp)
	if err != nil {
		return fmt.Errorf("create %s: %w", tmp, err)
	}
	defer file.Close()
	if _, err := file.WriteAt(encode(payload), 0); err != nil {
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
// missing, and is a *vfs.DamageError if it is corrupt.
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
		return nil, &vfs.DamageError{File: name, What: err.Error()}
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

func encode(payload []byte) []byte {
	b := make([]byte, headerSize, headerSize+len(payload))
	copy(b, magic)
	binary.BigEndian.PutUint64(b[lengthAt:], uint64(len(payload)))
	b = append(b, payload...)
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[lengthAt:], castagnoli))
	return b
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
