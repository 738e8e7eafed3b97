package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
)

var gzipReaders = sync.Pool{New: func() any { return new(pooledReader[gzip.Reader]) }}

// gzipWriters has a pool for each level, and at index 0 for the default.
var gzipWriters [gzip.BestCompression + 1]sync.Pool

func decompressGzip(dst, src []byte, maxBytes int) ([]byte, error) {
	r := gzipReaders.Get().(*pooledReader[gzip.Reader])
	defer gzipReaders.Put(r)
	defer r.src.Reset(nil)
	r.src.Reset(src)
	if err := r.dec.Reset(&r.src); err != nil {
		return nil, corruptError(Gzip, err)
	}
	// The trailer has the decompressed size of the last member, modulo 2^32. It sizes the buffer.
	declared := uint64(binary.LittleEndian.Uint32(src[len(src)-4:]))
	out, err := readAll(&r.dec, dst, initialSize(declared, len(src), maxBytes), maxBytes)
	return out, decodeError(Gzip, err)
}

// decodeError wraps a decoder's error in ErrCorrupt. It passes nil and ErrTooLarge
// through.
func decodeError(id int8, err error) error {
	if err == nil || errors.Is(err, ErrTooLarge) {
		return err
	}
	return corruptError(id, err)
}

func compressGzip(dst, src []byte, level int) []byte {
	level = min(max(level, 0), gzip.BestCompression)
	w, ok := gzipWriters[level].Get().(*pooledWriter[*gzip.Writer])
	if !ok {
		enc, err := gzip.NewWriterLevel(io.Discard, cmp.Or(level, gzip.DefaultCompression))
		mustSucceed(err)
		w = &pooledWriter[*gzip.Writer]{enc: enc}
	}
	defer gzipWriters[level].Put(w)
	w.dst.p = dst
	w.enc.Reset(&w.dst)
	_, err := w.enc.Write(src)
	return w.finish(err, w.enc.Close())
}
