package contest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/load"
)

// Systems are the brokers being compared. The null broker (package nullbroker) is the baseline: a minimal Kafka server
// that shows what the machine allows. Its mode selects the work that it does, such as "fsync" or "sendfile".
type Systems struct {
	Pawl func(nodes int) System
	Null func(mode string, nodes int) System // the null broker in a mode
}

const benchTopic = "bench"

// Goals returns all benchmarks. Each has entries, which are the runs to compare, and bounds, which are its targets. A
// bound limits a metric of Entry or, with Against, its ratio to that entry's. Limit is a maximum unless AtLeast is set.
//
// In the descriptions, "raw" is the load generator that sends pre-encoded requests, "1000 x 1 KiB" is the
// number and size of the records in a batch, and "64 connections x 4" has four requests in flight on each.
func Goals(s Systems) []Goal {
	// fsync is the null broker that syncs before it responds. A 3 marks a cluster of three nodes.
	pawl, fsync := s.Pawl(1), s.Null("fsync", 1)
	pawl3, fsync3 := s.Pawl(3), s.Null("fsync", 3)
	return []Goal{
		{
			ID: "P1", Name: "produce", Load: "produce, raw, 1000 x 1 KiB, 4 connections, 8 partitions, acks=all",
			Entries: []Entry{
				{Name: "pawl", System: pawl, Run: measureLargeProduce},
				{Name: "null-fsync", System: fsync, Run: measureLargeProduce},
			},
			Bounds: []Bound{
				{Metric: Throughput, Entry: "pawl", Against: "null-fsync", AtLeast: true, Limit: 0.9},
				{Metric: CPUPerM, Entry: "pawl", Against: "null-fsync", Limit: 1.3},
			},
			Columns: []Metric{Throughput, Requests, P50, P99, CPUPerM, PeakMemory, Syncs},
		},
		partitionsGoal("P2", "partition-scaling", pawl, fsync),
		{
			ID: "P3", Name: "small-produce", Load: "produce, raw, 1 x 100 B, 64 connections x 4, 8 partitions, acks=all",
			Entries: []Entry{
				{Name: "pawl", System: pawl, Run: measureSmallProduce},
				{Name: "null-fsync", System: fsync, Run: measureSmallProduce},
			},
			Bounds:  []Bound{{Metric: Requests, Entry: "pawl", Against: "null-fsync", AtLeast: true, Limit: 0.9}},
			Columns: []Metric{Requests, P50, P99, CPUPerM, PeakMemory, Syncs, SyncsPerReq},
		},
		{
			ID: "P4", Name: "fetch", Load: "fetch from the page cache, raw, 1 KiB records, 4 connections, one partition each",
			Entries: []Entry{
				{Name: "pawl", System: pawl, Run: measureFetch},
				{Name: "null-sendfile", System: s.Null("sendfile", 1), Run: measureFetch},
			},
			Bounds: []Bound{
				{Metric: Throughput, Entry: "pawl", Against: "null-sendfile", AtLeast: true, Limit: 0.9},
				{Metric: CPUPerGB, Entry: "pawl", Against: "null-sendfile", Limit: 1.2},
			},
			Columns: []Metric{Throughput, Requests, P50, P99, CPUPerGB, PeakMemory},
		},
		{
			ID: "P5", Name: "latency", Load: "latency, franz-go, 1 record of 100 B every 2 ms, acks=all",
			Entries: []Entry{
				{Name: "pawl", System: pawl, Run: measureLatency},
				{Name: "null-fsync", System: fsync, Run: measureLatency},
			},
			Bounds: []Bound{
				{Metric: P50, Entry: "pawl", Against: "null-fsync", Limit: 1.2},
				{Metric: P99, Entry: "pawl", Against: "null-fsync", Limit: 1.5},
			},
			Columns: []Metric{P50, P99, Records, CPUPerM, PeakMemory},
		},
		{
			ID: "P6", Name: "replicated", Load: "produce, raw, 1000 x 1 KiB, 4 connections over 3 nodes, 9 partitions of 3 replicas, acks=all",
			Entries: []Entry{
				{Name: "pawl", System: pawl3, Run: measureReplicatedProduce},
				{Name: "null-r3-fsync", System: fsync3, Run: measureReplicatedProduce},
			},
			Bounds:  []Bound{{Metric: Throughput, Entry: "pawl", Against: "null-r3-fsync", AtLeast: true, Limit: 0.8}},
			Columns: []Metric{Throughput, Requests, P50, P99, CPUPerM, PeakMemory, Syncs},
		},
		{
			ID: "P6-franz", Name: "replicated-franz", Load: "produce, franz-go, 100 B records, 3 nodes, 9 partitions of 3 replicas, acks=all",
			Entries: []Entry{
				{Name: "pawl", System: pawl3, Run: measureReplicatedFranz},
				{Name: "null-r3-fsync", System: fsync3, Run: measureReplicatedFranz},
			},
			Bounds:  []Bound{{Metric: Records, Entry: "pawl", Against: "null-r3-fsync", AtLeast: true, Limit: 0.8}},
			Columns: []Metric{Throughput, Records, P50, P99, CPUPerM, PeakMemory, Syncs},
		},
		partitionsGoal("P2-3", "replicated-partition-scaling", pawl3, fsync3),
		{
			ID: "P8", Name: "startup", Load: "start on an empty directory, to the first acknowledged produce",
			Entries: []Entry{
				{Name: "pawl", System: pawl, Run: measureStartup},
				{Name: "null-fsync", System: fsync, Run: measureStartup},
			},
			Bounds:  []Bound{{Metric: StartTime, Entry: "pawl", Limit: 25}},
			Columns: []Metric{StartTime, PeakMemory},
		},
		{
			ID: "P9", Name: "idle", Load: "no traffic, without topics and then with idle partitions",
			Entries: []Entry{{Name: "pawl", System: pawl, Run: measureIdle}},
			Bounds: []Bound{
				{Metric: IdleMemory, Entry: "pawl", Limit: 25},
				{Metric: PerPartition, Entry: "pawl", Limit: 2},
				{Metric: IdleCPU, Entry: "pawl", Limit: 0.2},
			},
			Columns: []Metric{IdleMemory, PerPartition, IdleCPU},
		},
		{
			ID: "P14", Name: "many-partitions", Load: "a hundred topics of 3 replicas on 3 nodes, one of which is killed", Once: true,
			Entries: []Entry{{Name: "pawl", System: pawl3, Run: measureManyPartitions}},
			Bounds:  []Bound{{Metric: CreateGrowth, Entry: "pawl", Limit: 2}},
			Columns: []Metric{Partitions, CreateTime, CreateGrowth, ListTime, FailoverTime, PerReplica, PeakMemory},
		},
	}
}

