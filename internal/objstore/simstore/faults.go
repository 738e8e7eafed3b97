package simstore

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// Faults selects the faults of a store. The zero value has none. A percentage is the chance for each request that the
// fault applies to.
type Faults struct {
	// Until OutageUntil, every request fails with OutageErr, which is an error of package objstore. If that is nil,
	// requests time out.
	OutageUntil time.Duration
	OutageErr   error
	// Until EmptyUntil, requests reach another store, which is empty and discards what is written.
	EmptyUntil time.Duration
	// Timeout bounds the duration of a request that times out or is slow, and how late a late write is. Zero means
	// a second.
	Timeout time.Duration

	FailPercent         int // a request fails without an effect
	ThrottlePercent     int // a request is rejected with objstore.ErrThrottled
	SlowPercent         int // a request succeeds after up to Timeout
	LostResponsePercent int // a put or a delete takes effect, and times out
	LateWritePercent    int // a put or a delete times out, and takes effect afterwards
	TruncatePercent     int // the body of a get breaks off, which a client detects by its length
	FlipPercent         int // a bit in the body of a get changes, which only a checksum detects
	ShortPagePercent    int // a page of a listing is short or empty, and another follows; must be below 100
}

// lateWrite is a put or a delete whose client has given up.
type lateWrite struct {
	due   time.Duration
	apply func()
}

// DisturbedUntil returns when the faults so far end: the outage, the failed and slow requests, and the late writes.
func (s *Store) DisturbedUntil() time.Duration {
	return max(s.disturbedUntil, s.Faults.OutageUntil, s.Faults.EmptyUntil)
}

// misdirected reports whether the current request reaches the store of Faults.EmptyUntil.
func (s *Store) misdirected() bool {
	if s.now() >= s.Faults.EmptyUntil {
		return false
	}
	s.fault("request misdirected", 0)
	return true
}

// begin starts a request, and returns an error if a fault keeps it from the store.
func (s *Store) begin(operation, key string) error {
	s.applyLateWrites()
	s.elapsed += s.upTo(s.MaxLatency)
	f := &s.Faults
	var err error
	switch {
	case s.now() < f.OutageUntil && f.OutageErr != nil:
		s.fault("request rejected", 0)
		err = f.OutageErr
	case s.now() < f.OutageUntil:
		s.fault("request timed out", s.timeout())
		err = objstore.ErrUnavailable
	case s.draw(f.FailPercent):
		s.fault("request failed", 0)
		err = objstore.ErrUnavailable
	case s.draw(f.ThrottlePercent):
		s.fault("request throttled", 0)
		err = objstore.ErrThrottled
	case s.draw(f.SlowPercent):
		s.fault("request slow", s.upTo(s.timeout()))
	}
	if err != nil {
		return fmt.Errorf("%w: %s %s", err, operation, key)
	}
	return nil
}

// write makes a request whose effect is apply.
func (s *Store) write(operation, key string, apply func()) error {
	if err := s.begin(operation, key); err != nil {
		return err
	}
	switch {
	case s.misdirected():
		return nil
	case s.draw(s.Faults.LostResponsePercent):
		apply()
		s.fault("response lost", s.timeout())
	case s.draw(s.Faults.LateWritePercent):
		s.fault("write late", s.timeout())
		due := s.now() + s.elapsed + s.upTo(s.timeout())
		s.disturbedUntil = max(s.disturbedUntil, due)
		s.late = append(s.late, lateWrite{due, apply})
		slices.SortStableFunc(s.late, func(a, b lateWrite) int { return cmp.Compare(a.due, b.due) })
	default:
		apply()
		return nil
	}
	return fmt.Errorf("%w: %s %s: timed out", objstore.ErrUnavailable, operation, key)
}

// applyLateWrites applies the late writes that are due. Everything that observes the store calls it first.
func (s *Store) applyLateWrites() {
	if s.applyingLate { // a callback is inspecting the store
		return
	}
	s.applyingLate = true
	for len(s.late) > 0 && s.late[0].due <= s.now() {
		w := s.late[0]
		s.late = s.late[1:]
		w.apply()
	}
	s.applyingLate = false
}

// transfer returns the body of a get as the client receives it.
func (s *Store) transfer(key string, body []byte) ([]byte, error) {
	switch {
	case len(body) == 0:
	case s.draw(s.Faults.TruncatePercent):
		s.fault("body truncated", 0)
		return nil, fmt.Errorf("%w: get %s: unexpected end of the response", objstore.ErrUnavailable, key)
	case s.draw(s.Faults.FlipPercent):
		s.fault("body changed", 0)
		body[s.rng.IntN(len(body))] ^= 1 << s.rng.IntN(8)
	}
	return body, nil
}

// pageLength returns how many of the remaining objects of a listing are on the next page, and whether that ends it.
func (s *Store) pageLength(remaining int) (n int, isLast bool) {
	n = min(remaining, cmp.Or(s.PageObjects, objstore.MaxPageObjects))
	if s.draw(s.Faults.ShortPagePercent) {
		s.fault("page short", 0)
		return s.rng.IntN(2) * s.rng.IntN(n+1), false // mostly empty
	}
	return n, n == remaining
}

// fault records a fault that prolongs the current request by delay.
func (s *Store) fault(name string, delay time.Duration) {
	s.elapsed += delay
	s.disturbedUntil = max(s.disturbedUntil, s.now()+s.elapsed)
	if s.OnFault != nil {
		s.OnFault(name)
	}
}

func (s *Store) timeout() time.Duration { return cmp.Or(s.Faults.Timeout, time.Second) }

func (s *Store) draw(percent int) bool { return percent > 0 && s.rng.IntN(100) < percent }

func (s *Store) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rng.Int64N(int64(d) + 1))
}
