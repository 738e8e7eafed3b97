package host

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// startSlow starts a node that takes a second for a request, and for ConnClosed spends most of that on a checkpoint.
func startSlow(t *testing.T, log *bytes.Buffer) *Host {
	cfg := config(t)
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	h := start(cfg, func(n *node, ev broker.Event) {
		switch ev.(type) {
		case broker.Request:
			time.Sleep(time.Second)
		case broker.ConnClosed:
			time.Sleep(100 * time.Millisecond)
			n.env.Working("checkpoint")
			time.Sleep(800 * time.Millisecond)
			n.env.Working("")
			time.Sleep(100 * time.Millisecond)
		case broker.Shutdown:
			n.env.Stop(nil)
		}
	})
	t.Cleanup(func() {
		h.Shutdown()
		h.Wait()
	})
	return h
}

func stepDurations(h *Host) (d telemetry.Histogram) {
	h.Inspect(context.Background(), func() { d = h.StepDurations() })
	return d
}

var slowRequest = broker.Request{Request: wire.Request{Peer: wire.NoPeer, ClientID: "app", ClientHost: "10.0.0.7", Body: kmsg.NewPtrMetadataRequest()}}

func TestSlowStepsAreMeasuredAndLoggedAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		h := startSlow(t, &log)
		for range 10 {
			h.Post(slowRequest)
		}
		h.Post(broker.ConnClosed{Conn: 7})
		if got := time.Duration(stepDurations(h).SumMicros * 1000); got.Round(time.Millisecond) != 11*time.Second {
			t.Errorf("the steps took %v, want 11 s", got)
		}
		if got := len(h.SlowSteps()); got != 11 {
			t.Errorf("%d slow steps, want 11", got)
		}
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		want := []string{
			`kind=Metadata subject="from client \"app\" at 10.0.0.7" duration=1s suppressed=0`,
			`kind=checkpoint subject="during ConnClosed closed conn=7" duration=1s suppressed=9`,
		}
		if len(lines) != len(want) {
			t.Fatalf("logged %q, want %d lines", lines, len(want))
		}
		for i := range want {
			if !strings.HasSuffix(lines[i], want[i]) {
				t.Errorf("line %d is %s, want %s", i, lines[i], want[i])
			}
		}
	})
}

func TestIdlenessAndPausesAreNotSlowSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSlow(t, new(bytes.Buffer))
		stepDurations(h)
		time.Sleep(time.Second)
		release := h.Pause()
		time.Sleep(time.Second)
		release(false)
		if got := stepDurations(h).SumMicros; got > 0 {
			t.Errorf("the steps took %d µs", got)
		}
	})
}

func TestTraceTellsWaitingFromCPUTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSlow(t, new(bytes.Buffer))
		ctx, cancel := context.WithCancel(t.Context())
		steps, _ := h.TraceSteps(ctx)
		if _, err := h.TraceSteps(ctx); err == nil {
			t.Error("a second trace has started")
		}
		synctest.Wait()
		h.Post(slowRequest)
		step := <-steps
		if step.CPU <= 0 {
			t.Errorf("a traced step has %v of CPU time, want some", step.CPU)
		}
		if step.CPU >= step.Duration {
			t.Errorf("a step that slept for %v has %v of CPU time, want less", step.Duration, step.CPU)
		}
		cancel()
		synctest.Wait()
		if _, err := h.TraceSteps(t.Context()); err != nil {
			t.Errorf("after the first trace: %v", err)
		}
	})
}
