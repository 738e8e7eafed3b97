package tcp

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file sends responses. They are encoded into a wire.Frame, which has bytes and holes. A hole stands
// for a region of a log file (the records of a Fetch response), which is read only when it is sent.

const (
	// minSendfileBytes is the region size from which sendfile is cheaper than a read and a copy.
	minSendfileBytes = 16 << 10
	// maxChunkBytes is the most that is written under one deadline.
	maxChunkBytes = 1 << 20
	// gatherBytes is the number of buffered bytes that triggers a write.
	gatherBytes = 256 << 10
	// maxRetainedBufferBytes is the size of the largest buffer that is kept for the next responses.
	maxRetainedBufferBytes = 64 << 10
	// smallGatherBytes replaces gatherBytes while memory.CopyBuffers is used up. It is one TLS record.
	smallGatherBytes = 16 << 10
)

// gatherPool has the buffers in which responses are joined with the regions that are copied.
var gatherPool = sync.Pool{New: func() any { return new([gatherBytes + maxRetainedBufferBytes]byte) }}

var smallGatherPool = sync.Pool{New: func() any { return new([smallGatherBytes]byte) }}

// write is the writer goroutine.
func (c *conn) write() {
	defer c.server.workers.Done()
	defer c.close()
	w := writer{conn: c}
	for next := c.takeResponses(nil); len(next.responses) > 0; next = c.takeResponses(next.responses) {
		var err error
		if next.unsent != nil {
			err = w.writeChunks(next.unsent, false /* more */)
		} else {
			err = w.send(next.responses)
		}
		c.noteSendResult(next.responses[len(next.responses)-1].Content(), err)
		mustClose := c.sent(next.responses) // a response may ask to close the connection
		if err != nil {
			c.server.log.Debug("failed to send response", slog.String("address", c.remote.String()), slog.Any("err", err))
			// The disk failed to read a region, which the node must learn.
			if e, ok := errors.AsType[*storage.RegionError](err); ok {
				c.server.post(broker.ReadFailed{RegionError: e})
			}
		}
		if err != nil || mustClose {
			return
		}
	}
}

// noteSendResult counts the close that follows from the last response of a write, or from the write's error.
func (c *conn) noteSendResult(last wire.Response, err error) {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.countClose(remedy.UnreadResponse)
		// This is no warning, because Java's consumer reads nothing while the application works between polls.
		c.server.limitedLog.write(slog.LevelInfo, "closing connection that does not read its responses", slog.String("address", c.remote.String()))
	case last.Close:
		switch last.Body.(type) {
		case *kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse:
			c.countClose(remedy.StaleMetadata)
		case nil:
			c.countClose(remedy.FailedRequest)
		}
	}
}

// takeResponses waits for responses to send, and may return them in the memory of spare. It returns none once the
// connection is closed.
func (c *conn) takeResponses(spare []transport.Response) (next handover) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.sender = noSender
	for c.sender == loopSends || c.sender == noSender && !c.state.Writable() && !c.closed {
		c.writable.Wait()
	}
	if c.sender == noSender {
		c.sender = writerSends
		return handover{responses: c.state.Take(spare)}
	}
	next, c.handover = c.handover, handover{}
	return next
}

// sent releases responses, and reports whether they were the connection's last.
func (c *conn) sent(responses []transport.Response) (last bool) {
	for i := range responses {
		c.server.pool.put(responses[i].Reusable())
		if c.budgeted {
			c.countResponse(responses[i].Content().Body, (*memory.Unsent).Release)
		}
	}
	c.server.mu.Lock()
	last = c.state.Sent(responses)
	c.server.wakeReadersAndUnlock()
	if c.stopping.Load() {
		c.resumed.Signal() // during a shutdown, the reader waits in drain for the responses to be sent
	}
	return last
}

// writer sends the responses of one connection.
type writer struct {
	conn     *conn
	frame    wire.Frame // encoded responses that have not been sent
	gathered []byte     // frame bytes joined with copied regions, to be written next; set only in flush
	deadline time.Time  // the socket's write deadline

	gatherLimit  int   // the length at which gathered is written
	backlogBytes int64 // the socket's limit on unsent bytes, or 0
}

