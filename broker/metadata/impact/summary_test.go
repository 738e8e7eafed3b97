package impact

import (
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSummaryCountsOnlyLikeEffects(t *testing.T) {
	var effects []Effect
	for i, name := range strings.Fields("a b c d e f g") {
		effects = append(effects, Note(name, "topic %s lacks %d records", name, i))
	}
	effects = append(effects, effects[1], Note("a", "topic a lacks 9 records"), Note("h", "topic h has 1 records"))
	want := []string{
		"topic a lacks 0 records (likewise b, c, d, e and 2 more)", "topic a lacks 9 records", "topic h has 1 records",
	}
	if got := Summary(effects); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEffectsCrossTheWireWithTheirKindAndAsSentences(t *testing.T) {
	var tags kmsg.Tags
	if _, ok := Attached(&tags); ok {
		t.Error("a response without the tag counts as one without effects")
	}
	want := DeleteTopic("orders", NoTrash)
	Attach(&tags, want)
	if got, _ := Attached(&tags); !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
	if got, _ := wire.EffectsOf(&tags); !slices.Equal(got, Sentences(want)) {
		t.Errorf("release 0.5.0 reads %q", got)
	}
}

func TestSentencesOfAnOlderControllerAreAbridged(t *testing.T) {
	var tags kmsg.Tags
	wire.SetEffects(&tags, strings.Fields("a b c d e f g"))
	effects, _ := Attached(&tags)
	if got, want := strings.Join(Summary(effects), " "), "a b c d e and 2 more"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
