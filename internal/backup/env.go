// Package backup creates, verifies and restores backups. It is a Kafka client of the cluster, and makes its requests
// through an Env, so that the pawl command and the simulator run the same code. DESIGN.md explains why a backup is
// consistent, and FORMAT.md describes its objects.
package backup

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// AnyNode is the destination of a Metadata request that any broker may serve.
const AnyNode = -1

// Cluster sends requests to brokers.
type Cluster interface {
	// Request makes one attempt, in the newest version that both sides support, and with a timeout.
	Request(node int32, req kmsg.Request) (kmsg.Response, error)
}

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

// Env is the environment of an operation.
type Env struct {
	Runtime
	Cluster Cluster // List and Verify need none
	Store   objstore.Store
	// RetryFor is about how long retriable failures are tolerated.
	RetryFor time.Duration
	// BytesPerSecond limits the rate at which records are copied or verified, unless it is 0.
	BytesPerSecond int64
	// Progress and Warn may be called concurrently.
	Progress func(Progress)
	Warn     func(text string)
}

// Progress is the state of the current step of an operation.
type Progress struct {
	Step        string
	Done, Total int64 // in a unit of the step's choice
	Bytes       int64 // of records, in all steps
}

const (
	// copyWorkers is how many partitions or chunks are transferred at a time.
	copyWorkers = 8
	// requestWorkers is how many small requests are in flight at a time.
	requestWorkers = 64

	minBackoff, maxBackoff = 20 * time.Millisecond, time.Second
)

// ErrGaveUp means that a retriable failure has lasted for Env.RetryFor.
var ErrGaveUp = errors.New("gave up retrying")

// transientError is a failure that another attempt may not have.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

func transient(format string, args ...any) error { return transientError{fmt.Errorf(format, args...)} }

// retriable reports whether the cluster may succeed at another attempt. The store's errors are retried by repository.
func retriable(err error) bool {
	_, isTransient := errors.AsType[transientError](err)
	return (isTransient || kerr.IsRetriable(err)) && !errors.Is(err, ErrGaveUp)
}

// retry calls attempt until it succeeds, fails with an error that isRetriable rejects, or has used up RetryFor. However
// long an attempt takes, it counts as at most a quarter of RetryFor, since a long one has usually made progress.
func (e *Env) retry(isRetriable func(error) bool, attempt func() error) error {
	used := time.Duration(0)
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		began := e.Now()
		err := attempt()
		if err == nil || !isRetriable(err) {
			return err
		}
		used += min(e.Now().Sub(began), e.RetryFor/4) + backoff
		if interrupted := e.Sleep(backoff); interrupted != nil {
			return interrupted
		}
		if used > e.RetryFor {
			return fmt.Errorf("%w after %v: %w", ErrGaveUp, e.RetryFor, err)
		}
	}
}

// forEach calls task for each index below n, on several workers. After an error that is not retriable it starts no
// further task, and returns that error. Otherwise it returns the first error.
func (e *Env) forEach(n, workers int, task func(i int) error) (result error) {
	next := 0
	fatal := false // result is not retriable
	// take records the outcome of a worker's last task, and returns its next.
	take := func(err error) (i int, ok bool) {
		e.Lock()
		defer e.Unlock()
		if err != nil && !fatal {
			fatal = !retriable(err)
			if fatal || result == nil {
				result = err
			}
		}
		i = next
		next++
		return i, i < n && !fatal
	}
	e.Parallel(min(n, workers), func() {
		i, ok := take(nil)
		for ok {
			i, ok = take(task(i))
		}
	})
	return result
}

// meter reports progress, and enforces Env.BytesPerSecond.
type meter struct {
	env *Env

	// Env.Lock guards the remaining fields.

	progress Progress
	paidAt   clock.Instant // when the transfer of all bytes so far would end at the allowed rate
}

func (m *meter) beginStep(step string, total int64) {
	m.env.Lock()
	defer m.env.Unlock()
	m.progress = Progress{Step: step, Total: total, Bytes: m.progress.Bytes}
	m.env.Progress(m.progress)
}

// add counts finished work, and waits until its bytes are within the rate.
func (m *meter) add(done, bytes int64) error {
	m.env.Lock()
	m.progress.Done = min(m.progress.Done+done, m.progress.Total)
	m.progress.Bytes += bytes
	m.env.Progress(m.progress)
	m.env.Unlock()
	return m.throttle(bytes)
}

// throttle waits until further bytes are within the rate. Idle time earns at most a second's worth.
func (m *meter) throttle(bytes int64) error {
	m.env.Lock()
	now, wait := m.env.Now(), time.Duration(0)
	if rate := m.env.BytesPerSecond; rate > 0 {
		m.paidAt = max(cmp.Or(m.paidAt, now), now.Add(-time.Second))
		m.paidAt = m.paidAt.Add(time.Duration(bytes) * time.Second / time.Duration(rate))
		wait = max(m.paidAt.Sub(now), 0)
	}
	m.env.Unlock()
	return m.env.Sleep(wait)
}

// bytes returns the sum of the bytes passed to add.
func (m *meter) bytes() int64 {
	m.env.Lock()
	defer m.env.Unlock()
	return m.progress.Bytes
}
