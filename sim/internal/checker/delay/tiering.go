package delay

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
)

const (
	// storeBackoff is the longest time for which a node leaves the object store alone after a failure.
	storeBackoff = 2 * time.Second
	// storeRequests bounds the requests that one read waits for: its manifests, indexes and chunks, and those of the
	// reads before it.
	storeRequests = 40
	// storeQueueWait bounds the wait for the quota and for room in the cache, which a reader may keep for a second.
	storeQueueWait = 5 * time.Second
	// rescueWait is how long a follower waits for a store that does not respond, and rescueBackoff how much longer its
	// fetches may pause.
	rescueWait, rescueBackoff = 5 * time.Second, time.Second
	// listingInterval is how long a leader waits before it lists a reassignment's objects again.
	listingInterval = 5 * time.Second
	// verificationWait is how long the controller holds a request that disables tiering, including its last poll.
	verificationWait = 5100 * time.Millisecond
)

// addTieringWaits adds what a request may wait for because topics are tiered. A Produce never waits for the store.
func (c *checker) addTieringWaits(r *request, req kmsg.Request) {
	if c.Objects == nil {
		return
	}
	readsStore := false
	switch body := req.(type) {
	case *kmsg.ListOffsetsRequest:
		readsStore = slices.ContainsFunc(r.partitions, c.hasRemoteLog) && slices.ContainsFunc(body.Topics, needsRecords)
	case *kmsg.DeleteRecordsRequest: // the log start offset is committed to the metadata first
		if slices.ContainsFunc(r.partitions, c.hasRemoteLog) {
			r.scope, r.limit = needsEverything, r.limit+2*c.roundTrip()
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		if disablesTiering(body) {
			r.limit += withDrift(verificationWait)
		}
	case *kmsg.ShareFetchRequest, *kmsg.ShareAcknowledgeRequest: // for start offsets by time, and dead letters
		readsStore = true
	}
	if readsStore {
		r.scope |= needsStore
		r.limit += storeRequests * c.Objects.MaxLatency
	}
}

func disablesTiering(req *kmsg.IncrementalAlterConfigsRequest) bool {
	for _, resource := range req.Resources {
		for _, c := range resource.Configs {
			if c.Name == "remote.storage.enable" && (c.Value == nil || *c.Value != "true") {
				return true
			}
		}
	}
	return false
}

// needsRecords reports whether a lookup depends on the timestamps or leader epochs of records.
func needsRecords(t kmsg.ListOffsetsRequestTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool {
		return p.Timestamp >= 0 || p.Timestamp == kafka.MaxTimestamp || p.Timestamp == kafka.EarliestTimestamp
	})
}

func (c *checker) hasRemoteLog(name partitionName) bool {
	image := c.Check.Newest()
	topic, ok := image.Topic(name.topic)
	return ok && (topic.Tiered() || image.RemoteLog(topic.ID, name.index) != nil)
}

// allowStore allows for the object store's faults. With a quota or a small cache, reads also wait for each other, for up to
// storeQueueWait after quiet or those faults.
func (d *disturbances) allowStore(quiet clock.Instant) {
	if until := d.cluster.Objects.DisturbedUntil(); until > 0 {
		recovered := clock.Instant(until).Add(withDrift(storeBackoff))
		d.allow(exempt.DelayStoreFault, recovered)
		quiet = max(quiet, recovered)
	}
	if cfg := d.cluster.Config.Tiering; cfg.BytesPerSecond > 0 || cfg.CacheBytes > 0 {
		d.allow(exempt.DelayStoreLimits, quiet.Add(withDrift(storeQueueWait)))
	}
}

// logStartQuiet returns the time from which no disturbance explains an outdated log start offset on a follower. A
// tiered partition takes its log start offset from the metadata, so the quorum must be quiet too.
func (d *disturbances) logStartQuiet(p *metadata.Partition, follower metadata.NodeID) clock.Instant {
	if d.cluster.Check.Newest().RemoteLog(p.Topic, p.Index) != nil {
		return max(d.partitionQuiet(p), d.quorumQuiet(follower))
	}
	return d.partitionQuiet(p)
}

// checkAwaitingObjects bounds the time in which a leader reads the objects that a reassignment waits for. No fault of the
// store destroys one, but it may hide one, and the leader then looks for it again before its next listing.
func (c *checker) checkAwaitingObjects(p *metadata.Partition) {
	limit := withDrift(listingInterval) + 2*c.roundTrip()
	if c.Objects != nil {
		limit += storeRequests * c.Objects.MaxLatency
		if remote := c.Check.Newest().RemoteLog(p.Topic, p.Index); remote != nil { // at most one object for each skipped offset
			limit += time.Duration(max(0, remote.Skipped.Below-remote.Start)) * c.Objects.MaxLatency
		}
	}
	key := controllerWait("a reassignment waits for objects of a working store", p.Leader)
	key.log = logOf(p)
	c.waiting(key, limit, func() clock.Instant {
		if c.Objects != nil && c.Objects.DisturbedUntil() > 0 {
			c.allow(exempt.DelayStoreFault, clock.Instant(c.Objects.DisturbedUntil()).Add(withDrift(storeBackoff+listingInterval)))
		}
		return max(c.quorumQuiet(p.Leader), c.partitionQuiet(p))
	})
}

// replicaID identifies a node's replica of a partition.
type replicaID struct {
	node metadata.NodeID
	log  storage.LogID
}

// sampleRescue returns the last time at which a follower may have waited for a faulty store, or 0. One that has uploaded
// records which its leader has deleted checks the store first (tier.Manager.Rescue), and cannot join the ISR until then.
func (d *disturbances) sampleRescue(p *metadata.Partition, follower metadata.NodeID) clock.Instant {
	c, id := d.cluster, replicaID{follower, logOf(p)}
	if remote := c.Check.Newest().RemoteLog(p.Topic, p.Index); remote != nil && c.Objects.DisturbedUntil() > 0 {
		start, end, _ := c.Check.LogRange(c.Machine(follower).Index, id.log)
		leaderStart, _, _ := c.Check.LogRange(c.Machine(p.Leader).Index, id.log)
		storeRecovered := clock.Instant(c.Objects.DisturbedUntil()).Add(withDrift(storeBackoff))
		if start < min(end, leaderStart, remote.End()) && d.now() < storeRecovered {
			d.rescues[id] = d.now()
		}
	}
	return d.rescues[id]
}

// afterRescue postpones quiet by a follower's wait for the store, up to the limit of that wait.
func afterRescue(quiet, waitedUntil clock.Instant) clock.Instant {
	ended := min(waitedUntil, quiet.Add(withDrift(rescueWait)))
	return max(quiet, ended.Add(withDrift(rescueBackoff)))
}
