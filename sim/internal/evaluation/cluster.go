package evaluation

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// This file evaluates failure prediction (package predict) on simulated brokers. A Scenario gives the load and the
// state of the hardware for each minute, and a Trace collects the predictors' scores until the first failure.

const (
	// ClusterMinute is the simulated time that a minute of a scenario takes in RunCluster.
	ClusterMinute = time.Second

	// reserveBytes is each node's pawl.disk.reserve.bytes, which is added to the scenario's disk sizes.
	reserveBytes = 64 << 10
	// overheadBytes is about what the journal, the metadata and the offsets take.
	overheadBytes = 192 << 10
)

// clusterRun applies a scenario to simulated machines.
type clusterRun struct {
	*cluster.Cluster
	scenario  *Scenario
	clients   *clients
	rttMicros [numNodes]int64 // in effect
}

// RunCluster runs a scenario on three simulated brokers, with their storage, replication, retention, telemetry and
// monitors. The predictors' measuring interval and the retention times are scaled so that a minute takes ClusterMinute.
func RunCluster(s *Scenario) (*Trace, error) {
	r := &clusterRun{Cluster: newCluster(s.seed), scenario: s}
	r.clients = newClients(r.Cluster, s)
	r.Boot()
	// HealLimit is the simulator's timeout for anything to complete without faults.
	if !r.RunUntil(cluster.HealLimit, r.AllServing) || !r.clients.createTopic() {
		return nil, errors.New("the cluster did not start")
	}
	r.FaultsActive = true
	trace := &Trace{scenario: s}
	var observations [numNodes]observation
	for {
		m := &s.minutes[trace.minutes]
		r.apply(m)
		r.clients.runMinute(m)
		if v := r.Check.First(); v != nil { // a checker of the simulator has found a violation
			return nil, fmt.Errorf("minute %d: %s: %s", trace.minutes, v.Check, v.Text)
		}
		for n := range observations {
			observations[n] = r.observe(n)
		}
		if more := trace.record(&observations); !more {
			return trace, nil
		}
	}
}

// newCluster returns three brokers that are not yet booted. They have the simulator's simplest
// configuration, swarm.Plain, with sizes and intervals scaled down to suit ClusterMinute.
func newCluster(seed uint64) *cluster.Cluster {
	cfg := swarm.Plain()
	cfg.Nodes, cfg.Voters, cfg.Replication = numNodes, numNodes, numNodes
	cfg.MinISR = 2
	cfg.NetMicros, cfg.DiskMicros = 100, 100
	cfg.RebalanceSeconds = 5
	cfg.Timing.HeartbeatMillis = 250
	cfg.JournalFileBytes = 16 << 10
	cfg.CheckpointBytes = 32 << 10
	cfg.FreeMillis = ClusterMinute.Milliseconds() // log.segment.delete.delay.ms
	cfg.Cleanup.ReserveBytes = reserveBytes
	c := cluster.New(seed, cfg)
	c.CleanupTopics[topicName] = true // makes the checker accept that retention deletes records
	c.Settings = append(c.Settings,
		cluster.Setting("pawl.predict.window.ms", ClusterMinute.Milliseconds()),
		cluster.Setting("pawl.monitor.interval.ms", ClusterMinute.Milliseconds()/2),
		cluster.Setting("offsets.topic.segment.bytes", 16<<10),
		cluster.Setting("log.retention.check.interval.ms", 5*ClusterMinute.Milliseconds()))
	return c
}

// usableBytes returns the capacity of node n's disk without the reserve.
func (r *clusterRun) usableBytes(n int) int64 {
	return overheadBytes + r.clients.toBytes(r.scenario.capacity[n])
}

// apply sets the disk latency, disk capacity and link latency of a minute, and injects its faults.
func (r *clusterRun) apply(m *minute) {
	for n, machine := range r.Machines {
		machine.CommitDelay = time.Duration(m.commitMicros[n]) * time.Microsecond
		machine.DiskWasFull = true // makes the checker accept out-of-space errors
		machine.Disk.SetCapacity(reserveBytes + max(r.usableBytes(n)-r.clients.toBytes(m.otherFiles[n]), 0))
		// Link n is the one between the other two nodes. Each direction gets half of the change in
		// round-trip time.
		a, b := r.Machines[(n+1)%numNodes].Host(), r.Machines[(n+2)%numNodes].Host()
		change := time.Duration(m.rttMicros[n]-r.rttMicros[n]) * time.Microsecond / 2
		r.Net.AddLatency(a, b, change)
		r.Net.AddLatency(b, a, change)
		switch {
		case m.crash[n]:
			machine.Kill()
		case m.restart[n]:
			machine.Shutdown()
		case m.readError[n]:
			machine.Disk.FailRead(1)
		}
	}
	r.rttMicros = m.rttMicros
}

// observe samples node n at the end of a minute. The result is zero if the node has no data yet.
func (r *clusterRun) observe(n int) observation {
	if !r.Machines[n].Serving() {
		return observation{}
	}
	node := r.Machines[n].Node
	sample := node.Sample(telemetry.WithPartitions)
	if sample.Disk.TotalBytes == 0 { // not measured yet
		return observation{}
	}
	freePermille := 1000 * (sample.Disk.FreeBytes - reserveBytes) / r.usableBytes(n)
	o := observation{predictor: node.Predictor(), disk: &sample.Disk, usedPermille: 1000 - freePermille}
	for _, p := range sample.Partitions {
		if p.Topic == topicName && p.Leader {
			position := r.clients.groupOffset[p.Index]
			o.lag = max(o.lag, p.HighWatermark-position)
			o.lostRecords = o.lostRecords || position < p.LogStart
		}
	}
	return o
}
