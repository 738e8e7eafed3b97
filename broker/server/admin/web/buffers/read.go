package buffers

import (
	"errors"
	"io"
	"iter"
	"net/http"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxBatchBytes bounds the decompressed size of a batch, unless its stored size is larger.
const maxBatchBytes = 32 << 20

// ReadBody returns a request's body of at most maxBytes, and holds copies times its size. A client that stalls before
// it has sent a few kilobytes holds nothing.
func (h *Hold) ReadBody(r *http.Request, maxBytes, copies int) ([]byte, error) {
	var body []byte
	for r.ContentLength <= int64(maxBytes) && len(body) <= maxBytes {
		if len(body) == cap(body) {
			size := min(max(4*len(body), FreeBytes/copies), maxBytes+1)
			if declared := int(r.ContentLength); declared >= len(body) && (len(body) > 0 || declared < size) {
				size = declared + 1 // with room to read the end
			}
			if err := h.Grow(copies * (size - len(body))); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		n, err := r.Body.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		switch {
		case err == nil, len(body) > maxBytes:
		case err == io.EOF:
			return body, nil
		default:
			return nil, access.Errorf(http.StatusBadRequest, "read the body: %v", err)
		}
	}
	return nil, access.Errorf(http.StatusRequestEntityTooLarge, "the body is larger than %d bytes", maxBytes)
}

// Records is codec.Records that holds the decompressed batch during the iteration. It can also fail with ErrBusy.
func (h *Hold) Records(batch record.Batch) iter.Seq2[codec.Entry, error] {
	if batch.Codec() == codec.None {
		return codec.Records(batch, len(batch))
	}
	return func(yield func(codec.Entry, error) bool) {
		// The size is unknown, so try growing limits.
		maxBytes := max(maxBatchBytes, len(batch))
		for limit := max(4*len(batch), 512<<10); ; limit *= 4 {
			err := h.yieldRecords(batch, min(limit, maxBytes), yield)
			if errors.Is(err, codec.ErrTooLarge) && limit < maxBytes {
				continue
			}
			if err != nil {
				yield(codec.Entry{}, err)
			}
			return
		}
	}
}

func (h *Hold) yieldRecords(batch record.Batch, limitBytes int, yield func(codec.Entry, error) bool) error {
	heldBytes := 2 * limitBytes // while the buffer grows
	if batch.Codec() == codec.LZ4 {
		heldBytes += 2 * lz4BlockBytes(batch.Payload())
	}
	if err := h.Grow(heldBytes); err != nil {
		return err
	}
	defer func() { h.Shrink(heldBytes) }()
	for entry, err := range codec.Records(batch, limitBytes) {
		if heldBytes > limitBytes {
			h.Shrink(heldBytes - limitBytes)
			heldBytes = limitBytes
		}
		if err != nil || !yield(entry, nil) {
			return err
		}
	}
	return nil
}

// lz4BlockBytes returns the block size that a frame declares, from 64 KiB to 4 MiB. The decoder allocates two blocks.
func lz4BlockBytes(frame []byte) int {
	const descriptorAt = 5
	if len(frame) <= descriptorAt {
		return 0
	}
	return 1 << (8 + 2*(frame[descriptorAt]>>4&7))
}
