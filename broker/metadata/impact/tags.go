package impact

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// tagEffects of a response has a JSON list of Effect. Release 0.5.0 knows only the sentences of wire.SetEffects.
const tagEffects = wire.FirstTag + 179

// Attach adds effects to a response.
func Attach(tags *kmsg.Tags, effects []Effect) {
	encoded, _ := json.Marshal(effects) // strings and booleans cannot fail
	tags.Set(tagEffects, encoded)
	wire.SetEffects(tags, Sentences(effects))
}

// Attached returns the effects in a response. Those of release 0.5.0 have only a Reason, and include the sentences
// that it has sent elsewhere. ok is false if the tags report no effects, not even an empty list.
func Attached(tags *kmsg.Tags, elsewhere ...string) (effects []Effect, ok bool) {
	if encoded, _ := wire.GetTagBytes(tags, tagEffects); json.Unmarshal(encoded, &effects) == nil {
		return effects, true
	}
	sentences, ok := wire.EffectsOf(tags)
	sentences = append(sentences, elsewhere...)
	effects = make([]Effect, len(sentences))
	for i, sentence := range sentences {
		effects[i].Reason = sentence
	}
	return effects, ok
}
