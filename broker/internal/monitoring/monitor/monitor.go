// Package monitor is the health model of a cluster, as a state machine in each node.
//
// On every tick a node measures itself and sends a report to all other nodes. From the reports and its
// metadata image it derives the cluster's problems, alerts, series and events. No node is special, so any
// survivor can tell what happened to the others. The host, which is the process around the deterministic
// core, stores the history and delivers the notifications.
//
// A tick goes through these stages:
//  1. A view (v) collects what the node knows: its own measurements (v.Node is its id), the metadata image,
//     the state of the metadata quorum, and the latest report of each peer.
//  2. The node builds its own report, with the problems that only it can see.
//  3. A diagnosis (d) lists the problems of the whole cluster. A problem is one thing that is wrong, with its
//     cause and a next step for the operator.
//  4. The problems are grouped into alerts. An alert is inhibited, and so neither fires nor resolves, while
//     another alert explains it. For example, the alert about a fenced node inhibits the one about the
//     partitions that it leaves under-replicated.
//  5. One elected node, the notifier, turns the alerts into notifications.
package monitor

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/internal/monitoring/alert"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// minPeerTimeout keeps a short interval from mistaking a busy node for a dead one.
	minPeerTimeout = 2 * time.Second
	saveEvery      = 5 * time.Minute
	// The number of problems of each kind that are listed after a tick, and on request.
	tickLimit    = 100
	requestLimit = 10_000
)

// Config configures a Monitor.
type Config struct {
	health.Options
	Node     metadata.NodeID
	Interval time.Duration
	Broker   metadata.BrokerConfig // without dynamic settings
	DataDir  string
}

// timeout is the silence after which a peer is unreachable.
func (c *Config) timeout() time.Duration { return max(3*c.Interval, minPeerTimeout) }

// Input is the state of the node.
type Input struct {
	Now clock.Instant
	// Sample measures the node. Its argument selects the expensive parts to include.
	Sample func(telemetry.Detail) telemetry.Sample
	Quorum quorum.Status
	// QuorumID is 0 until the node belongs to a quorum.
	QuorumID quorum.ID
	// Loss is set if voters have returned with empty data directories, and is otherwise nil.
	Loss *quorum.Loss
}

// Message is a message to another node. It may be lost.
type Message struct {
	To  metadata.NodeID
	Req *wire.HealthReport
}

// Monitor is the monitor of one node. In its methods, now is the monotonic time and wall is the time in
// milliseconds since 1970.
//
// All nodes evaluate the alerts, but only one elected node, the notifier, sends notifications. It records
// them in the notification log, which the nodes replicate through their reports.
type Monitor struct {
	cfg                Config
	lastTick, nextTick clock.Instant
	// awakeSince is the start of the process or the end of its last long pause.
	awakeSince clock.Instant
	// disconnectedAt is the first tick without contact to a controller, or clock.Never.
	disconnectedAt clock.Instant

	// host is the latest report from the host, the process around the deterministic core.
	host        health.HostReport
	own         report // of the last tick
	peers       peerSet
	checks      localChecks
	series      seriesMeter
	timeline    timeline
	rebalances  rebalanceTracker
	predictions predictions
	alerts      *alert.Manager
	election    alert.Election

	// The state is saved at saveAt, or sooner if the hash of the notification log differs from savedDigest.
	saveAt      clock.Instant
	savedDigest uint64
}

// savedState is the encoding of health.Output.State.
type savedState struct {
	At        int64         `json:"at"`
	Log       []alert.Entry `json:"log,omitempty"`
	Predictor []byte        `json:"predictor,omitempty"`
}

// New returns the monitor of a node that has recovered its storage. clean says whether the
// previous process shut down cleanly.
func New(cfg Config, clean bool, now clock.Instant, wall int64) *Monitor {
	// Restore the previous process's state, but drop its notification log if that is unreadable or old.
	var saved savedState
	if json.Unmarshal(cfg.State, &saved) != nil || wall-saved.At > alert.RetryMs {
		saved.Log = nil // the peers may have forgotten that its alerts were resolved
	}
	// The Monitor keeps cfg, and need not keep these bytes in memory.
	cfg.State = nil
	return &Monitor{
		cfg: cfg, lastTick: now, nextTick: now.Add(cfg.Interval / 5), awakeSince: now, disconnectedAt: clock.Never, saveAt: now,
		peers:       peerSet{timeout: cfg.timeout()},
		timeline:    timeline{controller: metadata.NoNode},
		predictions: newPredictions(&cfg, saved.Predictor, clean),
		alerts:      alert.NewManager(saved.Log),
	}
}

// NextTick is when Tick is due.
func (m *Monitor) NextTick() clock.Instant { return m.nextTick }

