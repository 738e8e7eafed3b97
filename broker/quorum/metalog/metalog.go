// Package metalog is the layer between the Raft implementation (package quorum), which replicates opaque
// entries, and the controller. It applies the committed entries to the metadata image, takes snapshots, and
// tracks the active controller's proposals until they commit.
//
// It keeps two images. Image has the committed metadata. ProposedImage also has the uncommitted proposals.
// The controller bases its decisions on ProposedImage, so that it need not wait for one to commit before it
// makes the next.
//
// A caller that proposes records or starts a linearizable read passes an OperationID of its own choice. The
// id later appears exactly once in an Output: in Output.Completed after a success, or in Output.Failed after a failure. The
// quorum has its own ids for the same operations, called tickets.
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
	"github.com/pawlbroker/pawl/internal/assert"
)

// OperationID identifies a proposal or read that the caller waits for. The caller chooses the
// value, which then appears exactly once in Output.Completed or Output.Failed.
type OperationID uint64

// Output collects the effects of a call. The caller acts on the fields in order, and resets it.
type Output struct {
	// Save must be made durable. The caller then calls Saved or SaveFailed.
	Save *quorum.Save
	// Messages go to other nodes. They may be lost.
	Messages []quorum.Message
	// Deltas are the changes to the image, oldest first.
	Deltas []metadata.Delta
	// Completed are the proposals that have committed and the reads that are confirmed.
	Completed []Completion
	// Failed are the proposals and reads that failed, usually because this node lost its
	// leadership. The records of such a proposal may or may not commit.
	Failed []OperationID
	// Leader is set if the leader or the term has changed.
	Leader *quorum.Leader
	// Joining are nodes that ask to join the quorum.
	Joining []quorum.Joining
	// Warnings are for the operator.
	Warnings []quorum.Warning
	// Err means that a committed entry cannot be applied. The node must stop: no later entry is applied, and
	// no pending operation completes.
	Err error
}

// Completion reports that a proposal or read has succeeded.
type Completion struct {
	// Promise is the id that the caller gave the operation.
	Promise OperationID
	// Offset is where the proposal committed, or the read index. An image at or beyond it
	// includes the proposal, or everything that committed before the read.
	Offset metadata.Offset
}

// Log is one node's copy of the metadata log.
//
// Invariants: image is the committed metadata; proposedImage is image with every pending proposal
// applied; pending is empty unless this node leads.
type Log struct {
	quorum         *quorum.Quorum
	quorumOut      quorum.Output // the quorum's output, drained after every call
	self           metadata.NodeID
	image          metadata.Image
	proposedImage  metadata.Image
	pending        []proposal                    // oldest first
	pendingReads   map[quorum.Ticket]OperationID // linearizable reads that await confirmation
	lastReadTicket quorum.Ticket                 // the ticket of the latest read
	err            error                         // of the first entry that could not be applied; image stays before it

	snapshotEntries uint64       // the number of entries between snapshots
	snapshotIndex   quorum.Index // of the latest requested snapshot
	maxLogBytes     int64        // the bytes of entries between snapshots, or 0 for no limit
	logBytes        int64        // applied since the last snapshot
}

// proposal is an uncommitted entry and the operations that complete with it. ticket is the id under which the
// quorum reports the entry's outcome.
type proposal struct {
	ticket     quorum.Ticket
	operations []OperationID
}

// New restores a Log from its saved records, oldest first. The log takes a snapshot every
// snapshotEntries entries or cfg.MaxLogBytes, whichever comes first.
func New(cfg quorum.Config, rng *rand.Rand, saved [][]byte, snapshotEntries uint64, out *Output) (*Log, error) {
	l := &Log{
		self:            metadata.NodeID(cfg.ID),
		pendingReads:    make(map[quorum.Ticket]OperationID),
		snapshotEntries: snapshotEntries,
		maxLogBytes:     cfg.MaxLogBytes,
	}
	q, err := quorum.New(cfg, rng, saved, &l.quorumOut)
	if err != nil {
		return nil, err
	}
	l.quorum = q
	l.drainQuorumOutput(out)
	return l, nil
}

