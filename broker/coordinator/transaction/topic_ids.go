package transaction

// A transaction lists its partitions by topic name, but a topic changes its name when it enters or leaves the trash. It
// must get its markers nevertheless, or an undelete would bring back a transaction that never ends. So
// the state also has the ids that each name has stood for.

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// noteTopicIDs adds the current ids of the partitions' topics to st, and reports whether any was new.
func (st *state) noteTopicIDs(image metadata.Image, partitions []Partition) (added bool) {
	for _, p := range partitions {
		t, ok := image.Topic(p.Topic)
		if !ok || metadata.IsInternal(t.Name) || slices.Contains(st.topicIDs[t.Name], t.ID) {
			continue
		}
		if !added {
			shared := st.topicIDs
			st.topicIDs, added = map[string][]metadata.TopicID{}, true
			maps.Copy(st.topicIDs, shared)
		}
		st.topicIDs[t.Name] = append(slices.Clip(st.topicIDs[t.Name]), t.ID)
	}
	return added
}

// markerTarget is a partition that needs a marker. It is identified by its topic's id, or by name if that is zero.
type markerTarget struct {
	Partition // as the transaction lists it
	id        metadata.TopicID
}

// markerTargets returns the partitions that the transaction may have written to.
func (st state) markerTargets(image metadata.Image) []markerTarget {
	st.noteTopicIDs(image, st.partitions) // without verification, a producer can write to a re-created topic unnoticed
	targets := make([]markerTarget, 0, len(st.partitions))
	for _, p := range st.partitions {
		ids := st.topicIDs[p.Topic]
		if len(ids) == 0 {
			targets = append(targets, markerTarget{Partition: p})
		}
		for _, id := range ids {
			targets = append(targets, markerTarget{p, id})
		}
	}
	return targets
}

// resolve returns the partition under its topic's current name, which is empty if the id no longer exists.
func (m markerTarget) resolve(image metadata.Image) Partition {
	if m.id == (metadata.TopicID{}) {
		return m.Partition
	}
	if t, ok := image.TopicByID(m.id); ok {
		return Partition{t.Name, m.Index}
	}
	return Partition{}
}
