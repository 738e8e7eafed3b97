// Package terminal escapes the output of commands, so that control characters in text from clients or brokers cannot
// manipulate the user's terminal.
package terminal

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// IsTerminal reports whether a stream is a terminal, or the result of Escaped for one.
func IsTerminal(stream any) bool {
	switch w := stream.(type) {
	case *escaper:
		return true
	case *rewriter:
		return IsTerminal(w.out)
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Escaped returns w itself unless it is a terminal. What is written to the result reaches a terminal
// with its control characters escaped, except tabs and newlines. JSON keeps its meaning.
func Escaped(w io.Writer) io.Writer {
	if IsTerminal(w) {
		return &escaper{out: Raw(w)}
	}
	return w
}

// Raw undoes Escaped and Rewritten.
func Raw(w io.Writer) io.Writer {
	switch w := w.(type) {
	case *escaper:
		return w.out
	case *rewriter:
		return Raw(w.out)
	}
	return w
}

// Quote returns text as a Go string literal if it has unprintable characters, which include
// tabs and newlines, and otherwise unchanged.
func Quote(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return text
	}
	return strconv.Quote(text)
}

type escaper struct {
	out io.Writer

	mu      sync.Mutex
	partial []byte // the start of a character that the next write completes
}

func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := append(e.partial, p...)
	escaped := make([]byte, 0, len(text))
	for utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1:
			escaped = fmt.Appendf(escaped, `\x%02x`, text[0])
		case r != '\t' && r != '\n' && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		default:
			escaped = append(escaped, text[:size]...)
		}
		text = text[size:]
	}
	e.partial = text
	if _, err := e.out.Write(escaped); err != nil {
		return 0, err
	}
	return len(p), nil
}
