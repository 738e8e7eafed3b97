//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/load"
)

func parse(args ...string) (*options, error) {
	var o options
	flags := pflag.NewFlagSet("bench", pflag.ContinueOnError)
	o.register(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	return &o, o.resolve(flags)
}

// tiny returns options for the smallest loads.
func tiny(t *testing.T, pawl string, args ...string) *options {
	t.Helper()
	o, err := parse(append([]string{
		"--pawl", pawl, "--dir", t.TempDir(), "--out", filepath.Join(t.TempDir(), "out.jsonl"), "--rounds=1", "--duration=10ms",
		"--latency-duration=20ms", "--sustained-duration=10ms", "--data-mib=8", "--retention-mib=24", "--rate=200",
		"--rate-duration=20ms", "--settle=1ms",
	}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	o.readMachineUsage = stealing(0)
	return o
}

// stealing returns a machine that is disturbed during its first measurements, each of which reads it twice.
func stealing(measurements int) func() (machineUsage, error) {
	reads := 0
	return func() (machineUsage, error) {
		reads++
		return machineUsage{at: time.Unix(int64(reads), 0), cores: 2, stolen: time.Duration(min(reads, 2*measurements)) * time.Second}, nil
	}
}

func mustRun(t *testing.T, o *options) *results.Set {
	t.Helper()
	if err := run(t.Context(), o, t.Output()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(o.dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	set, err := results.Load(o.out)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestSuite(t *testing.T) {
	pawl := testcluster.Build(t, ".")

	t.Run("every driver measures", func(t *testing.T) {
		o := tiny(t, pawl, "--rows=*,-partitions-*,-*-1m,-*-r3,-latency-256,-rate-[14]0,-flushed-256,-restart-1000,-production-*,raw-1m,restart-1m,single-r3,reassign-r3,stall-r3,kill-leader-r3", "--modes=defaults")
		set := mustRun(t, o)
		for _, r := range o.rows {
			metrics := []results.Metric{cmp.Or(r.Throughput, results.P999), results.PeakMiB}
			if strings.HasPrefix(r.Name, "restart-") {
				metrics = []results.Metric{results.RestartSeconds}
			} else if strings.HasPrefix(r.Name, "kill-") {
				metrics = []results.Metric{results.WritePause}
			}
			for _, c := range r.contenders(o.systems) {
				for _, m := range metrics {
					if f := set.Figure(r.Name, c, m); f.Median <= 0 && (c.System != results.Disk || m == r.Throughput) {
						t.Errorf("%s, %s: %s is %+v", r.Name, c, m, f)
					}
				}
			}
		}
		if set.Ratio("bulk", results.Defaults, results.Disk, results.MBPerSecond).Rounds == 0 {
			t.Error("the disk was not measured")
		}
	})

	t.Run("a steady row has retention and reports its costs over time", func(t *testing.T) {
		o := tiny(t, pawl, "--preset=steady", "--rows=production", "--slow-rounds=1", "--rate=1500")
		o.rows[0].partitions = 1
		drive := o.rows[0].drive
		o.rows[0].drive = func(ctx context.Context, t *topic) (results.Sample, error) {
			sample, err := drive(ctx, t)
			if err != nil {
				return nil, err
			}
			return sample, t.awaitRetention(ctx)
		}
		if report := mustRun(t, o).Markdown(); !strings.Contains(report, "| production | pawl synced | memory of all nodes") {
			t.Errorf("the report lacks the costs over time:\n%s", report)
		}
	})

	t.Run("a disturbed round is repeated and then dropped", func(t *testing.T) {
		o := tiny(t, pawl, "--rows=single", "--systems=pawl", "--modes=unsynced", "--rounds=2", "--disk=false")
		o.readMachineUsage = stealing(results.MaxAttempts + 1)
		set := mustRun(t, o)
		if f := set.Figure("single", results.Contender{System: results.Pawl}, results.RecordsPerSecond); f.Rounds != 1 {
			t.Errorf("the figure is %+v, want one round", f)
		}
		if report := set.Markdown(); !strings.Contains(report, "| single | 1 | 1 | 4 |") {
			t.Errorf("the report lacks one clean and four dropped rounds:\n%s", report)
		}
	})

	t.Run("a failed system does not stop the others", func(t *testing.T) {
		set := mustRun(t, tiny(t, pawl, "--baseline", pawl, "--pawl-set=pawl.flush=never", "--rows=single", "--modes=unsynced", "--rounds=2", "--disk=false"))
		if failed := set.Failures(); len(failed) != 1 || failed[0].System != results.Pawl || !strings.Contains(failed[0].Error, "pawl.flush") {
			t.Errorf("failures: %+v", failed)
		}
		if f := set.Figure("single", results.Contender{System: results.Baseline}, results.RecordsPerSecond); f.Rounds != 2 {
			t.Errorf("baseline: %+v", f)
		}
	})

	t.Run("a topic too large for one request is created", func(t *testing.T) {
		c := testcluster.New(t, pawl, 1)
		c.Start()
		if err := load.CreateTopic(t.Context(), load.Config{Brokers: c.Addrs(), Topic: "large", Partitions: 10_001}); err != nil {
			t.Fatal(err)
		}
		if led, err := load.CountLeaders(t.Context(), c.Addrs()[0]); err != nil || led.Partitions != 10_001 {
			t.Errorf("%d partitions, %v", led.Partitions, err)
		}
	})

	t.Run("missing records fail a cell", func(t *testing.T) {
		o := tiny(t, pawl, "--rows=single", "--systems=pawl", "--modes=synced", "--disk=false")
		o.rows[0].drive = overcount
		if failed := mustRun(t, o).Failures(); len(failed) != 1 || !strings.Contains(failed[0].Error, "2 records were acknowledged") {
			t.Errorf("failures: %+v", failed)
		}
	})
}

func overcount(ctx context.Context, t *topic) (results.Sample, error) {
	return nil, t.verifyAcknowledged(ctx, 1)
}

func TestSelection(t *testing.T) {
	self := "--pawl=" + os.Args[0]
	o, err := parse(self, "--preset=full", "--rounds=2", "--rows=keyed-*,-*-r3,cold-1m")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range o.rows {
		got = append(got, fmt.Sprint(r.Name, r.Modes))
	}
	want := []string{"cold-1m[defaults]", "keyed-16k[synced unsynced defaults]", "keyed-1m[synced unsynced defaults]"}
	if !slices.Equal(got, want) || o.rounds != 2 || o.slowRounds != 3 {
		t.Errorf("rows %v, %d and %d rounds; want %v, 2 and 3", got, o.rounds, o.slowRounds, want)
	}
	for _, arg := range []string{
		"--rows=nothing", "--rows=[", "--rows=java-produce", "--rows=-bulk", "--modes=fast", "--systems=kafka", "--systems=other",
		"--preset=long", "--rounds=0", "--data-mib=1", "--baseline=/nonexistent", "--saturation=-1", "--rate-duration=0", "--settle=-1s",
		"--dir=/var/tmp/a,b",
	} {
		if _, err := parse(self, arg); err == nil {
			t.Errorf("%s was accepted", arg)
		}
	}
}

// A sender that is late must not move the due times, or a stall would be omitted.
func TestLateRecordsKeepTheirDueTimes(t *testing.T) {
	s := schedule{start: time.Now().Add(-time.Hour), rate: 2000}
	var due []time.Duration
	s.send(t.Context(), 5, func(i int) { due = append(due, s.dueTime(i).Sub(s.start)/time.Millisecond) })
	if want := []time.Duration{0, 0, 1, 1, 2}; !slices.Equal(due, want) {
		t.Errorf("due after %d ms, want %d", due, want)
	}
}

func TestRoundsEndOnceTheRatioIsPrecise(t *testing.T) {
	r := newRow("r", "", nil)
	cells := map[results.Contender][]results.Cell{}
	// The machine's speed varies threefold, and the ratio by 5%.
	for round, rates := range [][2]float64{{95, 100}, {315, 300}, {200, 200}, {100, 100}} {
		for i, system := range []results.System{results.Pawl, results.Kafka} {
			c := results.Defaults.Contender(system)
			cells[c] = append(cells[c], results.Cell{Round: round, Sample: results.Sample{results.MBPerSecond: rates[i]}})
		}
		if got, want := isDecided(r, cells), round == 3; got != want {
			t.Errorf("decided after %d rounds: %t", round+1, got)
		}
	}
}

func TestPercentile(t *testing.T) {
	var sorted []time.Duration
	for i := range 1000 {
		sorted = append(sorted, time.Duration(i+1)*time.Millisecond)
	}
	for p, want := range map[float64]float64{50: 500, 99: 990, 99.9: 999} {
		if got := percentile(sorted, p); got != want {
			t.Errorf("p%g is %g, want %g", p, got, want)
		}
	}
}

func TestToolSummaries(t *testing.T) {
	for _, c := range []struct {
		summary *regexp.Regexp
		output  string
		want    []string
	}{
		{producerSummary, "90 records sent, 18.0 records/sec (0.02 MB/sec), 5.0 ms avg latency, 9.0 ms max latency.\n" +
			"100 records sent, 19.5 records/sec (0.02 MB/sec), 5.00 ms avg latency, 9.00 ms max latency, 4 ms 50th, 8 ms 95th, 9 ms 99th, 10 ms 99.9th.\n",
			[]string{"100", "19.5", "9"}},
		{consumerSummary, "2026-01-01 10:00:00:000, 2026-01-01 10:00:02:000, 16.0000, 8.0000, 16392, 8196.0000, 400, 1600, 10.0000, 10245.0000\n",
			[]string{"16392", "1600"}},
		{latencySummary, "0\t20.5\nAvg latency: 1.2500 ms\n", []string{"1.2500"}},
	} {
		if got := c.summary.FindStringSubmatch(c.output); len(got) == 0 || !slices.Equal(got[1:], c.want) {
			t.Errorf("%s matches %q, want %q", c.summary, got, c.want)
		}
	}
}

func TestManualHasThePublishedResults(t *testing.T) {
	const docsDir = "../../../docs"
	files, _ := filepath.Glob(docsDir + "/reference/results/*.jsonl") // without any, publishing fails
	pages, err := publishedPages(docsDir, files...)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range pages {
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("%s is outdated; run make results SUITE=publish", path)
		}
	}
}
