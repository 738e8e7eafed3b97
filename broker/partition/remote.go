package partition

// This file connects the Table of local replicas to its tier.Manager, which runs tiered storage. The replica of a
// tiered partition knows only the local log, so replica.LogStart is the local start offset, and Partition.logStart the
// one that clients see.
//
// A partition's remote log (metadata.RemoteLog) is the list of its uploaded objects, which the cluster metadata holds.
// Objects are read in chunks. A read that must wait for the object store returns tier.ErrPending, and FlushTier
// retries it once the data has been loaded.

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/tier"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/session"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Tier returns the manager of the table's tiered partitions.
func (t *Table) Tier() *tier.Manager { return t.tier }

// FlushTier collects the manager's output and acts on the part that concerns the table. The caller must run the object
// store tasks in the result, and send its commit request to the controller.
func (t *Table) FlushTier(at Moment, out *Out) tier.Out {
	tierOut := t.tier.Flush(at)
	out.Lines = append(out.Lines, tierOut.Lines...)
	for _, d := range tierOut.DeleteLocal {
		assert.Reached("partition: local records of a tiered partition deleted")
		t.deletions.advanceStart(t.partition(d.Log), d.Offset, out)
	}
	for _, f := range tierOut.ReadFailures {
		t.ReadFailed(f.Log, f.Err, at, out)
	}
	// Retry what was waiting for the loaded data: delayed fetches, ListOffsets lookups, and a new leader that needs the
	// uploaded producer state to restart its log at the end of the remote one (leaderResets).
	for _, id := range tierOut.Loaded {
		if p := t.partition(id); p != nil {
			t.fetches.notifyAll(p, at, out)
			t.remoteLookups.resume(p, at, out)
			t.leaderResets.resume(p, at, out)
		}
	}
	for _, id := range tierOut.Released {
		t.leaderResets.release(t.partition(id), at, out)
	}
	for _, id := range tierOut.Rescued {
		if p := t.partition(id); p != nil {
			p.ensureRare().rescuing = false
			t.deletions.followLeaderStart(p, out)
			t.leaderResets.resume(p, at, out)
		}
	}
	return tierOut
}

// RemoteLogChanged applies the image's remote log of a partition. SetImage must come first.
func (t *Table) RemoteLogChanged(id storage.LogID, at Moment, out *Out) {
	p := t.partition(id)
	if p == nil {
		return
	}
	t.loadRemoteLog(p)
	t.leaderResets.recheck(p, at, out)
	t.fetches.notifyAll(p, at, out)
	t.remoteLookups.resume(p, at, out)
}

// loadRemoteLog caches the image's remote log in p.rare, the rarely needed fields that ensureRare allocates.
func (t *Table) loadRemoteLog(p *Partition) {
	if remote := t.image.RemoteLog(p.topic.ID, p.index); remote != nil {
		p.ensureRare().remote = remote
	}
}

// remoteLog returns the partition's state in the object store, or nil if it has never had any.
func (p *Partition) remoteLog() *metadata.RemoteLog {
	if p.rare == nil {
		return nil
	}
	return p.rare.remote
}

func (p *Partition) isTiered() bool { return p.topic.Config.Tiering.Enabled }

func (p *Partition) hasObjects() bool { return p.remoteLog() != nil && len(p.remoteLog().Objects) > 0 }

// logStart returns the offset of the partition's oldest record in either tier.
func (p *Partition) logStart() record.Offset {
	switch remote := p.remoteLog(); {
	case remote == nil:
		return p.replica.LogStart()
	case len(remote.Objects) == 0:
		return max(remote.Start, p.replica.LogStart())
	default:
		return remote.Start
	}
}

// localView returns the view without the records whose deletion is committed but not yet carried out on disk.
func (p *Partition) localView() storage.View { return p.view.From(min(p.logStart(), p.view.End())) }

// localLog is the table's tier.LocalLogFunc. It describes a log to the manager, and reports false unless this broker
// is its leader in the given epoch, and is serving or held.
func (t *Table) localLog(id storage.LogID, epoch record.LeaderEpoch, now clock.Instant) (tier.LocalLog, bool) {
	p := t.partition(id)
	if p == nil || p.offlineErr != nil || p.replica.Epoch() != epoch || t.maintenance.stopped {
		return tier.LocalLog{}, false
	}
	local := t.replicaLog(p)
	if !p.replica.IsActiveLeader() {
		local.Held = slices.Contains(t.leaderResets.waiting, p) && p.rare.hold.held
		local.Chosen = local.Held && p.rare.hold.chosen
		return local, local.Held
	}
	local.FollowerStart = p.maxFollowerStart()
	local.Settled = p.replica.HighWatermarkCurrent()
	local.SpaceLow = t.spaceOf(p).Low() || t.partialRetention.hasFullFollower(p)
	local.MetadataRecent = t.MetadataRecent(now)
	return local, true
}