// Image returns the committed metadata.
func (l *Log) Image() metadata.Image { return l.image }

// ProposedImage returns the image with this node's uncommitted proposals applied. The active
// controller decides on it.
func (l *Log) ProposedImage() metadata.Image { return l.proposedImage }

// KnowsTopics reports whether the log has any topic, or records the deletion of one of ids. It also looks at
// entries that are not known to be committed: it applies them to a copy of the image until a topic appears.
func (l *Log) KnowsTopics(ids []metadata.TopicID) bool {
	image := l.image
	for _, data := range l.quorum.Unapplied() {
		if records, err := metadata.Decode(data); err == nil && image.TopicCount() == 0 {
			image, _, _ = metadata.Apply(image, image.Offset()+1, records) // an error is reported at the commit
		}
	}
	return image.TopicCount()+image.PartitionCount() > 0 || slices.ContainsFunc(ids, image.Deleted)
}

// Applied returns the index of the last applied entry.
func (l *Log) Applied() metadata.Offset { return metadata.Offset(l.quorum.Applied()) }

// Leader returns the active controller, or metadata.NoNode.
func (l *Log) Leader() metadata.NodeID { return metadata.NodeID(l.quorum.Leader().Node) }

// Leading reports whether this node is the active controller.
func (l *Log) Leading() bool { return l.quorum.Leading() }

// Settled reports whether this node has no uncommitted proposals.
func (l *Log) Settled() bool { return len(l.pending) == 0 }

// Quorum returns the underlying quorum. Methods that take a quorum.Output must be called through
// the Log.
func (l *Log) Quorum() *quorum.Quorum { return l.quorum }

// NextWake returns when Wake is due, or clock.Never.
func (l *Log) NextWake() clock.Instant { return l.quorum.NextWake() }

// Wake runs the timers that are due.
func (l *Log) Wake(now clock.Instant, out *Output) {
	l.quorum.Woken(now, &l.quorumOut) // runs the quorum's timers
	l.drainQuorumOutput(out)
}

// Received handles a message from another node.
func (l *Log) Received(m quorum.Message, now clock.Instant, out *Output) {
	l.quorum.Received(m, now, &l.quorumOut)
	l.drainQuorumOutput(out)
}

// Suspect reports that a node's process has probably ended.
func (l *Log) Suspect(node metadata.NodeID, now clock.Instant, out *Output) {
	l.quorum.Suspect(quorum.NodeID(node), now, &l.quorumOut)
	l.drainQuorumOutput(out)
}

// AddVoter proposes to promote an observer once it has caught up. The operation of the next
// Propose also waits for this proposal.
func (l *Log) AddVoter(node metadata.NodeID, out *Output) error {
	ticket, err := l.quorum.AddVoter(quorum.NodeID(node), &l.quorumOut)
	return l.trackMembershipChange(ticket, err, out)
}

// RemoveVoter proposes to make a voter an observer. The operation of the next Propose also waits
// for this proposal.
func (l *Log) RemoveVoter(node metadata.NodeID, out *Output) error {
	ticket, err := l.quorum.RemoveVoter(quorum.NodeID(node), &l.quorumOut)
	return l.trackMembershipChange(ticket, err, out)
}

// RemoveMember works toward removing a node from the quorum, and reports whether it is gone. The caller must repeat
// the call until then. One call may not suffice because the node is a voter or still active, because another
// membership change is in progress, or because an earlier incarnation of the node is still a member.
func (l *Log) RemoveMember(node metadata.NodeID, out *Output) bool {
	ticket, err := l.quorum.RemoveObserver(quorum.NodeID(node), &l.quorumOut)
	err = l.trackMembershipChange(ticket, err, out)
	return errors.Is(err, quorum.ErrNotMember)
}

