package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// tierChecker checks the local logs of tiered partitions. Such a partition's log start offset is the first that clients
// can read from either tier. A replica's local start is the first on its disk.
type tierChecker struct {
	*clusterModel
	clients interface {
		deletableOffset(p history.Partition) record.Offset
		noteRebuilt(p history.Partition)
	}
	remotes map[storage.LogID]*remoteModel // shared with remoteChecker
}

const (
	checkNameLocalRemoval   = "local records stay until their upload is committed"
	checkNameLocalRetention = "local records stay for the local retention"
	checkNameFirstCopy      = "a new replica copies no uploaded records"
	checkNameProducers      = "a replica knows the producers of uploaded records"
)

// earlierProducers says what a replica knows of the producers that wrote below its origin, the offset at
// which its log was last empty.
type earlierProducers uint8

const (
	producersUnknown  earlierProducers = iota // their records are deleted, if there are any
	producersAwaited                          // their records are in the object store, so it needs their state
	producersReceived                         // it was reset with their state
)

// checkEarlierProducers checks that a replica that appends or becomes the leader does not still await the state of its
// earlier producers. It is excused if their records have become deletable, or after an unclean election. The check is
// put off while a Truncate or Reset job is pending, since a Reset may bring that state.
func (c *tierChecker) checkEarlierProducers(replica *replicaState) {
	if replica.log.earlierProducers != producersAwaited || len(replica.pending.truncations) > 0 {
		return
	}
	p := replica.name()
	if replica.log.origin > c.clients.deletableOffset(p) && !c.hadUncleanElection(p) {
		c.Violate(checkNameProducers, "%s on node %d: the log starts at %d without producer state", p, replica.node.id, replica.log.origin)
	}
	replica.log.earlierProducers = producersUnknown
	c.clients.noteRebuilt(p) // the replica goes on without that state; see ProducerStateMayBeLost
}

// knownLogStart returns the log start offset that follows from a replica's view and its node's metadata.
func (c *tierChecker) knownLogStart(node *nodeState, status *partition.Summary) record.Offset {
	if c.remotes[status.Log] == nil {
		return status.View.Start()
	}
	return logStartWith(c.Host.Image(node.index()).RemoteLog(status.Log.Topic, status.Log.Partition), status.View.Start())
}

// localStart returns the start offset of a replica's own log. A tiered partition's log start offset comes from the
// metadata, which may be ahead of a follower's log or behind it.
func (c *tierChecker) localStart(status *partition.Summary) record.Offset {
	if c.remotes[status.Log] != nil {
		return status.View.Start()
	}
	return status.LogStart
}

func (c *tierChecker) noteLocalStart(id storage.LogID, start record.Offset) {
	if r := c.remotes[id]; r != nil {
		r.maxLocalStart = max(r.maxLocalStart, start)
	}
}

// removesLocalCopy reports whether a job removes only the local copy of records, which must remain readable from the
// object store. That is assumed if they were uploaded, or if the node knows that the topic is tiered, because only a
// change of the metadata deletes records from such a topic.
func (c *tierChecker) removesLocalCopy(replica *replicaState, j job.RaiseStart) bool {
	r := c.remotes[j.Log]
	if r == nil || j.Start <= c.clients.deletableOffset(r.name) {
		return false
	}
	return j.Start <= r.uploadedEnd || c.Host.TopicConfig(replica.node.index(), j.Log.Topic).Tiering.Enabled
}

// checkLocalRemoval checks a job for which removesLocalCopy holds. The records must be in committed objects. On a
// leader they must also be beyond the local retention, unless disk space is low.
func (c *tierChecker) checkLocalRemoval(replica *replicaState, j job.RaiseStart) {
	r := c.remotes[j.Log]
	if j.Start > r.uploadedEnd {
		c.Violate(checkNameLocalRemoval, "%s on node %d: the local log is to start at %d, with %v", r.name, replica.node.id, j.Start, r.log)
		return
	}
	assert.Reached("checker: local copy of uploaded records removed")
	config := c.Host.TopicConfig(replica.node.index(), j.Log.Topic)
	// A move between directories may hold a job until the settings or the leader have changed.
	if !replica.process.isLeader || !config.Tiering.Enabled || replica.move.completed {
		return
	}
	// A topic in the trash gives up its local copies where another would be evicted.
	if t, ok := c.Host.Image(replica.node.index()).TopicByID(j.Log.Topic); ok && t.InTrash() && c.Exempt.Excuses(replica.scope(), exempt.TrashEviction) {
		return
	}
	c.checkLocalRetention(replica, j, config)
}

func (c *tierChecker) checkLocalRetention(replica *replicaState, j job.RaiseStart, config metadata.TopicConfig) {
	r := c.remotes[j.Log]
	millis, bytes := config.LocalRetention()
	segments := slices.Collect(c.Host.View(replica.node.index(), j.Log).Segments())
	_, now := c.Host.Clock()
	from := c.clients.deletableOffset(r.name)
	for _, start := range replica.log.pendingStarts { // earlier jobs were checked by the settings of their time
		if start < j.Start {
			from = max(from, start)
		}
	}
	for _, e := range replica.log.entries {
		if e.base < from || e.id.next > j.Start || replica.log.compacted {
			continue
		}
		age := int64(now - e.maxTimestamp)
		byTime := millis >= 0 && age >= millis
		bySize := bytes >= 0 && bytesFromBase(segments, e.id.next) >= bytes
		if !byTime && !bySize && !c.excusesLowSpace(replica) {
			c.Violate(checkNameLocalRetention, "%s on node %d: offset %d is %d ms old, and local retention is %d ms and %d bytes",
				r.name, replica.node.id, e.base, age, millis, bytes)
			return
		}
	}
}

// checkFirstCopy checks an append to a replica that was assigned after records had been uploaded. If its log is empty,
// it must start after them, unless the store has had faults.
func (c *tierChecker) checkFirstCopy(replica *replicaState, j job.Append) {
	node := replica.node
	r, log := c.remotes[j.Log], &replica.log
	if r == nil || !c.Host.FollowersSkipUploaded || c.Host.StoreDisturbed != nil && c.Host.StoreDisturbed() {
		return
	}
	// Until the node has applied the assignment, it appends to an earlier replica, which it does not know to be removed.
	assigned, isNew := r.newReplicas[node.id]
	if !isNew || c.Host.Image(node.index()).Offset() < assigned.offset {
		return
	}
	delete(r.newReplicas, node.id)
	end := assigned.uploadedEnd
	if !j.Fetched || end <= r.log.Start || len(log.entries)+len(log.inFlight) > 0 {
		return
	}
	assert.Reached("checker: new replica of a tiered partition")
	if first := j.Batches[0]; first.NextOffset() <= end {
		c.Violate(checkNameFirstCopy, "%s on node %d: offset %d is copied, and the records below %d were uploaded",
			r.name, node.id, first.BaseOffset(), end)
	}
}