// Applied records the events of the metadata changes that led to image. A change of the active controller,
// of a node's registration or of a broker setting brings the next tick forward.
func (m *Monitor) Applied(image metadata.Image, deltas []metadata.Delta, controller metadata.NodeID, wall int64) {
	if controller != m.timeline.controller ||
		slices.ContainsFunc(deltas, func(d metadata.Delta) bool { return len(d.Brokers)+len(d.BrokerConfigs) > 0 }) {
		m.hurry()
	}
	m.timeline.applied(image, deltas, controller, wall)
}

// hurry brings the next tick forward, to a fifth of the interval after the last.
func (m *Monitor) hurry() { m.nextTick = min(m.nextTick, m.lastTick.Add(m.cfg.Interval/5)) }

// PeerDown records that a connection to a node was refused or reset, which suggests that its process has
// ended. The node counts as unreachable until it is heard from again.
func (m *Monitor) PeerDown(node metadata.NodeID) {
	if p := m.peers.find(node); p != nil {
		p.down = true
	}
}

// Receive takes a message from a peer or the host. A malformed payload is ignored.
func (m *Monitor) Receive(msg *wire.HealthReport, now clock.Instant, wall int64) {
	// A message with this node's own id is from the host.
	if msg.Node == m.cfg.Node {
		var host health.HostReport
		if json.Unmarshal(msg.Payload, &host) == nil {
			m.host = host
			m.alerts.Delivered(host.Delivered)
		}
		if len(host.Delivered) > 0 {
			// Tell the peers soon: a new notifier that does not know of the delivery would repeat it.
			m.hurry()
		}
		return
	}
	if r := m.peers.receive(msg, now, wall); r != nil {
		m.alerts.Merge(r.Log)
		m.timeline.add(wall, r.Events...)
		// The peer set keeps r as the peer's latest report, and these parts are no longer needed.
		r.Log, r.Events = nil, nil
	}
}

// Tick samples the node and evaluates the cluster. It returns the output for the host, and the messages for
// the peers.
func (m *Monitor) Tick(in Input) (*health.Output, []Message) {
	elapsed := in.Now.Sub(m.lastTick)
	// After a long pause another node may be the notifier, so this one must become eligible again (see
	// elect). The pause does not count toward the duration of any alert.
	if elapsed >= m.cfg.timeout() {
		m.awakeSince, elapsed = in.Now, 0
	}
	m.lastTick, m.nextTick = in.Now, in.Now.Add(m.cfg.Interval)

	v := m.view(in, telemetry.WithGroups)
	if v.connected() {
		m.disconnectedAt = clock.Never
	} else {
		m.disconnectedAt = min(m.disconnectedAt, in.Now)
	}
	// Consumer lag is measured by each partition's leader, but only a group's coordinator has the committed
	// offsets. So the offsets of the groups that this node coordinates are divided by leader. This node's
	// share is used here, and the others are sent with the reports.
	commits := commitsByLeader(&v.Sample)
	m.observe(v, in, commits[m.cfg.Node])
	m.elect(v)

	found := diagnose(v, tickLimit)
	notifier := m.election.Notifier() == int32(m.cfg.Node)
	// transitions are the alerts that have fired or resolved since the last tick.
	transitions := m.alerts.Evaluate(alert.Input{
		Wall: v.WallMillis, ElapsedMs: elapsed.Milliseconds(), Rules: v.rules, Silences: v.silences,
		Active: found.alerts(), Inhibitor: found.inhibitor, Notifier: notifier,
	})
	m.own.Ballot, m.own.Digest = m.election.Ballot, m.alerts.Digest()

	out := &health.Output{Status: m.status(v, found), Rows: v.rows(), Events: m.timeline.take(transitions, v.WallMillis)}
	if notifier {
		out.Undelivered, out.Announced = m.alerts.Outbox(v.WallMillis)
	}
	if in.Now >= m.saveAt || m.own.Digest != m.savedDigest {
		out.State, m.saveAt, m.savedDigest = m.state(v.WallMillis), in.Now.Add(saveEvery), m.own.Digest
	}
	return out, m.messages(v, commits)
}

