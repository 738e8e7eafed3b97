package schemas

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
)

// Codec returns the node's codec, which checks no permission. Do not keep it beyond a request: it is replaced when
// the registry's topic is, because a new topic issues the same ids again.
func (s *Service) Codec() *serde.Codec {
	var topicID metadata.TopicID
	image, _ := s.broker.Metadata()
	if t, ok := image.Topic(metadata.Schemas); ok {
		topicID = t.ID
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.codec == nil || s.codecTopic != topicID {
		s.codec, s.codecTopic = serde.NewAdmitted(&s.client), topicID
	}
	return s.codec
}
