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
	"github.com/pawlbroker/pawl/broker/recording"
)

const (
	// tapeFlushInterval is how long items are collected for a block. The recording of a killed
	// process therefore lacks about this much of its end.
	tapeFlushInterval = 20 * time.Millisecond
	// tapeMaxBufferBytes limits the items that wait to be written.
	tapeMaxBufferBytes = 32 << 20
)

// Tape writes a node's flight recording, from which its run can be replayed (see package recording). There
// is one file per process. The event loop writes encoded items, the entries of the recording, to it without
// blocking, and a goroutine appends them in blocks. If the disk is too slow or the size limit is reached,
// the recording ends and the node keeps running.
type Tape struct {
	file    *os.File
	log     *slog.Logger
	limit   int64          // on the bytes of all recordings of the node
	written int64          // bytes of this recording
	older   []oldRecording // oldest first

	mu     sync.Mutex
	items  []byte // buffered, not yet written
	closed bool   // Write rejects further items

	signal chan struct{} // capacity 1; signals that there are items or the tape is closed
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

// NewTape starts a recording in dir, which it creates if necessary. All recordings of node in
// dir take at most limit bytes; those of earlier processes are deleted to make room, oldest
// first.
func NewTape(dir string, node metadata.NodeID, limit int64, log *slog.Logger) (*Tape, error) {
	file, older, err := newRecording(dir, fmt.Sprintf("node-%d-", node))
	if err != nil {
		return nil, fmt.Errorf("cannot write recordings to %s: %w", dir, err)
	}
	log.Info("recording node events", slog.String("file", file.Name()))
	return newTape(file, limit, log, older...), nil
}

// newRecording creates a file in dir, named by prefix and the current time so that it sorts
// last. It also returns the existing recordings with that prefix.
func newRecording(dir, prefix string) (file *os.File, older []oldRecording, err error) {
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

func newTape(file *os.File, limit int64, log *slog.Logger, older ...oldRecording) *Tape {
	t := &Tape{file: file, limit: limit, log: log, older: older, signal: make(chan struct{}, 1), done: make(chan struct{})}
	go t.run()
	return t
}

// Write buffers encoded items, or returns an error if the recording has ended. It never
// blocks.
func (t *Tape) Write(items []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return 0, fs.ErrClosed
	case len(t.items)+len(items) > tapeMaxBufferBytes:
		t.abort(errOverflow)
		return 0, errOverflow
	case len(t.items) == 0:
		t.notify()
	}
	t.items = append(t.items, items...)
	return len(items), nil
}

func (t *Tape) notify() {
	select {
	case t.signal <- struct{}{}:
	default:
	}
}

// abort ends the recording and discards the buffered items. The caller must hold mu.
func (t *Tape) abort(cause error) {
	t.closed, t.items = true, nil
	t.log.Warn("recording stopped; the broker continues", slog.Any("err", cause), slog.String("file", t.file.Name()))
}

// Close writes the buffered items and closes the file.
func (t *Tape) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.notify()
	<-t.done
	return t.file.Close()
}

// run writes blocks until the tape is closed.
func (t *Tape) run() {
	defer close(t.done)
	var items, block []byte
	for closed := false; !closed; {
		<-t.signal
		time.Sleep(tapeFlushInterval)
		t.mu.Lock()
		// Swap the two buffers, so that Write can continue while this block is written.
		items, t.items, closed = t.items, items[:0], t.closed
		t.mu.Unlock()
		if len(items) == 0 {
			continue
		}
		block = recording.AppendBlock(block[:0], items)
		if err := t.writeBlock(block); err != nil {
			t.mu.Lock()
			t.abort(err)
			t.mu.Unlock()
			return
		}
	}
}

// writeBlock appends a block to the file, after deleting old recordings as the limit requires.
func (t *Tape) writeBlock(block []byte) error {
	need := t.written + int64(len(block))
	for _, o := range t.older {
		need += o.size
	}
	for ; need > t.limit && len(t.older) > 0; t.older = t.older[1:] {
		if err := os.Remove(t.older[0].name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		need -= t.older[0].size
	}
	if need > t.limit {
		return errSizeLimit
	}
	n, err := t.file.Write(block)
	t.written += int64(n)
	return err
}