// send encodes responses and writes them, several at a time.
func (w *writer) send(responses []transport.Response) error {
	for i := range responses {
		err := responses[i].AppendTo(&w.frame)
		if err == nil && (len(w.frame.Bytes) >= gatherBytes || i == len(responses)-1) {
			err = w.flush()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flush sends the frame and empties it.
func (w *writer) flush() error {
	const bufferBytes = gatherBytes + maxRetainedBufferBytes
	retainedBytes := int64(maxRetainedBufferBytes)
	if w.conn.budgeted {
		w.limitBacklog()
		retainedBytes = min(retainedBytes, w.backlogBytes/8)
	}
	switch {
	case len(w.frame.Holes) == 0:
	case w.conn.budgeted && !memory.TakeCopyBuffer(bufferBytes):
		buf := smallGatherPool.Get().(*[smallGatherBytes]byte)
		defer smallGatherPool.Put(buf)
		w.gathered, w.gatherLimit = buf[:0], smallGatherBytes
	default:
		if w.conn.budgeted {
			defer memory.ReturnCopyBuffer(bufferBytes)
		}
		buf := gatherPool.Get().(*[bufferBytes]byte)
		defer gatherPool.Put(buf)
		w.gathered, w.gatherLimit = buf[:0], gatherBytes
	}
	w.conn.usage.bytesOut.Add(w.frame.Size())
	err := w.sendFrame()
	w.frame.Reset()
	if int64(cap(w.frame.Bytes)) > retainedBytes {
		w.frame.Bytes = nil
	}
	w.gathered = nil
	return err
}

// sendFrame writes the frame's bytes with its holes filled. Large regions are sent with sendfile where
// possible, and the others are copied into w.gathered.
func (w *writer) sendFrame() error {
	f := &w.frame
	pos := 0
	for _, h := range f.Holes {
		head := f.Bytes[pos:h.At] // the bytes between the previous hole and this one
		pos = h.At
		// sendfile needs a plain TCP socket, without TLS, and a file of the operating system.
		_, inMemory := h.Region.File.(memoryFile)
		if w.conn.tcp == nil || h.Region.Len < minSendfileBytes || !inMemory && !hasDescriptor(h.Region.File) {
			w.gathered = append(w.gathered, head...)
			if err := w.copyRegion(h.Region); err != nil {
				return err
			}
			continue
		}
		// Write everything that precedes the region, and then the region itself.
		if len(w.gathered) > 0 {
			w.gathered = append(w.gathered, head...)
			head = w.gathered
		}
		if err := w.writeChunks(head, true /* more */); err != nil {
			return err
		}
		w.gathered = w.gathered[:0]
		if err := w.sendRegion(h.Region); err != nil {
			return err
		}
	}
	tail := f.Bytes[pos:]
	if len(w.gathered) > 0 {
		tail = append(w.gathered, tail...)
		w.gathered = tail
	}
	return w.writeChunks(tail, false /* more */)
}

// hasDescriptor reports whether sendFile can send f. If f cannot be opened,
// copyRegion reports why.
func hasDescriptor(f vfs.File) bool {
	return vfs.WithOSFile(f, func(*os.File) error { return nil }) == nil
}

// copyRegion reads a region into the gather buffer, and writes the buffer whenever it is
// full. After an error the response is incomplete, so the client uses none of it.
func (w *writer) copyRegion(r storage.Region) error {
	check := r.CheckOffsets()
	for r.Len > 0 {
		chunk := r
		// Fill the buffer, but read at least one byte if the frame's own bytes have already filled it.
		chunk.Len = min(r.Len, int64(max(w.gatherLimit-len(w.gathered), 1)))
		var err error
		if w.gathered, err = transport.AppendRegion(w.gathered, chunk); err != nil {
			return err
		}
		if err := check.Add(w.gathered[len(w.gathered)-int(chunk.Len):]); err != nil {
			return err
		}
		r.Pos += chunk.Len
		r.Len -= chunk.Len
		if len(w.gathered) >= w.gatherLimit {
			if err := w.writeChunks(w.gathered, true /* more */); err != nil {
				return err
			}
			w.gathered = w.gathered[:0]
		}
	}
	return nil
}

// writeChunks writes p. more tells the kernel that further data follows at once, so that
// it can delay a partial packet.
func (w *writer) writeChunks(p []byte, more bool) error {
	for len(p) > 0 {
		n := min(len(p), maxChunkBytes)
		if w.conn.budgeted {
			n = min(n, gatherBytes) // so that a slow client shows its progress
		}
		if err := w.extendDeadline(); err != nil {
			return err
		}
		if err := w.writeChunk(p[:n], more || n < len(p)); err != nil {
			return err
		}
		w.noteProgress(int64(n))
		p = p[n:]
	}
	return nil
}

func (w *writer) writeChunk(p []byte, more bool) error {
	if w.conn.tcp != nil {
		return writeAll(w.conn.tcp, w.conn.raw, p, more)
	}
	_, err := w.conn.stream.Write(p)
	return err
}

// A memoryFile is the segment of a storage.MemoryView.
type memoryFile interface{ Bytes() []byte }

// sendRegion sends a region with sendfile, or straight from memory.
func (w *writer) sendRegion(r storage.Region) error {
	if f, ok := r.File.(memoryFile); ok {
		return w.writeChunks(f.Bytes()[r.Pos:r.Pos+r.Len], false /* more */)
	}
	for r.Len > 0 {
		chunkBytes := min(r.Len, maxChunkBytes)
		if err := w.extendDeadline(); err != nil {
			return err
		}
		err := sendFile(w.conn.tcp, w.conn.raw, r.File, r.Pos, chunkBytes)
		switch {
		case errors.Is(err, syscall.EIO): // from the file; sockets return other errors
			return &storage.RegionError{Region: r, Err: err}
		case errors.Is(err, io.ErrUnexpectedEOF): // only a read tells whether that is corruption
			r.Pos, r.Len = r.Pos+chunkBytes-1, 1
			_, readErr := transport.AppendRegion(nil, r)
			return cmp.Or(readErr, err)
		case err != nil:
			return fmt.Errorf("send %s at %d: %w", r.File.Name(), r.Pos, err)
		}
		w.noteProgress(chunkBytes)
		r.Pos += chunkBytes
		r.Len -= chunkBytes
	}
	return nil
}

// extendDeadline extends the write deadline for one more chunk. Setting a deadline has a cost, so
// it adds a quarter of the timeout, and does nothing until that has passed.
func (w *writer) extendDeadline() error {
	timeout := w.conn.server.cfg.WriteTimeout
	now := time.Now()
	if w.deadline.Sub(now) >= timeout {
		return nil
	}
	w.deadline = now.Add(timeout).Add(timeout / 4)
	return w.conn.socket.SetWriteDeadline(w.deadline)
}
