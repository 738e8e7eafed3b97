package sharestate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const deadLetterTopicConfig = "errors.deadletterqueue.topic.name"

var errDeadLettersPending = fmt.Errorf("%w: it has dead letters that are not written yet; try again when they are "+
	"(pawl cluster health shows what blocks them), or discard them with pawl group config GROUP --unset %s",
	wire.ErrNonEmptyGroup, deadLetterTopicConfig)

// HasDeadLetterTopic reports whether a group's settings name a dead-letter topic.
func HasDeadLetterTopic(image metadata.Image, group string) bool {
	return slices.ContainsFunc(image.GroupConfigs(group), func(c metadata.Config) bool {
		return c.Name == deadLetterTopicConfig && strings.TrimSpace(c.Value) != ""
	})
}

// hasPendingDeadLetters reports whether resetting or deleting a state would lose dead letters. Those of a topic in
// the trash do not count, since no leader writes them.
func (s *shard) hasPendingDeadLetters(k Key, state *State) bool {
	_, live := s.image.LiveTopicByID(k.TopicID)
	return live && HasDeadLetterTopic(s.image, k.Group) && slices.ContainsFunc(state.Batches, func(b Batch) bool { return b.State == Archiving })
}
