package recording

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A coder writes what it is shown, or reads into it. One description of an event
// so serves both ways, and what is read is what was written.
type coder struct {
	b       []byte // written so far, or not read yet
	reading bool
	bad     bool // there was less to read, or something else: what came after is zero

	views   map[storage.LogID]storage.View // the last of each log
	from    origin                         // of the last request
	jobs    *waiting                       // whose results are read
	scratch []byte
}

func (c *coder) fail() { c.b, c.bad = nil, true }

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// number is any integer; small ones, also negative, are short.
func number[T integer](c *coder, v *T) {
	if c.reading {
		*v = T(c.next())
		return
	}
	n := int64(*v)
	if small := uint64(n<<1) ^ uint64(n>>63); small < 0x80 { // most are, and this is what recording costs
		c.b = append(c.b, byte(small))
		return
	}
	c.b = binary.AppendVarint(c.b, n)
}

// next is the next number, or zero.
func (c *coder) next() int64 {
	n, size := binary.Varint(c.b)
	if size <= 0 {
		c.fail()
		return 0
	}
	c.b = c.b[size:]
	return n
}

func (c *coder) flag(v *bool) {
	switch {
	case c.reading:
		*v = c.next() != 0
	case *v:
		c.b = append(c.b, 2) // the number 1
	default:
		c.b = append(c.b, 0)
	}
}

// take is the next n bytes, or none.
func (c *coder) take(n int) []byte {
	if n < 0 || n > len(c.b) {
		c.fail()
		return nil
	}
	p := c.b[:n:n]
	c.b = c.b[n:]
	return p
}

// fixed is bytes whose number is known.
func (c *coder) fixed(p []byte) {
	if c.reading {
		copy(p, c.take(len(p)))
	} else {
		c.b = append(c.b, p...)
	}
}

// bytes may be nil, which is not the same as none. What is read shares memory with
// the recording.
func (c *coder) bytes(p *[]byte) {
	n := len(*p)
	if *p == nil {
		n = -1
	}
	number(c, &n)
	switch {
	case !c.reading:
		c.b = append(c.b, *p...)
	case n >= 0:
		*p = c.take(n)
	}
}

func (c *coder) text(s *string) {
	n := len(*s)
	number(c, &n)
	if c.reading {
		*s = string(c.take(n))
	} else {
		c.b = append(c.b, *s...)
	}
}

// list is elements of which each takes at least a byte. It may be nil, which is not
// the same as empty.
func list[T any](c *coder, s *[]T, each func(*T)) {
	n := len(*s)
	if *s == nil {
		n = -1
	}
	number(c, &n)
	if c.reading && n >= 0 {
		if n > len(c.b) {
			c.fail()
			return
		}
		*s = make([]T, n)
	}
	for i := range *s {
		if each(&(*s)[i]); c.bad {
			return
		}
	}
}

func (c *coder) log(id *storage.LogID) {
	c.fixed(id.Topic[:])
	number(c, &id.Partition)
}

func (c *coder) view(id storage.LogID, v *storage.View) {
	before := c.views[id]
	if !c.reading {
		c.b = v.AppendOutline(c.b, before)
	} else {
		var err error
		if *v, c.b, err = storage.CutOutline(c.b, id, before); err != nil {
			c.fail()
		}
	}
	if *v != before {
		c.views[id] = *v
	}
}

func (c *coder) region(r *storage.Region) {
	c.log(&r.Log)
	number(c, &r.Pos)
	number(c, &r.Len)
}

// maxBatch is the format's limit on a batch, in bytes.
const maxBatch = 1<<31 - 1

// batch is a batch's header and length. What is in it the node never looks at; in
// its place zeros are read.
func (c *coder) batch(b *record.Batch) {
	n := len(*b)
	number(c, &n)
	if c.reading {
		if n < record.HeaderSize || n > maxBatch || len(c.b) < record.HeaderSize {
			c.fail()
			return
		}
		*b = make(record.Batch, n)
	}
	if c.fixed((*b)[:record.HeaderSize]); b.Control() { // the node reads transaction markers
		c.fixed((*b)[record.HeaderSize:])
	}
}

// asked are the errors that deciders know. Of any other its Kafka code is enough.
var asked = [...]error{
	storage.ErrNoSpace, storage.ErrNotNext, storage.ErrUnknownLog, storage.ErrGone, storage.ErrOutOfRange, storage.ErrUnread, syscall.EIO, wire.ErrNotSent,
}

// told is an error of a recording: its text, and what it is.
type told struct {
	text string
	is   []error
}

func (e *told) Error() string   { return e.text }
func (e *told) Unwrap() []error { return e.is }

// Kinds of what an error is, beside the elements of asked.
const (
	isCode = len(asked) + iota
	isDamage
	isRegion
)

// err is what can be asked of an error, and its text; or nil.
func (c *coder) err(err *error) {
	there := *err != nil
	if c.flag(&there); there {
		c.someErr(err)
	}
}

func (c *coder) someErr(err *error) {
	e := &told{}
	var kinds []int
	if !c.reading {
		e.text, kinds = (*err).Error(), kindsOf(*err)
	}
	c.text(&e.text)
	list(c, &kinds, func(kind *int) {
		switch number(c, kind); {
		case *kind == isCode:
			code := wire.Code(*err)
			number(c, &code)
			e.is = append(e.is, wire.ErrorOf(code))
		case *kind == isDamage:
			d := new(storage.DamageError)
			errors.As(*err, &d)
			c.damage(d)
			e.is = append(e.is, d)
		case *kind == isRegion:
			r := new(storage.RegionError)
			errors.As(*err, &r)
			c.regionError(r)
			e.is = append(e.is, r)
		case *kind >= 0 && *kind < len(asked):
			e.is = append(e.is, asked[*kind])
		default:
			c.fail()
		}
	})
	if c.reading {
		*err = e
	}
}

func (c *coder) damage(d *storage.DamageError) {
	c.text(&d.File)
	number(c, &d.Pos)
	c.text(&d.What)
}

func (c *coder) regionError(e *storage.RegionError) {
	c.region(&e.Region)
	c.err(&e.Err)
}

func kindsOf(err error) (kinds []int) {
	for i, known := range asked {
		if errors.Is(err, known) {
			kinds = append(kinds, i)
		}
	}
	if errors.As(err, new(*storage.DamageError)) {
		kinds = append(kinds, isDamage)
	}
	if errors.As(err, new(*storage.RegionError)) {
		kinds = append(kinds, isRegion)
	}
	if kinds == nil {
		kinds = []int{isCode}
	}
	return kinds
}
