package evaluation

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

const (
	// ClusterMinute is the simulated time that a minute of a scenario takes in RunCluster.
	ClusterMinute = time.Second

	reserveBytes = 64 << 10
	// overheadBytes is about what the journal, the metadata and the offsets take.
	overheadBytes = 192 << 10
)

// clusterRun applies a scenario to simulated machines.
type clusterRun struct {
	*cluster.Cluster
	scenario  *Scenario
	clients   *clients
	rttMicros [nodes]int64 // in effect
}

// RunCluster runs a scenario on three simulated brokers, with their storage, replication,
// retention, telemetry and monitors. Windows and retention times shrink with ClusterMinute.
func RunCluster(s *Scenario) (*Trace, error) {
	r := &clusterRun{Cluster: newCluster(s.seed), scenario: s}
	r.clients = newClients(r.Cluster, s)
	if r.Boot(); !r.RunUntil(cluster.HealLimit, r.AllServing) || !r.clients.createTopic() {
		return nil, errors.New("the cluster did not start")
	}
	r.FaultsActive = true
	trace := &Trace{scenario: s}
	var all [nodes]observation
	// Each iteration runs one minute. The post statement adds it to the trace, which advances trace.minutes
	// and ends the loop at the first failure or after the last minute.
	for more := true; more; more = trace.record(&all) {
		m := &s.minutes[trace.minutes]
		r.apply(m)
		r.clients.runMinute(m)
		if v := r.Check.First(); v != nil {
			return nil, fmt.Errorf("minute %d: %s: %s", trace.minutes, v.Check, v.Text)
		}
		for n := range all {
			all[n] = r.observe(n)
		}
	}
	return trace, nil
}

func newCluster(seed uint64) *cluster.Cluster {
	cfg := swarm.Plain()
	cfg.Nodes, cfg.Voters, cfg.Replication, cfg.MinISR = nodes, nodes, nodes, 2
	cfg.NetMicros, cfg.DiskMicros, cfg.RebalanceSeconds, cfg.Timing.HeartbeatMillis = 100, 100, 5, 250
	cfg.JournalFileBytes, cfg.CheckpointBytes, cfg.FreeMillis = 16<<10, 32<<10, ClusterMinute.Milliseconds()
	cfg.Cleanup.ReserveBytes = reserveBytes
	c := cluster.New(seed, cfg)
	c.CleanupTopics[topicName] = true
	c.Settings = append(c.Settings,
		cluster.Setting("pawl.predict.window.ms", ClusterMinute.Milliseconds()),
		cluster.Setting("pawl.monitor.interval.ms", ClusterMinute.Milliseconds()/2),
		cluster.Setting("offsets.topic.segment.bytes", 16<<10),
		cluster.Setting("log.retention.check.interval.ms", 5*ClusterMinute.Milliseconds()))
	return c
}

// usableBytes returns the capacity of node n's disk without the reserve.
func (r *clusterRun) usableBytes(n int) int64 {
	return overheadBytes + r.clients.bytes(r.scenario.capacity[n])
}

// apply sets the disk latency, disk capacity and link latency of a minute, and injects its faults.
func (r *clusterRun) apply(m *minute) {
	for n, machine := range r.Machines {
		// DiskWasFull makes the checker accept out-of-space errors.
		machine.CommitDelay, machine.DiskWasFull = time.Duration(m.commitMicros[n])*time.Microsecond, true
		machine.Disk.SetCapacity(reserveBytes + max(r.usableBytes(n)-r.clients.bytes(m.otherFiles[n]), 0))
		// Link n is the one between the other two nodes. Net.Slow adds to the current latency, so each
		// direction gets half of the change in round-trip time.
		a, b := r.Machines[(n+1)%nodes].Host(), r.Machines[(n+2)%nodes].Host()
		change := time.Duration(m.rttMicros[n]-r.rttMicros[n]) * time.Microsecond / 2
		r.Net.Slow(a, b, change)
		r.Net.Slow(b, a, change)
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
	o := observation{predictor: node.Predictor(), disk: &sample.Disk, usedPermille: 1000 - 1000*(sample.Disk.FreeBytes-reserveBytes)/r.usableBytes(n)}
	for _, p := range sample.Partitions {
		if p.Topic == topicName && p.Leader {
			position := r.clients.position[p.Index]
			o.lag, o.lostRecords = max(o.lag, p.HighWatermark-position), o.lostRecords || position < p.LogStart
		}
	}
	return o
}
