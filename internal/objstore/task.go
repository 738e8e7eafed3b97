package objstore

import (
	"fmt"
	"io"
)

// Task is work on a store that a node's event loop describes and its host runs off the loop. A task is immutable.
type Task interface {
	// Class selects the task's queue.
	Class() Class
	// MemoryBytes is about how much memory Run needs, including its output.
	MemoryBytes() int64
	// Run does the work. It may read segment files and make several requests, one at a time. It runs in
	// simulations too, so it must be deterministic.
	Run(s Store) (Output, error)
	fmt.Stringer
}

// A YieldFunc reports that a background task has processed more bytes of a log in the data directory with the index dir.
// It may block, to leave the machine to that directory's appends.
type YieldFunc func(dir int, bytes int64)

// WithYield returns a task that calls yield as it proceeds, if task is background work. Otherwise it returns task.
func WithYield(task Task, yield YieldFunc) Task {
	if t, ok := task.(interface{ WithYield(YieldFunc) Task }); ok {
		return t.WithYield(yield)
	}
	return task
}

// Class is a kind of task. Each has its own limits, so that uploads never delay a consumer.
type Class uint8

const (
	// Download is for reads.
	Download Class = iota
	// Upload is for writes.
	Upload
	// Cleanup is for listings and deletions.
	Cleanup

	// Classes is the number of classes.
	Classes = 3
)

func (c Class) String() string { return [Classes]string{"download", "upload", "cleanup"}[c] }

// Output is what a task has produced.
type Output struct {
	// Meta is what the event loop reads, such as an index or a list of keys. Flight recordings hold it in full.
	Meta []byte
	// Payload has record batches, which the event loop may slice but not read. Flight recordings hold only its length.
	Payload []byte
}

// TaskID identifies a running task. A node never reuses one.
type TaskID uint64

// Result is the outcome of a task.
type Result struct {
	ID TaskID
	Output
	Err error
	// Traffic counts the task's requests, even if it has failed.
	Traffic Traffic
}

// Traffic counts requests to a store, and the bytes of those that succeeded.
type Traffic struct {
	Puts, Gets, Deletes, Lists int64
	PutBytes, GetBytes         int64
}

// Add adds other to t.
func (t *Traffic) Add(other Traffic) {
	t.Puts += other.Puts
	t.Gets += other.Gets
	t.Deletes += other.Deletes
	t.Lists += other.Lists
	t.PutBytes += other.PutBytes
	t.GetBytes += other.GetBytes
}

// Requests returns the number of requests of all kinds.
func (t Traffic) Requests() int64 { return t.Puts + t.Gets + t.Deletes + t.Lists }

// Run runs a task for a host.
func Run(s Store, id TaskID, task Task) Result {
	var traffic Traffic
	output, err := task.Run(&countingStore{s, &traffic})
	return Result{ID: id, Output: output, Err: err, Traffic: traffic}
}

// countingStore counts the requests of one task.
type countingStore struct {
	store   Store
	traffic *Traffic
}

func (c *countingStore) RequireMarker(key string) Store {
	return &countingStore{RequireMarker(c.store, key), c.traffic}
}

func (c *countingStore) Put(key string, body io.ReaderAt, size int64) error {
	c.traffic.Puts++
	err := c.store.Put(key, body, size)
	if err == nil {
		c.traffic.PutBytes += size
	}
	return err
}

func (c *countingStore) Get(key string, offset, maxBytes int64) ([]byte, error) {
	c.traffic.Gets++
	data, err := c.store.Get(key, offset, maxBytes)
	c.traffic.GetBytes += int64(len(data))
	return data, err
}

func (c *countingStore) Delete(key string) error {
	c.traffic.Deletes++
	return c.store.Delete(key)
}

func (c *countingStore) List(prefix, token string) (Page, error) {
	c.traffic.Lists++
	return c.store.List(prefix, token)
}
