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
	// tapeEvery is how long items are gathered for a block, and so how much of its last
	// moments is missing of a process that was killed.
	tapeEvery = 20 * time.Millisecond
	// tapeBacklog is how many bytes of items may wait for the disk.
	tapeBacklog = 32 << 20
)

// Tape is where a node's recording goes: a file for each process. The loop writes to it
// and never waits. If the disk is too slow, or there is no room, the recording ends, and
// the node goes on.
type Tape struct {
	file    *os.File
	log     *slog.Logger
	limit   int64 // bytes of all recordings of the node
	written int64 // bytes of this one
	others  []old // recordings, oldest first

	mu     sync.Mutex
	items  []byte // that are not in the file yet
	closed bool   // no more are taken

	some chan struct{} // holds one: there are items, or the tape is closed
	done chan struct{} // closed once nothing is written any more
}

// old is the recording of an earlier process.
type old struct {
	name string
	size int64
}

var (
	errSlow = errors.New("recording buffer overflowed: the disk is too slow")
	errRoom = errors.New("recording reached pawl.record.max.bytes")
)

// NewTape begins a recording in dir, which is made if it is not there. What node has
// there takes at most limit bytes: recordings of earlier processes make room, oldest
// first.
func NewTape(dir string, node metadata.NodeID, limit int64, log *slog.Logger) (*Tape, error) {
	file, others, err := newRecording(dir, fmt.Sprintf("node-%d-", node))
	if err != nil {
		return nil, fmt.Errorf("cannot write recordings to %s: %w", dir, err)
	}
	log.Info("recording node events", slog.String("file", file.Name()))
	return newTape(file, limit, log, others...), nil
}

// newRecording makes a file in dir whose name begins with prefix, and sorts behind the
// others of that kind.
func newRecording(dir, prefix string) (file *os.File, others []old, err error) {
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
		others = append(others, old{name, info.Size()})
	}
	for at := time.Now().UTC(); ; at = at.Add(time.Millisecond) {
		name := filepath.Join(dir, prefix+at.Format("20060102T150405.000")+recording.Suffix)
		file, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) {
			return file, others, err
		}
	}
}

func newTape(file *os.File, limit int64, log *slog.Logger, others ...old) *Tape {
	t := &Tape{file: file, limit: limit, log: log, others: others, some: make(chan struct{}, 1), done: make(chan struct{})}
	go t.run()
	return t
}

// Write takes items, or returns an error if the recording has ended. It never blocks.
func (t *Tape) Write(items []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return 0, fs.ErrClosed
	case len(t.items)+len(items) > tapeBacklog:
		t.end(errSlow)
		return 0, errSlow
	case len(t.items) == 0:
		t.nudge()
	}
	t.items = append(t.items, items...)
	return len(items), nil
}

func (t *Tape) nudge() {
	select {
	case t.some <- struct{}{}:
	default:
	}
}

// end takes no more items, and forgets those there are. The caller holds mu.
func (t *Tape) end(why error) {
	t.closed, t.items = true, nil
	t.log.Warn("recording stopped; the broker continues", slog.Any("err", why), slog.String("file", t.file.Name()))
}

// Close ends the recording when all that was written is in the file.
func (t *Tape) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.nudge()
	<-t.done
	return t.file.Close()
}

// run writes blocks until the tape is closed.
func (t *Tape) run() {
	defer close(t.done)
	var items, block []byte
	for closed := false; !closed; {
		<-t.some
		time.Sleep(tapeEvery)
		t.mu.Lock()
		items, t.items, closed = t.items, items[:0], t.closed
		t.mu.Unlock()
		if len(items) == 0 {
			continue
		}
		block = recording.AppendBlock(block[:0], items)
		if err := t.put(block); err != nil {
			t.mu.Lock()
			t.end(err)
			t.mu.Unlock()
			return
		}
	}
}

// put writes a block to the file, if there is room for it.
func (t *Tape) put(block []byte) error {
	need := t.written + int64(len(block))
	for _, o := range t.others {
		need += o.size
	}
	for ; need > t.limit && len(t.others) > 0; t.others = t.others[1:] {
		if err := os.Remove(t.others[0].name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		need -= t.others[0].size
	}
	if need > t.limit {
		return errRoom
	}
	n, err := t.file.Write(block)
	t.written += int64(n)
	return err
}
