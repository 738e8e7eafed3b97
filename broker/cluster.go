package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/fetcher"
	"github.com/pawlbroker/pawl/broker/forward"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/office"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// cluster holds the components that deal with other nodes, and their pending output.
type cluster struct {
	office       *office.Office // the metadata log and controller runtime; nil during recovery
	member       *membership.Member
	forward      *forward.Table
	fetcher      *fetcher.Fetcher
	coordinators coordinators
	transactions transactions

	// Each component appends to its Out, and flushCluster drains them.
	officeOut  office.Out
	memberOut  membership.Out
	forwardOut forward.Out
	fetcherOut fetcher.Out

	progress          progressQueue
	pendingISRChanges partition.Alterations    // AlterPartition requests in flight
	knownPeers        membership.Acquaintances // addresses of nodes that may not be registered

	partitionsOpen bool     // the node has joined, and the table follows the image from then on
	joinRecords    [][]byte // see leaveSupersededQuorum

	broker metadata.BrokerConfig // this broker's static configuration with the dynamic settings applied

	// cachedTopic is the result of partitionTopic for cachedFor, which is immutable. One
	// entry suffices, because consecutive partitions mostly belong to the same topic.
	cachedFor   *metadata.Topic
	cachedTopic partition.Topic
}

// The components that call other nodes. A CallID is seq*numCallers + component, where seq is
// the component's own sequence number, so a response is routed without a lookup table.
const (
	fromMembership CallID = iota
	fromForwarder
	fromFetcher
	fromTable
	fromController
	fromCoordinator
	numCallers
)

// localConn is the connection id of the requests that a node sends to itself.
const localConn = ^uint64(0)

func (c *cluster) init(cfg Config, env Env) {
	c.member = membership.New(cfg.member(env.Rand))
	c.forward = forward.New(forward.DefaultConfig())
	c.fetcher = fetcher.New(cfg.fetcher())
	c.knownPeers.Self, c.knownPeers.Configured = wire.Peer{ID: cfg.ID, Host: cfg.PeerHost, Port: cfg.PeerPort}, cfg.Controllers
	c.broker = cfg.Broker
}

// image returns the committed metadata that the node has applied. It is empty during recovery.
func (c *cluster) image() metadata.Image {
	if c.office == nil {
		return metadata.Image{}
	}
	return c.office.Log().Image()
}

// ClusterTime returns the time by which data expires, or false if nothing may
// expire now. See membership.Member.ClusterTime.
func (n *Node) ClusterTime() (record.Timestamp, bool) {
	return n.cluster.member.ClusterTime(n.env.Clock.Now())
}

func (c *cluster) nextWake() clock.Instant {
	if c.office == nil {
		return clock.Never
	}
	return min(c.office.NextWake(), c.member.NextWake(), c.forward.NextWake(), c.fetcher.NextWake(), c.coordinators.nextWake(), c.transactions.nextWake(),
		c.progress.nextWake())
}

func (c *cluster) wake(now clock.Instant, diskStalled bool) {
	if c.office == nil {
		return
	}
	c.office.Wake(now, &c.officeOut)
	if c.member.DiskStalled(diskStalled, &c.memberOut) {
		c.office.Resign(now, &c.officeOut) // a controller never fences its own broker
	}
	c.member.Wake(now, &c.memberOut)
	c.forward.Wake(now, &c.forwardOut)
	c.fetcher.Wake(now, &c.fetcherOut)
	c.coordinators.wake()
	c.transactions.wake(now)
}

// restoreCluster restores the metadata log from the recovered state, and starts the monitor
// and the broker's registration.
func (n *Node) restoreCluster(rec *storage.Recovered) {
	c := &n.cluster
	cfg := n.cfg.office()
	cfg.Quorum.NoBootstrap = slices.ContainsFunc(rec.Logs, func(l storage.RecoveredLog) bool { return l.ID != storage.MissingLogs() })
	o, err := office.New(cfg, n.env.Rand, rec.Quorum, &c.officeOut)
	if err != nil {
		n.stop(fmt.Errorf("metadata log: %w", err))
		return
	}
	c.office = o
	if err := n.checkMetadataLoss(rec); err != nil {
		n.stop(err)
		return
	}
	n.updatePeers()
	n.startMonitor(rec.Clean)
	n.meters.quorum.Restored(n.Quorum().LastIndex())
	var damaged []storage.LogID
	for _, id := range sortedLogs(n.recovered) {
		// An incomplete log is reported once it is open. That never removes the last eligible
		// replica, which can then repair itself from the others.
		if l := n.recovered[id]; l.Damage != nil && !l.Incomplete && id != storage.MissingLogs() {
			damaged = append(damaged, id)
		}
	}
	c.member.Recovered(o.Directory(), damagedLogs(damaged), rec.Clean, n.env.Clock.Now(), &c.memberOut)
}

