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
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const (
	pollInterval   = 20 * time.Millisecond
	expiryInterval = 500 * time.Millisecond
	// maxDelay bounds each wait for a slow application.
	maxDelay = 30 * time.Second
	// maxAttempts bounds the attempts of an aimed fault in one step.
	maxAttempts = 3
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
	// HasInput reports whether the application is still being fed. Only then does the schedule wait for it.
	HasInput func() bool
	// Outage is the length of that fault. The default is defaultOutage, or the duration of a shorter schedule.
	Outage time.Duration
	// Services is nil if the cluster has no HTTP services.
	Services *ServiceTraffic
	// Dependency is nil if the application has none that can be broken.
	Dependency *Dependency
	// OneRound ends a schedule once it has had each fault.
	OneRound bool
	// Work may be nil, unless there are Services or a Dependency.
	Work Work
	// These functions may be nil. The schedule waits for them, and ends if one returns an error. The cluster is healthy
	// when they are called.
	BeforeFaults func()
	BeforeFault  func(isLong bool) error
	AfterFault   func(Fault) error

	// Injected lists the faults that have found a target.
	Injected []Fault
	// Missed says, for each aimed fault of the last schedule that achieved nothing, why not.
	Missed map[string]string

	elapsed    atomic.Int64 // of the schedule
	instances  []*Instance
	schedules  uint64 // calls of Inject, so that each draws a different schedule from the seed
	nextExpiry time.Duration
}

// Work tells the work that an application has yet to do from the work that it repeats after a rewind. A fault that meets
// only the latter can lose nothing.
type Work interface {
	// IsRepeat reports whether all records of a Produce are already in the output.
	IsRepeat(*relay.Request) bool
	// HasUncommitted reports whether a restart would make the application repeat work.
	HasUncommitted() bool
	// HasSkipped reports whether a record is committed but not in the output, and whether that can be known.
	HasSkipped() (skipped, known bool)
	// WatchCommits returns a function that reports whether input from after this call has been committed.
	WatchCommits() func() bool
	// PauseInput stops feeding the application until resume is called.
	PauseInput() (resume func())
}

// Fault is a fault that was injected. Its times are on the relay's clock.
type Fault struct {
	Name, Effect string
	Start, End   time.Duration
}

// Names returns the names of all faults.
func Names() []string { return slices.Sorted(maps.Keys(kinds)) }

// Select checks the arguments of Inject for a number of nodes and instances, and returns the faults to inject.
func Select(duration time.Duration, names []string, nodes, instances int, hasServices, hasDependency bool) ([]string, error) {
	if duration < minDuration {
		return nil, fmt.Errorf("%v is too short for a fault, want at least %v", duration, minDuration)
	}
	check := func(name string) error {
		switch k, ok := kinds[name]; {
		case !ok:
			return fmt.Errorf("unknown fault %q, want one of %s", name, strings.Join(Names(), ", "))
		case k.needsInstance && instances == 0:
			return fmt.Errorf("the fault %s needs an instance of the application; start one with Cluster.Run", name)
		case k.service != "" && !hasServices:
			return fmt.Errorf("the fault %s needs the HTTP services of pawl chaos", name)
		case name == DependencyOutage && !hasDependency:
			return fmt.Errorf("the fault %s needs --break and --restore of pawl chaos", name)
		case nodes < k.minNodes:
			return fmt.Errorf("the fault %s needs several nodes, at least %d", name, k.minNodes)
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
	selected, err := Select(duration, names, len(in.Cluster.Nodes), len(in.instances), in.Services != nil, in.Dependency != nil)
	if err != nil {
		return err
	}
	if err := in.awaitCluster(); err != nil {
		return err
	}
	steps := newSchedule(in.Seed, in.schedules, duration, selected)
	in.schedules++
	if in.OneRound {
		steps = firstRound(steps)
	}
	if slices.Contains(selected, DependencyOutage) {
		steps = withDependencyOutage(steps, in.Seed)
	}
	in.Logf("injecting: %s", strings.Join(selected, ", "))

	earlier := len(in.Injected)
	j := &injection{Injector: in, ctx: ctx, duration: duration, origin: in.Relay.Now(), achieved: map[string]bool{}}
	in.Missed = map[string]string{}
	for _, name := range selected {
		if kinds[name].aimed {
			in.Missed[name] = "the duration is too short for it"
		}
	}
	if err := j.runSteps(steps, selected); err != nil {
		return err
	}
	maps.DeleteFunc(in.Missed, func(name, _ string) bool { return j.achieved[name] })
	if err := in.awaitCluster(); err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(in.Injected[earlier:], func(f Fault) bool { return f.Name == name })
	})
	if len(missing) > 0 {
		return fmt.Errorf("%s %w in %v: %s; keep the application busy throughout, inject for longer, or leave it out",
			strings.Join(missing, ", "), ErrNoEffect, duration, cmp.Or(in.Missed[missing[0]], "it found no target"))
	}
	return nil
}

