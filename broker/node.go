// Package broker is the deterministic state machine of one node. A Node handles one
// event at a time and requests I/O through its Env. It has no goroutines or locks; the
// host, which is the production server or the simulator, owns the event loop.
//
// The node dispatches events to its components (partitions, controller, membership,
// coordinators) and passes their output to the Env or to each other. component.go lists the
// components, package wiring has their contract with the node, and disk.go dispatches disk results.
// Five types do the rest of the node's work, and none of them refers to the Node: router dispatches
// requests, cluster runs the components that deal with other nodes, metadataApplier applies the
// metadata to the local replicas, monitoring runs the monitor, and inspector reads the state.
//
// Some terms recur. The image is the committed cluster metadata that the node has applied. The partition table
// (package partition) holds the local replicas. The controller runtime (package quorumcontroller) runs the metadata log
// and, on its Raft leader, the controller. The lease is the period in which the controller will not fence this
// broker. A checker is test code that inspects a node to verify invariants.
package broker

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/partition/share/sharenode"
	"github.com/pawlbroker/pawl/broker/partition/tier/tiernode"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// phase is the stage of a node's life cycle. It only advances, and may skip stages.
type phase uint8

const (
	recovering         phase = iota // waits for job.Recover
	joining                         // waits until its image contains this process's registration
	serving                         // handles client requests
	controlledShutdown              // still serves while the controller moves its leaderships
	stopping                        // rejects new requests and completes those in flight
	closing                         // waits for its last disk job; timers and cluster components no longer run
	stopped                         // has called Env.Stop
)

func (p phase) String() string {
	return [...]string{"recovering", "joining", "serving", "leaving", "stopping", "closing", "stopped"}[p]
}

// lifecycle is how far a node has come between its start and its stop. The parts of a node share one.
type lifecycle struct {
	phase phase
	// partitionsOpen means that the local replicas are open, and that each metadata change is applied to them.
	partitionsOpen bool
	onStop         func(reason error) // Env.Stop
}

// stop enters the final phase. reason is nil after a requested shutdown.
func (l *lifecycle) stop(reason error) {
	l.phase = stopped
	l.onStop(reason)
}

// Node is the state machine of one broker, controller or both. Step is the only method that
// changes it. No two methods may be called concurrently.
type Node struct {
	inspector

	// cfg is the node's configuration.
	cfg Config
	// env is the node's only access to the outside.
	env  Env
	life lifecycle
	// steppedAt is the time of the latest Step. A long gap may be a stall; see discountStall.
	steppedAt clock.Instant
	// budget limits the work of long tasks in the current Step. Each Step begins by refilling it.
	budget component.Budget

	// out collects the output of the partition table, and the responses and log lines of
	// the other components. flush drains it, and every Step reuses its slices.
	out partition.Output
	// spareReplies is an empty slice that replaces out.Replies while those are sent,
	// because a response to a local call can produce further responses.
	spareReplies []partition.Reply

	// partitionTable holds the local replicas. It is never nil.
	partitionTable *partition.Table
	// recoveries holds the results of job.Recover by directory, during the recovering phase.
	recoveries []*storage.Recovered
	// pendingDirs has the directories whose job.Recover or job.Close is outstanding.
	pendingDirs []job.Dir
	// produce holds a Produce request during its Step, which saves an allocation, and is zero between Steps. Other
	// requests are allocated, because their handlers may keep them.
	produce Request

	// components has the hooks of each component, by its id in component.go.
	components [numComponents]wiring.Hooks
	// workChecks has the HasWork hook of each component that sets one, for flushAfterProduce.
	workChecks []func() bool
	// shared is what all components see of the node. Its Call is not set.
	shared wiring.Node
	// router takes every request.
	router router
	// cluster runs the components that deal with other nodes.
	cluster cluster
	// applier applies the metadata to the local replicas.
	applier metadataApplier
	// monitoring checks the cluster's health.
	monitoring monitoring
	// dirs holds the node's data directories, including those that are offline.
	dirs *logdir.Set
	// meters measures requests, disk jobs and peer traffic, for the metrics and the monitor.
	meters *meters
	// timePeak remembers the highest recent cluster time, for EventTime.Peak.
	timePeak timePeak
	// clockSkew is the node's wall time minus the cluster time, as of when the cluster time was last known.
	clockSkew record.Timestamp

	// relay sends requests through the controller while the link between two brokers is broken.
	relay *relay
	// admission applies authorization, auditing and quotas. Every response passes through it.
	admission *admission.Pipeline
	// coordinators runs the coordinators of the internal partitions that this node leads.
	coordinators *hosting.Set
	// shares is the component for share partitions.
	shares *sharenode.Component
	// tiering is the component for tiered storage. It receives every ObjectDone event.
	tiering *tiernode.Component
}