// rescues reports whether a replica must keep its records below start, because they may be missing in the store. Only
// the first call in a leader epoch has the store checked.
func (t *Table) rescues(p *Partition, start record.Offset) bool {
	if !p.hasObjects() {
		return false
	}
	if rare, epoch := p.rare, p.replica.Epoch(); !rare.rescuing && (rare.rescuedIn == nil || *rare.rescuedIn != epoch) {
		rare.rescuedIn = new(epoch)
		local := t.replicaLog(p)
		rare.rescuing = start > max(local.Start, rare.remote.Start) && t.tier.Rescue(rare.remote, epoch, local)
	}
	return p.rare.rescuing
}

// replicaLog describes the records of any replica.
func (t *Table) replicaLog(p *Partition) tier.LocalLog {
	return tier.LocalLog{
		Log:       p.cleanupLog(),
		View:      p.view,
		Start:     max(p.replica.LogStart(), t.deletions.startJobs[p].to), // counts the deletions in flight
		Aborted:   p.producers.Aborted(),
		Producers: p.producers.SnapshotBelow,
	}
}

// maxFollowerStart returns the greatest local start offset that a follower has reported, in sync or not.
func (p *Partition) maxFollowerStart() (start record.Offset) {
	p.replica.EachFollower(func(f replica.FollowerStatus) { start = max(start, f.LogStart) })
	return start
}

// checksPerSegment is how often a growing tiered partition is checked for uploads while it fills a segment.
const checksPerSegment = 8

// checkTier is called when a high watermark has moved. On a tiered leader it asks the manager to look for records to
// upload or delete, if the log has grown enough since the last such check.
func (t *Table) checkTier(p *Partition) {
	if !p.isTiered() || !p.replica.Leading() {
		return
	}
	if rare := p.ensureRare(); p.appendedBytes >= rare.tierCheckBytes {
		rare.tierCheckBytes = p.appendedBytes + p.topic.Config.SegmentBytes/checksPerSegment
		t.tier.Check(p.logID())
	}
}

// checkFollowerStart asks the manager for the same check as checkTier if a follower's log starts after the end of the
// remote log. That follower lacks records that are not uploaded yet.
func (t *Table) checkFollowerStart(p *Partition, start record.Offset) {
	if p.isTiered() && start > 0 && (p.remoteLog() == nil || start > p.remoteLog().End()) {
		t.tier.Check(p.logID())
	}
}

// skipLost handles a partition of a wire.SkipLostRequest.
func (t *Table) skipLost(topic string, index int32, skip tier.Range) error {
	p, err := t.find(topic, index)
	if err == nil {
		err = p.replica.CheckLeader(record.NoEpoch)
	}
	if err == nil {
		err = t.tier.SkipLost(p.logID(), skip)
	}
	if errors.Is(err, tier.ErrPending) {
		return wire.ErrOffsetNotAvailable
	}
	return err
}

// readRemote reads for a consumer whose offset is below the local log, from the chunk that holds it.
func (pr *partitionReader) readRemote(p *Partition, e *session.Entry, params *fetchParams, maxBytes int64, res *readResult, at Moment) {
	// Pass over the chunks that have no records from the fetch offset on.
	const skipEmpty = true
	source, err := pr.table.tier.Reader.Read(p.remoteLog(), e.Offset, min(res.limit, p.replica.LogStart()), skipEmpty, at.Now)
	if errors.Is(err, tier.ErrPending) {
		res.awaitsRemote = true
		return
	}
	if err != nil {
		res.fail(err, params.version)
		return
	}
	assert.Reached("partition: fetch served from the object store")
	res.remote = &source
	res.respondNow = true // more records follow, so waiting for min bytes would be in vain
	view, from := source.View, max(e.Offset, source.View.Start())
	res.needsReadJob = view.MayHaveGaps(from) // a job must handle the empty batches that compaction leaves
	if res.needsReadJob {
		return
	}
	res.region, _ = view.Find(from, res.limit, maxBytes)
	if params.readCommitted || params.forBackup {
		res.aborted, _ = view.FindAborted(source.Aborted, from, res.limit)
	}
}

// ReadRemote replaces the view and the aborted transactions of a LeaderLog by those of the chunk that holds offset.
// That must be at least log.Start and below log.View.Start(). After tier.ErrPending, Table.LogChanged reports when
// to try again.
func (t *Table) ReadRemote(id storage.LogID, log *LeaderLog, offset record.Offset, now clock.Instant) error {
	const skipEmpty = false
	source, err := t.tier.Reader.Read(t.partition(id).remoteLog(), offset, log.View.Start(), skipEmpty, now)
	if err == nil {
		log.View, log.Aborted = source.View, source.Aborted
	}
	return err
}
