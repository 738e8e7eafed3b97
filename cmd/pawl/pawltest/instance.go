package pawltest

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/memnet"
)

// restartDelay is how long an instance stays down after its main function has failed.
const restartDelay = time.Second

// Instance is one instance of the application under test. The fault "crash" kills and restarts it. The fault
// "fencing" starts a replacement while the old process is still running.
type Instance struct {
	cluster *Cluster
	name    string
	main    func(context.Context, *Dialer) error
	current *process // nil while it is down
	stopped bool     // for good
	running sync.WaitGroup
}

// process is the life of an instance from a start until a crash.
type process struct {
	host     *memnet.Host
	cancel   context.CancelFunc
	replaced atomic.Bool // the fault "fencing" has started another process, so this one is not restarted
	finished atomic.Bool // main has returned nil by itself
}

// Run starts an instance of the application, by calling main in a goroutine. main must create its clients
// with dialer, and close them and return once ctx ends. If main returns an error while ctx is still active, it
// is called again after a second, as by a supervisor. If it returns nil then, the instance has finished.
//
// A crash first closes the dialer's connections and then cancels ctx, so that no final commit reaches the
// cluster. Calls of main may overlap after a fault. The cluster must be in memory.
func (c *Cluster) Run(name string, main func(ctx context.Context, dialer *Dialer) error) *Instance {
	c.t.Helper()
	c.requireMemory("Run")
	i := &Instance{cluster: c, name: name, main: main}
	c.instances = append(c.instances, i)
	i.start()
	return i
}

// Stop shuts the instance down for good. It cancels the context of main, leaves its connections open, and
// waits until it returns.
func (i *Instance) Stop() {
	i.cluster.t.Helper()
	if i.stopped {
		return
	}
	i.stopped = true
	if i.current != nil {
		i.current.cancel()
	}
	returned := make(chan struct{})
	go func() {
		i.running.Wait()
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(applicationTimeout):
		i.cluster.t.Errorf("pawltest: instance %s is still running %v after its context ended", i.name, applicationTimeout)
	}
	i.crash()
}

func (i *Instance) isRunning() bool { return i.current != nil && !i.current.finished.Load() }

func (i *Instance) start() {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{host: i.cluster.memory.network.NewHost(), cancel: cancel}
	i.current = p
	i.running.Go(func() { i.supervise(ctx, p) })
}

// supervise calls main until it finishes or the process ends.
func (i *Instance) supervise(ctx context.Context, p *process) {
	for ctx.Err() == nil && !p.replaced.Load() {
		err := i.main(ctx, &Dialer{i.cluster, p.host})
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			p.finished.Store(true)
			return
		}
		i.cluster.timeline.add("%s exited: %v", i.name, err)
		select {
		case <-time.After(restartDelay):
		case <-ctx.Done():
		}
	}
}

// crash ends the current process, if there is one, without waiting for main to return.
func (i *Instance) crash() {
	if i.current != nil {
		i.current.kill()
		i.current = nil
	}
}

func (p *process) kill() {
	p.host.Close()
	p.cancel()
}
