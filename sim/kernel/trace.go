package kernel

import (
	"bufio"
	"fmt"
	"io"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/digest"
)

// Trace records the events of a simulated run. It always adds them to a digest, a hash that shows whether two runs
// were identical, and optionally prints them as text. An event's source names where it happened, such as a machine.
type Trace struct {
	now     *clock.Instant
	sum     digest.Digest
	out     *bufio.Writer
	sources []string // sources whose lines are printed; empty means all
}

// Print makes the trace also write its lines to w.
func (t *Trace) Print(w io.Writer) { t.out = bufio.NewWriterSize(w, 1<<16) }

// PrintWith makes the trace print its lines among those of another, if that prints any.
func (t *Trace) PrintWith(other *Trace) { t.out, t.sources = other.out, other.sources }

// Only restricts the printed lines to those of the given sources.
func (t *Trace) Only(sources []string) { t.sources = sources }

func (t *Trace) prints(source string) bool {
	return t.out != nil && (len(t.sources) == 0 || slices.Contains(t.sources, source))
}

// Flush writes the buffered lines.
func (t *Trace) Flush() error {
	if t.out == nil {
		return nil
	}
	return t.out.Flush()
}

// Printing reports whether text is printed, so that callers can skip formatting otherwise.
func (t *Trace) Printing() bool { return t.out != nil }

// Sum returns the digest of all events so far.
func (t *Trace) Sum() digest.Digest { return t.sum }

// Event adds an event to the digest and prints it as one line. The meaning of the numbers a, b and c depends
// on the event.
func (t *Trace) Event(source string, event string, a, b, c uint64) {
	t.sum.Word(uint64(*t.now))
	t.sum.String(source)
	t.sum.String(event)
	t.sum.Word(a)
	t.sum.Word(b)
	t.sum.Word(c)
	if t.prints(source) {
		t.writePrefix(source)
		fmt.Fprintf(t.out, " %s %d %d %d\n", event, a, b, c)
	}
}

// Bytes adds content to the digest only.
func (t *Trace) Bytes(p []byte) { t.sum.Bytes(p) }

// Word adds a number to the digest only.
func (t *Trace) Word(w uint64) { t.sum.Word(w) }

// Text prints a line without adding it to the digest. It is for describing content that
// other calls have added.
func (t *Trace) Text(source string, text fmt.Stringer) {
	if t.prints(source) {
		t.writePrefix(source)
		fmt.Fprintf(t.out, " %s\n", text)
	}
}

// Line is like Text, for a string.
func (t *Trace) Line(source, text string) {
	if t.prints(source) {
		t.writePrefix(source)
		fmt.Fprintf(t.out, " %s\n", text)
	}
}

func (t *Trace) writePrefix(source string) {
	ns := int64(*t.now)
	fmt.Fprintf(t.out, "%4d.%09d %-8s", ns/1e9, ns%1e9, source)
}