// observe builds the node's own report, m.own. commits are the offsets that groups coordinated by this node
// have committed in partitions that this node leads. The peers' reports add those of other coordinators.
func (m *Monitor) observe(v *view, in Input, commits []groupCommits) {
	for _, p := range m.peers.reporting(in.Now) {
		commits = append(commits, p.report.Commits...)
	}
	// Sampling every replica is expensive. Do it only to measure lag, to name corrupt or diverged replicas,
	// or when the failure predictor needs its next input.
	if len(commits) > 0 || v.Replicas.Corrupt+v.Replicas.Diverged > 0 || m.predictions.due(v.Uptime) {
		detailed := in.Sample(telemetry.WithPartitions)
		v.Topics, v.Partitions = detailed.Topics, detailed.Partitions
	}
	lag, lagging := measureLag(&v.Sample, commits, v.rule(health.ConsumerLag).Threshold)
	m.own = report{
		Connected: v.connected(), Stalled: v.Disk.Stalled, DiskFull: v.Disk.Full, DataDir: m.cfg.DataDir,
		Values: m.series.measure(&v.Sample, lag, m.host.Connections),
		Events: m.rebalances.observe(v.Groups), Abstention: v.abstention, Dirs: reportDirs(v.Dirs),
	}
	warnings := m.predictions.observe(v, commits, &m.own)
	// The node's problems are those of the local checks, the lagging groups and the predicted failures.
	m.own.setProblems(fullDirsLast(slices.Concat(m.checks.run(v, &m.host), lagging, warnings), m.own.Dirs))
	if v.controller == v.Node {
		m.own.SilentVoters = silentVoters(v)
	}
	m.timeline.add(v.WallMillis, m.own.Events...)
}

// elect runs a round of the election of the notifier, the node that sends the alerts.
func (m *Monitor) elect(v *view) {
	var ballots []alert.Ballot
	for _, p := range m.peers.reporting(v.now) {
		ballots = append(ballots, p.report.Ballot)
	}
	// A node with peers is eligible once it has been awake long enough to have received their reports, and
	// with them the notification log. Without reports the nodes cannot agree, so only the controller is
	// eligible.
	eligible := len(m.peers.list) == 0 || v.now.Sub(m.awakeSince) >= m.cfg.timeout()
	if !v.reportsEnabled() {
		eligible = v.controller == v.Node
	}
	// The node is isolated if it has been without a controller for the whole timeout.
	isolated := v.now.Add(-m.cfg.timeout()) >= m.disconnectedAt
	m.election.Round(alert.Rank{NoReceivers: !m.cfg.HasReceivers, Isolated: isolated, Node: int32(v.Node)}, eligible, ballots)
}

// messages returns a message for each peer. Every message is also a ping, which the peer echoes. An
// unreachable peer gets no report in it, so that stale reports do not pile up in its link's queue.
func (m *Monitor) messages(v *view, commits map[metadata.NodeID][]groupCommits) (messages []Message) {
	if !v.reportsEnabled() {
		return nil
	}
	// A request above the peer's limit would close the link that carries the heartbeats.
	maxBytes := min(maxReportBytes, int(m.cfg.Broker.Int("socket.request.max.bytes"))/2)
	for _, p := range m.peers.list {
		req := &wire.HealthReport{Node: v.Node, SentAt: int64(v.now)}
		p.ping(v.now)
		if v.reachable(p.node) {
			r := m.own
			r.Commits = commits[p.node]
			// Send the notification log only to a peer whose log differs.
			if p.report != nil && p.report.Digest != r.Digest {
				r.Log = m.alerts.Log()
			}
			req.Payload = r.encode(maxBytes)
		}
		messages = append(messages, Message{p.node, req})
	}
	return messages
}

// Describe returns the status with the current metadata and the reports of the last tick.
func (m *Monitor) Describe(in Input) *health.Status {
	v := m.view(in, telemetry.Summary)
	return m.status(v, diagnose(v, requestLimit))
}

// Stop returns what the host has yet to save.
func (m *Monitor) Stop(in Input) *health.Output {
	s := m.Describe(in)
	return &health.Output{Status: s, Events: m.timeline.take(nil, s.At), State: m.state(s.At)}
}

// state encodes what the next process needs, for New.
func (m *Monitor) state(wall int64) []byte {
	state, _ := json.Marshal(savedState{wall, m.alerts.Log(), m.predictions.state()}) // cannot fail for this type
	return state
}

func (m *Monitor) status(v *view, found *diagnosis) *health.Status {
	s := &health.Status{
		Node: int32(v.Node), At: v.WallMillis, Controller: int32(v.controller), Notifier: m.election.Notifier(),
		Partial: !v.reportsEnabled(), Ready: ready(v, m.disconnectedAt, m.cfg.Interval), Nodes: v.nodes(), Partitions: v.Image.PartitionCount(),
		Omitted: found.omitted, Alerts: m.alerts.Alerts(), Silences: v.silences, Rules: v.rules,
	}
	for i := range s.Nodes {
		s.Nodes[i].LogDirs = found.dirs[metadata.NodeID(s.Nodes[i].ID)].status()
	}
	s.Quorum = uint64(v.quorumID)
	s.Problems, s.Notices = found.lists()
	return s
}
