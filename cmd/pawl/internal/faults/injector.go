// Package faults injects the faults of pawltest and pawl chaos, and explains the records that they affect.
//
// An instance is a supervised copy of the application, and a process is one run of it. An aimed fault waits for a
// certain request of a process, and strikes while the relay holds that request or its response.
package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/localcluster"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
)

const (
	pollInterval   = 20 * time.Millisecond
	expiryInterval = 500 * time.Millisecond
	// maxDelay bounds each wait for a slow application.
	maxDelay = 30 * time.Second
)

// ErrNoEffect means that a schedule ran to its end, but a fault that was selected by name never found a target.
var ErrNoEffect = errors.New("had no effect")

// Injector injects faults into a cluster and an application. One goroutine at a time may use it, or an instance.
type Injector struct {
	Cluster *localcluster.Cluster
	Relay   *relay.Relay // carries all of the application's connections
	Seed    uint64
	// Logf logs faults and the exits of processes. Any goroutine may call it.
	Logf func(format string, args ...any)
	// HasInput, if set, makes the schedule wait for a slow machine: before each fault until the cluster is healthy,
	// and in an aimed fault until the request comes, provided that the application still has input.
	HasInput func() bool

	// Injected lists the faults that have found a target.
	Injected []Fault

	instances  []*Instance
	schedules  uint64 // calls of Inject, so that each draws a different schedule from the seed
	nextExpiry time.Duration
}

// Fault is a fault that was injected. Its times are on the relay's clock.
type Fault struct {
	Name, Effect string
	Start, End   time.Duration
}

// Names returns the names of all faults.
func Names() []string { return slices.Sorted(maps.Keys(kinds)) }

// Select checks the arguments of Inject for a number of nodes and instances, and returns the faults to inject.
func Select(duration time.Duration, names []string, nodes, instances int) ([]string, error) {
	if duration < minDuration {
		return nil, fmt.Errorf("%v is too short for a fault, want at least %v", duration, minDuration)
	}
	check := func(name string) error {
		switch k, ok := kinds[name]; {
		case !ok:
			return fmt.Errorf("unknown fault %q, want one of %s", name, strings.Join(Names(), ", "))
		case k.needsInstance && instances == 0:
			return fmt.Errorf("the fault %s needs an instance of the application; start one with Cluster.Run", name)
		case k.needsPeers && nodes == 1:
			return fmt.Errorf("the fault %s needs several nodes", name)
		}
		return nil
	}
	if len(names) == 0 {
		return slices.DeleteFunc(Names(), func(name string) bool { return check(name) != nil }), nil
	}
	for _, name := range names {
		if err := check(name); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// Inject injects the named faults, or all that apply, one at a time. It then waits until the cluster is healthy.
func (in *Injector) Inject(ctx context.Context, duration time.Duration, names []string) error {
	selected, err := Select(duration, names, len(in.Cluster.Nodes), len(in.instances))
	if err != nil {
		return err
	}
	if err := in.Cluster.AwaitHealthy(); err != nil {
		return err
	}
	steps := newSchedule(in.Seed, in.schedules, duration, selected)
	in.schedules++
	in.Logf("injecting for %v: %s", duration, strings.Join(selected, ", "))

	earlier := len(in.Injected)
	j := &injection{Injector: in, ctx: ctx, origin: in.Relay.Now()}
	j.delayUntil(in.isWorking)
	for _, j.step = range steps {
		if err := j.runStep(); err != nil {
			return err
		}
	}
	j.sleepUntil(duration)
	if err := in.Cluster.AwaitHealthy(); err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(in.Injected[earlier:], func(f Fault) bool { return f.Name == name })
	})
	if len(missing) > 0 {
		return fmt.Errorf("%s %w in %v; keep the application busy throughout, inject for longer, or leave it out",
			strings.Join(missing, ", "), ErrNoEffect, duration)
	}
	return nil
}

// isWorking reports whether the application has shown which requests an aimed fault can wait for: it has committed,
// or has fetched or produced and has no group.
func (in *Injector) isWorking() bool {
	hasGroup := len(in.Relay.Members()) > 0
	return in.Relay.HasSeen(func(r *relay.Request) bool { return !hasGroup || hasCommitted(r) })
}

// ExpireSessions removes the group members of processes that have ended. Their groups would otherwise spend most
// of a run waiting for session timeouts.
func (in *Injector) ExpireSessions() {
	if in.Relay.Now() >= in.nextExpiry {
		in.removeMembers(func(m relay.Member) bool { return m.Client.IsClosed() })
		in.nextExpiry = in.Relay.Now() + expiryInterval
	}
}

func (in *Injector) removeMembers(match func(relay.Member) bool) (removed int) {
	for _, m := range in.Relay.Members() {
		if match(m) && in.removeMember(m) {
			removed++
		}
	}
	return removed
}

// removeMember fails if the member has left or its coordinator is moving.
func (in *Injector) removeMember(m relay.Member) bool {
	err := in.Cluster.RemoveMember(m.Heartbeat, m.Group, m.ID)
	if rejection, ok := errors.AsType[*kerr.Error](err); err == nil || ok && !rejection.Retriable {
		in.Relay.Forget(m)
	}
	return err == nil
}

// injection is one call of Inject, at its current step. Once ctx has ended, its waits return at once.
type injection struct {
	*Injector
	step
	ctx    context.Context
	origin time.Duration // the start of the schedule on the relay's clock, plus all delays
}

func (j *injection) runStep() error {
	j.sleepUntil(j.start)
	if j.HasInput != nil {
		if err := j.Cluster.AwaitHealthy(); err != nil {
			return err
		}
		j.origin = j.Relay.Now() - j.start
	}
	j.Logf("%s for %v", j.fault, j.end-j.start)
	start := j.Relay.Now()
	effect, err := kinds[j.fault].inject(j)
	j.Relay.SetRule(nil)
	if err := cmp.Or(j.ctx.Err(), err); err != nil {
		return err
	}
	if effect != "" {
		j.Injected = append(j.Injected, Fault{j.fault, effect, start, j.Relay.Now()})
	}
	j.Logf("  %s", cmp.Or(effect, "found no target"))
	return nil
}

// now returns the time in the schedule.
func (j *injection) now() time.Duration { return j.Relay.Now() - j.origin }

// await waits until done, or until a time in the schedule.
func (j *injection) await(deadline time.Duration, done func() bool) {
	for j.ctx.Err() == nil && j.now() < deadline && !done() {
		j.ExpireSessions()
		time.Sleep(min(pollInterval, deadline-j.now()))
	}
}

func (j *injection) sleepUntil(t time.Duration) { j.await(t, func() bool { return false }) }

// delayUntil stops the schedule until done, if it may wait for the application.
func (j *injection) delayUntil(done func() bool) {
	if j.HasInput != nil {
		start := j.now()
		j.await(start+maxDelay, func() bool { return done() || !j.HasInput() })
		j.origin += j.now() - start
	}
}
