package recording

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A coder either encodes the values that are passed to it or decodes into them. One
// function per type thus defines both directions, which cannot disagree.
type coder struct {
	buf       []byte // the output so far, or the remaining input
	decoding  bool
	malformed bool // the input was short or malformed; later values decode as zero

	views      map[storage.LogID]storage.View // the latest view of each log
	lastOrigin origin                         // origin of the previous request
	jobs       *pendingJobs                   // when decoding, the jobs that await results
	scratch    []byte
}

func (c *coder) fail() {
	c.buf = nil
	c.malformed = true
}

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

// number codes an integer as a zigzag varint.
func number[T integer](c *coder, v *T) {
	if c.decoding {
		*v = T(c.readVarint())
		return
	}
	n := int64(*v)
	if zigzag := uint64(n<<1) ^ uint64(n>>63); zigzag < 0x80 { // fast path for the common case
		c.buf = append(c.buf, byte(zigzag))
		return
	}
	c.buf = binary.AppendVarint(c.buf, n)
}

// readVarint decodes a varint. It returns zero on failure.
func (c *coder) readVarint() int64 {
	n, size := binary.Varint(c.buf)
	if size <= 0 {
		c.fail()
		return 0
	}
	c.buf = c.buf[size:]
	return n
}

func (c *coder) boolean(v *bool) {
	switch {
	case c.decoding:
		*v = c.readVarint() != 0
	case *v:
		c.buf = append(c.buf, 2) // 1 as a zigzag varint
	default:
		c.buf = append(c.buf, 0)
	}
}

// take consumes the next n bytes. It returns nil on failure.
func (c *coder) take(n int) []byte {
	if n < 0 || n > len(c.buf) {
		c.fail()
		return nil
	}
	p := c.buf[:n:n]
	c.buf = c.buf[n:]
	return p
}

// fixed codes a byte string of known length.
func (c *coder) fixed(p []byte) {
	if c.decoding {
		copy(p, c.take(len(p)))
	} else {
		c.buf = append(c.buf, p...)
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
	case !c.decoding:
		c.buf = append(c.buf, *p...)
	case n >= 0:
		*p = c.take(n)
	}
}