// partitionsGoal checks that throughput is independent of the partition count.
func partitionsGoal(id, name string, pawl, fsync System) Goal {
	g := Goal{
		ID: id, Name: name, Load: "produce, raw, 16 x 1 KiB, 64 connections, acks=all, 1 to 1000 partitions",
		Bounds: []Bound{
			{Metric: Throughput, Entry: "pawl 1000", Against: "pawl 1", AtLeast: true, Limit: 0.8},
			{Metric: Syncs, Entry: "pawl 1000", Against: "pawl 1", Limit: 1.1},
		},
		Columns: []Metric{Throughput, Requests, P50, P99, CPUPerM, PeakMemory, Syncs, SyncsPerReq},
	}
	for _, n := range []int{1, 64, 1000} {
		g.Entries = append(g.Entries, Entry{Name: fmt.Sprintf("pawl %d", n), System: pawl, Run: producePartitions(n)})
	}
	for _, n := range []int{1, 64} {
		g.Entries = append(g.Entries, Entry{Name: fmt.Sprintf("null-fsync %d", n), System: fsync, Run: producePartitions(n)})
	}
	return g
}

// baseLoad returns the settings that each benchmark starts from.
func baseLoad(p *Process, cfg Config) load.Config {
	return load.Config{
		Brokers: []string{p.Addr}, Topic: benchTopic, Partitions: 8, Replication: len(p.nodes), Acks: -1,
		Connections: 4, Depth: 1, Records: 1000, RecordSize: 1024,
		Warmup: cfg.Warmup, Duration: cfg.Duration, Count: cfg.Count,
	}
}

