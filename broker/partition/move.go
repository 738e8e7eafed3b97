package partition

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/disk/cleanup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A replica moves to another data directory in four phases (KIP-113). The original is its log in the present
// directory, and the copy is the log that the move builds in the target directory.
//
//  1. copying: its batches are appended to a log in the target while it keeps serving.
//  2. finishing: its jobs are held back, and the rest of the log is copied, along with its snapshots of the
//     producer state and the high watermark.
//  3. checkpointing: the target makes the copy durable.
//  4. assigning: the controller is asked to record the new directory. The move can no longer be
//     cancelled.
//
// Once the image has the assignment, the held jobs run in the target and the original is deleted.
// After a crash the assignment decides which of the two logs is kept.

const (
	// moveStepBytes bounds one step, which reads batches from the original and appends them to the copy.
	moveStepBytes = 4 << 20
	// moveRetry is the pause while something else keeps a move from continuing.
	moveRetry = 100 * time.Millisecond
	// maxJobHold bounds the finishing and checkpointing phases.
	maxJobHold = 10 * time.Second
)

type movePhase uint8

const (
	copying movePhase = iota
	finishing
	checkpointing
	assigning
)

// mover moves one replica at a time, with one job at a time.
type mover struct {
	table          *Table
	bytesPerSecond int64        // replica.alter.log.dirs.io.max.bytes.per.second
	queue          []*Partition // each has a queuedMove, which may have been cancelled
	current        *move
	wakeAt         clock.Instant // when advance is due; 0 means at once
}

// A move is the state of one replica's move. A ticket is the id that matches a job with its result.
type move struct {
	partition *Partition
	target    *directory // nil if it was cancelled in the queue
	phase     movePhase
	ticket    job.Ticket // of the job whose result continues the move, or 0

	view        storage.View  // of the original, at the last read
	started     bool          // the target has a log that ends at next
	next        record.Offset // the first offset that is not copied
	copiedBytes int64
	stepAt      clock.Instant // when the last read was submitted
	stepBytes   int64         // what it returned

	held       []heldJob      // the partition's jobs since the finishing phase began, in order
	heldBytes  int64          // the size of their batches
	heldSince  clock.Instant  // when that phase began
	export     storage.Export // the original's final view and snapshots
	imported   storage.View   // of the complete copy
	checkpoint int64          // the number of the target's checkpoint that makes the copy durable
}

// A heldJob is a disk job of the moving partition that waits for the move to end. pin keeps the memory of a produced
// batch from being freed meanwhile.
type heldJob struct {
	job job.Job
	pin batchPin
}

func (mv *mover) configure(cfg metadata.BrokerConfig, now clock.Instant) {
	mv.bytesPerSecond = cfg.Int("replica.alter.log.dirs.io.max.bytes.per.second")
	if mv.current != nil {
		mv.wakeAt = now
	}
}

// isMoving reports whether p is being copied. Its segments must not be rewritten meanwhile.
func (mv *mover) isMoving(p *Partition) bool { return mv.current != nil && mv.current.partition == p }

// holdsJobs reports whether the jobs of p are held back.
func (mv *mover) holdsJobs(p *Partition) bool { return mv.isMoving(p) && mv.current.phase > copying }

// holdLimitReached reports whether p must not accept more records until its move ends. Its held appends may take a
// quarter of FollowMaxBytes, the node's limit on replicated bytes that wait for the disk.
func (mv *mover) holdLimitReached(p *Partition) bool {
	return mv.holdsJobs(p) && mv.current.heldBytes > mv.table.cfg.FollowMaxBytes/4
}

// isAssigning reports whether p's move is in the assigning phase, where the target has a durable copy and p no
// longer depends on its present directory.
func (mv *mover) isAssigning(p *Partition) bool {
	return mv.isMoving(p) && mv.current.phase == assigning
}

