package host

import (
	"context"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// objectTasks runs each object store task on a goroutine of its own, apart from the disk's I/O queues. The node
// bounds how many run at once.
type objectTasks struct {
	host    *Host
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newObjectTasks(h *Host) *objectTasks {
	ctx, cancel := context.WithCancel(context.Background())
	return &objectTasks{host: h, ctx: ctx, cancel: cancel}
}

// Start implements broker.Objects.
func (o *objectTasks) Start(id objstore.TaskID, task objstore.Task) {
	o.running.Go(func() {
		defer o.host.recoverCrash("object store task")
		o.host.Post(broker.ObjectDone{Result: objstore.Run(o.host.cfg.Objects(o.ctx), id, task)})
	})
}

// objectStopTimeout is how long a stopped host waits for cancelled tasks. One that is blocked on a network file
// system may never return. Tasks only read the data directories, so they can be abandoned.
const objectStopTimeout = 2 * time.Second

// stop cancels the running tasks and waits for them.
func (o *objectTasks) stop() {
	o.cancel()
	done := make(chan struct{})
	go func() {
		o.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(objectStopTimeout):
	}
}