// New returns a node in the recovering phase. It submits job.Recover before it returns.
func New(cfg Config, env Env) *Node {
	cfg = cfg.withTiming()
	meters := newMeters(&env)
	n := &Node{cfg: cfg, env: env, meters: meters, life: lifecycle{onStop: env.Stop}, partitionTable: partition.New(cfg.Partition, env.Rand)}
	n.dirs = newDirs(&n.cfg, logdir.Env{Submit: env.Disk.Submit, JobHeld: env.JobHeld, Now: env.Clock.Now, Log: n.shared.Log})
	n.initComponents()
	n.openDirs()
	return n
}

// Step handles one event. It returns without blocking.
func (n *Node) Step(ev Event) {
	assert.That(n.life.phase != stopped, "broker: event after the node stopped")
	// onlyPartitions means that the event reaches the components only through the output of the partition table.
	onlyPartitions := false
	now := n.env.Clock.Now()
	n.budget.Reset(cmp.Or(n.cfg.SliceItems, component.DefaultSliceItems))
	if now.Sub(n.steppedAt) > telemetry.SlowStep {
		n.discountStall(now)
	}
	n.steppedAt = now
	switch ev := ev.(type) {
	case Request:
		n.meters.requests.Received(ev.Caller, &ev.Request, now)
		n.router.listing.observeRequest(&ev)
		if _, onlyPartitions = ev.Body.(*kmsg.ProduceRequest); onlyPartitions {
			n.produce = ev
			n.router.handleRequest(&n.produce)
			n.produce = Request{}
		} else {
			n.meters.peers.Received(ev.Caller, &ev.Request, now)
			n.router.handleRequest(new(ev))
		}
	case JobDone:
		n.meters.disk.JobDone(&ev.Result, now)
		_, isAppend := ev.Job.(job.Append)
		onlyPartitions = isAppend && ev.Err == nil
		n.jobDone(&ev.Result)
	case ObjectDone:
		n.tiering.TaskDone(ev.Result)
	case Wake:
		n.wake()
	case ConnClosed:
		n.connClosed(ev.Conn)
	case PeerReply:
		n.meters.peers.Fetched(ev.From, ev.Response)
		if !wire.IsPartial(ev.Response) {
			n.meters.peers.CallDone(ev.From, uint64(ev.Call), ev.Err, now)
		}
		n.relay.observe(ev, now)
		n.handlePeerReply(ev)
	case PeerDown:
		n.handlePeerDown(ev.Peer)
	case ReadFailed:
		n.meters.disk.CountError(ev.RegionError)
		n.partitionTable.ReadFailed(ev.Region.Log, ev.RegionError, n.eventTime(), &n.out)
	case Shutdown:
		n.shutdown()
	}
	if n.life.phase == serving && onlyPartitions {
		n.flushAfterProduce()
	} else {
		n.flush()
	}
}

func (n *Node) connClosed(conn uint64) {
	n.meters.requests.ConnectionClosed(conn)
	n.partitionTable.ConnClosed(conn, &n.out)
	for i := range n.components {
		if closed := n.components[i].ConnClosed; closed != nil {
			closed(conn)
		}
	}
	n.router.connClosed(conn)
}

// handlePeerDown handles the hint that another node's process has exited.
func (n *Node) handlePeerDown(peer metadata.NodeID) {
	n.router.observeExit(peer)
	if m := n.monitoring.monitor; m != nil {
		m.PeerDown(peer, n.env.Clock.Now())
	}
	if c := &n.cluster; c.controller != nil {
		c.controller.Down(peer, n.env.Clock.Now(), &c.controllerOut)
	}
}

// setLease passes a new lease to the partition table and the components.
func (n *Node) setLease(until clock.Instant) {
	n.partitionTable.Lease(until, n.eventTime(), &n.out)
	for _, hooks := range &n.components {
		if hooks.SetLease != nil {
			hooks.SetLease(until)
		}
	}
}

// flushAfterProduce is a cheaper flush for a Produce request and the success of an append, of which polling every
// component for output would be a quarter of the work. It drains only the partition table, and calls flush if the event
// has left work for a component. It may thus miss that a component's timer is due, but the next Wake handles that.
func (n *Node) flushAfterProduce() {
	// Verify has requests to transaction coordinators, which a component must send.
	busy := len(n.out.Verify) > 0 || n.flushPartitions() || n.dirs.Changed()
	for _, hasWork := range n.workChecks {
		busy = busy || hasWork()
	}
	if busy {
		n.flush()
	} else {
		n.beginCheckpoints()
	}
}

// NextWake returns when the host must deliver the next Wake event, or clock.Never.
func (n *Node) NextWake() clock.Instant {
	if n.life.phase == closing {
		return clock.Never
	}
	next := min(n.partitionTable.NextWake(), n.monitoring.nextWake(), n.router.tasks.NextWake())
	for _, d := range n.dirs.All {
		next = min(next, d.NextWake())
	}
	for _, c := range n.runningComponents {
		if c.NextWake != nil {
			next = min(next, c.NextWake())
		}
	}
	return next
}

