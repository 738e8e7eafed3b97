// Package broker is the deterministic state machine of one node. A Node handles one
// event at a time and requests I/O through its Env. It has no goroutines or locks; the
// host owns the event loop.
//
// The node dispatches events to its components (partitions, controller, membership,
// coordinators) and passes their output to the Env or to each other. Requests are
// dispatched in route.go, disk results in node.go and cluster events in cluster.go.
package broker

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator"
	"github.com/pawlbroker/pawl/broker/internal/monitor"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// phase is how far a node has come.
type phase uint8

const (
	recovering phase = iota // reading what is on disk
	joining                 // until it is registered and its image says so
	serving
	leaving  // has others lead in its place
	stopping // answers nothing that is new
	closing  // waits for the jobs that are under way, and asks for no more
	stopped
)

func (p phase) String() string {
	return [...]string{"recovering", "joining", "serving", "leaving", "stopping", "closing", "stopped"}[p]
}

// Node is one broker. Only Step, NextWake and the queries below may be called,
// and never concurrently.
type Node struct {
	cfg   Config
	env   Env
	phase phase
	out   partition.Out // used again by every Step
	spare []partition.Reply

	table     *partition.Table
	recovered map[storage.LogID]*storage.RecoveredLog // not opened yet
	early     []Request                               // came before the node served

	cluster      cluster
	producerIDs  producerIDAllocator
	topicCreator topicCreator
	checkpoints  checkpointer
	deletes      deleteRetrier
	watchdog     *diskWatchdog
	meters       *meters
	monitor      *monitor.Monitor // nil while the node recovers, or if it is off

	authorization authorization
	auditor       auditor
	quotas        clientQuotas

	logLevel string // of the broker logger root

	full bool // the last write found no space
}

// New returns a node that has begun to recover. Its first job is submitted
// before New returns.
func New(cfg Config, env Env) *Node {
	cfg = cfg.withTiming()
	meters := newMeters(&env)
	watchdog := &diskWatchdog{Disk: env.Disk, now: env.Clock.Now}
	watchdog.detector.Min, watchdog.detector.Max = 2*cfg.millis("pawl.session.min.timeout.ms"), cfg.millis("broker.session.timeout.ms")
	env.Disk = watchdog
	n := &Node{
		cfg: cfg, env: env, watchdog: watchdog, meters: meters, logLevel: cfg.Broker.Text("pawl.log.level"),
		table:     partition.New(cfg.Partition, env.Rand),
		recovered: make(map[storage.LogID]*storage.RecoveredLog),
	}
	n.auditor = auditor{node: n, pending: map[Caller]auditedRequest{}}
	n.authorization.init(n)
	n.quotas.init(n)
	n.cluster.init(cfg, env)
	n.cluster.transactions.init(n)
	n.cluster.coordinators.init(n)
	n.producerIDs = producerIDAllocator{node: cfg.ID, epoch: n.cluster.member.Epoch, call: n.callController, log: n.line}
	n.topicCreator = topicCreator{call: n.callController, voters: len(cfg.Controllers)}
	n.checkpoints = newCheckpointer(env.Disk, n.table, cfg.CheckpointBytes)
	n.deletes = deleteRetrier{disk: env.Disk, table: n.table}
	env.Disk.Submit(job.Recover{Now: env.Clock.Wall(), Salvage: env.Peers != nil, ReplaceCorruptQuorum: cfg.hasOtherVoters()})
	return n
}

// Step handles one event. It returns without blocking.
func (n *Node) Step(ev Event) {
	assert.That(n.phase != stopped, "broker: event after the node stopped")
	n.meters.event(ev)
	switch ev := ev.(type) {
	case Request:
		n.request(ev)
	case JobDone:
		n.watchdog.done(ev.Result)
		n.jobDone(ev.Result)
	case Wake:
		n.wake()
	case ConnClosed:
		n.table.ConnClosed(ev.Conn, &n.out)
	case PeerReply:
		n.peerReply(ev)
	case PeerDown:
		n.peerDown(ev.Peer)
	case ReadFailed:
		n.table.ReadFailed(ev.Region.Log, ev.RegionError, n.moment(), &n.out)
	case Shutdown:
		n.shutdown()
	}
	n.act()
}

