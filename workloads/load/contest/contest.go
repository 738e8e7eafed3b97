// Package contest benchmarks pawl against the null broker. Each system runs in its
// own process under the same load, in alternating rounds, and the medians are
// compared. Most targets are ratios, because absolute speeds on a shared machine vary.
//
// The null broker (package nullbroker) is a minimal server that shows what the machine allows. A Goal is
// one benchmark. It consists of entries, each of which runs one load against one system, and of bounds,
// which are the targets for the entries' results.
package contest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/workloads/load"
)

// Metric is a quantity that is measured. Its name has the unit.
type Metric string

// The metrics.
const (
	Throughput   Metric = "MB/s"
	Records      Metric = "records/s"
	Requests     Metric = "requests/s"
	P50          Metric = "p50 ms"
	P99          Metric = "p99 ms"
	CPUPerM      Metric = "CPU s/M records"
	CPUPerGB     Metric = "CPU s/GB"
	PeakMemory   Metric = "peak MiB"
	Syncs        Metric = "fsync/s"
	SyncsPerReq  Metric = "fsync/request"
	StartTime    Metric = "start ms"
	IdleMemory   Metric = "idle MiB"
	PerPartition Metric = "KiB/partition"
	IdleCPU      Metric = "idle CPU %"
	Partitions   Metric = "partitions"
	CreateTime   Metric = "create ms"   // to create one topic
	CreateGrowth Metric = "last/first"  // creation time of the last topics divided by that of the first
	ListTime     Metric = "list ms"     // to list all topics
	FailoverTime Metric = "failover ms" // until all partitions of a killed node have new leaders
	PerReplica   Metric = "KiB/replica" // memory per empty replica
)

// Sample is what one run measured. A metric that could not be measured is not
// in it.
type Sample map[Metric]float64

// Entry is one system under one load.
type Entry struct {
	Name   string
	System System
	Run    func(ctx context.Context, p *Process, cfg Config) (Sample, error)
}

// Bound is a target of a Goal: a lower or upper limit on a metric of one entry, or on its ratio to the
// same metric of another entry.
type Bound struct {
	Metric  Metric
	Entry   string
	Against string // the entry to divide by; if empty, the limit is absolute
	AtLeast bool   // otherwise at most
	Limit   float64
}

// Goal is one benchmark with its targets.
type Goal struct {
	ID      string // stable key in JSON output
	Name    string // shown to users; defaults to ID
	Load    string // describes the load to users
	Entries []Entry
	Bounds  []Bound
	Once    bool // run a single round, because the benchmark is slow
	// Columns are the metrics to show.
	Columns []Metric
}

// Config sets the sizes and durations of the benchmarks.
type Config struct {
	// Dir is the parent of the data directories, and should be on a real disk. A run truncates their
	// files; the caller removes them after the last run.
	Dir              string
	Rounds           int
	Warmup, Duration time.Duration
	Count            int64         // if set, loads end after so many requests instead
	FetchRecords     int64         // number of 1 KiB records in the topic of the fetch benchmark
	IdlePartitions   int           // number of partitions in the idle benchmark
	ManyPartitions   int           // number of partitions in the many-partitions benchmark
	Settle           time.Duration // wait before a process is measured as idle
	Idle             time.Duration // length of the idle CPU measurement
	// Progress, if set, is called with a description of each run before it starts.
	Progress func(text string)
}

// DefaultConfig takes about ten minutes for all goals. IdlePartitions is large enough to make the
// fixed memory cost of the first requests negligible. Settle covers the 10 to 20 s after which an idle
// broker releases memory.
func DefaultConfig(dir string) Config {
	return Config{
		Dir: dir, Rounds: 5, Warmup: 500 * time.Millisecond, Duration: 2 * time.Second,
		FetchRecords: 500_000, IdlePartitions: 10_000, ManyPartitions: 100_000, Settle: 22 * time.Second, Idle: 5 * time.Second,
	}
}

// Line is the result of one entry: the medians.
type Line struct {
	Entry   string   `json:"entry"`
	Medians Sample   `json:"medians"`
	Samples []Sample `json:"samples"`
}

// Verdict is the result of checking a Bound. Known is false if a metric could not be measured.
type Verdict struct {
	Text  string  `json:"text"`
	Value float64 `json:"value"`
	Known bool    `json:"known"`
	Met   bool    `json:"met"`
}

// Outcome is the result of one goal.
type Outcome struct {
	Goal     string    `json:"goal"`
	Name     string    `json:"name"`
	Load     string    `json:"load"`
	Lines    []Line    `json:"lines"`
	Verdicts []Verdict `json:"verdicts"`

	columns []Metric
}

