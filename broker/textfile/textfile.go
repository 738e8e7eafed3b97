// Package textfile undoes the differences in how editors and shells save text: byte
// order marks, UTF-16 and line endings.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding reports input that cannot be decoded without guessing.
var ErrEncoding = errors.New("unsupported text encoding")

// NewReader returns the text of r without a byte order mark, with UTF-16 converted to
// UTF-8, and with CRLF and CR converted to LF. Other bytes pass unchanged, even if they
// are not UTF-8. A line is available as soon as it ends, so r may be a terminal.
func NewReader(r io.Reader) io.Reader { return &reader{source: r} }

// Normalize applies NewReader to a whole file.
func Normalize(file []byte) ([]byte, error) { return io.ReadAll(NewReader(bytes.NewReader(file))) }

type reader struct {
	source  io.Reader
	decoded io.Reader // nil before the first Read
	afterCR bool      // the previous byte was CR, so an LF that follows is dropped
	err     error
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.decoded == nil && r.err == nil {
		r.decoded, r.err = decode(bufio.NewReader(r.source))
	}
	// Read again if the conversion leaves nothing, as it does for the LF of a CRLF.
	for n == 0 && len(p) > 0 && r.err == nil {
		n, r.err = r.decoded.Read(p)
		n = r.convertLineEndings(p[:n])
	}
	return n, r.err
}

// convertLineEndings rewrites p in place and returns its new length.
func (r *reader) convertLineEndings(p []byte) (n int) {
	if !r.afterCR && bytes.IndexByte(p, '\r') < 0 {
		return len(p)
	}
	for _, b := range p {
		endsCRLF := r.afterCR && b == '\n'
		r.afterCR = b == '\r'
		if r.afterCR {
			b = '\n'
		}
		if !endsCRLF {
			p[n] = b
			n++
		}
	}
	return n
}

// decode detects the encoding from the first bytes and consumes the byte order mark.
func decode(in *bufio.Reader) (io.Reader, error) {
	var peeked []byte
	var err error
	// Peek at up to four bytes, one at a time. Stop at the end of a line, since a terminal sends no more.
	for len(peeked) < 4 && err == nil && !bytes.ContainsAny(peeked, "\r\n") {
		peeked, err = in.Peek(len(peeked) + 1)
	}
	// Input that is shorter than that is not an error, unless it is empty.
	if err != nil && (err != io.EOF || len(peeked) == 0) {
		return nil, err
	}
	head := string(peeked)
	switch {
	case head == "\xff\xfe\x00\x00" || head == "\x00\x00\xfe\xff":
		return nil, fmt.Errorf("%w: UTF-32; save the file as UTF-8", ErrEncoding)
	case looksLikeUTF16(head):
		return nil, fmt.Errorf("%w: apparently UTF-16 without a byte order mark; save the file as UTF-8", ErrEncoding)
	case strings.HasPrefix(head, "\xff\xfe"):
		in.Discard(2)
		return newUTF16Reader(in, unicode.LittleEndian, "\xfd\xff"), nil
	case strings.HasPrefix(head, "\xfe\xff"):
		in.Discard(2)
		return newUTF16Reader(in, unicode.BigEndian, "\xff\xfd"), nil
	case strings.HasPrefix(head, "\xef\xbb\xbf"):
		in.Discard(3)
	}
	return in, nil
}

// looksLikeUTF16 reports whether head is two printable ASCII characters in UTF-16.
func looksLikeUTF16(head string) bool {
	if len(head) != 4 {
		return false
	}
	isASCII := func(high, low int) bool { return head[high] == 0 && head[low] >= ' ' && head[low] <= '~' }
	bigEndian := isASCII(0, 1) && isASCII(2, 3)
	littleEndian := isASCII(1, 0) && isASCII(3, 2)
	return bigEndian || littleEndian
}

// strictUTF16 converts to UTF-8, and fails where its decoder would replace malformed input with U+FFFD.
type strictUTF16 struct {
	transform.Transformer
	replacement []byte // U+FFFD as the input would spell it
}

func newUTF16Reader(in io.Reader, order unicode.Endianness, replacement string) io.Reader {
	return transform.NewReader(in, strictUTF16{unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder(), []byte(replacement)})
}

func (s strictUTF16) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = s.Transformer.Transform(dst, src, atEOF)
	srcPos := 0
	for dstPos, r := range string(dst[:nDst]) {
		if r == utf8.RuneError && !bytes.HasPrefix(src[srcPos:], s.replacement) {
			return dstPos, srcPos, fmt.Errorf("%w: UTF-16 with an unpaired surrogate or an odd number of bytes", ErrEncoding)
		}
		srcPos += 2 * utf16.RuneLen(r)
	}
	return nDst, nSrc, err
}
