package host

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
)

const (
	// recordingFlushInterval is how long items are collected for a block. The recording of a killed
	// process therefore lacks about this much of its end.
	recordingFlushInterval = 20 * time.Millisecond
	// maxRecordingBufferBytes limits the items that wait to be written.
	maxRecordingBufferBytes = 32 << 20
)

// RecordingWriter writes a node's flight recording, from which its run can be replayed (see package recording).
// There is one file per process. The event loop writes encoded items, the entries of the recording, to it without
// blocking, and a goroutine appends them in blocks. If the disk is too slow or the size limit is reached, the
// recording ends and the node keeps running.
type RecordingWriter struct {
	file          *os.File
	log           *slog.Logger
	maxBytes      int64          // the limit on the total size of the node's recordings
	writtenBytes  int64          // bytes of this recording
	oldRecordings []oldRecording // oldest first

	mu     sync.Mutex
	buffer []byte // the items that wait to be written
	closed bool   // Write rejects further items

	signal chan struct{} // capacity 1; signals that there are items or the writer is closed
	done   chan struct{} // closed when run has returned
}

// oldRecording is the recording of an earlier process.
type oldRecording struct {
	name string
	size int64
}

var (
	errOverflow  = errors.New("recording buffer overflowed: the disk is too slow")
	errSizeLimit = errors.New("recording reached pawl.record.max.bytes")
)

// NewRecordingWriter starts a recording in dir, which it creates if necessary. All recordings of node in
// dir take at most maxBytes; those of earlier processes are deleted to make room, oldest
// first.
func NewRecordingWriter(dir string, node metadata.NodeID, maxBytes int64, log *slog.Logger) (*RecordingWriter, error) {
	file, older, err := createRecordingFile(dir, fmt.Sprintf("node-%d-", node))
	if err != nil {
		return nil, fmt.Errorf("cannot write recordings to %s: %w", dir, err)
	}
	log.Info("recording node events", slog.String("file", file.Name()))
	return startRecordingWriter(file, maxBytes, log, older...), nil
}

// createRecordingFile creates a file in dir, named by prefix and the current time so that it sorts
// last. It also returns the existing recordings with that prefix.
func createRecordingFile(dir, prefix string) (file *os.File, older []oldRecording, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	names, err := filepath.Glob(filepath.Join(dir, prefix+"*"+recording.Suffix)) // sorted
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return nil, nil, err
		}
		older = append(older, oldRecording{name, info.Size()})
	}
	for at := time.Now().UTC(); ; at = at.Add(time.Millisecond) {
		name := filepath.Join(dir, prefix+at.Format("20060102T150405.000")+recording.Suffix)
		file, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return file, older, err
		}
	}
}

func startRecordingWriter(file *os.File, maxBytes int64, log *slog.Logger, older ...oldRecording) *RecordingWriter {
	w := &RecordingWriter{file: file, maxBytes: maxBytes, log: log, oldRecordings: older, signal: make(chan struct{}, 1), done: make(chan struct{})}
	go w.run()
	return w
}

// Write buffers encoded items, or returns an error if the recording has ended. It never
// blocks.
func (w *RecordingWriter) Write(items []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.closed:
		return 0, fs.ErrClosed
	case len(w.buffer)+len(items) > maxRecordingBufferBytes:
		w.abort(errOverflow)
		return 0, errOverflow
	case len(w.buffer) == 0:
		w.notify()
	}
	w.buffer = append(w.buffer, items...)
	return len(items), nil
}

func (w *RecordingWriter) notify() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// abort ends the recording and discards the buffered items. The caller must hold mu.
func (w *RecordingWriter) abort(cause error) {
	w.closed = true
	w.buffer = nil
	w.log.Warn("recording stopped; the broker continues", slog.Any("err", cause), slog.String("file", w.file.Name()))
}

// Close writes the buffered items and closes the file.
func (w *RecordingWriter) Close() error {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.notify()
	<-w.done
	return w.file.Close()
}

// run writes blocks until the writer is closed.
func (w *RecordingWriter) run() {
	defer close(w.done)
	var items, block []byte
	for closed := false; !closed; {
		<-w.signal
		time.Sleep(recordingFlushInterval)
		w.mu.Lock()
		// Swap the two buffers, so that Write can continue while this block is written.
		items, w.buffer = w.buffer, items[:0]
		closed = w.closed
		w.mu.Unlock()
		if len(items) == 0 {
			continue
		}
		block = recording.AppendBlock(block[:0], items)
		if err := w.writeBlock(block); err != nil {
			w.mu.Lock()
			w.abort(err)
			w.mu.Unlock()
			return
		}
	}
}

// writeBlock appends a block to the file, after deleting old recordings as the limit requires.
func (w *RecordingWriter) writeBlock(block []byte) error {
	totalBytes := w.writtenBytes + int64(len(block))
	for _, old := range w.oldRecordings {
		totalBytes += old.size
	}
	for totalBytes > w.maxBytes && len(w.oldRecordings) > 0 {
		oldest := w.oldRecordings[0]
		if err := os.Remove(oldest.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		totalBytes -= oldest.size
		w.oldRecordings = w.oldRecordings[1:]
	}
	if totalBytes > w.maxBytes {
		return errSizeLimit
	}
	n, err := w.file.Write(block)
	w.writtenBytes += int64(n)
	return err
}