func (n *Node) wake() {
	if n.life.phase == closing {
		return
	}
	n.working("partition timers")
	n.partitionTable.Wake(n.eventTime(), &n.out)
	now := n.env.Clock.Now()
	for id, c := range n.runningComponents {
		if c.Wake != nil {
			n.working(timerKinds[id])
			c.Wake(now)
		}
	}
	for _, d := range n.dirs.All {
		d.Wake(now)
	}
	n.working(timerKinds[tieringID])
	n.tiering.Poll()
	n.working("part of a large request")
	n.router.tasks.Wake(n.eventTime(), &n.out)
	n.working("monitor")
	if evaluated := n.monitoring.wake(); evaluated && n.life.phase == joining {
		n.router.retryDeferredRequests() // mayServeBeforeJoin may now admit some
	}
	n.working("")
}

// eventTime returns the current monotonic, wall and cluster time, and updates n.timePeak. The cluster time is the wall
// time that retention and other expiry use. WallUnverified is set instead while the node cannot trust its wall clock,
// which suspends expiry.
func (n *Node) eventTime() partition.EventTime {
	at := partition.EventTime{Now: n.env.Clock.Now(), Wall: n.env.Clock.Wall(), Budget: &n.budget}
	if now, ok := n.cluster.time(); ok {
		at.Cluster, at.Peak = now, n.timePeak.observe(now, at.Now)
		n.clockSkew = at.Wall - now
	} else {
		at.WallUnverified = true
	}
	at.Skew = n.clockSkew
	return at
}

// flush passes the output of all components to the Env or to other components. The output of
// one can make another produce more, so it repeats until none is left. It then advances a
// shutdown, or begins a checkpoint that is due.
func (n *Node) flush() {
	for n.life.phase != stopped {
		// The partitions are flushed once the components are idle. In the closing phase only the partitions
		// are flushed.
		if n.life.phase != closing && n.flushComponents() {
			continue
		}
		if !n.flushPartitions() {
			break
		}
	}
	switch {
	case n.life.phase == stopping:
		n.maybeClose()
	case n.life.phase == serving:
		n.beginCheckpoints()
	}
}

// flushPartitions drains n.out, and reports whether flush needs another pass. Every response
// leaves the node here, after authorization, auditing and quotas have seen it.
func (n *Node) flushPartitions() bool {
	out := &n.out
	busy := false
	n.submitJobs(out.Jobs)
	for _, l := range out.LogEntries {
		n.env.Log.Log(l.Level, l.Text, l.Attrs...)
	}
	// Let the host free the memory of Produce requests whose batches are stored, although their responses
	// still wait. localConn marks a request that the node sent to itself.
	for _, c := range out.Released {
		if r, ok := n.env.Network.(Releaser); ok && c.Conn != localConn {
			r.Release(c)
		}
	}
	out.Released = out.Released[:0]

	// Empty the queues before sending the replies, since a reply to a local request can add new output.
	replies := out.Replies
	clear(out.Jobs)
	clear(out.LogEntries)
	out.Jobs, out.LogEntries = out.Jobs[:0], out.LogEntries[:0]
	out.Replies = n.spareReplies
	for _, r := range replies {
		n.admission.Finish(&r)
		if r.Caller.Conn == localConn {
			n.handleLocalReply(r)
			busy = true
			continue
		}
		n.meters.recordReply(r.Caller, r.Response.Body)
		n.env.Network.Reply(r.Caller, r.Response)
	}
	clear(replies)
	n.spareReplies = replies[:0]

	// The rest of out is for the coordinators (results of their reads and appends) and for replication.
	if n.coordinators.DeliverResults(out) {
		busy = true
	}
	if n.life.phase != closing && n.cluster.flushReplication() {
		busy = true
	}
	return busy || len(out.Jobs)+len(out.Replies)+len(out.LogEntries) > 0
}

// shutdown begins a controlled shutdown. A node that has not served yet stops at once.
func (n *Node) shutdown() {
	switch n.life.phase {
	case controlledShutdown, stopping, closing:
		return
	case recovering, joining:
		n.life.stop(nil) // this process has acknowledged nothing
		return
	}
	n.life.phase = controlledShutdown
	n.cluster.membership.Shutdown(n.env.Clock.Now(), &n.cluster.membershipOut)
}

// drain completes the requests that wait, when the node enters the stopping phase.
func (n *Node) drain() {
	n.partitionTable.Drain(n.eventTime(), &n.out)
	n.shares.Manager.Drain()
}

// maybeClose enters the closing phase and closes the store, unless a checkpoint, controller
// work or compaction is still in flight.
func (n *Node) maybeClose() {
	checkpointing := slices.ContainsFunc(n.dirs.All, (*logdir.Dir).Checkpointing)
	if checkpointing || n.cluster.controller.Busy() || n.partitionTable.Compacting() {
		return
	}
	n.monitoring.stop()
	n.life.phase = closing
	for _, d := range n.dirs.All {
		if d.Online() {
			n.pendingDirs = append(n.pendingDirs, d.Index)
			d.Close(n.eventTime())
		}
	}
}