// NextWake is when the node wants a Wake, or clock.Never.
func (n *Node) NextWake() clock.Instant {
	if n.phase == closing {
		return clock.Never
	}
	return min(n.table.NextWake(), n.cluster.nextWake(), n.checkpoints.nextWake(), n.deletes.nextWake(), n.nextMonitorTick())
}

func (n *Node) wake() {
	if n.phase == closing {
		return
	}
	n.table.Wake(n.moment(), &n.out)
	n.sendProgress()
	n.cluster.wake(n.env.Clock.Now(), n.watchdog.stalled())
	now := n.env.Clock.Now()
	n.checkpoints.wake(now)
	n.deletes.wake(now)
	n.wakeMonitor()
}

func (n *Node) moment() partition.Moment {
	at := partition.Moment{Now: n.env.Clock.Now(), Wall: n.env.Clock.Wall()}
	if now, ok := n.ClusterTime(); ok {
		at.Cluster = now
	}
	return at
}

// act does what was decided. It is the only place where decisions become
// effects. What one decider decided may have others decide more.
func (n *Node) act() {
	for n.phase != stopped && (n.phase != closing && n.actCluster() || n.actPartitions()) {
	}
	switch {
	case n.phase == stopping:
		n.finish()
	case n.phase == serving && n.checkpoints.due():
		n.checkpoints.begin(n.Image().FeatureLevel(), n.moment())
	}
}

// actPartitions does what the table decided, and reports whether it decided
// anything.
func (n *Node) actPartitions() bool {
	out := &n.out
	busy := len(out.Jobs)+len(out.Replies)+len(out.Lines) > 0
	n.submit(out.Jobs)
	for _, l := range out.Lines {
		n.env.Log.Log(l.Level, l.Text, l.Attrs...)
	}
	for _, c := range out.Released {
		if r, ok := n.env.Network.(Releaser); ok && c.Conn != ownConn {
			r.Release(c)
		}
	}
	out.Released = out.Released[:0]
	replies := out.Replies
	clear(out.Jobs)
	clear(out.Lines)
	out.Jobs, out.Replies, out.Lines = out.Jobs[:0], n.spare, out.Lines[:0]
	for _, r := range replies {
		n.authorization.finish(&r)
		n.auditor.finish(&r)
		n.quotas.finish(&r)
		if r.Caller.Conn == ownConn {
			n.ownReply(r)
			continue
		}
		n.meters.replied(r.Caller, r.Response.Body)
		n.env.Network.Reply(r.Caller, r.Response)
	}
	clear(replies)
	n.spare = replies[:0]
	busy = n.cluster.coordinators.takeResults(out) || busy
	return n.phase != closing && n.actReplication() || busy
}

// submit hands the table's jobs to the disk. A follower alternates appends and log
// start changes; moving the latter behind the appends lets each kind share a sync.
func (n *Node) submit(jobs []job.Job) {
	var raises []job.Job
	flush := func() {
		for _, j := range raises {
			n.env.Disk.Submit(j)
		}
		raises = raises[:0]
	}
	for _, j := range jobs {
		switch a := j.(type) {
		case job.RaiseStart:
			raises = append(raises, j)
			continue
		case job.Append:
			n.checkpoints.appended(&a.Write)
		default:
			flush()
		}
		n.env.Disk.Submit(j)
	}
	flush()
}

