package link

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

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
		s.memory.briefRounds = 1
		if s.scheduleBriefRounds(c.err); s.memory.briefRounds != c.want {
			t.Errorf("%s: %d brief rounds follow, want %d", name, s.memory.briefRounds, c.want)
		}
	}
}

func TestOnlyABriefRoundLeavesOutTheSettings(t *testing.T) {
	for _, c := range []struct {
		mode          syncMode
		before, after int // the brief rounds that follow
		isBrief       bool
	}{{periodicSync, 0, 0, false}, {periodicSync, 1, 0, true}, {periodicSync, 2, 1, true}, {finalSync, 2, 0, false}} {
		sent := map[kmsg.Key]bool{}
		s := scriptedSyncer(scriptedCluster(plainCluster).recording(sent), plainCluster)
		addMirror(t, s)
		s.spec.Topics, s.spec.Skip = []string{"t"}, []string{partACLs, partSchemas, partGroups, partQuotas}
		s.mode, s.memory.briefRounds = c.mode, c.before
		if notes, err := s.round(); err != nil || len(notes) > 0 {
			t.Fatalf("%+v: notes %v: %v", c, notes, err)
		}
		if sent[kmsg.DescribeConfigs] == c.isBrief {
			t.Errorf("%+v: the round reads the settings: %t", c, c.isBrief)
		}
		if s.memory.briefRounds != c.after {
			t.Errorf("%+v: %d brief rounds follow", c, s.memory.briefRounds)
		}
	}
}

func TestRecordsAreCheckedOnlyWhereTheyMustBeEqual(t *testing.T) {
	for name, c := range map[string]struct {
		mode               syncMode
		brief              bool
		policy             string
		starts, compaction bool // the checks that run
	}{
		"periodic":  {periodicSync, false, "delete", true, true},
		"compacted": {periodicSync, false, "compact", true, false},
		"brief":     {periodicSync, true, "delete", false, false},
		"dry run":   {dryRun, false, "delete", false, false},
		"final":     {finalSync, false, "delete", false, true},
	} {
		sent := map[kmsg.Key]bool{}
		s := scriptedSyncer(plainCluster, scriptedCluster(plainCluster).recording(sent))
		s.mode, s.brief = c.mode, c.brief
		followed := []*metadata.Topic{addMirror(t, s, &metadata.ConfigureTopic{Topic: mirrorID, Name: "cleanup.policy", Value: c.policy})}
		if err := s.records.findLostStarts(followed); err != nil || sent[kmsg.ListOffsets] != c.starts {
			t.Errorf("%s: the check of the starts has sent %v: %v", name, sent, err)
		}
		clear(sent)
		if err := s.records.findCompacted(followed); err != nil || sent[kmsg.ListOffsets] != c.compaction {
			t.Errorf("%s: the check of compaction has sent %v: %v", name, sent, err)
		}
	}
}

func TestStatusShowsWhatACheckpointHasLost(t *testing.T) {
	s := scriptedSyncer(nil, nil)
	mirror := addMirror(t, s, &metadata.MirrorCheckpoint{Topic: mirrorID, Version: 1, Data: []byte(`{"lost":3}`)})
	partition, _ := s.image.Partition(mirrorID, 0)
	if got := storedStatus(s.image, newPair(mirror, partition)); got.LostOffsets != 3 {
		t.Errorf("got %+v", got)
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