// maybeHoldJob sees every job that changes a log, and reports whether it holds the job back. A truncation or
// reset during the copying phase restarts the copy.
func (mv *mover) maybeHoldJob(p *Partition, j job.Job, pin batchPin) bool {
	m := mv.current
	if mv.holdsJobs(p) {
		assert.Reached("partition: job held during a move")
		if a, ok := j.(job.Append); ok {
			m.heldBytes += batchBytes(a.Batches)
		}
		m.held = append(m.held, heldJob{j, pin})
		return true
	}
	switch j.(type) {
	case job.Truncate, job.Reset:
		if mv.isMoving(p) {
			m.started = false
			m.ticket = 0 // the result of the outstanding job is ignored
			mv.wakeAt = 0
		}
	}
	return false
}

// advance takes the next step of the current move, or begins the next move.
func (mv *mover) advance(at Moment, out *Out) {
	t := mv.table
	mv.wakeAt = clock.Never
	mv.dequeue()
	m := mv.current
	if m == nil || m.phase == assigning {
		return
	}
	p := m.partition
	if err := mv.checkFeasible(m, at.Now); err != nil {
		mv.fail(err, out)
		return
	}
	// Wake up in time to fail the move if it holds the jobs for too long.
	if m.phase > copying {
		mv.wakeAt = m.heldSince.Add(maxJobHold)
	}

	resumeAt := mv.throttledUntil(m)
	// passLimit is positive while p is being compacted. The reclaimer splits a segment to free its deleted records.
	originalChanging := p.truncating || t.cleaner.passLimit(p) > 0 || t.reclaimer.current == p
	switch {
	// The move waits for its job or for the checkpoint.
	case m.ticket != 0 || m.phase == checkpointing:
	case m.phase == finishing:
		mv.copyStep(m.export.View, at, out)
	// The remaining cases are in the copying phase. Wait while a truncation, compaction or split is changing
	// the original. Also do not begin to hold jobs while the controller is out of reach.
	case originalChanging, !t.MetadataRecent(at.Now) && m.caughtUp():
		mv.wakeAt = at.Now.Add(moveRetry)
	case at.Now < resumeAt:
		mv.wakeAt = resumeAt
	// What has been appended since the last read fits into one step, so begin the finishing phase. The result
	// of Export includes all jobs that were submitted before, and later ones are held.
	case m.caughtUp() && p.view.Size()-m.view.Size() <= moveStepBytes:
		m.phase = finishing
		m.heldSince = at.Now
		mv.wakeAt = at.Now.Add(maxJobHold)
		out.Jobs = append(out.Jobs, job.In(p.dir, job.Export{Ticket: mv.newTicket(), Log: p.logID()}))
	default:
		mv.copyStep(p.view, at, out)
	}
}

// dequeue makes the next queued move the current one, unless one is running. It skips the moves that were cancelled
// or whose replica is already in the target.
func (mv *mover) dequeue() {
	for mv.current == nil && len(mv.queue) > 0 {
		p := mv.queue[0]
		if m := p.rare.queuedMove; m.target != nil && m.target.Index != p.dir {
			mv.current = m
		}
		p.rare.queuedMove = nil
		mv.queue[0] = nil
		mv.queue = mv.queue[1:]
	}
}

// caughtUp reports whether the copy has all that the original had at the last read.
func (m *move) caughtUp() bool { return m.started && m.next == m.view.End() }

// throttledUntil returns when the next step may begin. A rate of 0 pauses moves.
func (mv *mover) throttledUntil(m *move) clock.Instant {
	if mv.bytesPerSecond == 0 {
		return clock.Never
	}
	return m.stepAt.Add(time.Duration(m.stepBytes*1_000_000/mv.bytesPerSecond) * time.Microsecond)
}

// checkFeasible returns why a move cannot be completed, or nil.
func (mv *mover) checkFeasible(m *move, now clock.Instant) error {
	p := m.partition
	switch {
	case p.offlineErr != nil || p.corruption() != nil:
		return errors.New("the log is corrupt")
	case !m.target.Online():
		return errors.New("the target directory is offline")
	case m.target.fileRemovalBlocked():
		return errors.New("the target directory has an unreadable log")
	case !m.target.Space.AllowsWrite(ordinaryWrite):
		return fmt.Errorf("the target directory: %w", storage.ErrNoSpace)
	case m.phase > copying && now.Sub(m.heldSince) >= maxJobHold:
		return fmt.Errorf("the last step took over %v", maxJobHold)
	}
	return nil
}

