// Package logqueue decouples a program from a log destination that may block.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// A Queue is an io.Writer that never blocks. Each Write is one log line, which is passed
// on whole and in order, or dropped.
type Queue struct {
	out      io.Writer
	maxBytes int
	report   func(dropped int64)

	mu      sync.Mutex
	lines   []line        // the first is being written
	bytes   int           // size of the lines that have not been written
	drained chan struct{} // closed when lines becomes empty
}

type line struct {
	text         []byte
	droppedAfter int64 // number of lines dropped between this one and the next
}

// New returns a queue that drops lines while it holds maxBytes. It calls report with their number at the
// point in the output where they are missing; report may write to out.
func New(out io.Writer, maxBytes int, report func(dropped int64)) *Queue {
	q := &Queue{out: out, maxBytes: maxBytes, report: report, drained: make(chan struct{})}
	close(q.drained)
	return q
}

// Write implements io.Writer. It always succeeds.
func (q *Queue) Write(p []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.lines) == 0:
		q.drained = make(chan struct{})
		go q.drain()
	case q.bytes >= q.maxBytes:
		q.lines[len(q.lines)-1].droppedAfter++
		return len(p), nil
	}
	q.lines = append(q.lines, line{text: bytes.Clone(p)})
	q.bytes += len(p)
	return len(p), nil
}

// drain writes the queued lines, and exits when there are none left. Write starts it when the queue stops
// being empty. A line is removed only after it has been written, so the queue is never empty while drain runs
// and Write cannot start a second one.
func (q *Queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		text := q.lines[0].text
		q.unlocked(func() { q.out.Write(text) }) // an error has nowhere to go
		q.bytes -= len(text)
		if dropped := q.lines[0].droppedAfter; dropped > 0 {
			q.unlocked(func() { q.report(dropped) })
		}
		q.lines[0] = line{} // release the text
		q.lines = q.lines[1:]
	}
	close(q.drained)
}

func (q *Queue) unlocked(f func()) {
	q.mu.Unlock()
	defer q.mu.Lock()
	f()
}

// Flush waits until the queue is empty, at most for the timeout.
func (q *Queue) Flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	select {
	case <-drained:
	case <-time.After(timeout):
	}
}
