package journal

import (
	"fmt"
	"io"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// readChunkBytes is how much of a file one goroutine reads at a time.
const readChunkBytes = 8 << 20

// A Buffer holds one file of a scan at a time. Reading into fresh memory costs several times as much, because the
// kernel must first allocate and clear each page. The zero Buffer is ready for use, by one scan at a time.
type Buffer struct {
	// BeforeReuse, if set, is called before a file overwrites the records of the previous one. An error ends the scan.
	BeforeReuse func() error
	// Preview, if set, sees each group before the scan's callback does, while its bytes are in the CPU's cache. It is
	// called concurrently and in any order, and may also see groups beyond the journal's end.
	Preview func(Group)
	// Map saves the copy of each file where vfs.Map works. Records are then read-only, and the caller must call Release.
	Map bool

	bytes []byte
	unmap func() // nil unless the current file is mapped
}

// Release invalidates the records of the current file. The Buffer stays usable.
func (b *Buffer) Release() {
	if b.unmap != nil {
		b.unmap()
		b.unmap = nil
	}
}

// readFile returns the contents of a file in new memory.
func readFile(fsys vfs.FS, name string) ([]byte, error) { return new(Buffer).read(fsys, name) }

// read returns the contents of a file, which are valid until the next call.
func (b *Buffer) read(fsys vfs.FS, name string) ([]byte, error) {
	if b.BeforeReuse != nil {
		if err := b.BeforeReuse(); err != nil {
			return nil, err
		}
	}
	b.Release()
	file, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", name, err)
	}
	if b.Map {
		if contents, unmap, err := vfs.Map(fsys, file, size); err == nil {
			b.unmap = unmap
			return contents, nil
		}
	}
	if int64(cap(b.bytes)) < size {
		// Full files differ slightly in size, and the margin lets the next one fit.
		b.bytes = make([]byte, size+size/8)
	}
	contents := b.bytes[:size:size]
	chunks := int((size + readChunkBytes - 1) / readChunkBytes)
	err = vfs.ForEach(fsys, chunks, chunks, func(i int) error {
		pos := int64(i) * readChunkBytes
		chunk := contents[pos:min(pos+readChunkBytes, size)]
		if n, err := file.ReadAt(chunk, pos); err != nil && !(err == io.EOF && n == len(chunk)) {
			return fmt.Errorf("read %s: %w", name, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return contents, nil
}