// newTicket allocates the ticket of the current move's next job.
func (mv *mover) newTicket() job.Ticket {
	mv.table.lastTicket++
	mv.current.ticket = mv.table.lastTicket
	return mv.current.ticket
}

// copyStep submits the job that brings the copy closer to view, a view of the original.
func (mv *mover) copyStep(view storage.View, at Moment, out *Out) {
	m := mv.current
	m.view = view
	m.stepAt, m.stepBytes = at.Now, 0
	// Start the copy afresh if there is none yet, or if the next records that it needs have
	// been deleted from the original.
	if !m.started || m.next < view.Start() {
		m.started = false
		m.next = view.Start()
		m.copiedBytes = 0
	}
	switch {
	case m.next < view.End():
		// A step reads at most a quarter of a second's budget.
		stepBytes := min(moveStepBytes, max(mv.bytesPerSecond/4, 1))
		out.Jobs = append(out.Jobs, job.ReadBatches{Ticket: mv.newTicket(), View: view, From: m.next, MaxBytes: stepBytes})
	// There is nothing to read. An empty step creates the copy if necessary, and its result calls advance.
	case !m.started || m.phase == copying:
		mv.appendToCopy(nil, at, out)
	// The copy has all batches of the finishing phase. Import adds the log start offset and the snapshots.
	default:
		out.Jobs = append(out.Jobs, job.In(m.target.Index, job.Import{Ticket: mv.newTicket(), Log: m.partition.logID(), From: m.export}))
	}
}

// appendToCopy appends batches of the original to the copy. Unless the copy has started, the job first replaces it
// with an empty log.
func (mv *mover) appendToCopy(batches []record.Batch, at Moment, out *Out) {
	m := mv.current
	cfg := &m.partition.topic.Config
	j := job.CopyIn{Ticket: mv.newTicket(), Restart: !m.started, Start: m.next, Write: storage.Write{
		Log: m.partition.logID(), Batches: batches, Source: m.view.Compaction(), AppendTime: record.NoTimestamp, Now: appendTime(at),
		SegmentBytes: cfg.SegmentBytes, SegmentMillis: cleanup.SegmentMillis(cfg), JitterMillis: cfg.SegmentJitterMillis,
	}}
	if len(batches) > 0 {
		j.Start = batches[0].BaseOffset()
		m.next = batches[len(batches)-1].NextOffset()
	}
	m.stepBytes = batchBytes(batches)
	m.target.Space.WriteSubmitted(diskCost(batches))
	out.Jobs = append(out.Jobs, job.In(m.target.Index, j))
}

// jobDone takes the result of a move's job.
func (mv *mover) jobDone(ticket job.Ticket, res job.Result, at Moment, out *Out) {
	if j, ok := res.Job.(job.CopyIn); ok {
		mv.table.dirs[res.Dir].Space.WriteCompleted(diskCost(j.Batches), at.Now)
	}
	m := mv.current
	if m == nil || m.ticket != ticket { // the move was cancelled or restarted meanwhile
		return
	}
	m.ticket = 0
	if res.Err != nil {
		mv.jobFailed(res, at, out)
		return
	}
	switch res.Job.(type) {
	case job.ReadBatches:
		mv.appendToCopy(res.Batches, at, out)
		return
	case job.CopyIn:
		m.started = true
		m.copiedBytes += m.stepBytes
	case job.Export:
		m.export = res.Export
	case job.Import:
		m.phase = checkpointing
		m.imported = res.View
		m.checkpoint = m.target.RequestCheckpoint()
	}
	mv.advance(at, out)
}

// jobFailed restarts or abandons the move after an error. A failed read of the original may also start a
// repair.
func (mv *mover) jobFailed(res job.Result, at Moment, out *Out) {
	m := mv.current
	if m.phase == copying && errors.Is(res.Err, storage.ErrGone) { // retention has overtaken the copy
		m.started = false
		mv.wakeAt = at.Now.Add(moveRetry)
		return
	}
	mv.fail(res.Err, out)
	if _, isRead := res.Job.(job.ReadBatches); isRead {
		mv.table.readFailed(m.partition, res.Err, at, out)
	}
}

