// Package metalog is the layer between the Raft implementation (package quorum), which replicates opaque
// entries, and the controller. It applies the committed entries to the metadata image, takes snapshots, and
// tracks the active controller's proposals until they commit.
//
// It keeps two images. Image has the committed metadata. Scratch also has the uncommitted proposals. The
// controller bases its decisions on Scratch, so that it need not wait for one to commit before it makes the
// next.
//
// A caller that proposes records or starts a linearizable read passes a Promise, which is an id of its own
// choice. The id later appears exactly once in an Out: in Kept after a success, or in Broken after a failure.
// The quorum has its own ids for the same operations, called tickets.
//
// Source: KIP-500, KIP-630 (snapshots), KIP-631.
package metalog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage/assert"
)

// Promise identifies a proposal or read that the caller waits for. The caller chooses the
// value, which then appears exactly once in Out.Kept or Out.Broken.
type Promise uint64

// Out collects the effects of a call. The caller acts on the fields in order, and resets it.
type Out struct {
	// Save must be made durable. The caller then calls Saved or SaveFailed.
	Save *quorum.Save
	// Messages go to other nodes. They may be lost.
	Messages []quorum.Message
	// Deltas are the changes to the image, oldest first.
	Deltas []metadata.Delta
	// Kept are the proposals that have committed and the reads that are confirmed.
	Kept []Kept
	// Broken are the proposals and reads that failed, usually because this node lost its
	// leadership. The records of such a proposal may or may not commit.
	Broken []Promise
	// Leader is set if the leader or the term has changed.
	Leader *quorum.Leader
	// Joining are nodes that ask to join the quorum.
	Joining []quorum.Joining
	// Warnings are for the operator.
	Warnings []quorum.Warning
	// Err means that a committed entry cannot be applied. The node must stop.
	Err error
}

// Kept is a Promise that has completed successfully.
type Kept struct {
	Promise Promise
	// Offset is where the proposal committed, or the read index. An image at or beyond it
	// includes the proposal, or everything that committed before the read.
	Offset metadata.Offset
}

// Log is one node's copy of the metadata log.
//
// Invariants: image is the committed metadata; scratch is image with every pending proposal
// applied; pending is empty unless this node leads.
type Log struct {
	quorum   *quorum.Quorum
	out      quorum.Out // the quorum's output, which drain empties after every call
	self     metadata.NodeID
	image    metadata.Image
	scratch  metadata.Image
	pending  []proposal                // oldest first
	reads    map[quorum.Ticket]Promise // linearizable reads that await confirmation
	lastRead quorum.Ticket             // the ticket of the latest read

	snapshotEvery uint64
	snapshotIndex quorum.Index // of the latest requested snapshot
	maxLogBytes   int64
	logBytes      int64 // applied since the last snapshot
}

// proposal is an uncommitted entry and the promises that complete with it. ticket is the id under which the
// quorum reports the entry's outcome.
type proposal struct {
	ticket   quorum.Ticket
	promises []Promise
}

// New restores a Log from its saved records, oldest first. The log takes a snapshot every
// snapshotEvery entries or cfg.MaxLogBytes, whichever comes first.
func New(cfg quorum.Config, rng *rand.Rand, saved [][]byte, snapshotEvery uint64, out *Out) (*Log, error) {
	l := &Log{self: metadata.NodeID(cfg.ID), reads: make(map[quorum.Ticket]Promise), snapshotEvery: snapshotEvery, maxLogBytes: cfg.MaxLogBytes}
	q, err := quorum.New(cfg, rng, saved, &l.out)
	if err != nil {
		return nil, err
	}
	l.quorum = q
	l.drain(out)
	return l, nil
}

// Image returns the committed metadata.
func (l *Log) Image() metadata.Image { return l.image }

// Scratch returns the image with this node's uncommitted proposals applied. The active
// controller decides on it.
func (l *Log) Scratch() metadata.Image { return l.scratch }

// KnowsTopics reports whether the log has any topic, or records the deletion of one of ids. It also looks at
// entries that are not known to be committed: it applies them to a copy of the image until a topic appears.
func (l *Log) KnowsTopics(ids []metadata.TopicID) bool {
	image := l.image
	for _, data := range l.quorum.Unapplied() {
		if records, err := metadata.Decode(data); err == nil && image.TopicCount() == 0 {
			image, _, _ = metadata.Apply(image, image.Offset()+1, records) // an error is reported at the commit
		}
	}
	return image.TopicCount() > 0 || slices.ContainsFunc(ids, image.Deleted)
}

// Applied returns the index of the last applied entry.
func (l *Log) Applied() metadata.Offset { return metadata.Offset(l.quorum.Applied()) }

// Leader returns the active controller, or metadata.NoNode.
func (l *Log) Leader() metadata.NodeID { return metadata.NodeID(l.quorum.Leader().Node) }

