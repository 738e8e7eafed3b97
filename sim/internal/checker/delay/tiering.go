package delay

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
)

const (
	// storeBackoff is the longest time for which a node leaves the object store alone after a failure.
	storeBackoff = 2 * time.Second
	// storeRequests bounds the requests that one read waits for: its manifests, indexes and chunks, and those of the
	// reads before it.
	storeRequests = 40
	// storeQueueWait bounds the wait for the quota and for room in the cache, which a reader may keep for a second.
	storeQueueWait = 5 * time.Second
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
