package replication

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// groupChecker checks that a group coordinator's state depends only on its log. A shard holds the groups of one
// __consumer_offsets partition. The checker replays the records of the replica model into a shard of its own, and
// compares the state hashes of the two.
type groupChecker struct {
	*clusterModel
	offsetsTopics map[metadata.TopicID]bool // the ids that __consumer_offsets has had
	replays       map[storage.LogID]*groupReplays
}

// groupReplays computes the expected state hashes of one partition. It caches them by the log's chain hash,
// so each distinct log is replayed only once, whichever coordinators have it. Its shard gets no cluster
// metadata, because replay must not depend on that.
type groupReplays struct {
	stateHashes   map[uint64]uint64 // state hash, by chain hash
	shard         *group.Shard
	replayedChain uint64 // the chain hash of the log that shard has replayed
}

// recordGroupRecords stores the records of a submitted append to __consumer_offsets in its in-flight
// entries.
func (c *groupChecker) recordGroupRecords(log *logModel, j job.Append) {
	if !c.offsetsTopics[j.Log.Topic] {
		return
	}
	submitted := log.inFlight[len(log.inFlight)-len(j.Batches):]
	for i, b := range j.Batches {
		for r, err := range codec.Records(slices.Clone(b), math.MaxInt32) {
			if err != nil {
				c.Violate("group records can be decoded", "offset %d of partition %d: %v", b.BaseOffset(), j.Log.Partition, err)
				return
			}
			submitted[i].groupRecords = append(submitted[i].groupRecords, group.Record{Key: r.Key, Value: r.Value})
		}
	}
}

// CheckGroups checks the group shards that a node serves. Each must equal a replay of its log up
// to the log end: a shard replays its own records at once, and stops serving if their
// append fails. Unless all is set, it checks only the shards whose log end has changed.
func (c *groupChecker) CheckGroups(nodeIndex int, shards func(func(storage.LogID, record.LeaderEpoch, *group.Shard)), all bool) {
	node := c.nodes[nodeIndex]
	hasChanged := func(replica *replicaState) bool {
		return replica.process.isLeader && replica.process.groupsCheckedAt != replica.last.logEnd
	}
	if !all && !slices.ContainsFunc(node.offsetsReplicas, hasChanged) {
		return
	}
	shards(func(log storage.LogID, epoch record.LeaderEpoch, shard *group.Shard) {
		replica := node.replica(log)
		if all || replica.process.groupsCheckedAt != replica.last.logEnd {
			replica.process.groupsCheckedAt = replica.last.logEnd
			c.checkGroupShard(replica, log, epoch, shard)
		}
	})
}

// checkGroupShard compares the state hash (Sum) of one shard with that of a replay of its log.
func (c *groupChecker) checkGroupShard(replica *replicaState, log storage.LogID, epoch record.LeaderEpoch, shard *group.Shard) {
	if !replica.process.isLeader || replica.last.epoch != epoch {
		return // the coordinator has not seen the leader change yet
	}
	inFlight, chain, ok := replica.inFlightToEnd()
	// A replay needs every record from offset 0 to the log end. Compaction does not prevent that: it leaves
	// the log start alone, and the replica model keeps the records that it removed. A shard that was loaded
	// from a compacted log must therefore equal a replay of all records.
	if !ok || replica.log.start > 0 || replica.log.origin > 0 { // origin is the offset at which the log was last empty
		return
	}
	*c.stats.replayed++
	replays := c.replays[log]
	if replays == nil {
		replays = &groupReplays{stateHashes: map[uint64]uint64{}}
		c.replays[log] = replays
	}
	want, ok := replays.stateHashes[chain]
	if !ok {
		want = replays.replay(slices.Concat(replica.log.entries, inFlight), chain)
		replays.stateHashes[chain] = want
	}
	if got := shard.Sum(); got != want {
		c.Violate("group state matches its log", "%s on node %d in epoch %d at %d: %#x, but replay gives %#x",
			replica.name(), replica.node.id, epoch, replica.last.logEnd, got, want)
	}
}

// inFlightToEnd returns the in-flight entries up to the log end, in order, and the chain hash there. It returns false
// if the log's content is uncertain, because one of those appends has failed or a truncation is pending.
func (l *replicaState) inFlightToEnd() ([]batchEntry, uint64, bool) {
	var inFlight []batchEntry
	end, chain := l.log.end(), l.log.chain()
	for end < l.last.logEnd {
		// Search from the newest. If two batches have the same offset, the disk rejected the earlier one,
		// and that result has not been delivered yet.
		i := len(l.log.inFlight) - 1
		for i >= 0 && l.log.inFlight[i].base != end {
			i--
		}
		if i < 0 {
			return nil, 0, false
		}
		e := l.log.inFlight[i]
		e.chain = e.chainAfter(chain)
		chain = e.chain
		end = e.id.next
		inFlight = append(inFlight, e)
	}
	return inFlight, chain, len(l.pending.truncations) == 0 && end == l.last.logEnd
}

// replay returns the state hash for a log. It continues from the previous call if that
// replayed a prefix of this log.
func (r *groupReplays) replay(log []batchEntry, chain uint64) uint64 {
	// Find the end of the prefix that the shard has replayed. Without one, start with a new shard.
	i := len(log)
	for i > 0 && log[i-1].chain != r.replayedChain {
		i--
	}
	if i == 0 {
		r.shard = group.New(group.DefaultConfig(), nil, metadata.Image{})
	}
	for _, e := range log[i:] {
		for _, rec := range e.groupRecords {
			// A coordinator also skips the records that it cannot decode.
			if e.id.producer == record.NoProducer {
				_ = r.shard.Replay(rec)
			} else {
				_ = r.shard.ReplayTransactional(e.id.producer, e.id.control, rec)
			}
		}
	}
	r.replayedChain = chain
	return r.shard.Sum()
}