// damagedLogs converts log ids to the form in which they are reported to the controller.
func damagedLogs(ids []storage.LogID) []wire.DamagedLog {
	var logs []wire.DamagedLog
	for _, id := range ids {
		logs = append(logs, wire.DamagedLog{Topic: id.Topic, Index: id.Partition})
	}
	return logs
}

// flushCluster drains the output of the cluster components, and reports whether there was any.
// The flush methods that it calls do the same for one component each.
func (n *Node) flushCluster() bool {
	if n.cluster.office == nil {
		return false
	}
	controllerBusy := n.flushController()
	if n.phase >= closing {
		return true
	}
	memberBusy, forwardBusy, fetcherBusy := n.flushMembership(), n.flushForwarder(), n.flushFetcher()
	coordinatorsBusy := n.cluster.coordinators.flush()
	return n.cluster.transactions.flush() || controllerBusy || memberBusy || forwardBusy || fetcherBusy || coordinatorsBusy
}

func (n *Node) flushController() bool {
	c, now := &n.cluster, n.env.Clock.Now()
	out := c.officeOut
	c.officeOut = office.Out{}
	if out.Save != nil {
		n.meters.quorum.Saving(now)
		n.env.Disk.Submit(job.SaveQuorum{Records: out.Save.Records, Replace: out.Save.Replace})
	}
	for _, j := range out.Joining {
		n.learnPeerAddress(metadata.NodeID(j.Node), j.Address)
	}
	n.sendQuorum(out.Messages)
	for _, d := range out.Deltas {
		if n.env.Applied != nil {
			n.env.Applied(d)
		}
		n.applyDelta(d)
	}
	if len(out.Deltas) > 0 || out.Leader != nil {
		n.monitorApplied(out.Deltas)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	if out.Err != nil {
		n.stop(out.Err)
		return true
	}
	if s := c.office.Outsiders().Successor(); s != nil {
		n.leaveSupersededQuorum(s)
		return true
	}
	log := c.office.Log()
	if f := log.Quorum().Fork(); f != nil && c.partitionsOpen { // a node that has not served stays up, to report it
		n.stop(fmt.Errorf("%s; %s", f.Cause(), f.NextStep()))
		return true
	}
	n.meters.quorum.Applied(log.Quorum().Applied(), now)
	c.member.ObserveWall(n.env.Clock.Wall(), now, &c.memberOut)
	c.member.Lone(c.office.Lone(), now, &c.memberOut)
	c.member.Image(log.Image(), log.Applied(), now, &c.memberOut)
	c.forward.Applied(log.Applied(), &c.forwardOut)
	if out.Leader != nil {
		c.member.Leader(*out.Leader, now, &c.memberOut)
		c.forward.Leader(*out.Leader, &c.forwardOut)
		c.pendingISRChanges.Moved(n.table, n.moment(), &n.out)
		n.updatePeers()
	}
	n.out.Replies = append(n.out.Replies, out.Replies...)
	for _, call := range out.Calls {
		n.call(fromController, call.To, call.Seq, call.Req)
	}
	return out.Save != nil || out.Leader != nil || len(out.Messages)+len(out.Calls)+len(out.Deltas)+len(out.Replies)+len(out.Lines) > 0
}

// sendQuorum sends Raft messages. Consecutive messages to one node share a request. The sends
// are deferred until the requests are complete, so the last request goes first.
func (n *Node) sendQuorum(messages []quorum.Message) {
	var last *wire.QuorumMessages
	for i, m := range messages {
		if i == 0 || m.To != messages[i-1].To {
			last = &wire.QuorumMessages{From: n.cfg.ID, Address: n.cfg.peerAddress()}
			defer n.send(metadata.NodeID(m.To), last)
		}
		last.Messages = append(last.Messages, m.Marshal())
	}
}

func (n *Node) flushMembership() bool {
	c := &n.cluster
	out := c.memberOut
	c.memberOut = membership.Out{}
	for _, call := range out.Calls {
		n.call(fromMembership, call.To, call.Seq, call.Req)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	if out.Lease != nil {
		n.meters.lease.Set(*out.Lease, n.env.Clock.Now())
		n.table.Lease(*out.Lease, n.moment(), &n.out)
		c.coordinators.lease(*out.Lease)
	}
	if out.Joined {
		n.joined()
	}
	if out.Released && n.phase == leaving {
		n.phase = stopping
		c.office.Resign(n.env.Clock.Now(), &c.officeOut)
		n.table.Drain(n.moment(), &n.out)
	}
	if out.Err != nil {
		n.stop(out.Err)
	}
	return out.Lease != nil || out.Joined || out.Released || out.Err != nil || len(out.Calls)+len(out.Lines) > 0
}

func (n *Node) flushForwarder() bool {
	c := &n.cluster
	out := c.forwardOut
	c.forwardOut = forward.Out{}
	for _, call := range out.Calls {
		if call.To == n.cfg.ID && call.Inner != nil {
			inner := *call.Inner
			inner.Forwarded = true
			n.callLocal(fromForwarder, call.Seq, inner)
			continue
		}
		n.call(fromForwarder, call.To, call.Seq, call.Req)
	}
	for _, a := range out.Answers {
		a.Asker.(responseCallback)(a)
	}
	return len(out.Calls)+len(out.Answers) > 0
}

func (n *Node) flushFetcher() bool {
	c := &n.cluster
	out := c.fetcherOut
	c.fetcherOut = fetcher.Out{}
	for _, call := range out.Calls {
		n.call(fromFetcher, call.To, call.Seq, call.Req)
	}
	for _, r := range out.Received {
		n.table.Received(r.From, r.LeaderEpoch, &r.FetchedPartition, n.moment(), &n.out)
	}
	for _, l := range out.Lines {
		n.log(l.Level, l.Text, l.Attrs...)
	}
	return len(out.Calls)+len(out.Received)+len(out.Lines) > 0
}

// flushReplication passes the table's replication output to the fetcher, the membership, the
// controller and other brokers. It reports whether flush needs another pass.
func (n *Node) flushReplication() bool {
	c, out := &n.cluster, &n.out
	busy := len(out.AlterISR)+len(out.Follow)+len(out.Progress) > 0
	for _, f := range out.Follow {
		c.fetcher.Follow(fetcher.Follow(f), n.env.Clock.Now())
	}
	n.queueProgress(out.Progress)
	for _, check := range out.Checks {
		n.send(check.To, check.Req)
	}
	for _, m := range out.Repairs {
		n.send(m.To, m.Req)
	}
	out.Follow, out.Progress, out.Checks, out.Repairs = out.Follow[:0], out.Progress[:0], nil, nil
	if len(out.Damaged) > 0 {
		busy = true
		c.member.Damaged(out.Damaged, n.env.Clock.Now(), &c.memberOut)
		out.Damaged = nil
	}
	if out.Checkpoint {
		out.Checkpoint, n.checkpoints.forced = false, true
	}
	if out.Candidacies != nil {
		busy = true
		c.member.ReportCandidacies(out.Candidacies, n.env.Clock.Now(), &c.memberOut)
		out.Candidacies = nil
	}
	if proposals := out.AlterISR; len(proposals) > 0 {
		out.AlterISR = nil
		seq, req := c.pendingISRChanges.Ask(n.cfg.ID, c.member.Epoch(), proposals)
		if leader := c.office.Log().Leader(); leader != metadata.NoNode {
			n.call(fromTable, leader, seq, req)
		} else {
			c.pendingISRChanges.Altered(n.table, seq, nil, metadata.ErrNotController, n.moment(), out)
		}
	}
	return busy
}

// call sends a request on behalf of a component to a node, which may be this one.
// dispatchResponse returns the result to that component with the same seq.
func (n *Node) call(component CallID, to metadata.NodeID, seq uint64, req kmsg.Request) {
	switch {
	case to == n.cfg.ID:
		n.callLocal(component, seq, wire.Request{Body: req})
	case n.env.Peers == nil:
		n.dispatchResponse(component, PeerReply{From: to, Call: CallID(seq), Err: wire.ErrPeerGone})
	default:
		n.env.Peers.Call(to, CallID(seq)*numCallers+component, req)
	}
}

// callLocal dispatches a request from this node to itself, without the network.
func (n *Node) callLocal(component CallID, seq uint64, r wire.Request) {
	r.Peer = n.cfg.ID
	r.SetContext(wire.AttachedContext(r.Body)) // no effect on a forwarded request
	n.request(Request{Caller: Caller{Conn: localConn, Seq: uint64(CallID(seq)*numCallers + component)}, Request: r})
}

// localReply handles the response to a request from callLocal.
func (n *Node) localReply(r wire.Reply) {
	reply := PeerReply{From: n.cfg.ID, Call: CallID(r.Caller.Seq), Response: r.Response.Body, Err: r.Response.Err}
	if r.Response.Close {
		reply.Err = wire.ErrPeerGone
	}
	n.peerReply(reply)
}

// send sends a one-way request to another node. A request to this node is dropped.
func (n *Node) send(to metadata.NodeID, req kmsg.Request) {
	if n.env.Peers != nil && to != n.cfg.ID {
		n.env.Peers.Call(to, 0, req)
	}
}

// peerReply splits a call id into its component and sequence number, and dispatches the
// response.
func (n *Node) peerReply(r PeerReply) {
	component := r.Call % numCallers
	r.Call /= numCallers
	n.dispatchResponse(component, r)
}

// dispatchResponse passes a response to the component that made the call. r.Call is the
// component's sequence number.
func (n *Node) dispatchResponse(component CallID, r PeerReply) {
	c, now, seq := &n.cluster, n.env.Clock.Now(), uint64(r.Call)
	switch component {
	case fromMembership:
		c.member.Answer(seq, r.Response, r.Err, now, &c.memberOut)
	case fromForwarder:
		c.forward.Answer(seq, r.Response, r.Err, now, &c.forwardOut)
	case fromFetcher:
		fetched, _ := r.Response.(*wire.Fetched)
		c.fetcher.Answer(r.From, seq, fetched, r.Err, now, &c.fetcherOut)
	case fromController:
		c.office.Answer(seq, r.Response)
	case fromTable:
		resp, _ := r.Response.(*kmsg.AlterPartitionResponse)
		c.pendingISRChanges.Altered(n.table, seq, resp, r.Err, n.moment(), &n.out)
	case fromCoordinator:
		c.coordinators.callDone(r)
	}
}

// peerDown handles the hint that another node's process has exited.
func (n *Node) peerDown(peer metadata.NodeID) {
	if n.monitor != nil {
		n.monitor.PeerDown(peer)
	}
	if c := &n.cluster; c.office != nil {
		c.office.Down(peer, n.env.Clock.Now(), &c.officeOut)
	}
}

// quorumSaved handles the result of a job.SaveQuorum.
func (n *Node) quorumSaved(err error) {
	c, now := &n.cluster, n.env.Clock.Now()
	if errors.Is(err, storage.ErrNoSpace) {
		assert.Reached("broker: no space for metadata")
		c.office.SaveFailed(now)
		return
	}
	c.office.Saved(now, &c.officeOut)
	n.meters.quorum.Saved(n.Quorum().Leading(), n.Quorum().LastIndex())
}

// joined starts serving once the image contains this process's registration. It runs again
// after each new registration, but only the first call opens the local replicas.
func (n *Node) joined() {
	c := &n.cluster
	n.updateBrokers()
	c.fetcher.Register(c.member.Epoch())
	if !c.partitionsOpen {
		c.partitionsOpen = true
		n.applyBrokerConfig()
		n.table.SetImage(c.image())
		n.checkpoints.observeLevel(c.image().FeatureLevel())
		n.markMissingLogs()
		for p := range c.image().PartitionsOf(n.cfg.ID) {
			n.assign(p)
		}
		n.dropStrays()
		c.coordinators.setImage(c.image(), metadata.Delta{})
		n.monitorApplied(nil)
		n.authorization.imageChanged(metadata.Delta{})
	}
	if n.phase != joining {
		return
	}
	n.phase = serving
	n.log(slog.LevelInfo, "serving", slog.Int("node", int(n.cfg.ID)), slog.String("cluster", n.cfg.ClusterID))
	deferred := n.deferred
	n.deferred = nil
	for _, r := range deferred {
		n.request(r)
	}
}

// applyDelta applies a committed metadata change to the components. Until the partitions are
// open it only updates the peers, because joined starts from the whole image.
func (n *Node) applyDelta(d metadata.Delta) {
	c, at := &n.cluster, n.moment()
	if len(d.Brokers)+len(d.BrokerConfigs) > 0 {
		n.updatePeers()
	}
	if !c.partitionsOpen {
		return
	}
	if len(d.BrokerConfigs) > 0 {
		n.applyBrokerConfig()
	}
	n.table.SetImage(c.image())
	n.checkpoints.observeLevel(c.image().FeatureLevel())
	if len(d.Brokers) > 0 {
		n.updateBrokers()
	}
	for _, t := range d.Deleted {
		n.table.Deleted(t.Name)
		for i := range t.Partitions {
			n.table.Drop(storage.LogID{Topic: t.ID, Partition: i}, true, metadata.ErrUnknownTopic, at, &n.out)
		}
	}
	if len(d.Partitions) > 0 {
		n.meters.peers.PartitionsChanged()
	}
	for _, p := range d.Partitions {
		n.assign(p)
	}
	configured := slices.Values(d.Configured)
	if len(d.BrokerConfigs) > 0 {
		configured = c.image().Topics()
	}
	for t := range configured {
		n.table.Configure(t.Name, n.partitionTopic(t).Config, at, &n.out)
	}
	c.coordinators.setImage(c.image(), d)
	n.authorization.imageChanged(d)
}

// applyBrokerConfig applies the image's dynamic configuration of this broker (KIP-226).
func (n *Node) applyBrokerConfig() {
	c := &n.cluster
	c.broker, c.cachedFor = n.cfg.Broker.On(c.image(), n.cfg.ID), nil
	n.table.SetBrokerConfig(c.broker, n.moment())
}

// partitionTopic converts a topic for the table, resolving its configuration against the
// broker's defaults.
func (n *Node) partitionTopic(t *metadata.Topic) partition.Topic {
	c := &n.cluster
	if c.cachedFor != t {
		c.cachedFor, c.cachedTopic = t, partition.Topic{ID: t.ID, Name: t.Name, Config: t.Config(c.broker)}
	}
	return c.cachedTopic
}

// assign passes a partition's state to the table, or drops the local replica if the partition
// is not assigned to this node.
func (n *Node) assign(p *metadata.Partition) {
	image := n.cluster.image()
	id := storage.LogID{Topic: p.Topic, Partition: p.Index}
	t, ok := image.TopicByID(p.Topic)
	if !ok {
		return // deleted by a later record
	}
	if !slices.Contains(p.Replicas, n.cfg.ID) {
		n.table.Drop(id, true, metadata.ErrUnknownTopic, n.moment(), &n.out)
		return
	}
	minISR := image.EffectiveMinISR(p)
	if len(p.ELR) > 0 {
		// When several deltas are applied together, the image may have a lower minimum than
		// p had. Nothing may be committed without the eligible leaders.
		minISR = max(minISR, len(p.ISR)+1)
	}
	n.table.Assign(partition.Assignment{Topic: n.partitionTopic(t), Partition: p, MinISR: minISR}, n.recovered[id], n.moment(), &n.out)
	delete(n.recovered, id)
}

// updateBrokers passes the image's brokers and this broker's epoch to the table.
func (n *Node) updateBrokers() {
	c := &n.cluster
	n.table.SetBrokers(n.cfg.ID, c.member.Epoch(), partition.Brokers(c.image()), n.moment(), &n.out)
}

// updatePeers passes the addresses of all known nodes to the host.
func (n *Node) updatePeers() {
	if c := &n.cluster; n.env.Peers != nil {
		n.env.Peers.SetPeers(membership.Peers(c.image(), &c.knownPeers, n.cfg.ID, c.office.Log().Leader() != metadata.NoNode))
	}
}

// learnPeerAddress records the peer address that a node has reported for itself.
func (n *Node) learnPeerAddress(node metadata.NodeID, address string) {
	changed, line := n.cluster.knownPeers.Met(node, address, n.env.Clock.Now())
	if changed {
		n.updatePeers()
	}
	if line != nil {
		n.log(line.Level, line.Text, line.Attrs...)
	}
}

// dropStrays deletes the recovered logs of deleted topics, and of partitions that were
// reassigned to other nodes. It keeps the logs of topics that the image does not know: the
// metadata may have been lost, and wasting space is better than deleting records.
func (n *Node) dropStrays() {
	image := n.cluster.image()
	for _, id := range sortedLogs(n.recovered) {
		_, known := image.Partition(id.Topic, id.Partition) // if so, it is assigned elsewhere: assign has taken the local replicas
		if known || image.Deleted(id.Topic) {
			assert.Reached("broker: log of a deleted topic removed at start")
			n.out.Jobs = append(n.out.Jobs, job.Delete{Log: id})
		} else {
			n.log(slog.LevelWarn, "keeping a stray log of an unknown topic; it is not served", slog.String("log", id.String()))
		}
	}
	clear(n.recovered)
}

func sortedLogs(m map[storage.LogID]*storage.RecoveredLog) []storage.LogID {
	//pawl:total-order ids are the keys of a map
	return slices.SortedFunc(maps.Keys(m), func(a, b storage.LogID) int {
		if a.Less(b) {
			return -1
		}
		return 1
	})
}

// DirectoryID identifies the node's data directory in the metadata quorum (KIP-853). The
// node must have finished its recovery.
func (n *Node) DirectoryID() [16]byte { return n.cluster.office.Directory() }
