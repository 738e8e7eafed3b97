package wire

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AskForEffects marks a topic of DeleteTopics, a resource of IncrementalAlterConfigs, a partition of
// AlterPartitionReassignments or an UnregisterBroker request as coming from one of pawl's commands. The controller then
// says in the matching part of the response what the change makes unreadable, unwritable, less durable or irreversible.
// It also checks a reassignment as it would a planned move.
func AskForEffects(tags *kmsg.Tags) { SetTag(tags, tagEffects, 1) }

// AsksForEffects reports whether AskForEffects has marked the tags.
func AsksForEffects(tags *kmsg.Tags) bool {
	_, ok := GetTag(tags, tagEffects)
	return ok
}

// SetEffects adds the sentences that describe a change's effects to a response.
func SetEffects(tags *kmsg.Tags, sentences []string) {
	SetTagBytes(tags, tagEffects, []byte(strings.Join(sentences, "\n")))
}

// EffectsOf returns the sentences that SetEffects has added. ok is false if the controller does not report effects.
func EffectsOf(tags *kmsg.Tags) (sentences []string, ok bool) {
	text, ok := GetTagBytes(tags, tagEffects)
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), ok
}
