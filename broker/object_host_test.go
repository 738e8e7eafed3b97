package broker_test

import (
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
)

// objectHost runs the object store tasks of a coordinatorHost's node. They take no time.
type objectHost struct {
	store *simstore.Store
	ids   []objstore.TaskID
	tasks []objstore.Task
	// denies, if set, selects the keys that cannot be read or deleted.
	denies func(key string) bool
}

// restrictedStore applies objectHost.denies.
type restrictedStore struct {
	objstore.Store
	denies func(key string) bool
}

func (s restrictedStore) Get(key string, offset, maxBytes int64) ([]byte, error) {
	if s.denies != nil && s.denies(key) {
		return nil, objstore.ErrDenied
	}
	return s.Store.Get(key, offset, maxBytes)
}

func (s restrictedStore) Delete(key string) error {
	if s.denies != nil && s.denies(key) {
		return objstore.ErrDenied
	}
	return s.Store.Delete(key)
}

// reset drops the tasks of the previous process.
func (o *objectHost) reset(h *coordinatorHost) {
	if o.store == nil {
		o.store = simstore.New(rand.New(rand.NewPCG(1, 2)), func() time.Duration { return time.Duration(h.now) })
	}
	o.ids, o.tasks = nil, nil
}

func (o *objectHost) Start(id objstore.TaskID, task objstore.Task) {
	o.ids, o.tasks = append(o.ids, id), append(o.tasks, task)
}

// runTasks runs the started tasks and reports whether there were any.
func (o *objectHost) runTasks(h *coordinatorHost) bool {
	ids, tasks := o.ids, o.tasks
	o.ids, o.tasks = nil, nil
	for i, task := range tasks {
		o.store.TakeElapsed() // late writes are due after the elapsed time
		if !h.stopped {
			h.node.Step(broker.ObjectDone{Result: objstore.Run(restrictedStore{o.store, o.denies}, ids[i], task)})
		}
	}
	return len(tasks) > 0
}
