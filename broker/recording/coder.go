package recording

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A coder either encodes the values that are passed to it or decodes into them. One
// function per type thus defines both directions, which cannot disagree.
type coder struct {
	b       []byte // the output so far, or the remaining input
	reading bool
	bad     bool // the input was short or malformed; later values decode as zero

	views   map[storage.LogID]storage.View // the latest view of each log
	from    origin                         // origin of the previous request
	jobs    *pendingJobs                   // when decoding, the jobs that await results
	scratch []byte
}

func (c *coder) fail() { c.b, c.bad = nil, true }

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// number codes an integer as a zigzag varint.
func number[T integer](c *coder, v *T) {
	if c.reading {
		*v = T(c.next())
		return
	}
	n := int64(*v)
	if small := uint64(n<<1) ^ uint64(n>>63); small < 0x80 { // fast path for the common case
		c.b = append(c.b, byte(small))
		return
	}
	c.b = binary.AppendVarint(c.b, n)
}

// next decodes a varint. It returns zero on failure.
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
		c.b = append(c.b, 2) // 1 as a zigzag varint
	default:
		c.b = append(c.b, 0)
	}
}

// take consumes the next n bytes. It returns nil on failure.
func (c *coder) take(n int) []byte {
	if n < 0 || n > len(c.b) {
		c.fail()
		return nil
	}
	p := c.b[:n:n]
	c.b = c.b[n:]
	return p
}

// fixed codes a byte string of known length.
func (c *coder) fixed(p []byte) {
	if c.reading {
		copy(p, c.take(len(p)))
	} else {
		c.b = append(c.b, p...)
	}
}

// bytes codes a byte string as its length, which is -1 for nil, and its content. A decoded slice aliases the
// recording.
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

// list codes a slice, and distinguishes nil from empty. Each element must take at least
// one byte.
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

// view codes a view of a log as an outline, which has its offsets and sizes but no records. The outline holds
// only the difference from the log's previous view.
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

// batch codes a batch's header and length. The node does not read user records, so they
// are omitted and decode as zeros.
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
	// Code the header. A control batch is coded in full, because the node reads transaction markers.
	if c.fixed((*b)[:record.HeaderSize]); b.Control() {
		c.fixed((*b)[record.HeaderSize:])
	}
}

// sentinels are the errors that state machines test for. Any other error is recorded by
// its Kafka error code.
var sentinels = [...]error{
	storage.ErrNoSpace, storage.ErrNotNext, storage.ErrUnknownLog, storage.ErrGone, storage.ErrOutOfRange, storage.ErrUnread, syscall.EIO, wire.ErrNotSent,
}

// recordedError is a decoded error: its message and the errors that it wraps.
type recordedError struct {
	text string
	is   []error
}

func (e *recordedError) Error() string   { return e.text }
func (e *recordedError) Unwrap() []error { return e.is }

// An error is recorded with a list of kinds, one for each error that it matches. A kind is an index into
// sentinels, or one of these, which are followed by their details.
const (
	isCode   = len(sentinels) + iota // a Kafka error code; used if nothing else matches
	isDamage                         // a *storage.DamageError
	isRegion                         // a *storage.RegionError
)

// err codes an error, which may be nil, as its message and the errors that it matches.
func (c *coder) err(err *error) {
	present := *err != nil
	if c.flag(&present); present {
		c.someErr(err)
	}
}

// someErr codes an error that is not nil. Each case serves both directions: when encoding, it takes the
// details from *err; when decoding, *err is nil and the coder fills them in. Only decoding uses e.is.
func (c *coder) someErr(err *error) {
	e := &recordedError{}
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
		case *kind >= 0 && *kind < len(sentinels):
			e.is = append(e.is, sentinels[*kind])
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
	for i, known := range sentinels {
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
