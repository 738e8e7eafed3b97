package registrywire

// This file has the binary encoding of requests, responses and stored entries. Each method of coder both encodes and
// decodes. Strings and lists have their length first, as a varint.

import (
	"encoding/binary"
	"errors"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// ErrMalformed means that bytes are not the encoding of what was expected.
var ErrMalformed = errors.New("malformed schema registry data")

// entriesFormat is the first byte of encoded Entries, which are stored in logs and backups.
const entriesFormat = 1

// Encode returns the stored form of e.
func (e Entries) Encode() []byte { return encode(&e, (*coder).entries) }

// DecodeEntries is the inverse of Entries.Encode. The result does not alias p.
func DecodeEntries(p []byte) (Entries, error) { return decode(p, (*coder).entries) }

// The smallest encodings of list elements. They bound what a malformed length can make the decoder allocate.
const (
	minIDBytes        = 1
	minOptionBytes    = 2
	minReferenceBytes = 3
	minSettingsBytes  = 3
	minVersionBytes   = 5
	minSchemaBytes    = 22
)

// coder is given a pointer to each field in turn. It appends the field to buf or, if decoding, sets it from buf.
type coder struct {
	decoding  bool
	malformed bool
	buf       []byte // the output, or the remaining input
}

func encode[T any](v *T, code func(*coder, *T)) []byte {
	var c coder
	code(&c, v)
	return c.buf
}

func decode[T any](p []byte, code func(*coder, *T)) (T, error) {
	var v, zero T
	c := coder{decoding: true, buf: p}
	code(&c, &v)
	if c.malformed || len(c.buf) > 0 {
		return zero, ErrMalformed
	}
	return v, nil
}

// fail makes all further reads fail too.
func (c *coder) fail() { c.malformed, c.buf = true, nil }

func (c *coder) fixed(p []byte) {
	switch {
	case !c.decoding:
		c.buf = append(c.buf, p...)
	case len(c.buf) < len(p):
		c.fail()
	default:
		c.buf = c.buf[copy(p, c.buf):]
	}
}

func (c *coder) uint64(n *uint64) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, *n)
		return
	}
	value, size := binary.Uvarint(c.buf)
	if size <= 0 {
		c.fail()
		return
	}
	*n, c.buf = value, c.buf[size:]
}

// number codes an integer as the varint of its unsigned 32 bits. Decoding fails if the value does not fit T.
func number[T ~int32 | ~uint8](c *coder, n *T) {
	wide := uint64(uint32(*n))
	c.uint64(&wide)
	if c.decoding {
		*n = T(wide)
	}
	if uint64(uint32(*n)) != wide {
		c.fail()
	}
}

func (c *coder) boolean(b *bool) {
	var n uint8
	if *b {
		n = 1
	}
	number(c, &n)
	if c.decoding {
		*b = n != 0
	}
}

// length codes the number of elements that follow, each of which has at least minBytes.
func (c *coder) length(n, minBytes int) int {
	wide := uint64(n)
	c.uint64(&wide)
	if c.decoding && wide > uint64(len(c.buf)/minBytes) {
		c.fail()
		return 0
	}
	return int(wide)
}

func text[T ~string](c *coder, s *T) {
	n := c.length(len(*s), 1)
	if c.decoding {
		*s, c.buf = T(c.buf[:n]), c.buf[n:]
	} else {
		c.buf = append(c.buf, *s...)
	}
}

func list[T any](c *coder, items *[]T, minBytes int, code func(*coder, *T)) {
	n := c.length(len(*items), minBytes)
	if c.decoding && n > 0 {
		*items = make([]T, n)
	}
	for i := range *items {
		code(c, &(*items)[i])
	}
}

func (c *coder) schema(s *Schema) {
	number(c, &s.ID)
	c.fixed(s.GUID[:])
	text(c, &s.Format)
	text(c, &s.Text)
	list(c, &s.References, minReferenceBytes, func(c *coder, r *Reference) {
		text(c, &r.Name)
		text(c, &r.Subject)
		number(c, &r.Version)
	})
	text(c, &s.Metadata)
	text(c, &s.RuleSet)
}

// versions codes a list in which a subject is omitted if it equals the previous one.
func (c *coder) versions(versions *[]Version) {
	previous := ""
	list(c, versions, minVersionBytes, func(c *coder, v *Version) {
		repeated := v.Subject == previous
		c.boolean(&repeated)
		if !repeated {
			text(c, &v.Subject)
		} else if c.decoding {
			v.Subject = previous
		}
		previous = v.Subject
		number(c, &v.Version)
		number(c, &v.ID)
		c.boolean(&v.Deleted)
		c.boolean(&v.Imported)
	})
}

func (c *coder) option(o *Option) {
	text(c, &o.Name)
	text(c, &o.Value)
}

func (c *coder) settings(s *Settings) {
	text(c, &s.Subject)
	text(c, &s.Mode)
	list(c, &s.Config, minOptionBytes, (*coder).option)
}

func (c *coder) entries(e *Entries) {
	format := uint8(entriesFormat)
	number(c, &format)
	if format != entriesFormat {
		c.fail()
	}
	list(c, &e.Schemas, minSchemaBytes, (*coder).schema)
	c.versions(&e.Versions)
	list(c, &e.Settings, minSettingsBytes, (*coder).settings)
}

func (c *coder) state(s *SubjectState) {
	c.versions(&s.Versions)
	c.settings(&s.Own)
	c.settings(&s.Global)
}

func (c *coder) request(r *Request) {
	// The operation is exactly one byte, not a varint. A request is authorized by what OpOf reads from its first
	// byte, so decoding must yield the same operation.
	op := []byte{byte(r.Op)}
	c.fixed(op)
	if c.decoding {
		r.Op = Op(op[0])
	}
	text(c, &r.Subject)
	number(c, &r.Version)
	c.schema(&r.Schema)
	list(c, &r.IDs, minIDBytes, number[schema.ID])
	text(c, &r.After.Subject)
	number(c, &r.After.Version)
	number(c, &r.After.ID)
	c.state(&r.Expected)
	list(c, &r.Config, minOptionBytes, (*coder).option)
	text(c, &r.Mode)
	c.entries(&r.Entries)
	c.boolean(&r.Deleted)
	c.boolean(&r.Permanent)
	c.boolean(&r.Force)
	c.boolean(&r.ValidateOnly)
}

func (c *coder) response(r *Response) {
	number(c, &r.Rejection.Code)
	text(c, &r.Rejection.Message)
	c.entries(&r.Entries)
	list(c, &r.IDs, minIDBytes, number[schema.ID])
	c.state(&r.State)
	c.boolean(&r.More)
	c.uint64(&r.Digest)
}
