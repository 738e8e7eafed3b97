package maelstrom

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	jepsen "github.com/jepsen-io/maelstrom/demo/go"
)

// outbox queues the node's output lines. It is unbounded, so that senders never block on a
// slow or suspended reader.
type outbox struct {
	mu      sync.Mutex
	changed sync.Cond
	lines   []queuedLine
	closed  bool
	partial []byte        // the incomplete line that the library is writing
	done    chan struct{} // closed when the writer goroutine exits
}

// queuedLine is one message. It is dropped unless it is written by its deadline.
type queuedLine struct {
	text     []byte
	deadline time.Time // zero for none
}

// newOutbox returns an outbox that writes to out. After the first write error it calls
// onError and writes nothing more.
func newOutbox(out io.Writer, onError func(error)) *outbox {
	o := &outbox{done: make(chan struct{})}
	o.changed.L = &o.mu
	go func() {
		defer close(o.done)
		if err := o.writeLoop(out); err != nil {
			onError(fmt.Errorf("write a message: %w", err))
		}
	}()
	return o
}

// put adds a message. It does nothing once the outbox is closed.
func (o *outbox) put(m jepsen.Message, deadline time.Time) error {
	text, err := json.Marshal(m)
	if err == nil {
		o.add(queuedLine{append(text, '\n'), deadline})
	}
	return err
}

func (o *outbox) add(l queuedLine) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.closed {
		o.lines = append(o.lines, l)
		o.changed.Signal()
	}
}

// Write implements io.Writer for Maelstrom's library, which writes one line at a time, in
// two calls of which the second ends it. These lines have no deadline.
func (o *outbox) Write(p []byte) (int, error) {
	o.partial = append(o.partial, p...)
	if bytes.HasSuffix(p, []byte("\n")) {
		o.add(queuedLine{text: o.partial})
		o.partial = nil
	}
	return len(p), nil
}

// close writes the queued lines and waits until that is done.
func (o *outbox) close() {
	o.mu.Lock()
	o.closed = true
	o.changed.Signal()
	o.mu.Unlock()
	<-o.done
}

// writeLoop runs in the writer goroutine. It copies queued lines to out, except the expired ones, until
// the outbox is closed and empty or a write fails.
func (o *outbox) writeLoop(out io.Writer) error {
	for {
		lines := o.take()
		if lines == nil {
			return nil
		}
		for _, l := range lines {
			if !l.deadline.IsZero() && time.Now().After(l.deadline) {
				continue
			}
			if _, err := out.Write(l.text); err != nil {
				o.mu.Lock()
				defer o.mu.Unlock()
				o.closed, o.lines = true, nil
				return err
			}
		}
	}
}

// take waits for lines. It returns nil once the outbox is closed and empty.
func (o *outbox) take() []queuedLine {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.lines) == 0 && !o.closed {
		o.changed.Wait()
	}
	lines := o.lines
	o.lines = nil
	return lines
}
