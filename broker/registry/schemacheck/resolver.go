package schemacheck

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/storage/job"
)

// This file gets the schemas that the validation of a produced batch needs. A Check is the state of that validation. It
// starts with the cached schemas, and runs as a job. If the job reports missing schemas, Fetch starts a lookup for
// each, which is a series of requests to the registry. When they have all ended, the check can run again.
//
// A lookup ends with the schema, with a rejection, or with an error. A rejection means that records must not use the
// schema, for example because it is not registered. An error, such as a timeout, says nothing about the schema.

const (
	// maxLookups is how many schemas are read from the registry at once.
	maxLookups = 256
	// Once the lookups have read maxLookupBytes, those with more than their share of it fail.
	maxLookupBytes = 2 * schema.MaxTotalBytes
	// lookupTimeout bounds all the requests for one schema. A request is not retried, since the producer retries.
	lookupTimeout = 5 * time.Second
)

var (
	errBusy    = fmt.Errorf("%d other schemas are being fetched", maxLookups)
	errFull    = fmt.Errorf("%d bytes of schemas are being fetched", maxLookupBytes)
	errTimeout = fmt.Errorf("no result within %v", lookupTimeout)
)

// A Request is for the schema registry. Its outcome goes to Resolver.HandleResponse.
type Request struct {
	Seq  uint64
	Body kmsg.Request
}

// Output collects the effects of a call.
type Output struct {
	Requests []Request
	// Ready has the checks whose Fetch has ended. Each either has its Err or can run again.
	Ready []*Check
}

// Resolver gives checks their schemas. It caches no rejections, since a schema may be registered at any time.
type Resolver struct {
	cache   cache
	pending []*pendingLookup // oldest first
	lastSeq uint64
}

type pendingLookup struct {
	lookup
	seq      uint64 // of the request in flight
	deadline clock.Instant
	waiters  []*Check
	// late has the checks that joined after the lookup began. Their schema may have been registered since, so a
	// rejection does not apply to them.
	late []*Check
}

// NewResolver returns a Resolver with an empty cache.
func NewResolver() *Resolver {
	return &Resolver{cache: cache{byTopic: map[string]schemaSet{}}}
}

// NewCheck returns the check of one batch, for its keys, its values or both.
func (r *Resolver) NewCheck(topic string, keys, values bool, now clock.Instant) *Check {
	r.cache.evict(now)
	return &Check{topic: topic, keys: keys, values: values, cached: r.cache.byTopic[topic]}
}

// Fetch gets the schemas that a run of c has reported as missing. c appears in Output.Ready once, now or later.
func (r *Resolver) Fetch(c *Check, missing []job.SchemaRef, now clock.Instant, out *Output) {
	r.cache.evict(now)
	c.lookups = len(missing)
	for _, ref := range missing {
		key := topicSchema{c.topic, ref}
		i := slices.IndexFunc(r.pending, func(p *pendingLookup) bool { return p.key == key })
		switch cached := r.cache.byTopic[c.topic][ref]; {
		case cached != nil:
			deliver([]*Check{c}, ref, cached, nil, out)
		case i >= 0:
			r.pending[i].late = append(r.pending[i].late, c)
		case len(r.pending) == maxLookups:
			deliver([]*Check{c}, ref, nil, errBusy, out)
		default:
			r.start(key, []*Check{c}, now, out)
		}
	}
}

func (r *Resolver) start(key topicSchema, waiters []*Check, now clock.Instant, out *Output) {
	p := &pendingLookup{lookup: newLookup(key), deadline: now.Add(lookupTimeout), waiters: waiters}
	r.pending = append(r.pending, p)
	r.send(p, out)
}

func (r *Resolver) send(p *pendingLookup, out *Output) {
	r.lastSeq++
	p.seq = r.lastSeq
	out.Requests = append(out.Requests, Request{p.seq, p.request.Wrap()})
}

// HandleResponse takes the response to a Request, or the reason why there is none.
func (r *Resolver) HandleResponse(seq uint64, resp kmsg.Response, err error, now clock.Instant, out *Output) {
	i := slices.IndexFunc(r.pending, func(p *pendingLookup) bool { return p.seq == seq })
	if i < 0 { // the lookup has timed out
		return
	}
	p := r.pending[i]
	var decoded rw.Response
	if err == nil {
		decoded, err = rw.ResponseOf(resp)
	}
	result, err := p.step(decoded, err)
	if result == nil && err == nil && p.heldBytes() > maxLookupBytes/maxLookups && r.lookupBytes() > maxLookupBytes {
		err = errFull
	}
	if result == nil && err == nil { // the lookup needs another request
		r.send(p, out)
		return
	}
	r.pending = slices.Delete(r.pending, i, i+1)
	if result != nil && result.rejection == nil {
		r.cache.add(p.key, result, now)
	}
	deliver(p.waiters, p.key.ref, result, err, out)
	if result != nil && result.rejection != nil && len(p.late) > 0 {
		r.start(p.key, p.late, now, out)
	} else {
		deliver(p.late, p.key.ref, result, err, out)
	}
}

func (r *Resolver) lookupBytes() (total int) {
	for _, p := range r.pending {
		total += p.heldBytes()
	}
	return total
}

// deliver gives each check the result or the error of one of its lookups.
func deliver(checks []*Check, ref job.SchemaRef, result *resolved, err error, out *Output) {
	for _, c := range checks {
		if c.fetched == nil {
			c.fetched = schemaSet{}
		}
		c.fetched[ref], c.Err = result, cmp.Or(c.Err, err)
		c.lookups--
		if c.lookups == 0 {
			out.Ready = append(out.Ready, c)
		}
	}
}

// NextWake returns when Expire must be called, or clock.Never.
func (r *Resolver) NextWake() clock.Instant {
	if len(r.pending) == 0 {
		return clock.Never
	}
	return r.pending[0].deadline
}

// Expire fails the lookups whose deadline is not after now.
func (r *Resolver) Expire(now clock.Instant, out *Output) {
	for len(r.pending) > 0 && r.pending[0].deadline <= now {
		p := r.pending[0]
		r.pending = slices.Delete(r.pending, 0, 1)
		deliver(slices.Concat(p.waiters, p.late), p.key.ref, nil, errTimeout, out)
	}
}