// checkpointDone is called after every checkpoint. Once the copy is durable, it switches reads to the copy and
// asks the controller for the new assignment.
func (mv *mover) checkpointDone(at Moment, out *Out) {
	m := mv.current
	if m == nil || m.phase != checkpointing || m.target.LastDurableCheckpoint() < m.checkpoint {
		return
	}
	if err := mv.checkFeasible(m, at.Now); err != nil {
		mv.fail(err, out)
		return
	}
	m.phase = assigning
	m.partition.view = m.imported
	mv.wakeAt = clock.Never
	m.target.RequestMove(m.partition.logID())
}

// CompleteMove ends the current move if the image has its assignment. It must be called after
// SetImage, before any partition is assigned.
func (t *Table) CompleteMove(out *Out) {
	m := t.mover.current
	if m == nil || m.phase != assigning {
		return
	}
	p := m.partition
	id := p.logID()
	source := t.dirOf(p)
	if !m.target.HasID(t.image.AssignedDir(t.node.Self, id.Topic, id.Partition)) {
		return
	}
	assert.Reached("partition: replica moved to another directory")
	m.target.EndMove(id)
	t.mover.switchDir(out)
	source.delete(id, out)
	out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "moved a replica to another directory",
		Attrs: append(p.attrs(), slog.String("from", source.Path), m.target.LogAttr(), slog.Int64("bytes", m.copiedBytes))})
}

// switchDir ends the current move with its partition in the target.
func (mv *mover) switchDir(out *Out) {
	t, m := mv.table, mv.current
	p, source := m.partition, t.dirOf(m.partition)
	source.Replicas--
	m.target.Replicas++
	// The partition's next snapshot belongs in the target's checkpoint, and no longer in the source's.
	source.changed = slices.DeleteFunc(source.changed, func(other *Partition) bool { return other == p })
	p.dir = m.target.Index
	p.dirty = false
	t.markChanged(p)
	t.partialRetention.cancel(p) // a search for expired records may have used the original
	mv.endMove(out)
}

// endMove ends the current move, and submits its held jobs to the partition's directory.
func (mv *mover) endMove(out *Out) {
	m := mv.current
	mv.current = nil
	mv.wakeAt = 0
	for _, h := range m.held {
		mv.table.submitPinned(m.partition, h.job, h.pin, out)
	}
}

func (d *directory) delete(id storage.LogID, out *Out) {
	if d.Online() {
		out.Jobs = append(out.Jobs, job.In(d.Index, job.Delete{Log: id}))
	}
}

// cancel ends the moves of a partition, and deletes its copy. In the assigning phase the partition
// must be dropped afterwards.
func (mv *mover) cancel(p *Partition, out *Out) {
	p.unqueueMove()
	if m := mv.current; mv.isMoving(p) {
		m.target.EndMove(p.logID())
		m.target.delete(p.logID(), out)
		mv.endMove(out)
	}
}

func (mv *mover) fail(err error, out *Out) {
	m := mv.current
	assert.Reached("partition: move between directories abandoned")
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "cannot move a replica to another directory; it stays where it is",
		Attrs: append(m.partition.attrs(), m.target.LogAttr(), slog.String("err", err.Error()))})
	mv.cancel(m.partition, out)
}

// dirFailed handles the failure of directory d, if it is the target of the current move. Before the assigning
// phase, the move fails. In that phase the controller may still record the new directory, so the replica
// switches to the target and goes offline with it. The original is closed but kept (AbandonLog), in case the
// controller does not.
func (mv *mover) dirFailed(d *directory, out *Out) {
	m := mv.current
	switch {
	case m == nil || m.target != d:
	case m.phase == assigning:
		mv.table.dirOf(m.partition).AbandonLog(m.partition.logID())
		mv.switchDir(out)
	default:
		mv.fail(d.Err, out)
	}
}

// stop cancels all moves that can be cancelled.
func (mv *mover) stop(out *Out) {
	for _, p := range mv.queue {
		p.unqueueMove()
	}
	if mv.current != nil && mv.current.phase != assigning {
		mv.fail(errors.New("the node is stopping"), out)
	}
}
