package maelstrom

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/maelstrom/internal/checker"
	"github.com/pawlbroker/pawl/maelstrom/internal/harness"
)

// inProcessRun runs nodes in this process in virtual time, so a slow machine causes no
// timeouts. A killed node shuts down cleanly.
type inProcessRun struct {
	harness.Config
	acks              int16
	configuredLatency time.Duration // the latency that the nodes are configured for
	commit            string
	wiped             []string // nodes that always start with an empty disk
}

// faultyRun returns a run with the given faults, repeated throughout.
func faultyRun(nodes int, faults ...harness.Fault) inProcessRun {
	cfg := harness.DefaultConfig()
	cfg.Seed, cfg.NodeCount, cfg.Concurrency, cfg.Rate, cfg.TimeLimit = *seed, nodes, 2*nodes, 50, 5**runTime
	cfg.Faults, cfg.FaultEvery, cfg.Latency = faults, 4*time.Second, 5*time.Millisecond
	cfg.AssignEvery, cfg.Availability = 16, 0.75
	return inProcessRun{Config: cfg, acks: acksAll}
}

func (c inProcessRun) run(t *testing.T) (result harness.Result, dir string) {
	dir = t.TempDir()
	var starts atomic.Int64
	serveNode := func(name string, in io.Reader, out io.Writer) {
		at := dir
		if slices.Contains(c.wiped, name) {
			at = filepath.Join(dir, fmt.Sprint("life", starts.Add(1)))
		}
		err := serve(Config{Dir: at, Latency: c.configuredLatency, Commit: c.commit}, c.acks, in, out, slog.New(slog.DiscardHandler))
		if err != nil && !errors.Is(err, io.ErrClosedPipe) { // the result of being killed
			t.Errorf("%s: %v", name, err)
		}
	}
	began := time.Now()
	synctest.Test(t, func(t *testing.T) {
		var err error
		if result, err = harness.Run(c.Config, harness.InProcess(serveNode)); err != nil {
			t.Fatal(err)
		}
	})
	t.Logf("in %v: %s", time.Since(began), result)
	return result, dir
}

func TestClusterInVirtualTime(t *testing.T) {
	longtest.Skip(t)
	dies, wiped := faultyRun(5, harness.Partition), faultyRun(3, harness.Kill)
	dies.Deaths, wiped.wiped = 1, []string{"n2"}
	quorum, switching := faultyRun(5, harness.Partition, harness.OneWay, harness.Kill), faultyRun(3, harness.Partition, harness.Kill)
	quorum.commit, switching.commit = "quorum", commitSwitch
	for name, c := range map[string]inProcessRun{
		"five nodes with quorum commit": quorum, "three nodes that switch the commit": switching,
		"two nodes": faultyRun(2, harness.Partition), "three nodes": faultyRun(3, harness.Partition, harness.OneWay),
		"three nodes that are restarted": faultyRun(3, harness.Partition, harness.Kill),
		"three nodes, one forgets":       wiped, "five nodes, and soon four": dies,
	} {
		t.Run(name, func(t *testing.T) {
			result, dir := c.run(t)
			if !result.Valid() {
				t.Error("not valid")
			}
			if len(c.wiped) == 0 {
				checkDisks(t, dir, result, 2)
			}
		})
	}
}

// The runs above can fail: the checker detects acks=1 and nodes that lose their disks.
func TestCheckerDetectsDataLoss(t *testing.T) {
	early, wiped := faultyRun(3, harness.Partition), faultyRun(3, harness.KillAll)
	early.acks, wiped.wiped = 1, []string{"n0", "n1", "n2"}
	for name, c := range map[string]inProcessRun{"acks=1": early, "all disks wiped": wiped} {
		t.Run(name, func(t *testing.T) {
			// Offset commits always use acks=all.
			writes, commits := false, c.acks != acksAll
			for range 10 { // a run's partitions may miss every leader that is written to
				result, _ := c.run(t)
				found := result.Verdict.Found
				writes = writes || len(found[anomaly.LostWrite])+len(found[anomaly.Unseen]) > 0
				if commits = commits || len(found[checker.CommitLost]) > 0; writes && commits {
					return
				}
				c.Seed++
			}
			t.Errorf("lost writes found: %t, lost commits: %t", writes, commits)
		})
	}
}

// Latency is exponentially distributed, and most round trips outlast the lease. At 300 ms,
// operations during startup or topic creation exceed the client timeout of 5 s.
func TestSlowNetworkInVirtualTime(t *testing.T) {
	longtest.Skip(t)
	const ms = time.Millisecond
	for _, x := range []struct {
		latency, configuredLatency time.Duration
		availability               float64
	}{{100 * ms, 0, 0.75}, {300 * ms, 300 * ms, 0.5}} {
		t.Run(x.latency.String(), func(t *testing.T) {
			c := faultyRun(3)
			c.Latency, c.configuredLatency, c.TimeLimit = x.latency, x.configuredLatency, max(c.TimeLimit, 90*time.Second)
			c.Availability, c.FinalTime = x.availability, time.Minute
			if result, _ := c.run(t); !result.Valid() {
				t.Error("not valid")
			}
		})
	}
}
