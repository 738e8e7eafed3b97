package partition

// This file decides when a partition with a corrupt log goes offline, that is, rejects all requests.
//
//   - At first the partition stays in service while the repairer (repair.go) copies the corrupt ranges from
//     other replicas. The state of the repair is in p.corruption(). The repair has stalled once a pass over
//     those ranges has ended without repairing them all.
//   - If that takes too long, the partition goes offline and reports this to the controller. The controller
//     removes the replica from the ISR and from the eligible leader replicas (ELR), and elects another leader
//     if necessary.
//   - If the repair then succeeds, the partition returns to service. Otherwise the replica discards its log
//     and fetches all of it from the leader (a recopy); see follower.discardCorrupt.

import (
	"errors"
	"log/slog"
	"slices"
	"syscall"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
)

// maxFalseAlarms limits the false alarms in a row: failed reads after which an inspection finds the files
// intact. Beyond it, a failed read is treated as corruption that only a recopy can repair. The count is among the
// partition's rarely used fields, which p.ensureRare allocates on first use.
const maxFalseAlarms = 3

// ReadFailed reports that the host could not read the records of a fetch response from their file.
func (t *Table) ReadFailed(id storage.LogID, err error, at Moment, out *Out) {
	if p := t.partition(id); p != nil {
		t.readFailed(p, err, at, out)
	}
}

// readFailed starts a repair after corruption or an I/O error, and logs other unexpected errors.
func (t *Table) readFailed(p *Partition, err error, at Moment, out *Out) {
	corrupt := isCorruption(err)
	unreadable := errors.Is(err, syscall.EIO)
	switch {
	// Repair the log from other replicas while it stays in service.
	case (corrupt || unreadable) && t.canCopyRanges(p) && p.ensureRare().falseAlarms < maxFalseAlarms:
		if p.corruption() == nil { // other corruption is found again by the reads that follow the repair
			t.repairer.addSuspect(p, p.suspectRangeOf(err), err, at)
		}
		corrupted := p.corruption()
		corrupted.failsReads = corrupted.failsReads || corrupt
	// No such repair is possible. Corruption takes the log offline, but an I/O error, which may be temporary,
	// does so only if another replica is in sync.
	case corrupt, unreadable && t.inSyncElsewhere(p):
		t.takeOfflineForRecopy(p, err, at, out)
	// These are expected, as when a read races with a deletion or a truncation.
	case errors.Is(err, storage.ErrOutOfRange), errors.Is(err, storage.ErrGone), errors.Is(err, storage.ErrNoSpace):
	default:
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "read failed",
			Attrs: append(p.attrs(), slog.String("err", err.Error()))})
	}
}

// reportOffline tells the controller that the log is corrupt. Assign repeats the report for every new
// partition epoch. There is no report before the first assignment (partition epoch -1) or once the log is
// repaired. Nor is there one from the winner of an unclean election: the controller would replace it without waiting
// for its lease to expire, so two leaders could serve reads if the repair succeeded meanwhile.
func (p *Partition) reportOffline(out *Out) {
	if epoch, corrupted := p.replica.PartitionEpoch(), p.corruption(); epoch >= 0 && !corrupted.repaired() && !p.uncleanLeader {
		corrupted.reportedEpoch = epoch
		out.Damaged = append(out.Damaged, wire.DamagedLog{Topic: p.topic.ID, Index: p.index, Epoch: epoch})
	}
}

// takeOfflineForRecopy gives up repairing ranges of the log, and takes the partition offline until a recopy.
func (t *Table) takeOfflineForRecopy(p *Partition, err error, at Moment, out *Out) {
	t.repairer.requireRecopy(p, err, at)
	t.takeOffline(p, err, at, out)
}

// takeOffline makes a corrupt partition reject all requests with err. Unlike takeOfflineForRecopy, it lets a repair
// continue.
func (t *Table) takeOffline(p *Partition, err error, at Moment, out *Out) {
	if p.offlineErr != nil {
		return
	}
	assert.Reached("partition: log corrupt")
	p.offlineErr = err
	p.replica.ClearMatched() // a follower stops reporting its progress
	out.unavailable(p)       // a coordinator of this partition must stop serving
	out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "partition is offline because its log is corrupt",
		Attrs: append(p.corruption().attrs(p), slog.String("advice", offlineAdvice))})
	p.reportOffline(out)
	t.fetches.notifyAll(p, at, out)
	t.follower.updatePosition(p, at, out)
}