// Stopping reports that this process is about to end.
func (l *Log) Stopping(now clock.Instant, out *Output) {
	l.quorum.Stopping(now, &l.quorumOut)
	l.drainQuorumOutput(out)
}

// Resign transfers leadership to another voter, if this node is the leader.
func (l *Log) Resign(now clock.Instant, out *Output) {
	l.quorum.Resign(now, &l.quorumOut)
	l.drainQuorumOutput(out)
}

// trackMembershipChange records a membership change as pending if the quorum accepted it, and returns
// err.
func (l *Log) trackMembershipChange(ticket quorum.Ticket, err error, out *Output) error {
	if err == nil && ticket != 0 {
		l.pending = append(l.pending, proposal{ticket: ticket})
	}
	l.drainQuorumOutput(out)
	return err
}

// Saved reports that the outstanding save is durable.
func (l *Log) Saved(out *Output) {
	l.quorum.Saved(&l.quorumOut)
	l.drainQuorumOutput(out)
}

// SaveFailed reports that the outstanding save failed for lack of space.
func (l *Log) SaveFailed(now clock.Instant) { l.quorum.SaveFailed(now) }

// Propose proposes each batch as one entry, in order, and completes id when the last has committed. If there
// are no records, id still waits for the earlier proposals, because the caller's decision was based on
// ProposedImage, which includes them. Only the active controller may propose.
func (l *Log) Propose(batches [][]metadata.Record, id OperationID, out *Output) {
	assert.That(l.Leading(), "metalog: proposal by a node that does not lead")
	proposed := false
	for _, records := range batches {
		if len(records) == 0 {
			continue
		}
		next, _, err := metadata.Apply(l.proposedImage, l.proposedImage.Offset()+1, records)
		assert.That(err == nil, "metalog: the controller's records cannot be applied")
		ticket, err := l.quorum.Propose(metadata.Encode(records), &l.quorumOut)
		if err != nil {
			// The batches that were proposed before this one may still commit.
			out.Failed = append(out.Failed, id)
			l.drainQuorumOutput(out)
			return
		}
		l.proposedImage = next
		l.pending = append(l.pending, proposal{ticket: ticket})
		proposed = true
	}
	// Entries commit in order, so id waits for the newest pending one, which may be from an earlier call. If
	// there is none, id completes at once.
	if len(l.pending) > 0 {
		newest := &l.pending[len(l.pending)-1]
		newest.operations = append(newest.operations, id)
	} else {
		assert.That(!proposed, "metalog: proposal is not pending")
		out.Completed = append(out.Completed, Completion{id, l.Applied()})
	}
	l.drainQuorumOutput(out)
}

// Read starts a linearizable read. It completes id once a majority has confirmed that this node
// was still the leader at the time of the call.
func (l *Log) Read(id OperationID, out *Output) {
	l.lastReadTicket++
	l.pendingReads[l.lastReadTicket] = id
	if err := l.quorum.ReadIndex(l.lastReadTicket, &l.quorumOut); err != nil {
		delete(l.pendingReads, l.lastReadTicket)
		out.Failed = append(out.Failed, id)
	}
	l.drainQuorumOutput(out)
}

