package host

import (
	"context"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/storage/job"
)

// objectTasks runs each object store task on a goroutine of its own, apart from the disk's I/O queues. The node
// bounds how many run at once.
type objectTasks struct {
	host    *Host
	store   objstore.Store
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newObjectTasks(h *Host) *objectTasks {
	ctx, cancel := context.WithCancel(context.Background())
	o := &objectTasks{host: h, ctx: ctx, cancel: cancel}
	if h.cfg.Objects != nil {
		o.store = h.cfg.Objects(ctx)
	}
	return o
}

// Start implements broker.Objects.
func (o *objectTasks) Start(id objstore.TaskID, task objstore.Task) {
	o.running.Go(func() {
		defer o.host.recoverCrash("object store task")
		if task.Class() == objstore.Download {
			memory.UnsentChunks.Admit(o.ctx.Done())
		}
		o.host.Post(broker.ObjectDone{Result: objstore.Run(o.store, id, objstore.WithYield(task, o.newYield()))})
	})
}

const (
	// taskStep is how long a background task works between pauses.
	taskStep = time.Millisecond
	// taskWeight multiplies the time of a step for the pacer, and is the most by which a task is slowed down. No client
	// waits for an upload, so it gets a smaller share than a consumer.
	taskWeight = 16
)

// newYield returns the function that pauses one task for as long as the directory's job.Pacer asks.
func (o *objectTasks) newYield() objstore.YieldFunc {
	stepStart, moved := time.Now(), int64(0)
	return func(dir int, bytes int64) {
		moved += bytes
		if took := time.Since(stepStart); took >= taskStep && o.ctx.Err() == nil {
			took = min(took, job.MaxPause) // a longer step has waited for the store
			period := min(o.host.io.period(job.Dir(dir), moved, taskWeight*took), taskWeight*took)
			time.Sleep(min(period-took, job.MaxPause))
			stepStart, moved = time.Now(), 0
		}
	}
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
