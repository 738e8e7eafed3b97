package logdir

import (
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

// maxPreferences bounds the memory for replicas that never arrive.
const maxPreferences = 10_000

// partitionName identifies a partition whose topic may not exist yet.
type partitionName struct {
	topic string
	index int32
}

// Prefer places a replica in d if the node gets it later (KIP-113), which saves copying it twice. The preference is
// only a hint: a restart, or too many others, drop it.
func (d *Dir) Prefer(topic string, index int32) {
	if metadata.ValidateTopicName(topic) != nil {
		return
	}
	s := d.set
	if s.preferences == nil || len(s.preferences) >= maxPreferences {
		s.preferences = map[partitionName]*Dir{}
	}
	s.preferences[partitionName{strings.Clone(topic), index}] = d
}

// takePreference removes a replica's preference, and returns its directory if that accepts new replicas.
func (s *Set) takePreference(image metadata.Image, id storage.LogID) *Dir {
	t, _ := image.TopicByID(id.Topic)
	name := partitionName{t.Name, id.Partition}
	d := s.preferences[name]
	delete(s.preferences, name)
	if d == nil || !d.Online() || d.Cordoned(image, s.self) {
		return nil
	}
	return d
}