// jobDone takes the result of a job. An error that leaves the disk in doubt
// stops the node: a failed sync is never tried again.
func (n *Node) jobDone(res job.Result) {
	if res.Err != nil && !survivable(res) {
		n.stop(fmt.Errorf("disk: %v: %w", res.Job, adviseMetadataLoss(n.adviseSalvage(res))))
		return
	}
	switch j := res.Job.(type) {
	case job.Recover:
		n.recover(res.Recovered)
	case job.Append:
		n.noteSpace(res.Err)
		n.table.Done(res, n.moment(), &n.out)
	case job.Read, job.Lookup, job.Recompress, job.FindInvalid, job.Scrub, job.Compact, job.StopCompaction, job.Roll,
		job.Inspect, job.ReadCopy, job.Patch, job.Rewrite, job.StopRewrite, job.FindExpired, job.CopyTail:
		n.table.Done(res, n.moment(), &n.out)
	case job.Space:
		n.table.Done(res, n.moment(), &n.out)
		n.cluster.member.DiskFull(n.table.Disk().Full, n.env.Clock.Now(), &n.cluster.memberOut)
	case job.Truncate:
		n.shrunk(j.Log, res)
	case job.Reset:
		n.shrunk(j.Log, res)
	case job.RaiseStart:
		n.shrunk(j.Log, res)
	case job.Swap:
		n.shrunk(j.Log, res)
	case job.SwapRewrite:
		n.shrunk(j.Log, res)
	case job.Split: // its checkpoint may have taken the place of another, and failed
		n.shrunk(j.Log, res)
	case job.Delete:
		if errors.Is(res.Err, storage.ErrNoSpace) {
			n.noteSpace(res.Err)
			n.deletes.add(j.Log, n.env.Clock.Now())
		}
		n.freeSpace(j.Log)
	case job.Load:
		n.cluster.coordinators.loadDone(res)
	case job.SaveQuorum:
		if res.Err != nil { // a success proves nothing: the quorum's journal is preallocated
			n.noteSpace(res.Err)
		}
		if !n.leftQuorum(j, res.Err) {
			n.saved(res.Err)
		}
	case job.BeginCheckpoint, job.FinishCheckpoint:
		if res.Err != nil {
			n.noteSpace(res.Err)
		}
		n.checkpoints.done(res, n.env.Clock.Now())
	case job.Close:
		if res.Err != nil {
			n.line(slog.LevelWarn, "no space for the clean-shutdown marker; the next start replays the journal")
		}
		n.stop(nil)
	}
}

// shrunk takes the result of a job that may have deleted segments of a log.
func (n *Node) shrunk(id storage.LogID, res job.Result) {
	n.freeSpace(id)
	n.table.Done(res, n.moment(), &n.out)
}

func (n *Node) freeSpace(id storage.LogID) {
	n.checkpoints.segmentsDeleted(id, n.cluster.broker, n.full, n.env.Clock.Now())
}

// survivable reports whether the disk can be used further after a result's
// error.
func survivable(res job.Result) bool {
	switch res.Job.(type) {
	case job.Read, job.Lookup, job.Load, job.Space, job.Scrub, job.Recompress, job.FindInvalid, job.Inspect, job.ReadCopy, job.FindExpired:
		return true
	case job.CopyTail:
		return errors.Is(res.Err, storage.ErrGone) || errors.Is(res.Err, storage.ErrNoSpace) || errors.Is(res.Err, storage.ErrUnread) ||
			errors.As(res.Err, new(*storage.DamageError))
	case job.Patch, job.Rewrite, job.SwapRewrite, job.Split:
		return errors.Is(res.Err, storage.ErrGone) || errors.Is(res.Err, storage.ErrNoSpace) || errors.Is(res.Err, storage.ErrUnread)
	case job.Append, job.Truncate, job.Reset, job.RaiseStart, job.Roll, job.Resume, job.Compact:
		var damage *storage.DamageError
		return errors.Is(res.Err, storage.ErrNoSpace) || errors.Is(res.Err, storage.ErrNotNext) || errors.Is(res.Err, storage.ErrUnread) || errors.As(res.Err, &damage)
	case job.Delete:
		return errors.Is(res.Err, storage.ErrUnknownLog) || errors.Is(res.Err, storage.ErrNoSpace)
	case job.Swap:
		return errors.Is(res.Err, storage.ErrGone) || errors.Is(res.Err, storage.ErrNoSpace)
	case job.SaveQuorum, job.BeginCheckpoint, job.FinishCheckpoint, job.Close:
		return errors.Is(res.Err, storage.ErrNoSpace)
	}
	return false
}

