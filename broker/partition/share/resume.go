package share

import (
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
)

// maxResumingPartitions limits the resumer's concurrent loads. While this many share partitions are loading, it takes
// no more from its queue.
const maxResumingPartitions = 256

// resumer finds the dead letters that an earlier leader has left pending, even if no consumer fetches again. A pending
// dead letter is a record that a group has given up on, but that is not in the group's dead-letter queue yet.
//
// Only the share coordinators know which groups consume a partition. From metadata.LevelSafeDefaults they remind the
// leader (Manager.Resume). Below that level, a new leader loads the partition's state for every group that names a
// dead-letter queue. A share partition that turns out to have no pending dead letters is unloaded at once.
type resumer struct {
	m       *Manager
	applied metadata.Image // as of the last delta
	queue   []storage.LogID
	queued  map[storage.LogID]bool
	loading int // share partitions that it waits for
}

func (r *resumer) start() {
	r.applied = r.m.image
	if !r.mustSearch() {
		return
	}
	for p := range r.m.image.PartitionsOf(r.m.cfg.Self) {
		if p.Leader == r.m.cfg.Self {
			r.enqueue(storage.LogID{Topic: p.Topic, Partition: p.Index})
		}
	}
}

// queueElected queues the partitions that this broker leads in a new epoch, and those of undeleted topics.
func (r *resumer) queueElected(delta metadata.Delta) {
	before := r.applied
	r.applied = delta.Image
	if len(delta.Partitions)+len(delta.Renamed) == 0 || !r.mustSearch() {
		return
	}
	for _, t := range delta.Renamed {
		for p := range r.applied.Partitions(t.ID) {
			if p.Leader == r.m.cfg.Self && !t.InTrash() {
				r.enqueue(storage.LogID{Topic: p.Topic, Partition: p.Index})
			}
		}
	}
	for _, p := range delta.Partitions {
		if old, existed := before.Partition(p.Topic, p.Index); existed && p.Leader == r.m.cfg.Self && p.LeaderEpoch != old.LeaderEpoch {
			r.enqueue(storage.LogID{Topic: p.Topic, Partition: p.Index})
		}
	}
}

// mustSearch is a cheap test: below the level of reminders, dead letters need stored share state, and a group config
// that names their queue.
func (r *resumer) mustSearch() bool {
	_, hasState := r.m.image.Topic(sharestate.Topic)
	return hasState && r.m.image.GroupConfigCount() > 0 && r.m.image.FeatureLevel() < metadata.LevelSafeDefaults
}

func (r *resumer) enqueue(id storage.LogID) {
	if !r.queued[id] {
		r.queued[id], r.m.hasWork = true, true
		r.queue = append(r.queue, id)
	}
}

// loadNext begins to load as many of the queued partitions as there is room for.
func (r *resumer) loadNext() {
	m := r.m
	if len(r.queue) == 0 || r.loading >= maxResumingPartitions {
		return
	}
	var groups []string
	for group := range m.image.ConfiguredGroups() {
		if m.groupConfig(group).deadLetterTopic != "" {
			groups = append(groups, group)
		}
	}
	for len(r.queue) > 0 && r.loading < maxResumingPartitions {
		id := r.queue[0]
		r.queue = r.queue[1:]
		delete(r.queued, id)
		for _, group := range groups {
			r.load(group, id)
		}
	}
}

// Resume loads a share partition that has pending dead letters according to its share coordinator. The coordinator
// repeats the reminder, so it may be dropped.
func (m *Manager) Resume(k sharestate.Key) {
	if m.resumer.loading < maxResumingPartitions {
		m.resumer.load(k.Group, storage.LogID{Topic: k.TopicID, Partition: k.Partition})
	}
}

func (r *resumer) load(group string, id storage.LogID) {
	// open fails if the partition has another leader by now.
	if p, err := r.m.partitions.open(group, id); err == nil && !p.store.loaded && !p.resuming {
		assert.Reached("share: partition loaded for its dead letters")
		p.resuming = true
		r.loading++
	}
}

// loadEnded must be called when p has been loaded or is unloaded.
func (r *resumer) loadEnded(p *sharePartition) {
	if p.resuming {
		p.resuming, r.m.hasWork = false, true
		r.loading--
	}
}