// Leading reports whether this node is the active controller.
func (l *Log) Leading() bool { return l.quorum.Leading() }

// Settled reports whether this node has no uncommitted proposals.
func (l *Log) Settled() bool { return len(l.pending) == 0 }

// Quorum returns the underlying quorum. Methods that take a quorum.Out must be called through
// the Log.
func (l *Log) Quorum() *quorum.Quorum { return l.quorum }

// NextWake returns when Wake is due, or clock.Never.
func (l *Log) NextWake() clock.Instant { return l.quorum.NextWake() }

// Wake runs the timers that are due.
func (l *Log) Wake(now clock.Instant, out *Out) {
	l.quorum.Woken(now, &l.out)
	l.drain(out)
}

// Received handles a message from another node.
func (l *Log) Received(m quorum.Message, now clock.Instant, out *Out) {
	l.quorum.Received(m, now, &l.out)
	l.drain(out)
}

// Suspect reports that a node's process has probably ended.
func (l *Log) Suspect(node metadata.NodeID, now clock.Instant, out *Out) {
	l.quorum.Suspect(quorum.NodeID(node), now, &l.out)
	l.drain(out)
}

// AddVoter proposes to promote an observer once it has caught up. The promise of the next
// Propose also waits for this proposal.
func (l *Log) AddVoter(node metadata.NodeID, out *Out) error {
	ticket, err := l.quorum.AddVoter(quorum.NodeID(node), &l.out)
	return l.trackChange(ticket, err, out)
}

// RemoveVoter proposes to make a voter an observer. The promise of the next Propose also waits
// for this proposal.
func (l *Log) RemoveVoter(node metadata.NodeID, out *Out) error {
	ticket, err := l.quorum.RemoveVoter(quorum.NodeID(node), &l.out)
	return l.trackChange(ticket, err, out)
}

// Forget works toward removing a node from the quorum, and reports whether it is gone. The caller must repeat
// the call until then. One call may not suffice because the node is a voter or still active, because another
// membership change is in progress, or because an earlier incarnation of the node is still a member.
func (l *Log) Forget(node metadata.NodeID, out *Out) bool {
	ticket, err := l.quorum.Forget(quorum.NodeID(node), &l.out)
	return errors.Is(l.trackChange(ticket, err, out), quorum.ErrNoMember)
}

// Resign transfers leadership to another voter, if this node is the leader.
func (l *Log) Resign(now clock.Instant, out *Out) {
	l.quorum.Resign(now, &l.out)
	l.drain(out)
}

// trackChange records a membership change as pending if the quorum accepted it, and returns
// err.
func (l *Log) trackChange(t quorum.Ticket, err error, out *Out) error {
	if err == nil && t != 0 {
		l.pending = append(l.pending, proposal{ticket: t})
	}
	l.drain(out)
	return err
}

// Saved reports that the outstanding save is durable.
func (l *Log) Saved(out *Out) {
	l.quorum.Saved(&l.out)
	l.drain(out)
}

// SaveFailed reports that the outstanding save failed for lack of space.
func (l *Log) SaveFailed(now clock.Instant) { l.quorum.SaveFailed(now) }

// Propose proposes each batch as one entry, in order, and completes p when the last has committed. If there
// are no records, p still waits for the earlier proposals, because the caller's decision was based on
// Scratch, which includes them. Only the active controller may propose.
func (l *Log) Propose(batches [][]metadata.Record, p Promise, out *Out) {
	assert.That(l.Leading(), "metalog: proposal by a node that does not lead")
	proposed := false
	for _, records := range batches {
		if len(records) == 0 {
			continue
		}
		scratch, _, err := metadata.Apply(l.scratch, l.scratch.Offset()+1, records)
		assert.That(err == nil, "metalog: the controller's records cannot be applied")
		ticket, err := l.quorum.Propose(metadata.Encode(records), &l.out)
		if err != nil {
			// The batches that were proposed before this one may still commit.
			out.Broken = append(out.Broken, p)
			l.drain(out)
			return
		}
		l.scratch = scratch
		l.pending = append(l.pending, proposal{ticket: ticket})
		proposed = true
	}
	// Entries commit in order, so p waits for the newest pending one, which may be from an earlier call. If
	// there is none, p completes at once.
	switch last := len(l.pending) - 1; {
	case last >= 0:
		l.pending[last].promises = append(l.pending[last].promises, p)
	default:
		assert.That(!proposed, "metalog: proposal is not pending")
		out.Kept = append(out.Kept, Kept{p, l.Applied()})
	}
	l.drain(out)
}

// Read starts a linearizable read. It completes p once a majority has confirmed that this node
// was still the leader at the time of the call.
func (l *Log) Read(p Promise, out *Out) {
	l.lastRead++
	l.reads[l.lastRead] = p
	if err := l.quorum.ReadIndex(l.lastRead, &l.out); err != nil {
		delete(l.reads, l.lastRead)
		out.Broken = append(out.Broken, p)
	}
	l.drain(out)
}

