// Package backup creates, verifies and restores backups. It is a Kafka client of the cluster, and makes its requests
// through an Env, so that the pawl command and the simulator run the same code. DESIGN.md explains why a backup is
// consistent, and FORMAT.md describes its objects.
package backup

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// Env is the environment of an operation.
type Env struct {
	kclient.Runtime
	Cluster kclient.Transport // List and Verify need none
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

// copyWorkers is how many partitions or chunks are transferred at a time.
const copyWorkers = 8

func transient(format string, args ...any) error {
	return kclient.Transient(fmt.Errorf(format, args...))
}

func (e *Env) retry(isRetriable func(error) bool, attempt func() error) error {
	return kclient.Retry{If: isRetriable, For: e.RetryFor}.Do(e, attempt)
}

// meter reports progress, and enforces Env.BytesPerSecond.
type meter struct {
	env *Env

	// Env.Lock guards the remaining fields.

	progress Progress
	rate     logcopy.Throttle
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

// throttle waits until further bytes are within the rate.
func (m *meter) throttle(bytes int64) error {
	m.env.Lock()
	wait := m.rate.Add(m.env.Now(), bytes, m.env.BytesPerSecond)
	m.env.Unlock()
	return m.env.Sleep(wait)
}

// bytes returns the sum of the bytes passed to add.
func (m *meter) bytes() int64 {
	m.env.Lock()
	defer m.env.Unlock()
	return m.progress.Bytes
}