func (c *coder) text(s *string) {
	n := len(*s)
	number(c, &n)
	if c.decoding {
		*s = string(c.take(n))
	} else {
		c.buf = append(c.buf, *s...)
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
	if c.decoding && n >= 0 {
		if n > len(c.buf) {
			c.fail()
			return
		}
		*s = make([]T, n)
	}
	for i := range *s {
		each(&(*s)[i])
		if c.malformed {
			return
		}
	}
}

func (c *coder) logID(id *storage.LogID) {
	c.fixed(id.Topic[:])
	number(c, &id.Partition)
}

// view codes a view, which is the state of a log as storage reports it to the node. It is stored as an outline,
// which has offsets and sizes but no records. The outline holds only the difference from the log's previous view.
func (c *coder) view(id storage.LogID, v *storage.View) {
	before := c.views[id]
	if !c.decoding {
		c.buf = v.AppendOutline(c.buf, before)
	} else {
		var err error
		if *v, c.buf, err = storage.CutOutline(c.buf, id, before); err != nil {
			c.fail()
		}
	}
	if *v != before {
		c.views[id] = *v
	}
}

func (c *coder) region(r *storage.Region) {
	c.logID(&r.Log)
	number(c, &r.Pos)
	// A negative length says that Next follows. Recordings of older releases have none.
	length := r.Len
	if r.Next != 0 {
		length = ^length
	}
	if number(c, &length); length < 0 {
		number(c, &r.Next)
	}
	if c.decoding {
		r.Len = max(length, ^length)
	}
}

// maxBatchBytes is the format's limit on a batch, in bytes.
const maxBatchBytes = 1<<31 - 1

// batch codes a batch's header and length. The node does not read user records, so they
// are omitted and decode as zeros.
func (c *coder) batch(b *record.Batch) {
	n := len(*b)
	number(c, &n)
	if c.decoding {
		if n < record.HeaderSize || n > maxBatchBytes || len(c.buf) < record.HeaderSize {
			c.fail()
			return
		}
		*b = make(record.Batch, n)
	}
	// Code the header. A control batch is coded in full, because the node reads transaction markers.
	c.fixed((*b)[:record.HeaderSize])
	if b.Control() {
		c.fixed((*b)[record.HeaderSize:])
	}
}

// sentinels are the errors that state machines test for. Any other error is recorded by
// its Kafka error code.
var sentinels = [...]error{
	storage.ErrNoSpace, storage.ErrNotNext, storage.ErrUnknownLog, storage.ErrGone, storage.ErrOutOfRange, storage.ErrUnread,
	syscall.EIO, wire.ErrNotSent,
	objstore.ErrNotFound, objstore.ErrCorrupt, objstore.ErrUnavailable, objstore.ErrThrottled, objstore.ErrDenied,
	objstore.ErrNoBucket, objstore.ErrForeign, objstore.ErrWrongStore,
}

// recordedError is a decoded error: its message and the errors that it wraps.
type recordedError struct {
	text    string
	wrapped []error
}

func (e *recordedError) Error() string   { return e.text }
func (e *recordedError) Unwrap() []error { return e.wrapped }

// An error is recorded with a list of kinds, one for each error that it matches. A kind is an index into
// sentinels, or one of these, which are followed by their details.
const (
	errKindCode       = len(sentinels) + iota // a Kafka error code; used if nothing else matches
	errKindCorruption                         // a *storage.CorruptionError
	errKindRegion                             // a *storage.RegionError
)

// err codes an error, which may be nil, as its message and the errors that it matches.
func (c *coder) err(err *error) {
	present := *err != nil
	c.boolean(&present)
	if present {
		c.nonNilErr(err)
	}
}

// nonNilErr codes an error that is not nil. Each case serves both directions: when encoding, it takes the
// details from *err; when decoding, *err is nil and the coder fills them in. Only decoding uses the
// wrapped errors.
func (c *coder) nonNilErr(err *error) {
	decoded := &recordedError{}
	var kinds []int
	if !c.decoding {
		decoded.text = (*err).Error()
		kinds = errorKindsOf(*err)
	}
	c.text(&decoded.text)
	list(c, &kinds, func(kind *int) {
		number(c, kind)
		switch {
		case *kind == errKindCode:
			code := wire.Code(*err)
			number(c, &code)
			decoded.wrapped = append(decoded.wrapped, wire.ErrorOf(code))
		case *kind == errKindCorruption:
			d := new(storage.CorruptionError)
			errors.As(*err, &d)
			c.corruptionError(d)
			decoded.wrapped = append(decoded.wrapped, d)
		case *kind == errKindRegion:
			r := new(storage.RegionError)
			errors.As(*err, &r)
			c.regionError(r)
			decoded.wrapped = append(decoded.wrapped, r)
		case *kind >= 0 && *kind < len(sentinels):
			decoded.wrapped = append(decoded.wrapped, sentinels[*kind])
		default:
			c.fail()
		}
	})
	if c.decoding {
		*err = decoded
	}
}

func (c *coder) corruptionError(d *storage.CorruptionError) {
	c.text(&d.File)
	number(c, &d.Pos)
	c.text(&d.What)
}

// optionalCorruption codes a CorruptionError that may be nil.
func (c *coder) optionalCorruption(d **storage.CorruptionError) {
	if optional(c, d) {
		c.corruptionError(*d)
	}
}

// optional codes and reports whether *p is not nil. When decoding it allocates the value, for the caller to code.
func optional[T any](c *coder, p **T) bool {
	present := *p != nil
	c.boolean(&present)
	if present && c.decoding {
		*p = new(T)
	}
	return present
}

func (c *coder) regionError(e *storage.RegionError) {
	c.region(&e.Region)
	c.err(&e.Err)
}

func errorKindsOf(err error) (kinds []int) {
	for i, known := range sentinels {
		if errors.Is(err, known) {
			kinds = append(kinds, i)
		}
	}
	if errors.As(err, new(*storage.CorruptionError)) {
		kinds = append(kinds, errKindCorruption)
	}
	if errors.As(err, new(*storage.RegionError)) {
		kinds = append(kinds, errKindRegion)
	}
	if kinds == nil {
		kinds = []int{errKindCode}
	}
	return kinds
}