// drain acts on the quorum's output: it passes on saves and messages, applies what has committed, completes
// or fails the promises, and takes a snapshot if one is due. It must follow every call that passes l.out to
// the quorum.
func (l *Log) drain(out *Out) {
	q := l.out
	l.out = quorum.Out{}
	if q.Save != nil {
		assert.That(out.Save == nil, "metalog: two saves at once")
		out.Save = q.Save
	}
	out.Messages = append(out.Messages, q.Messages...)
	out.Joining = append(out.Joining, q.Joining...)
	out.Warnings = append(out.Warnings, q.Warnings...)
	// A snapshot, from disk or from the leader, replaces the image.
	if q.Restore != nil {
		l.apply(metadata.Restore, q.Restore.Index, q.Restore.Data, out)
		l.logBytes = 0
	}
	for _, e := range q.Committed {
		l.logBytes += int64(len(e.Data))
		if len(e.Data) > 0 { // the quorum's internal entries have no data
			l.apply(metadata.Apply, e.Index, e.Data, out)
		}
		if e.Ticket != 0 { // this process proposed the entry
			l.complete(e, out)
		}
	}
	// The quorum may use a newer message format once the feature level shows that every node can read it.
	if l.image.FeatureLevel() >= metadata.LevelCleanup {
		l.quorum.EnableSnapshotChunks()
	}
	if l.image.FeatureLevel() >= metadata.LevelRecovery {
		l.quorum.EnableRecovery()
	}
	l.fail(q.Lost, out)
	l.fail(q.Unknown, out)
	for _, r := range q.Reads {
		out.Kept = append(out.Kept, Kept{l.takeRead(r.Ticket), metadata.Offset(r.Index)})
	}
	for _, t := range q.LostReads {
		out.Broken = append(out.Broken, l.takeRead(t))
	}
	if q.Leader != nil {
		out.Leader = q.Leader
	}
	if len(l.pending) == 0 {
		l.scratch = l.image
	}
	if out.Err == nil { // otherwise the image lacks an entry
		l.maybeSnapshot()
	}
	if l.out.Save != nil { // maybeSnapshot has started a save
		l.drain(out)
	}
}

// apply decodes an entry or snapshot, and applies it to the image with applyRecords.
func (l *Log) apply(applyRecords func(metadata.Image, metadata.Offset, []metadata.Record) (metadata.Image, metadata.Delta, error),
	index quorum.Index, data []byte, out *Out) {
	records, err := metadata.Decode(data)
	if err == nil {
		var delta metadata.Delta
		if l.image, delta, err = applyRecords(l.image, metadata.Offset(index), records); err == nil {
			out.Deltas = append(out.Deltas, delta)
			return
		}
	}
	if out.Err == nil {
		out.Err = fmt.Errorf("metadata log entry %d: %w", index, err)
	}
}

// complete completes the promises of a committed proposal.
func (l *Log) complete(e quorum.Entry, out *Out) {
	assert.That(len(l.pending) > 0 && l.pending[0].ticket == e.Ticket, "metalog: proposals committed out of order")
	for _, p := range l.pending[0].promises {
		out.Kept = append(out.Kept, Kept{p, metadata.Offset(e.Index)})
	}
	l.pending = l.pending[1:]
}

// fail fails the promises of proposals that are lost or whose outcome is unknown.
func (l *Log) fail(tickets []quorum.Ticket, out *Out) {
	for _, t := range tickets {
		for i, p := range l.pending {
			if p.ticket == t {
				out.Broken = append(out.Broken, p.promises...)
				l.pending = append(l.pending[:i], l.pending[i+1:]...)
				break
			}
		}
	}
}

func (l *Log) takeRead(t quorum.Ticket) Promise {
	p, ok := l.reads[t]
	assert.That(ok, "metalog: read is not pending")
	delete(l.reads, t)
	return p
}

// maybeSnapshot replaces the log with a snapshot of the image once maxLogBytes or snapshotEvery entries have
// been applied since the latest snapshot. That is either the durable one (Compacted), or one that was
// requested and is still being saved (snapshotIndex).
func (l *Log) maybeSnapshot() {
	applied := l.quorum.Applied()
	tooLarge := l.maxLogBytes > 0 && l.logBytes >= l.maxLogBytes
	if !tooLarge && uint64(applied-max(l.quorum.Compacted(), l.snapshotIndex)) < l.snapshotEvery {
		return
	}
	assert.Reached("broker: metadata snapshot")
	l.logBytes = 0
	l.snapshotIndex = applied
	l.quorum.Compact(applied, metadata.Encode(l.image.Records()), &l.out)
}