// drainQuorumOutput acts on the quorum's output: it passes on saves and messages, applies what has committed, completes
// or fails the operations, and takes a snapshot if one is due. It must follow every call that passes
// l.quorumOut to the quorum.
func (l *Log) drainQuorumOutput(out *Output) {
	output := l.quorumOut
	l.quorumOut = quorum.Output{}
	if output.Save != nil {
		assert.That(out.Save == nil, "metalog: two saves at once")
		out.Save = output.Save
	}
	out.Messages = append(out.Messages, output.Messages...)
	out.Joining = append(out.Joining, output.Joining...)
	out.Warnings = append(out.Warnings, output.Warnings...)

	// A snapshot, from disk or from the leader, replaces the image.
	if output.Restore != nil {
		l.apply(metadata.Restore, output.Restore.Index, output.Restore.Data, out)
		l.logBytes = 0
	}
	for _, e := range output.Committed {
		l.logBytes += int64(len(e.Data))
		if len(e.Data) > 0 { // the quorum's internal entries have no data
			l.apply(metadata.Apply, e.Index, e.Data, out)
		}
		if e.Ticket != 0 && l.err == nil { // this process proposed the entry
			l.completeProposal(e, out)
		}
	}
	if l.err != nil {
		out.Err = l.err
		return
	}
	// A Lost proposal will never commit. An Unknown one may or may not be part of a restored snapshot.
	l.failProposals(output.Lost, out)
	l.failProposals(output.Unknown, out)
	for _, r := range output.Reads {
		id := l.takeRead(r.Ticket)
		out.Completed = append(out.Completed, Completion{id, metadata.Offset(r.Index)})
	}
	for _, t := range output.LostReads {
		out.Failed = append(out.Failed, l.takeRead(t))
	}

	if output.Leader != nil {
		out.Leader = output.Leader
	}
	if len(l.pending) == 0 {
		l.proposedImage = l.image
	}
	l.maybeSnapshot()
	if l.quorumOut.Save != nil { // maybeSnapshot has started a save
		l.drainQuorumOutput(out)
	}
}

// apply decodes an entry or snapshot, and applies it to the image with applyRecords.
func (l *Log) apply(applyRecords func(metadata.Image, metadata.Offset, []metadata.Record) (metadata.Image, metadata.Delta, error),
	index quorum.Index, data []byte, out *Output) {
	if l.err != nil {
		return
	}
	var image metadata.Image
	var delta metadata.Delta
	records, err := metadata.Decode(data)
	if err == nil {
		image, delta, err = applyRecords(l.image, metadata.Offset(index), records)
	}
	if err != nil {
		l.err = fmt.Errorf("metadata log entry %d: %w", index, err)
		return
	}
	l.image, delta.Image = image, image
	out.Deltas = append(out.Deltas, delta)
}

// completeProposal completes the operations of a committed proposal.
func (l *Log) completeProposal(entry quorum.Entry, out *Output) {
	assert.That(len(l.pending) > 0 && l.pending[0].ticket == entry.Ticket, "metalog: proposals committed out of order")
	for _, id := range l.pending[0].operations {
		out.Completed = append(out.Completed, Completion{id, metadata.Offset(entry.Index)})
	}
	l.pending = l.pending[1:]
}

// failProposals fails the operations of proposals that are lost or whose outcome is unknown.
func (l *Log) failProposals(tickets []quorum.Ticket, out *Output) {
	for _, ticket := range tickets {
		for i, p := range l.pending {
			if p.ticket == ticket {
				out.Failed = append(out.Failed, p.operations...)
				l.pending = append(l.pending[:i], l.pending[i+1:]...)
				break
			}
		}
	}
}

func (l *Log) takeRead(ticket quorum.Ticket) OperationID {
	id, ok := l.pendingReads[ticket]
	assert.That(ok, "metalog: read is not pending")
	delete(l.pendingReads, ticket)
	return id
}

// maybeSnapshot replaces the log with a snapshot of the image once maxLogBytes or snapshotEntries entries have
// been applied since the latest snapshot. That is either the durable one (Compacted), or one that was
// requested and is still being saved (snapshotIndex).
func (l *Log) maybeSnapshot() {
	applied := l.quorum.Applied()
	entriesSinceSnapshot := uint64(applied - max(l.quorum.Compacted(), l.snapshotIndex))
	tooLarge := l.maxLogBytes > 0 && l.logBytes >= l.maxLogBytes
	if !tooLarge && entriesSinceSnapshot < l.snapshotEntries {
		return
	}
	assert.Reached("broker: metadata snapshot")
	l.logBytes = 0
	l.snapshotIndex = applied
	l.quorum.Compact(applied, metadata.Encode(l.image.Records()), &l.quorumOut)
}
