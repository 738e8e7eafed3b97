//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
)

// step is a line of /debug/pprof/steps.
type step struct {
	Kind, Subject string
	Duration      time.Duration `json:"durationNs"`
	CPU           time.Duration `json:"cpuNs"`
}

// stepTrace collects the steps of all nodes' event loops. It stays empty for Kafka, and for a pawl without the trace.
type stepTrace struct {
	mu      sync.Mutex
	byKind  map[string]step // the step with the most CPU time
	longest time.Duration   // by the clock
	traced  bool
}

// start traces until ctx ends.
func (t *stepTrace) start(ctx context.Context, r *row) (await func()) {
	t.byKind = map[string]step{}
	var running sync.WaitGroup
	for _, n := range r.Nodes {
		if r.verbose && r.system == systemPawl {
			fmt.Fprintf(r.log, "profiles: http://%s/debug/pprof/\n", n.HTTPAddr)
		}
		body, err := get(ctx, n.HTTPAddr, "/debug/pprof/steps?seconds=3600")
		if t.traced = err == nil; !t.traced {
			break
		}
		running.Go(func() {
			defer body.Close()
			lines := json.NewDecoder(body)
			for s := (step{}); lines.Decode(&s) == nil; {
				t.add(s)
			}
		})
	}
	return running.Wait
}

func (t *stepTrace) add(s step) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.longest = max(t.longest, s.Duration)
	if s.CPU >= t.byKind[s.Kind].CPU {
		t.byKind[s.Kind] = s
	}
}

func (t *stepTrace) sorted() []step {
	return slices.SortedFunc(maps.Values(t.byKind), func(a, b step) int { return cmp.Compare(b.CPU, a.CPU) })
}

func (t *stepTrace) summarize() (cpu, wall string) {
	switch {
	case !t.traced:
		return "-", "-"
	case len(t.byKind) == 0:
		return "under 1", "under 1"
	}
	s := t.sorted()[0]
	return fmt.Sprintf("%s (%s)", millis(s.CPU), s.Kind), millis(t.longest)
}

func (t *stepTrace) printKinds(w io.Writer) {
	for _, s := range t.sorted() {
		if s.CPU >= 2*time.Millisecond {
			fmt.Fprintf(w, "%6s ms of CPU in %6s ms: %s %s\n", millis(s.CPU), millis(s.Duration), s.Kind, s.Subject)
		}
	}
}

// get returns the body of a successful response.
func get(ctx context.Context, addr, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return resp.Body, nil
}
