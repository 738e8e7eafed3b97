package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/meter"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/job"
)

// meters measures the node's requests, disk jobs, peer traffic, lease and Raft activity. Node.Sample
// reports the measurements to the metrics endpoint and the health monitor.
type meters struct {
	clock     Clock
	startedAt clock.Instant
	requests  meter.Requests
	disk      meter.Disk
	peers     meter.Peers
	lease     meter.Lease
	quorum    meter.Quorum
}

// newMeters makes the disk and the peers of env report to the meters that it returns.
func newMeters(env *Env) *meters {
	m := &meters{clock: env.Clock, startedAt: env.Clock.Now()}
	env.Disk = meteredDisk{env.Disk, m}
	if env.Peers != nil {
		env.Peers = meteredPeers{env.Peers, m}
	}
	return m
}

// recordReply measures a response as it leaves the node.
func (m *meters) recordReply(to Caller, body wire.Body) {
	now := m.clock.Now()
	m.requests.Replied(to, body, now)
	m.peers.Replied(to, body, now)
}

type meteredDisk struct {
	Disk
	meters *meters
}

// Submit implements Disk.
func (d meteredDisk) Submit(j job.Job) {
	d.meters.disk.JobSubmitted(j, d.meters.clock.Now())
	d.Disk.Submit(j)
}

type meteredPeers struct {
	Peers
	meters *meters
}

// Call implements Peers.
func (p meteredPeers) Call(to metadata.NodeID, id CallID, req kmsg.Request) {
	if raft, ok := req.(*wire.QuorumMessages); ok {
		p.meters.quorum.Sent(raft)
	}
	p.meters.peers.CallSent(to, uint64(id), req, p.meters.clock.Now())
	p.Peers.Call(to, id, req)
}

// Sample returns the node's measurements. detail selects the optional parts, such as the groups. It visits
// every local replica and changes nothing.
func (in *inspector) Sample(detail telemetry.Detail) telemetry.Sample {
	m, now := in.meters, in.node.Now()
	s := telemetry.Sample{
		Node: in.node.ID, Now: now, Uptime: now.Sub(m.startedAt), WallMillis: int64(in.node.Wall()), Phase: in.life.phase.String(), Image: in.node.Image(),
		Lease:  telemetry.Lease{Held: in.Leased(), Connected: in.Connected(), Expirations: m.lease.Expirations(now)},
		Config: *in.node.Config,
	}
	if clusterTime, ok := in.cluster.time(); ok {
		s.ClockSkewMillis = s.WallMillis - int64(clusterTime)
	}
	s.Access.Denied, s.Access.Throttled = in.admission.Stats()
	m.requests.Sample(&s)
	m.peers.Sample(&s)
	m.quorum.Sample(&s, in.cluster.quorum(), now)
	m.disk.Sample(&s)
	s.Disk.Stalled = in.dirs.Stalled()
	in.node.Table.Sample(&s, detail)
	for _, hooks := range in.components {
		if hooks.Sample != nil {
			hooks.Sample(&s, detail)
		}
	}
	// The table has created s.Dirs, in the order of in.dirs.All.
	m.disk.SampleDirs(s.Dirs)
	for i, d := range in.dirs.All {
		s.Dirs[i].Stalled, s.Dirs[i].StalledFor = d.Stalled(), d.StalledFor()
	}
	if wait := m.disk.MetadataWait(now); wait >= telemetry.MinOutage {
		s.Disk.Stalled, s.Dirs[0].Stalled = true, true
		s.Dirs[0].StalledFor = max(s.Dirs[0].StalledFor, wait)
	}
	for _, id := range in.dirs.StrayLogs() {
		s.StrayLogs = append(s.StrayLogs, telemetry.StrayLog{Topic: id.Topic, Index: id.Partition})
	}
	if c := in.cluster.controller; c != nil {
		s.Trash = telemetry.Trash{Evictions: c.Evictions().Count, LastEviction: c.Evictions().Last}
	}
	if c := in.newCensus(detail); c != nil {
		c.Count(nil)
		c.Read(&s)(s.Image, nil)
	}
	return s
}
