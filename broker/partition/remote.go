package partition

// Objects are read in chunks. A read that must wait for the object store returns tier.ErrPending, and FlushTier retries
// it once the data has been loaded.

import (
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Tier returns the manager of the table's tiered partitions.
func (t *Table) Tier() *tier.Manager { return t.tier }

// FlushTier collects the manager's output and acts on the part that concerns the table. The caller must run the object
// store tasks in the result, and send its commit request to the controller.
func (t *Table) FlushTier(at EventTime, out *Output) tier.Output {
	tierOut := t.tier.Flush(at)
	out.LogEntries = append(out.LogEntries, tierOut.LogEntries...)
	for _, d := range tierOut.DeleteLocal {
		assert.Reached("partition: local records of a tiered partition deleted")
		t.deletions.advanceStart(t.catalog.Partition(d.Log), d.Offset, out)
	}
	for _, f := range tierOut.ReadFailures {
		t.ReadFailed(f.Log, f.Err, at, out)
	}
	for _, id := range tierOut.Loaded {
		if p := t.catalog.Partition(id); p != nil {
			t.fetches.notifyAll(p, at, out)
			t.remoteLookups.resume(p, at, out)
			t.leaderResets.resume(p, at, out)
		}
	}
	for _, id := range tierOut.Released {
		t.leaderResets.release(t.catalog.Partition(id), at, out)
	}
	for _, id := range tierOut.Rescued {
		if p := t.catalog.Partition(id); p != nil {
			t.rescues.ended(p, slices.Contains(tierOut.Unseen, id), at, out)
		}
	}
	return tierOut
}

// RemoteLogChanged applies the image's remote log of a partition. SetImage must come first.
func (t *Table) RemoteLogChanged(id storage.LogID, at EventTime, out *Output) {
	p := t.catalog.Partition(id)
	if p == nil {
		return
	}
	t.loadRemoteLog(p)
	t.leaderResets.recheck(p, at, out)
	if p.Cold != nil { // a follower that retains records learns of a deletion only here
		t.rescues.followLeaderStart(p, out)
	}
	t.fetches.notifyAll(p, at, out)
	t.remoteLookups.resume(p, at, out)
}

// loadRemoteLog caches the image's remote log.
func (t *Table) loadRemoteLog(p *local.Partition) {
	if remote := t.catalog.Image.RemoteLog(p.Topic.ID, p.Index); remote != nil {
		p.EnsureCold().Remote = remote
	}
}

// localView returns the view without the records whose deletion is committed but not yet carried out on disk.
func localView(p *local.Partition) storage.View { return p.View.From(min(p.LogStart(), p.View.End())) }

// localLog is the table's tier.LocalLogFunc. It describes a log to the manager, and reports false unless this broker
// is its leader in the given epoch, and is serving or held.
func (t *Table) localLog(id storage.LogID, epoch record.LeaderEpoch, now clock.Instant) (tier.LocalLog, bool) {
	p := t.catalog.Partition(id)
	if p == nil || p.OfflineErr != nil || p.Replica.Epoch() != epoch || t.catalog.Events.Draining {
		return tier.LocalLog{}, false
	}
	log := t.replicaLog(p)
	if !p.Replica.IsActiveLeader() {
		log.Held = slices.Contains(t.leaderResets.waiting, p) && p.Cold.Hold.Held
		log.Chosen = log.Held && p.Cold.Hold.Chosen
		return log, log.Held
	}
	log.Replicas = []tier.Replica{{Node: t.catalog.Node.Self, InSync: true, Start: log.Start}}
	p.Replica.EachFollower(func(f replica.FollowerStatus) {
		log.FollowerStart = max(log.FollowerStart, f.LogStart)
		log.Replicas = append(log.Replicas, tier.Replica{Node: f.Node, InSync: f.InSync, Start: startOf(f)})
	})
	log.Settled = p.Replica.HighWatermarkCurrent()
	log.SpaceLow = t.isShortOfSpace(p) || t.partialRetention.hasFullFollower(p)
	log.MetadataRecent = t.catalog.MetadataRecent(now)
	return log, true
}

// isShortOfSpace reports whether a replica should give up its uploaded records early.
func (t *Table) isShortOfSpace(p *local.Partition) bool {
	return t.catalog.SpaceOf(p).Low() || p.Topic.InTrash && t.trash[p.Dir].evictor.Short
}

// replicaLog describes the records of any replica.
func (t *Table) replicaLog(p *local.Partition) tier.LocalLog {
	return tier.LocalLog{
		Log:       p.CleanupLog(),
		View:      p.View,
		Dir:       int(p.Dir),
		Start:     max(p.Replica.LogStart(), t.deletions.startJobs[p].to), // counts the deletions in flight
		Aborted:   p.Producers.Aborted(),
		Producers: p.Producers.Clone,
	}
}

// startOf returns a follower's local start, or -1 if it has not reported one.
func startOf(f replica.FollowerStatus) record.Offset {
	if f.Durable < 0 {
		return -1
	}
	return f.LogStart
}

// reportedStart is startOf for a follower of a tiered partition.
func reportedStart(p *local.Partition, node metadata.NodeID) (start record.Offset) {
	if p.IsTiered() {
		p.Replica.EachFollower(func(f replica.FollowerStatus) {
			if f.Node == node {
				start = startOf(f)
			}
		})
	}
	return start
}

// checksPerSegment is how often a growing tiered partition is checked for uploads while it fills a segment.
const checksPerSegment = 8

// checkTier is called when a high watermark has moved. On a tiered leader it asks the manager to look for records to
// upload or delete, if the log has grown enough since the last such check.
func (t *Table) checkTier(p *local.Partition) {
	if !p.IsTiered() || !p.Replica.Leading() {
		return
	}
	if cold := p.EnsureCold(); p.AppendedBytes >= cold.TierCheckBytes {
		cold.TierCheckBytes = p.AppendedBytes + p.Topic.Config.SegmentBytes/checksPerSegment
		t.tier.Check(p.LogID())
	}
}

// checkFollowerStart follows a follower's report of its local start. It asks the manager for the same check as checkTier
// if that has changed, or is after the end of the remote log. The follower then lacks records that are not uploaded yet.
func (t *Table) checkFollowerStart(p *local.Partition, old, start record.Offset) {
	if p.IsTiered() && (start != old || start > 0 && (p.RemoteLog() == nil || start > p.RemoteLog().End())) {
		t.tier.Check(p.LogID())
	}
}

// skipLost handles a partition of a wire.SkipLostRequest.
func (t *Table) skipLost(topic string, index int32, skip tier.Range) error {
	p, err := t.catalog.FindActiveLeader(topic, index, record.NoEpoch)
	if err == nil {
		err = t.tier.SkipLost(p.LogID(), skip)
	}
	if errors.Is(err, tier.ErrPending) {
		return wire.ErrOffsetNotAvailable
	}
	return err
}

// readRemote reads for a consumer whose offset is below the local log, from the chunk that holds it.
func (pr *reader) readRemote(p *local.Partition, e *session.Entry, params *fetchParams, maxBytes int64, res *readResult, at EventTime) {
	const skipEmpty = true
	source, err := pr.table.tier.Reader.Read(p.RemoteLog(), e.Offset, min(res.limit, p.Replica.LogStart()), skipEmpty, at.Now)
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
	source, err := t.tier.Reader.Read(t.catalog.Partition(id).RemoteLog(), offset, log.View.Start(), skipEmpty, now)
	if err == nil {
		log.View, log.Aborted = source.View, source.Aborted
	}
	return err
}
