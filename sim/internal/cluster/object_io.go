package cluster

import (
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/job"
)

// AddObjectStore gives all nodes one empty object store without faults, and returns it. It must be called before Boot.
func (c *Cluster) AddObjectStore() *simstore.Store {
	c.Objects = simstore.New(c.Kernel.Stream("object store"), func() time.Duration { return time.Duration(c.Kernel.Now()) })
	c.Objects.MaxLatency = 10 * time.Millisecond
	c.Objects.OnFault = func(name string) { c.Count("object store: " + name) }
	const isDeletion = true
	c.Objects.OnPut = c.objectHook(c.Check.ObjectWritten, !isDeletion)
	c.Objects.OnDelete = c.objectHook(c.Check.ObjectDeleted, isDeletion)
	c.Check.Host.ReadObject = c.Objects.Peek
	c.Settings = append(c.Settings,
		metadata.Config{Name: "remote.log.storage.system.enable", Value: "true"},
		metadata.Config{Name: "follower.fetch.last.tiered.offset.enable", Value: strconv.FormatBool(c.Config.Tiering.FullCopies == 0)},
		metadata.Config{Name: "pawl.remote.url", Value: "s3://simulated"})
	return c.Objects
}

// objectHook returns a hook of the object store that calls check and OnObjectChange.
func (c *Cluster) objectHook(check func(key string, data []byte), isDeletion bool) func(string, []byte) {
	return func(key string, data []byte) {
		check(key, data)
		for _, f := range c.OnObjectChange {
			f(key, isDeletion)
		}
	}
}

// objectIO runs the object store tasks of one process. A task is work, such as an upload, that the node hands to its host.
// It passes three steps, and the process may end between any two. Start sets a random delay. run then executes the whole
// task at one instant. deliver gives the node the result once the latency of the task's requests has passed.
type objectIO struct {
	machine *Machine
	tasks   map[objstore.TaskID]objstore.Task   // started and not run
	results map[objstore.TaskID]objstore.Result // not delivered
}

func newObjectIO(m *Machine) *objectIO {
	return &objectIO{machine: m, tasks: map[objstore.TaskID]objstore.Task{}, results: map[objstore.TaskID]objstore.Result{}}
}

// Start implements broker.Objects.
func (o *objectIO) Start(id objstore.TaskID, task objstore.Task) {
	m, c := o.machine, o.machine.cluster
	if c.OnObjectTask != nil {
		c.OnObjectTask(m, task)
	}
	if c.Kernel.Trace.Printing() {
		c.Kernel.Trace.Line(m.Name, "object task "+task.String())
	}
	o.tasks[id] = task
	rng := c.Kernel.Stream("object task", uint64(m.Index), m.Generation, uint64(id))
	m.setTimer(kernel.Between(rng, 10*time.Microsecond, 10*time.Microsecond+c.Objects.MaxLatency), timerRunObjectTask, uint64(id))
}

// run executes a task. A task may read segments, and so meet a simulated power cut. runStorageCode reports whether the
// process has survived.
func (o *objectIO) run(id objstore.TaskID) {
	m, store := o.machine, o.machine.cluster.Objects
	task := o.tasks[id]
	delete(o.tasks, id)
	survived := m.io.runStorageCode("object task", 0, job.Reads, 1, func() { o.results[id] = m.attemptTask(id, task) })
	elapsed := store.TakeElapsed()
	if survived {
		m.setTimer(elapsed, timerDeliverObjectResult, uint64(id))
	}
}

func (o *objectIO) deliver(id objstore.TaskID) {
	result := o.results[id]
	delete(o.results, id)
	o.machine.step(broker.ObjectDone{Result: result})
}
