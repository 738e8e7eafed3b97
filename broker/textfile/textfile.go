// Package textfile undoes the differences in how editors and shells save text: byte
// order marks, UTF-16 and line endings.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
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
		return &utf16Reader{in: in, order: binary.LittleEndian}, nil
	case strings.HasPrefix(head, "\xfe\xff"):
		in.Discard(2)
		return &utf16Reader{in: in, order: binary.BigEndian}, nil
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

// utf16Reader converts to UTF-8. Unlike golang.org/x/text, it rejects malformed input
// instead of substituting U+FFFD.
type utf16Reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder
	pending bytes.Buffer // converted, but not returned yet
	err     error
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	// Block only for the first character. Convert more while p has room and a whole one, which takes up to
	// four bytes, is already buffered.
	for u.err == nil && (u.pending.Len() == 0 || (u.pending.Len() < len(p) && u.in.Buffered() >= 4)) {
		var r rune
		if r, u.err = u.readRune(); u.err == nil {
			u.pending.WriteRune(r)
		}
	}
	if u.pending.Len() == 0 {
		return 0, u.err
	}
	return u.pending.Read(p)
}

func (u *utf16Reader) readRune() (rune, error) {
	first, err := u.readUnit()
	if err != nil || !utf16.IsSurrogate(first) {
		return first, err
	}
	second, err := u.readUnit()
	if err != nil && err != io.EOF {
		return 0, err
	}
	if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
		return r, nil
	}
	return 0, fmt.Errorf("%w: UTF-16 with an unpaired surrogate", ErrEncoding)
}

func (u *utf16Reader) readUnit() (rune, error) {
	unit, err := u.in.Peek(2)
	if len(unit) == 1 && err == io.EOF {
		err = fmt.Errorf("%w: UTF-16 with an odd number of bytes", ErrEncoding)
	}
	if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(unit))
	u.in.Discard(2)
	return r, nil
}