// noteSpace writes one line when the disk fills up and one when it has space
// again.
func (n *Node) noteSpace(err error) {
	if full := errors.Is(err, storage.ErrNoSpace); full != n.full && (full || err == nil) {
		n.full = full
		if full {
			n.line(slog.LevelError, "disk full; writes fail until space is freed")
		} else {
			n.line(slog.LevelInfo, "disk has space again")
		}
	}
}

// recover takes over what was found on disk.
func (n *Node) recover(rec *storage.Recovered) {
	for i := range rec.Logs {
		n.recovered[rec.Logs[i].ID] = &rec.Logs[i]
	}
	n.logSalvage(rec)
	n.line(slog.LevelInfo, "recovered", slog.Int("logs", len(rec.Logs)), slog.Bool("clean", rec.Clean),
		slog.Int64("replayed_bytes", rec.Bytes), slog.Int64("replayed_groups", rec.Groups))
	n.phase = joining
	n.restore(rec)
	if rec.Groups > 0 { // which may have deleted something
		n.freeSpace(storage.LogID{})
	}
}

// shutdown begins a clean stop.
func (n *Node) shutdown() {
	switch n.phase {
	case leaving, stopping, closing:
		return
	case recovering, joining:
		n.stop(nil) // nothing was acknowledged by this process
		return
	}
	n.phase = leaving
	n.cluster.member.Shutdown(n.env.Clock.Now(), &n.cluster.memberOut)
}

// finish ends a clean stop once nothing is in flight.
func (n *Node) finish() {
	if n.checkpoints.running || n.cluster.office.Busy() || n.table.Compacting() {
		return
	}
	n.deletes.retry(n.env.Clock.Now())
	n.stopMonitor()
	n.phase = closing
	n.checkpoints.closeStore(n.Image().FeatureLevel(), n.moment())
}

// stop ends the node.
func (n *Node) stop(reason error) {
	n.phase = stopped
	n.env.Stop(reason)
}

func (n *Node) line(level slog.Level, text string, attrs ...slog.Attr) {
	n.out.Lines = append(n.out.Lines, partition.Line{Level: level, Text: text, Attrs: attrs})
}

// Ready reports whether the node serves clients, and if not, what is missing.
func (n *Node) Ready() (missing string, ok bool) { return n.phase.String(), n.phase == serving }

// Leased reports whether the node may answer consumers: nobody can have taken its
// place.
func (n *Node) Leased() bool { return n.cluster.member.Leased(n.env.Clock.Now()) }

// Connected reports whether the active controller has recently confirmed the node's
// metadata. Over a slow link it does so too late for a lease.
func (n *Node) Connected() bool { return n.table.MetadataRecent(n.env.Clock.Now()) }

// Leader is the active controller as far as the node knows, or metadata.NoNode.
func (n *Node) Leader() metadata.NodeID {
	if n.cluster.office == nil {
		return metadata.NoNode
	}
	return n.cluster.office.Log().Leader()
}

// Stats counts what the node did with records.
func (n *Node) Stats() partition.Stats { return n.table.Stats }

// Image is what the node knows of the cluster.
func (n *Node) Image() metadata.Image { return n.cluster.image() }

// Quorum is the node's seat in the quorum, or nil while it recovers. It is for
// looking at, by checkers.
func (n *Node) Quorum() *quorum.Quorum {
	if n.cluster.office == nil {
		return nil
	}
	return n.cluster.office.Log().Quorum()
}

// Coordinator is the node's coordinator of groups. It is for looking at, by checkers.
func (n *Node) Coordinator() *coordinator.Coordinator { return n.cluster.coordinators.groups }

// Table is the node's partitions. It is for looking at, by checkers.
func (n *Node) Table() *partition.Table { return n.table }
