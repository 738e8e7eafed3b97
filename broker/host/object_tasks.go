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
	store   objstore.Store
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newObjectTasks(h *Host) *objectTasks {
	ctx, cancel := context.WithCancel(context.Background())
	o := &objectTasks{host: h, cancel: cancel}
	if h.cfg.Objects != nil {
		o.store = h.cfg.Objects(ctx)
	}
	return o
}

// Start implements broker.Objects.
func (o *objectTasks) Start(id objstore.TaskID, task objstore.Task) {
	o.running.Go(func() {
		defer o.host.recoverCrash("object store task")
		o.host.Post(broker.ObjectDone{Result: objstore.Run(o.store, id, task)})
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
