package host

// This file times the steps of the event loop. It uses the readings of the clock that the loop takes anyway, so a
// series of quick events that share one reading counts as one step, and so does the sending of a round's output.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	slowStepLogInterval = 10 * time.Second
	// maxSlowSteps is how many of the latest slow steps are remembered.
	maxSlowSteps = 1000
	// minTracedStep is the duration from which TraceSteps reports a step.
	minTracedStep = time.Millisecond
	traceBuffer   = 4096
)

// stepMeter belongs to the goroutine that runs the event loop, except for tracer and slow.
type stepMeter struct {
	log       *slog.Logger
	clock     *wallClock
	durations telemetry.Histogram

	// The current step, if start is not 0. event is nil while output is sent.
	event    broker.Event
	start    clock.Instant
	startCPU time.Duration
	// The node may divide a step into parts (broker.Env.Working). The longest gives the step its kind.
	part, longestPart      string
	partStart, longestTook time.Duration

	nextLogAt clock.Instant
	unlogged  int // slow steps since the last log line

	tracer atomic.Pointer[chan telemetry.Step]
	// trace is the value of tracer for this round. Unless it is nil, the round is locked to its thread.
	trace *chan telemetry.Step

	slow struct {
		sync.Mutex
		steps []telemetry.Step // oldest first
	}
}

// begin ends the current step, if any, and starts the one that handles ev.
func (m *stepMeter) begin(ev broker.Event, now clock.Instant) {
	m.end(now)
	m.event, m.start = ev, now
	if m.trace != nil {
		m.startCPU = threadCPUTime()
	}
}

// working implements broker.Env.Working.
func (m *stepMeter) working(kind string) {
	if m.start == 0 {
		return
	}
	elapsed := m.clock.read().Sub(m.start)
	if m.trace != nil {
		elapsed = threadCPUTime() - m.startCPU
	}
	if took := elapsed - m.partStart; took > m.longestTook {
		m.longestPart, m.longestTook = m.part, took
	}
	m.part, m.partStart = kind, elapsed
}

func (m *stepMeter) end(now clock.Instant) {
	if m.start == 0 {
		return
	}
	took := now.Sub(m.start)
	m.durations.Observe(took)
	if took > telemetry.SlowStep || m.trace != nil && took >= minTracedStep {
		m.report(took, now)
	}
	m.discard()
}

// discard forgets the current step.
func (m *stepMeter) discard() {
	m.event, m.start = nil, 0
	m.part, m.longestPart, m.partStart, m.longestTook = "", "", 0, 0
}

func (m *stepMeter) report(took time.Duration, now clock.Instant) {
	m.working("")
	step := telemetry.Step{EndMillis: int64(m.clock.wall), Duration: took}
	step.Kind, step.Subject = describeEvent(m.event)
	if m.longestPart != "" {
		step.Kind, step.Subject = m.longestPart, strings.TrimSpace("during "+step.Kind+" "+step.Subject)
	}
	if m.trace != nil {
		step.CPU = min(threadCPUTime()-m.startCPU, took) // it is read a little after now
		select {
		case *m.trace <- step:
		default:
		}
	}
	if took <= telemetry.SlowStep {
		return
	}
	m.slow.Lock()
	m.slow.steps = append(m.slow.steps[max(len(m.slow.steps)+1-maxSlowSteps, 0):], step)
	m.slow.Unlock()
	if now < m.nextLogAt {
		m.unlogged++
		return
	}
	m.log.Warn("slow step of the event loop", slog.String("kind", step.Kind), slog.String("subject", step.Subject),
		slog.Duration("duration", took.Round(time.Millisecond)), slog.Int("suppressed", m.unlogged))
	m.nextLogAt, m.unlogged = now.Add(slowStepLogInterval), 0
}

// describeEvent names the work of an event, and whose it is.
func describeEvent(ev broker.Event) (kind, subject string) {
	switch ev := ev.(type) {
	case nil:
		return "sending responses and jobs", ""
	case inspection:
		return "metrics", ""
	case broker.Wake:
		return "timers", ""
	case broker.Request:
		if kind = kmsg.NameForKey(ev.Body.Key()); kind == "Unknown" {
			kind = typeName(ev.Body)
		}
		if ev.Peer != wire.NoPeer && !ev.Forwarded {
			return kind, fmt.Sprintf("from node %d", ev.Peer)
		}
		return kind, fmt.Sprintf("from client %.100q at %s", ev.ClientID, ev.ClientHost)
	case broker.JobDone:
		return "result of " + typeName(ev.Job), ev.Job.String()
	case broker.PeerReply:
		return "peer response", fmt.Sprintf("%s from node %d", typeName(ev.Response), ev.From)
	}
	return typeName(ev), ev.String()
}

func typeName(v any) string {
	name := fmt.Sprintf("%T", v)
	return name[strings.LastIndexByte(name, '.')+1:]
}

// StepDurations returns the durations of the event loop's steps. It may be called only within Inspect.
func (h *Host) StepDurations() telemetry.Histogram { return h.steps.durations }

// SlowSteps returns the latest steps that took longer than telemetry.SlowStep, oldest first. The caller must not
// change them.
func (h *Host) SlowSteps() []telemetry.Step {
	h.steps.slow.Lock()
	defer h.steps.slow.Unlock()
	return h.steps.slow.steps
}

// TraceSteps returns the steps of a millisecond or more with their CPU time, until ctx ends. Steps are dropped while the
// channel is full, and it is never closed. Reading the CPU time takes system calls, so only a trace does that.
func (h *Host) TraceSteps(ctx context.Context) (<-chan telemetry.Step, error) {
	steps := make(chan telemetry.Step, traceBuffer)
	if !h.steps.tracer.CompareAndSwap(nil, &steps) {
		return nil, errors.New("another trace of the steps is running")
	}
	context.AfterFunc(ctx, func() { h.steps.tracer.Store(nil) })
	return steps, nil
}