// Run runs every entry of a goal once per round, and checks the goal's bounds against the medians.
func Run(ctx context.Context, goal Goal, cfg Config) (Outcome, error) {
	name := cmp.Or(goal.Name, goal.ID)
	samples := make([][]Sample, len(goal.Entries))
	if goal.Once {
		cfg.Rounds = 1
	}
	for round := range cfg.Rounds {
		for i, e := range goal.Entries {
			if cfg.Progress != nil {
				cfg.Progress(fmt.Sprintf("%s %s, round %d of %d", name, e.Name, round+1, cfg.Rounds))
			}
			s, err := e.runOnce(ctx, cfg)
			if err != nil {
				return Outcome{}, fmt.Errorf("%s: %s: %w", name, e.Name, err)
			}
			samples[i] = append(samples[i], s)
		}
	}

	outcome := Outcome{Goal: goal.ID, Name: name, Load: goal.Load, columns: goal.Columns}
	medians := map[string]Sample{}
	for i, e := range goal.Entries {
		m := medianSample(samples[i])
		medians[e.Name] = m
		outcome.Lines = append(outcome.Lines, Line{e.Name, m, samples[i]})
	}
	for _, b := range goal.Bounds {
		outcome.Verdicts = append(outcome.Verdicts, b.check(medians))
	}
	return outcome, nil
}

// runOnce runs an entry in a fresh process.
func (e Entry) runOnce(ctx context.Context, cfg Config) (s Sample, err error) {
	p, err := e.System.Start(ctx, cfg.Dir)
	if err != nil {
		return nil, err
	}
	s, err = e.Run(ctx, p, cfg)
	if err = cmp.Or(err, p.Stop()); err != nil {
		return nil, p.withLastOutput(err)
	}
	return s, nil
}

// medianSample returns the median of each metric of the first sample, over the samples that have it.
func medianSample(samples []Sample) Sample {
	m := Sample{}
	for _, metric := range slices.Sorted(maps.Keys(samples[0])) {
		var values []float64
		for _, s := range samples {
			if v, ok := s[metric]; ok {
				values = append(values, v)
			}
		}
		slices.Sort(values)
		middle := len(values) / 2
		m[metric] = values[middle]
		if len(values)%2 == 0 {
			m[metric] = (values[middle-1] + values[middle]) / 2
		}
	}
	return m
}

// check checks the bound against the medians, which are keyed by entry name. A ratio is unknown if either
// value is missing or the divisor is not positive.
func (b Bound) check(medians map[string]Sample) Verdict {
	comparison := "at most"
	if b.AtLeast {
		comparison = "at least"
	}
	verdict := Verdict{Text: fmt.Sprintf("%s of %s, want %s %g", b.Metric, b.Entry, comparison, b.Limit)}
	verdict.Value, verdict.Known = medians[b.Entry][b.Metric]
	if b.Against != "" {
		verdict.Text = fmt.Sprintf("%s of %s / %s, want %s %g", b.Metric, b.Entry, b.Against, comparison, b.Limit)
		other, known := medians[b.Against][b.Metric]
		verdict.Known = verdict.Known && known && other > 0
		if verdict.Known {
			verdict.Value /= other
		}
	}
	if b.AtLeast {
		verdict.Met = verdict.Known && verdict.Value >= b.Limit
	} else {
		verdict.Met = verdict.Known && verdict.Value <= b.Limit
	}
	return verdict
}

// measure runs a load against a system. It returns the load's results and the system's resource use.
func measure(ctx context.Context, p *Process, cfg load.Config, run func(context.Context, load.Config) (load.Result, error)) (Sample, error) {
	var before, after counters
	cfg.Begin = func() { before = readCounters(ctx, p) }
	cfg.End = func() { after = readCounters(ctx, p) }
	r, err := run(ctx, cfg)
	if err != nil {
		return nil, err
	}
	s := Sample{
		Throughput: r.MBPerSecond(), Records: r.RecordsPerSecond(), Requests: r.RequestsPerSecond(),
		P50: milliseconds(r.Latency.P50), P99: milliseconds(r.Latency.P99),
	}
	if before.cpuErr == nil && after.cpuErr == nil && r.Records > 0 {
		spent := (after.cpu - before.cpu).Seconds()
		s[CPUPerM] = spent / float64(r.Records) * 1e6
		s[CPUPerGB] = spent / float64(r.Bytes) * 1e9
	}
	if before.syncsErr == nil && after.syncsErr == nil {
		s[Syncs] = (after.syncs - before.syncs) / r.Elapsed.Seconds()
		if r.Requests > 0 { // unknown for franz-go loads
			s[SyncsPerReq] = (after.syncs - before.syncs) / float64(r.Requests)
		}
	}
	// VmHWM is the peak resident memory since the processes started.
	if peak, err := p.memoryBytes("VmHWM"); err == nil {
		s[PeakMemory] = mebibytes(peak)
	}
	return s, nil
}

// counters holds a system's cumulative resource use at one moment. A counter with an error is left out
// of the results.
type counters struct {
	cpu      time.Duration
	cpuErr   error
	syncs    float64
	syncsErr error
}

func readCounters(ctx context.Context, p *Process) (m counters) {
	m.syncs, m.syncsErr = p.syncCount(ctx)
	m.cpu, m.cpuErr = p.cpuTime()
	return m
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
func mebibytes(bytes int64) float64        { return float64(bytes) / (1 << 20) }
