package trash

// Only a broker knows its free space and the sizes of its replicas, so it chooses the entries to evict. Its heartbeats
// name them, and the controller gives them up.

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/diskspace"
)

const (
	// Deleted topics are evicted while less than a twentieth of the disk, up to maxHeadroomBytes, is free. On a large
	// disk that is well before space is low, which leaves time for the eviction under load.
	headroomDivisor  = 20
	maxHeadroomBytes = 4 << 30
	// settleTime lets an eviction show in the free space before the next one is chosen.
	settleTime = 2 * time.Second

	idBytes = len(metadata.TopicID{})
)

// Evictor chooses the entries to evict from one data directory.
type Evictor struct {
	// Request has the concatenated ids of the chosen topics.
	Request []byte
	// Short says that the directory needs the space of the trash.
	Short  bool
	nextAt clock.Instant
}

// Postpone reports that space is about to be freed.
func (e *Evictor) Postpone(now clock.Instant) { e.nextAt = now.Add(settleTime) }

// Update sets Request after a measurement of the directory. size returns the bytes that a topic has there. The oldest
// deleted topics go first, until they cover the shortage. Held retentions follow only if space is low.
func (e *Evictor) Update(image metadata.Image, space *diskspace.Monitor, size func(metadata.TopicID) int64, now clock.Instant) {
	if len(requested(image, e.Request)) < len(e.Request)/idBytes {
		e.Postpone(now)
	}
	e.Request = nil
	shortage := max(2*space.Reserve(), min(space.Total()/headroomDivisor, maxHeadroomBytes)) - space.Free()
	if e.Short = shortage > 0; !e.Short || now < e.nextAt {
		return
	}
	choose := func(deleted bool) {
		for _, t := range oldestFirst(image) {
			if bytes := size(t.ID); t.InTrash() == deleted && bytes > 0 && shortage > 0 && len(e.Request) < maxBatch*idBytes && !hasObjects(image, t) {
				e.Request = append(e.Request, t.ID[:]...)
				shortage -= bytes
			}
		}
	}
	choose(true)
	if space.Low() {
		choose(false)
	}
}

// Evict gives up the entries in the requests of a node's Evictors.
func Evict(image metadata.Image, node metadata.NodeID, requests []byte) (d Decision) {
	for _, t := range requested(image, requests) {
		if !hasObjects(image, t) { // the node may have an older release, or older metadata
			d.evict(t, fmt.Sprintf("node %d is short of disk space", node))
		}
	}
	return d
}

// hasObjects reports whether a topic has records in the object store. Such a topic is never evicted, since that would
// erase far more than it frees. Its leaders delete the local copies instead.
func hasObjects(image metadata.Image, t *metadata.Topic) bool {
	for i := range t.Partitions {
		if r := image.RemoteLog(t.ID, i); r != nil && len(r.Objects) > 0 {
			return true
		}
	}
	return false
}

// requested returns the distinct topics of a request that still have an entry.
func requested(image metadata.Image, ids []byte) (topics []*metadata.Topic) {
	for ; len(ids) >= idBytes && len(topics) < maxBatch; ids = ids[idBytes:] {
		if t, ok := image.TopicByID(metadata.TopicID(ids)); ok && t.Trash != (metadata.Trash{}) && !slices.Contains(topics, t) {
			topics = append(topics, t)
		}
	}
	return topics
}
