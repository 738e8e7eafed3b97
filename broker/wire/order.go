package wire

import "github.com/pawlbroker/pawl/internal/assert"

// Order releases the responses of one connection in request order. T is the host's data
// for each pending request. The zero value is ready to use.
//
// Source: Kafka's protocol guide, "Network": one connection, one order.
type Order[T any] struct {
	slots   []slot[T] // ring buffer whose length is a power of two; slots[head] is the oldest request
	head    int
	len     int    // number of pending requests, whose sequence numbers are [nextSeq-len, nextSeq)
	nextSeq uint64 // sequence of the next request
}

type slot[T any] struct {
	correlation int32
	complete    bool
	tag         T
	resp        Response
}

// Ready is a response that can be sent now.
type Ready[T any] struct {
	Correlation int32
	Tag         T // the value passed to Expect
	Response    Response
}

// Expect registers a request and returns its sequence number.
func (o *Order[T]) Expect(correlation int32, tag T) (seq uint64) {
	if o.len == len(o.slots) {
		o.grow()
	}
	*o.slotAt(o.len) = slot[T]{correlation: correlation, tag: tag}
	o.len++
	o.nextSeq++
	return o.nextSeq - 1
}

// Complete stores the response to a request. It must be called exactly once per request,
// with the zero Response if none is to be sent.
func (o *Order[T]) Complete(seq uint64, resp Response) {
	i := seq - (o.nextSeq - uint64(o.len))
	assert.That(i < uint64(o.len), "order: response to an unknown or completed request")
	s := o.slotAt(int(i))
	assert.That(!s.complete, "order: duplicate response")
	s.complete, s.resp = true, resp
}

// Tag returns the value passed to Expect for a request whose response was not popped, or nil. The pointer is
// valid until the next call.
func (o *Order[T]) Tag(seq uint64) *T {
	// For a request that was already popped, the unsigned subtraction wraps around and fails the test.
	if i := seq - (o.nextSeq - uint64(o.len)); i < uint64(o.len) {
		return &o.slotAt(int(i)).tag
	}
	return nil
}

// OldestTag is Tag for the oldest request.
func (o *Order[T]) OldestTag() *T { return o.Tag(o.nextSeq - uint64(o.len)) }

// Pop removes and returns the response to the oldest request, if it is available.
func (o *Order[T]) Pop() (Ready[T], bool) {
	if !o.Ready() {
		return Ready[T]{}, false
	}
	s := *o.slotAt(0)
	*o.slotAt(0) = slot[T]{}
	o.head = (o.head + 1) & (len(o.slots) - 1)
	o.len--
	return Ready[T]{s.correlation, s.tag, s.resp}, true
}

// Ready reports whether Pop would succeed.
func (o *Order[T]) Ready() bool { return o.len > 0 && o.slotAt(0).complete }

// Len returns the number of requests whose response has not been popped.
func (o *Order[T]) Len() int { return o.len }

// All calls fn for each request whose response has not been popped, oldest first.
func (o *Order[T]) All(fn func(seq uint64, tag T, complete bool)) {
	for i := range o.len {
		s := o.slotAt(i)
		fn(o.nextSeq-uint64(o.len-i), s.tag, s.complete)
	}
}

// slotAt returns the slot i places after the oldest.
func (o *Order[T]) slotAt(i int) *slot[T] { return &o.slots[(o.head+i)&(len(o.slots)-1)] }

func (o *Order[T]) grow() {
	slots := make([]slot[T], max(4, 2*len(o.slots)))
	for i := range o.len {
		slots[i] = *o.slotAt(i)
	}
	o.slots, o.head = slots, 0
}
