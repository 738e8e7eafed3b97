// Package host runs a node in real time. It owns the event loop, the disk I/O
// queues, the clock and the data directories. Sockets are in packages tcp and peer.
//
// One goroutine at a time steps the node (loop.go); the others post events without blocking. After
// each batch of steps, the loop submits the jobs and flushes the responses.
//
// The node is the broker's deterministic state machine, and a step is its handling of one event. It does no
// I/O itself. It submits disk operations, called jobs, and gets their results as events. A store is the
// storage engine that runs the jobs of one data directory.
package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/job"
)

// ErrCrashed means that the event loop or an I/O queue panicked, usually on a failed
// assertion. The node's state can no longer be trusted, so the process must exit.
var ErrCrashed = errors.New("node crashed")

// Node is the state machine that a host runs. Only the event loop calls its methods.
type Node interface {
	Step(broker.Event)
	NextWake() clock.Instant
}

// A Publisher is a Node that shows its state to other goroutines.
type Publisher interface {
	// Publish is called after each batch of steps, before their responses are sent.
	Publish()
}

// Network sends a node's responses. Only the event loop calls it, and it must not block.
type Network interface {
	broker.Network
	// Flush is called after each batch of steps. The responses passed to Reply may then be
	// sent.
	Flush()
}

// Peers sends a node's requests to other nodes. Open is called before any other method, with
// the function that posts the responses to the event loop.
type Peers interface {
	broker.Peers
	Open(post func(...broker.Event))
}

// Config configures a Host.
type Config struct {
	// Run executes jobs of one I/O queue (a job.QueueKind) in order, and returns a result for each. Jobs of
	// job.Reads are passed one at a time, from several goroutines. Every other queue calls Run from a
	// single goroutine.
	Run func([]job.Job) []job.Result
	// Begin starts a prefix of the jobs of job.Logs as one commit group (writes that share a sync).
	// It returns the group and the other jobs. If the first jobs cannot overlap with other groups, it returns
	// nil and all the jobs. It must not retain the slice. If Begin is nil, groups never
	// overlap.
	Begin func([]job.Job) (CommitGroup, []job.Job)
	// MoreDirs run the jobs of the data directories from job.Dir 1 on. Run and Begin are for
	// directory 0.
	MoreDirs []DirRunner
	// Objects, unless it is nil, returns the store of tiered topics. Its requests must end when the context does.
	Objects func(context.Context) objstore.Store
	// Readers is the number of goroutines that run the jobs of job.Reads.
	Readers int
	Network Network
	Peers   Peers // nil for a single node without a peer listener
	Logger  *slog.Logger
	Rand    *rand.Rand // nil for one seeded by the operating system
}

// DirRunner runs the jobs of one data directory. Its fields are as in Config.
type DirRunner struct {
	Run   func([]job.Job) []job.Result
	Begin func([]job.Job) (CommitGroup, []job.Job)
}

// RunnerOf returns a DirRunner that runs jobs on the store that h holds.
func RunnerOf(h *job.Holder) DirRunner {
	return DirRunner{
		Run: func(jobs []job.Job) []job.Result { return job.Run(h, jobs) },
		Begin: func(jobs []job.Job) (CommitGroup, []job.Job) {
			group, rest := job.Begin(h, jobs)
			if group == nil {
				return nil, rest // a nil interface, not one that holds a nil pointer
			}
			return group, rest
		},
	}
}

// CommitGroup is a commit group that has begun and is not yet durable.
type CommitGroup interface {
	UnsyncedResults() []job.Result // the results that are known before the sync
	Large() bool                   // whether SyncSegments will be slow
	SyncSegments()                 // may run concurrently with other groups
	Finish() []job.Result          // must be called after all earlier groups have finished
}

