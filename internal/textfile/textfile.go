// Package textfile undoes the differences in how editors and shells save text: byte
// order marks, UTF-16 and line endings.
package textfile

import (
	"bytes"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r without a byte order mark, with UTF-16 converted to UTF-8 if it has such a mark, and
// with CRLF and CR converted to LF. Other bytes pass unchanged, even if they are not UTF-8. A line is available as soon
// as it ends, so r may be a terminal.
func NewReader(r io.Reader) io.Reader {
	decoded := transform.NewReader(r, &promptDecoder{Transformer: unicode.BOMOverride(transform.Nop)})
	return transform.NewReader(decoded, &lineEndings{})
}

// Normalize applies NewReader to a whole file.
func Normalize(file []byte) ([]byte, error) { return io.ReadAll(NewReader(bytes.NewReader(file))) }

// FirstLine returns the text before the first line ending. That is the password or the token that a file holds.
func FirstLine(text string) string {
	if end := strings.IndexAny(text, "\r\n"); end >= 0 {
		return text[:end]
	}
	return text
}

// promptDecoder keeps BOMOverride from waiting for a third byte after a first line such as "y\n".
type promptDecoder struct {
	transform.Transformer
	started bool // some input has been consumed
}

func (d *promptDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	isShortFirstLine := !d.started && len(src) < 3 && bytes.ContainsAny(src, "\r\n")
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF || isShortFirstLine)
	d.started = d.started || nSrc > 0
	return nDst, nSrc, err
}

// lineEndings converts CRLF and CR to LF.
type lineEndings struct {
	transform.NopResetter
	afterCR bool // the previous byte was CR, so an LF that follows is dropped
}

func (l *lineEndings) Transform(dst, src []byte, _ bool) (nDst, nSrc int, err error) {
	if len(src) > len(dst) {
		src, err = src[:len(dst)], transform.ErrShortDst
	}
	if !l.afterCR && bytes.IndexByte(src, '\r') < 0 {
		return copy(dst, src), len(src), err
	}
	for _, b := range src {
		endsCRLF := l.afterCR && b == '\n'
		l.afterCR = b == '\r'
		if l.afterCR {
			b = '\n'
		}
		if !endsCRLF {
			dst[nDst] = b
			nDst++
		}
	}
	return nDst, len(src), err
}