func (in *Injector) awaitCluster() error {
	if err := in.Cluster.AwaitHealthy(); err != nil {
		return fmt.Errorf("the cluster itself is not healthy, which can happen on an overloaded machine: %w", err)
	}
	return nil
}

// Elapsed returns how much of the schedule has passed. Any goroutine may call it.
func (in *Injector) Elapsed() time.Duration { return time.Duration(in.elapsed.Load()) }

// DescribeMissed lists Missed, and returns "" if that is empty.
func (in *Injector) DescribeMissed() (text string) {
	for _, name := range slices.Sorted(maps.Keys(in.Missed)) {
		text = cmp.Or(text, "Aimed faults that achieved nothing:\n") + fmt.Sprintf("  %s: %s\n", name, in.Missed[name])
	}
	return text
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
	if err == nil && !m.Client.IsClosed() {
		m.Client.Note(relay.Left, "was removed from its group")
	}
	return err == nil
}

// injection is one call of Inject, at its current step. Once ctx has ended, its waits return at once.
type injection struct {
	*Injector
	step
	ctx      context.Context
	duration time.Duration
	origin   time.Duration   // the start of the schedule on the relay's clock, plus all delays
	achieved map[string]bool // the faults that have met their situation

	failedServices []localcluster.Service
	outageCrashed  bool // the current step is an outage that has crashed an instance

	missed    string // why the current attempt has achieved nothing
	retriable bool
}

func (j *injection) runSteps(steps []step, selected []string) error {
	if j.BeforeFaults != nil {
		j.BeforeFaults()
	}
	j.await(maxDelay, func() bool { return j.isWorking() || !j.HasInput() })
	j.origin = j.Relay.Now()
	for _, next := range steps {
		if err := j.failUsedServices(selected); err != nil {
			return err
		}
		j.step, j.outageCrashed = next, false
		err := j.runStep()
		if err == nil && j.outageCrashed && j.AfterFault != nil {
			err = j.runStep() // the crash has hidden whether the program resumes by itself
		}
		if err != nil {
			return err
		}
	}
	if err := j.failUsedServices(selected); err != nil {
		return err
	}
	if !j.OneRound {
		j.sleepUntil(j.duration)
	}
	return nil
}

// runStep repeats an aimed fault whose situation has passed too soon.
func (j *injection) runStep() error {
	j.sleepUntil(j.start)
	for attempt := 1; ; attempt++ {
		if err := j.attempt(); err != nil {
			return err
		}
		if j.missed == "" {
			j.achieved[j.fault] = true
			return nil
		}
		j.Missed[j.fault] = j.missed
		j.Logf("  achieved nothing: %s", j.missed)
		if !j.retriable || attempt == maxAttempts || !j.HasInput() {
			return nil
		}
	}
}

func (j *injection) attempt() error {
	if err := j.awaitCluster(); err != nil {
		return err
	}
	if j.BeforeFault != nil && j.ctx.Err() == nil {
		if err := j.BeforeFault(j.fault == "outage" || j.fault == DependencyOutage); err != nil {
			return err
		}
	}
	if kinds[j.fault].aimed {
		j.delayUntil(j.isStable)
	}
	if err := j.ctx.Err(); err != nil {
		return err
	}
	start := j.Relay.Now()
	j.origin, j.missed, j.retriable = start-j.start, "", false
	j.Logf("%s", j.fault)
	effect, err := kinds[j.fault].inject(j)
	j.Relay.SetRule(nil)
	fault := Fault{j.fault, effect, start, j.Relay.Now()}
	if effect != "" {
		j.Injected = append(j.Injected, fault)
	}
	if err := cmp.Or(err, j.ctx.Err()); err != nil {
		return err
	}
	j.Logf("  %s", cmp.Or(effect, "found no target"))
	if effect == "" || j.AfterFault == nil {
		return nil
	}
	if err := j.awaitCluster(); err != nil {
		return err
	}
	j.elapsed.Store(int64(j.end))
	return j.AfterFault(fault)
}

// miss notes that an aimed fault has not found its situation. It returns the results of such a fault.
func (j *injection) miss(reason string) (effect string, err error) {
	j.missed = reason
	return "", nil
}

// retry is like miss, for a situation that may come again.
func (j *injection) retry(reason string) (effect string, err error) {
	j.retriable = true
	return j.miss(reason)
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

func (j *injection) sleepUntil(t time.Duration) {
	j.await(t, func() bool {
		j.elapsed.Store(int64(j.now()))
		return false
	})
}

// delay stops the schedule until done, or at most for limit.
func (j *injection) delay(limit time.Duration, done func() bool) {
	start := j.now()
	j.await(start+limit, done)
	j.origin += j.now() - start
}

func never() bool { return false }

// delayUntil stops the schedule for a slow application, as long as that has input.
func (j *injection) delayUntil(done func() bool) {
	j.delay(maxDelay, func() bool { return done() || !j.HasInput() })
}