// mustGoOffline reports whether a partition that is still being repaired should go offline now. It never does
// before its offlineAt. From then on it does if a read has hit the corruption, or if another replica can take
// its place.
func (t *Table) mustGoOffline(p *Partition, now clock.Instant) bool {
	corrupted := p.corruption()
	if p.offlineErr != nil || corrupted.repaired() || now < corrupted.offlineAt {
		return false
	}
	if corrupted.failsReads {
		return true
	}
	state, ok := t.image.Partition(p.topic.ID, p.index)
	if !ok || !t.MetadataRecent(now) {
		return false
	}

	mayBeIntact := func(n metadata.NodeID) bool { return n != t.node.Self && !slices.Contains(corrupted.corruptPeers, n) }
	hasISRReplacement := slices.ContainsFunc(state.ISR, mayBeIntact)
	// A running member of the ELR can replace a leader whose repair has stalled. This matters if the corrupt
	// records are uncommitted and only this leader has them: no other replica can supply them or catch up
	// past them, but one can lead without them.
	canTakeOver := func(n metadata.NodeID) bool {
		b := t.brokerOf(p, n)
		return mayBeIntact(n) && b != nil && b.Active
	}
	hasELRReplacement := p.replica.Leading() && corrupted.stalled && slices.ContainsFunc(state.ELR, canTakeOver)
	if !hasISRReplacement && !hasELRReplacement {
		return false
	}
	if p.replica.Leading() {
		// Followers cannot catch up from a corrupt leader, so it does not wait for the ISR to grow.
		assert.Reached("partition: corrupt leader hands over")
		return true
	}
	// A corrupt follower does not block replication, so it goes offline only if it needs a recopy and the ISR
	// can spare it. The ISR can if the follower is in neither the ISR nor the ELR, if the ISR
	// meets its minimum without it, or if the ISR has all replicas, so that waiting would not enlarge it.
	isrCanSpare := p.outsideISRAndELR || len(state.ISR) > int(p.topic.Config.MinInSyncReplicas) || len(state.ISR) == len(state.Replicas)
	needsRecopy := corrupted.wantsRecopy || (corrupted.stalled && !t.canCopyRanges(p))
	return isrCanSpare && needsRecopy
}

// awaitsHandover reports whether this leader has reported its log as corrupt and the controller may still
// elect another. The controller would do so without waiting for this broker's lease to expire, so the
// partition must not serve again until the outcome is known.
func (t *Table) awaitsHandover(p *Partition) bool {
	epoch := p.replica.PartitionEpoch()
	if !p.replica.Leading() || p.corruption().reportedEpoch != epoch {
		return false
	}
	state, ok := t.image.Partition(p.topic.ID, p.index)
	// The outcome is open if the image has a state that the replica has not applied yet, or if there is
	// another replica to elect.
	return !ok || state.Epoch != epoch || len(state.ISR)+len(state.ELR) > 1
}

// bringOnline returns a repaired partition to service. withheld is an ISR proposal that was not sent while
// it was offline, or nil; the replica is told that it was rejected.
func (t *Table) bringOnline(p *Partition, withheld *replica.Proposal, at Moment, out *Out) {
	assert.Reached("partition: repaired log returns to service")
	p.offlineErr = nil
	p.replica.ResendProgress()
	if withheld != nil {
		before := p.observeState()
		var replicaOut replica.Out
		p.replica.HandleProposalOutcome(withheld, replica.ProposalRejected, t.nodeFor(p), at.Now, &replicaOut)
		t.applyReplicaOutput(p, before, &replicaOut, at, out)
	}
	t.leaderResets.recheck(p, at, out) // a tiered partition's leader must agree with the uploaded records
	t.isr.wakeReplica(p, at, out)
	t.fetches.notifyAll(p, at, out)
	t.follower.updatePosition(p, at, out)
}

// canCopyRanges reports whether a partition has other replicas that can be asked for batches.
func (c *catalog) canCopyRanges(p *Partition) bool {
	state, ok := c.image.Partition(p.topic.ID, p.index)
	return ok && len(state.Replicas) > 1 && c.recoveryEnabled()
}

// recoveryEnabled reports whether the cluster's feature level allows wire.Repair.
func (c *catalog) recoveryEnabled() bool { return c.image.FeatureLevel() >= metadata.LevelRecovery }

// mayDiscard reports whether a corrupt log may be discarded, because the leader has verified its own copy.
// Below the recovery feature level the leader cannot be asked, and the result is always true.
func (t *Table) mayDiscard(p *Partition) bool {
	return !t.recoveryEnabled() || p.corruption().leaderCheck.complete(p.replica.Epoch())
}
