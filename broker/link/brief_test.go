package link

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestBriefRoundsFollowOnlyALargeRoundWithoutProblems(t *testing.T) {
	for name, c := range map[string]struct {
		partitions int32
		mode       syncMode
		note       Note
		err        error
		want       int
	}{
		"no mirror":      {},
		"small":          {partitions: 1000},
		"large":          {partitions: 9000, want: 8},
		"huge":           {partitions: 100_000, want: maxBriefRounds},
		"blocking note":  {partitions: 9000, note: Note{Blocking: true}},
		"error":          {partitions: 9000, err: io.EOF},
		"last of a link": {partitions: 9000, mode: finalSync},
	} {
		s := scriptedSyncer(nil, nil)
		s.mode, s.topics.followed, s.plan.Notes = c.mode, []*metadata.Topic{{Partitions: c.partitions}}, []Note{c.note}
		if s.scheduleBriefRounds(c.err); s.memory.briefRounds != c.want {
			t.Errorf("%s: %d brief rounds follow, want %d", name, s.memory.briefRounds, c.want)
		}
	}
}

func TestBriefRoundsKeepTheNotesOnSettings(t *testing.T) {
	memory := &topicMemory{}
	var want []Note
	for i := range 3 {
		s := scriptedSyncer(nil, nil)
		s.topics.memory, s.brief = memory, i > 0
		s.note("acl", "is not about a topic")
		s.note(fmt.Sprint("topic ", i), "is tiered on the source")
		want = append(want, s.plan.Notes[1])
		if s.topics.carryTopicNotes(1); !slices.Equal(mergeNotes(s.plan.Notes[1:]), want) {
			t.Errorf("round %d has the notes %v, want %v", i, s.plan.Notes[1:], want)
		}
	}
}

func TestCheckpointsWithFindingsAreDecoded(t *testing.T) {
	for cp, want := range map[checkpoint]bool{
		{Epoch: 3, First: 5, SkipTo: 5}: false, {Lost: 1}: true, {MissedTombstones: true}: true, {Holes: 1}: true, {Failure: "diverged"}: true,
	} {
		if stored, _ := json.Marshal(cp); hasFindings(stored) != want {
			t.Errorf("%s has findings: %t", stored, !want)
		}
	}
}