// Host is a running node.
type Host struct {
	cfg     Config
	inbox   inbox
	io      *ioQueues
	objects *objectTasks

	// These fields belong to the goroutine that runs the event loop.
	node      Node
	clock     wallClock
	timer     *time.Timer   // wakes the loop's goroutine
	timerAt   clock.Instant // or clock.Never once the loop has seen it fire
	idleSince clock.Instant // or 0
	idleTime  time.Duration // spent waiting for events
	steps     stepMeter

	stopped bool  // Env.Stop was called; owned by the event loop
	stopErr error // why the node stopped; owned by the event loop until done is closed

	crash struct {
		sync.Mutex
		err error
	}
	done chan struct{}
	// inspecting holds a value while a function of Inspect is in the inbox.
	inspecting chan struct{}
}

// Start starts the event loop and the I/O queues. The loop creates the node by calling
// newNode, and runs it until it stops.
func Start(cfg Config, newNode func(broker.Env) Node) *Host {
	h := &Host{cfg: cfg, clock: newClock(), done: make(chan struct{}), inspecting: make(chan struct{}, 1)}
	h.inbox.wake = make(chan struct{}, 1)
	h.steps.log, h.steps.clock = cfg.Logger, &h.clock
	h.timer = time.NewTimer(0)
	if h.cfg.Rand == nil {
		h.cfg.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	if cfg.Peers != nil {
		cfg.Peers.Open(h.Post)
	}
	if peers, ok := cfg.Peers.(interface{ DeliverWith(func(...broker.Event)) }); ok {
		peers.DeliverWith(h.Deliver)
	}
	h.io = startIO(h)
	h.objects = newObjectTasks(h)
	go func() {
		defer close(h.done)
		h.loop(newNode)
		h.io.stop()
		h.objects.stop()
		if err := h.crashError(); err != nil {
			h.stopErr = err
		}
	}()
	return h
}

// Post queues events for the node, and never blocks. The events of one goroutine are delivered
// in order. Events posted after the node has stopped are dropped.
func (h *Host) Post(events ...broker.Event) { h.inbox.post(events) }

// Shutdown starts a controlled shutdown. Use Wait to wait for its end.
func (h *Host) Shutdown() { h.Post(broker.Shutdown{}) }

// Done is closed once the node has stopped and no job is running.
func (h *Host) Done() <-chan struct{} { return h.done }

// Wait blocks until the node has stopped and no job is running. It returns nil after a
// requested shutdown. Otherwise it returns the node's failure, and the process should exit
// with a non-zero status.
func (h *Host) Wait() error {
	<-h.done
	return h.stopErr
}

// recoverCrash stops the node if the calling goroutine is panicking. It must be deferred.
func (h *Host) recoverCrash(where string) {
	panicValue := recover()
	if panicValue == nil {
		return
	}
	err := fmt.Errorf("%w: %s: %v", ErrCrashed, where, panicValue)
	h.cfg.Logger.Error("node crashed", slog.String("where", where), slog.Any("panic", panicValue), slog.String("stack", string(debug.Stack())))
	h.crash.Lock()
	if h.crash.err == nil {
		h.crash.err = err
	}
	h.crash.Unlock()
	h.inbox.interrupt()
}

func (h *Host) crashError() error {
	h.crash.Lock()
	defer h.crash.Unlock()
	return h.crash.err
}

func (h *Host) env() broker.Env {
	var peers broker.Peers
	if h.cfg.Peers != nil {
		peers = h.cfg.Peers // otherwise Env.Peers must be a nil interface
	}
	var objects broker.Objects
	if h.cfg.Objects != nil {
		objects = h.objects
	}
	return broker.Env{
		Clock:   &h.clock,
		Disk:    h.io,
		Network: h.cfg.Network,
		Peers:   peers,
		Objects: objects,
		Rand:    h.cfg.Rand,
		Log:     logger{h.cfg.Logger},
		Working: h.steps.working,
		Stop: func(reason error) {
			if !h.stopped {
				h.stopped = true
				h.stopErr = reason
			}
		},
	}
}

type logger struct{ l *slog.Logger }

func (l logger) Log(level slog.Level, msg string, attrs ...slog.Attr) {
	l.l.LogAttrs(context.Background(), level, msg, attrs...)
}
