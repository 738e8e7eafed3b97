package kclient

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

// Runtime provides time and concurrency.
type Runtime interface {
	// Now returns a positive, monotonic time.
	Now() clock.Instant
	Wall() record.Timestamp
	// Sleep returns an error if the operation is interrupted, even for a duration of 0.
	Sleep(time.Duration) error
	// Parallel runs n calls of worker concurrently, and waits for them.
	Parallel(n int, worker func())
	// Lock and Unlock guard all state that the workers share.
	Lock()
	Unlock()
}

// Immediate is a Runtime with one worker, in which no time passes.
type Immediate struct{}

func (Immediate) Now() clock.Instant            { return 1 }
func (Immediate) Wall() record.Timestamp        { return 0 }
func (Immediate) Sleep(time.Duration) error     { return nil }
func (Immediate) Parallel(_ int, worker func()) { worker() }
func (Immediate) Lock()                         {}
func (Immediate) Unlock()                       {}

// MinBackoff is the pause before the first retry. Each further pause is twice as long.
const MinBackoff = 20 * time.Millisecond

// Forever is a Retry.For without a limit.
const Forever time.Duration = math.MaxInt64

// Retry is a policy for repeating an operation.
type Retry struct {
	// If selects the errors to retry. It is usually Retriable.
	If func(error) bool
	// For is about how long they are tolerated. An attempt counts as at most a quarter of it, since a long one has
	// usually made progress.
	For         time.Duration
	MaxBackoff  time.Duration // a second if 0
	MaxAttempts int           // unlimited if 0
}

// Do calls attempt until it succeeds, the policy gives up, or Sleep fails.
func (r Retry) Do(rt Runtime, attempt func() error) error {
	used, attempts := time.Duration(0), 0
	for backoff := MinBackoff; ; backoff = min(2*backoff, cmp.Or(r.MaxBackoff, time.Second)) {
		began := rt.Now()
		err := attempt()
		if err == nil || !r.If(err) {
			return err
		}
		if attempts++; attempts == r.MaxAttempts {
			return fmt.Errorf("%w after %d attempts: %w", ErrGaveUp, attempts, err)
		}
		used += min(rt.Now().Sub(began), r.For/4) + backoff
		if interrupted := rt.Sleep(backoff); interrupted != nil {
			return interrupted
		}
		if used > r.For {
			return fmt.Errorf("%w after %v: %w", ErrGaveUp, r.For, err)
		}
	}
}

// ForEach calls task for each index below n, on several workers. After an error that is not retriable it starts no
// further task, and returns that error. Otherwise it returns the first error.
func ForEach(rt Runtime, n, workers int, task func(i int) error) (result error) {
	next := 0
	// take records the outcome of a worker's last task, and returns its next.
	take := func(err error) (i int, ok bool) {
		rt.Lock()
		defer rt.Unlock()
		result = worse(result, err)
		i = next
		next++
		return i, i < n && (result == nil || Retriable(result))
	}
	rt.Parallel(min(n, workers), func() {
		i, ok := take(nil)
		for ok {
			i, ok = take(task(i))
		}
	})
	return result
}