// prepareTopic waits for the brokers and creates the topic.
func prepareTopic(ctx context.Context, p *Process, cfg load.Config) error {
	if err := p.awaitReady(ctx); err != nil {
		return err
	}
	return load.CreateTopic(ctx, cfg)
}

func measureLargeProduce(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	return measure(ctx, p, c, load.Produce)
}

func measureReplicatedProduce(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	c.Partitions = 9
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	return measure(ctx, p, c, load.Produce)
}

func measureReplicatedFranz(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	c.Partitions, c.RecordSize = 9, 100
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	return measure(ctx, p, c, func(ctx context.Context, c load.Config) (load.Result, error) { return load.FranzProduce(ctx, c) })
}

func measureSmallProduce(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	c.Connections = 64
	c.Depth = 4
	c.Records = 1
	c.RecordSize = 100
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	return measure(ctx, p, c, load.Produce)
}

func producePartitions(partitions int) func(context.Context, *Process, Config) (Sample, error) {
	return func(ctx context.Context, p *Process, cfg Config) (Sample, error) {
		c := baseLoad(p, cfg)
		c.Partitions = partitions
		c.Connections = 64
		c.Records = 16
		if err := prepareTopic(ctx, p, c); err != nil {
			return nil, err
		}
		return measure(ctx, p, c, load.Produce)
	}
}

// measureFetch fills the topic with about cfg.FetchRecords records, and measures reading them repeatedly.
func measureFetch(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	fill := c
	fill.Count = max(cfg.FetchRecords/int64(c.Records), 1)
	if _, err := load.Produce(ctx, fill); err != nil {
		return nil, fmt.Errorf("fill: %w", err)
	}
	return measure(ctx, p, c, load.Fetch)
}

func measureLatency(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	c := baseLoad(p, cfg)
	c.Partitions, c.RecordSize = 1, 100
	if err := prepareTopic(ctx, p, c); err != nil {
		return nil, err
	}
	return measure(ctx, p, c, func(ctx context.Context, c load.Config) (load.Result, error) {
		return load.FranzLatency(ctx, c, 2*time.Millisecond)
	})
}

// measureStartup measures the time from launching the process to the first acknowledged record.
func measureStartup(ctx context.Context, p *Process, _ Config) (Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := load.ProduceFirstRecord(ctx, p.Addr, benchTopic); err != nil {
		return nil, err
	}
	s := Sample{StartTime: milliseconds(time.Since(p.started))}
	if peak, err := p.memoryBytes("VmHWM"); err == nil {
		s[PeakMemory] = mebibytes(peak)
	}
	return s, nil
}

