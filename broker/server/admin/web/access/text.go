package access

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/internal/textfile"
)

// DecodeText converts a JSON body, which may be a file as an editor has saved it, to UTF-8 without a byte order mark.
// It rejects legacy encodings, whose characters package json would replace. A body in UTF-8 is not copied.
func DecodeText(body []byte) ([]byte, error) {
	if utf8.Valid(body) {
		return bytes.TrimPrefix(body, []byte("\ufeff")), nil
	}
	text, err := textfile.Normalize(body)
	if err == nil && !utf8.Valid(text) {
		return nil, errors.New("unsupported text encoding: neither UTF-8 nor UTF-16; send UTF-8")
	}
	return text, err
}

// ReadText applies DecodeText to all of r, which the caller has limited.
func ReadText(r io.Reader) ([]byte, error) {
	body, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return DecodeText(body)
}
