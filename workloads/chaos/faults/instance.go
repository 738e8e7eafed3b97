package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const (
	// restartDelay is how long an instance stays down after a process has failed.
	restartDelay = time.Second
	// GracePeriod is how long a process may take to stop before it is killed.
	GracePeriod = 10 * time.Second
)

// Main runs one process, which connects through client, until ctx ends. In a crash, client is closed first. If Main
// returns before ctx ends, the instance restarts after an error and has finished otherwise.
type Main func(ctx context.Context, client *relay.Client) error

// Instance is one instance of the application.
type Instance struct {
	injector  *Injector
	name      string
	main      Main
	current   *supervisor // nil while it is down
	stopped   bool
	processes atomic.Int32
	running   sync.WaitGroup
}

// supervisor runs the processes of an instance from a start until a crash.
type supervisor struct {
	cancel   context.CancelFunc
	client   atomic.Pointer[relay.Client] // of the latest process
	finished atomic.Bool                  // the latest process is the last one
	returned atomic.Bool                  // and it has ended
}

// Run starts an instance. Its processes are named NAME#1, NAME#2 and so on.
func (in *Injector) Run(name string, main Main) *Instance {
	i := &Instance{injector: in, name: name, main: main}
	in.instances = append(in.instances, i)
	i.start()
	return i
}

// Stop ends the context of the current process, until Restart. It leaves the connections open until all processes have
// returned, or at most for limit.
func (i *Instance) Stop(limit time.Duration) error {
	if i.stopped {
		return nil
	}
	i.stopped = true
	defer i.Crash()
	if i.current != nil {
		i.current.cancel()
	}
	returned := make(chan struct{})
	go func() {
		i.Wait()
		close(returned)
	}()
	select {
	case <-returned:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("instance %s is still running %v after its context ended", i.name, limit)
	}
}

// Restart starts an instance that was stopped.
func (i *Instance) Restart() {
	i.stopped = false
	i.start()
}

// Crash ends the current process, if there is one, without waiting for it.
func (i *Instance) Crash() {
	if i.current != nil {
		i.current.kill()
		i.current = nil
	}
}

// Wait waits until all processes have returned.
func (i *Instance) Wait() { i.running.Wait() }

func (i *Instance) start() {
	ctx, cancel := context.WithCancel(context.Background())
	s := &supervisor{cancel: cancel}
	s.client.Store(i.newClient())
	i.current = s
	i.running.Go(func() {
		i.supervise(ctx, s)
		s.returned.Store(true)
	})
}

func (i *Instance) newClient() *relay.Client {
	return i.injector.Relay.NewClient(fmt.Sprintf("%s#%d", i.name, i.processes.Add(1)))
}

// Owns reports whether a client is one of the instance's processes.
func (i *Instance) Owns(c *relay.Client) bool { return strings.HasPrefix(c.Name, i.name+"#") }

// instanceOf returns nil for a client of the test itself. A relay's rule may call it.
func (in *Injector) instanceOf(c *relay.Client) *Instance {
	for _, i := range in.instances {
		if i.Owns(c) {
			return i
		}
	}
	return nil
}

func (i *Instance) supervise(ctx context.Context, s *supervisor) {
	for ctx.Err() == nil {
		client := s.client.Load()
		err := i.runProcess(ctx, client)
		if ctx.Err() != nil || client.IsClosed() {
			break
		}
		if err == nil {
			s.finished.Store(true)
			return
		}
		client.Close()
		i.injector.Logf("%s exited: %v", client.Name, err)
		select {
		case <-time.After(restartDelay):
		case <-ctx.Done():
			return
		}
		if s.finished.Load() {
			return
		}
		s.client.Store(i.newClient())
	}
	s.client.Load().Close()
}

// runProcess notes how a process ends.
func (i *Instance) runProcess(ctx context.Context, client *relay.Client) error {
	defer context.AfterFunc(ctx, func() {
		if !client.IsClosed() {
			client.Note(relay.Stopping, "was asked to stop")
		}
	})()
	err := i.main(ctx, client)
	switch {
	case client.IsClosed():
		client.Note(relay.Ended, "was killed")
	case err != nil:
		client.Note(relay.Ended, "exited: "+err.Error())
	default:
		client.Note(relay.Ended, "exited")
	}
	return err
}

func (s *supervisor) kill() {
	s.client.Load().Close()
	s.cancel()
	s.client.Load().Close() // a process may have started in between
}

func (in *Injector) runningInstances() []*Instance {
	return slices.DeleteFunc(slices.Clone(in.instances), func(i *Instance) bool { return i.current == nil || i.current.finished.Load() })
}

// isSettled reports whether the current process has come as far as the earlier ones: it has connected, and it has its
// assignment from a group.
func (i *Instance) isSettled() bool {
	current := i.current.client.Load()
	joined, rebalancing := current.GroupState()
	return !rebalancing && !current.IsClosed() && !slices.ContainsFunc(i.injector.Relay.Clients(), func(c *relay.Client) bool {
		hasJoined, _ := c.GroupState()
		return i.Owns(c) && (c.HasConnected() && !current.HasConnected() || hasJoined && !joined)
	})
}

// isStable reports whether no process is starting and no group is rebalancing.
func (in *Injector) isStable() bool {
	return !slices.ContainsFunc(in.runningInstances(), func(i *Instance) bool { return !i.isSettled() }) &&
		!slices.ContainsFunc(in.Relay.Members(), func(m relay.Member) bool { return m.Client.IsClosed() })
}
