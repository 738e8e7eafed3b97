package workload

// This file gives package backup its environment in a simulated cluster.

import (
	"cmp"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/backup"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/internal/client/coroutine"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// backupProcess is one run of a pawl backup command. It implements backup.Cluster and objstore.Store.
//
// The command is blocking code, so it runs as coroutines in simulated time. Await and Sleep suspend it while the
// simulation continues. Err is set once the process has been killed, and every later request then fails.
type backupProcess struct {
	*coroutine.Process
	conns *kafka.Cluster
	store *simstore.Store
	// onRequest and onResponse, if set, see the traffic. An error of onResponse replaces the response.
	onRequest  func(kmsg.Request)
	onResponse func(kmsg.Request, kmsg.Response) error
}

func newBackupProcess(c *cluster.Cluster, conns *kafka.Cluster, store *simstore.Store) *backupProcess {
	return &backupProcess{Process: coroutine.New(c.Kernel, c.Clocks.Now()), conns: conns, store: store}
}

func (p *backupProcess) env() *backup.Env {
	return &backup.Env{
		Runtime:  p.Process,
		Cluster:  p,
		Store:    p,
		RetryFor: cluster.HealLimit,
		Progress: func(backup.Progress) {},
		Warn:     func(string) {},
	}
}

// Request implements backup.Cluster.
func (p *backupProcess) Request(node int32, req kmsg.Request) (resp kmsg.Response, err error) {
	if p.Err() != nil {
		return nil, p.Err()
	}
	if p.onRequest != nil {
		p.onRequest(req)
	}
	p.Await(func(wake func()) {
		done := func(r kmsg.Response, e error) {
			resp, err = r, e
			if e == nil && p.onResponse != nil {
				err = p.onResponse(req, r)
			}
			wake()
		}
		if node == backup.AnyNode {
			p.conns.Send(req, done)
		} else {
			p.conns.SendWithTopicIDs(int(node)-1, req, done)
		}
	})
	return resp, cmp.Or(p.Err(), err)
}

// useStore makes a request to the store, and waits for its duration.
func (p *backupProcess) useStore(request func() error) error {
	if p.Err() != nil {
		return p.Err()
	}
	err := request()
	return cmp.Or(p.Sleep(p.store.TakeElapsed()), err)
}

// Put implements objstore.Store.
func (p *backupProcess) Put(key string, body io.ReaderAt, size int64) error {
	return p.useStore(func() error { return p.store.Put(key, body, size) })
}

// Get implements objstore.Store.
func (p *backupProcess) Get(key string, offset, maxBytes int64) (data []byte, err error) {
	err = p.useStore(func() (err error) {
		data, err = p.store.Get(key, offset, maxBytes)
		return err
	})
	return data, err
}

// Delete implements objstore.Store.
func (p *backupProcess) Delete(key string) error {
	return p.useStore(func() error { return p.store.Delete(key) })
}

// List implements objstore.Store.
func (p *backupProcess) List(prefix, token string) (page objstore.Page, err error) {
	err = p.useStore(func() (err error) {
		page, err = p.store.List(prefix, token)
		return err
	})
	return page, err
}

// inspection returns an environment that reads a copy of a store's objects, at once and without faults.
func (w *backupWorkload) inspection(store *simstore.Store) *backup.Env {
	snapshot := simstore.New(w.set.Kernel.Stream("backup inspection"), func() time.Duration { return 0 })
	for _, key := range store.Keys() {
		data, _ := store.Peek(key)
		snapshot.Set(key, data)
	}
	return &backup.Env{Runtime: immediate{}, Store: snapshot, Progress: func(backup.Progress) {}, Warn: func(string) {}}
}

// immediate is a backup.Runtime in which no time passes.
type immediate struct{}

func (immediate) Now() clock.Instant            { return 1 }
func (immediate) Wall() record.Timestamp        { return 0 }
func (immediate) Sleep(time.Duration) error     { return nil }
func (immediate) Parallel(_ int, worker func()) { worker() }
func (immediate) Lock()                         {}
func (immediate) Unlock()                       {}