// measureIdle measures the memory and CPU use of a broker without traffic: first without topics, then with
// partitions of one record each. That is an upper bound for partitions that were never written.
func measureIdle(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	if err := p.awaitReady(ctx); err != nil {
		return nil, err
	}
	if err := franz.Sleep(ctx, min(cfg.Settle, 2*time.Second)); err != nil {
		return nil, err
	}
	// VmRSS is the resident memory.
	memoryBefore, err := p.memoryBytes("VmRSS")
	if err != nil {
		return nil, err
	}

	const perTopic = 100
	topics := max(cfg.IdlePartitions/perTopic, 1)
	for i := range topics {
		c := baseLoad(p, cfg)
		c.Topic = fmt.Sprintf("idle-%d", i)
		c.Partitions = perTopic
		if err := load.CreateTopic(ctx, c); err != nil {
			return nil, err
		}
		// One connection cycles through the partitions, so each gets exactly one record.
		c.Connections = 1
		c.Records = 1
		c.RecordSize = 100
		c.Count = perTopic
		if _, err := load.Produce(ctx, c); err != nil {
			return nil, err
		}
	}
	if err := franz.Sleep(ctx, cfg.Settle); err != nil {
		return nil, err
	}
	memoryAfter, err := p.memoryBytes("VmRSS")
	if err != nil {
		return nil, err
	}

	cpuBefore, err := p.cpuTime()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := franz.Sleep(ctx, cfg.Idle); err != nil {
		return nil, err
	}
	cpuAfter, err := p.cpuTime()
	if err != nil {
		return nil, err
	}
	return Sample{
		IdleMemory:   mebibytes(memoryBefore),
		PerPartition: float64(memoryAfter-memoryBefore) / 1024 / float64(topics*perTopic),
		IdleCPU:      100 * (cpuAfter - cpuBefore).Seconds() / time.Since(began).Seconds(),
	}, nil
}

// measureManyPartitions measures a cluster with many empty partitions: the time to create a topic, to list
// all topics, and to elect new leaders after a node is killed.
func measureManyPartitions(ctx context.Context, p *Process, cfg Config) (Sample, error) {
	// CreateGrowth compares the median creation times of the first few and the last few topics.
	const topics, few = 100, 10
	if err := p.awaitReady(ctx); err != nil {
		return nil, err
	}
	memoryBefore, err := p.memoryBytes("VmRSS")
	if err != nil {
		return nil, err
	}

	var createTimes [topics]time.Duration
	loadCfg := baseLoad(p, cfg)
	loadCfg.Partitions = max(cfg.ManyPartitions/topics, 1)
	for i := range createTimes {
		loadCfg.Topic = fmt.Sprintf("many-%d", i)
		began := time.Now()
		if err := load.CreateTopic(ctx, loadCfg); err != nil {
			return nil, err
		}
		createTimes[i] = time.Since(began)
	}
	memoryAfter, err := p.memoryBytes("VmRSS")
	if err != nil {
		return nil, err
	}
	total := topics * loadCfg.Partitions
	first := medianDuration(createTimes[:few])
	last := medianDuration(createTimes[topics-few:])
	s := Sample{
		Partitions: float64(total), CreateTime: milliseconds(last), CreateGrowth: float64(last) / float64(first),
		PerReplica: float64(memoryAfter-memoryBefore) / 1024 / float64(total*len(p.nodes)),
	}
	began := time.Now()
	if leaders, err := load.CountLeaders(ctx, p.Addr); err != nil || leaders.Partitions != total {
		return nil, fmt.Errorf("%d partitions are listed, want %d: %w", leaders.Partitions, total, err)
	}
	s[ListTime] = milliseconds(time.Since(began))
	if peak, err := p.memoryBytes("VmHWM"); err == nil {
		s[PeakMemory] = mebibytes(peak)
	}

	began = time.Now()
	victim := p.nodes[len(p.nodes)-1]
	if err := victim.process.Signal(os.Kill); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		leaders, err := load.CountLeaders(ctx, p.Addr)
		if err != nil {
			return nil, fmt.Errorf("fail over: %w", err)
		}
		// The failover is complete when the killed node leads no partition and none lacks a leader.
		if leaders.By[victim.Listen] == 0 && leaders.Nobody == 0 {
			break
		}
	}
	s[FailoverTime] = milliseconds(time.Since(began))
	return s, nil
}

// medianDuration returns the median, or the upper one of two.
func medianDuration(d []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(d))
	return sorted[len(sorted)/2]
}
