package link

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestFinalRoundBlocksOnWhatAPromotionWouldLose(t *testing.T) {
	hidesAll := func(_ int32, req kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: req.(*kmsg.MetadataRequest).Topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		case *kmsg.DescribeGroupsResponse:
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{ErrorCode: kerr.GroupAuthorizationFailed.Code}}
		}
	}
	hasNoOffsets := func(int32, kmsg.Request, kmsg.Response) {}
	offsets := []kclient.GroupOffset{{TopicPartition: kclient.TopicPartition{Topic: "t"}, Offset: 5}}
	groups := []*kclient.Group{{ID: "g", Description: kclient.Description{State: "Empty"}, Offsets: kclient.GroupOffsets{Offsets: offsets}}}
	for want, check := range map[string]func(*syncer) error{
		"may match topics that the source hides": func(s *syncer) error { return s.topics.findHiddenTopics() },
		"may match groups that the source hides": func(s *syncer) error { return s.groups.findHiddenGroups() },
		"already exists here: ": func(s *syncer) error {
			addMirror(t, s, &metadata.Mirror{Topic: mirrorID})
			return s.topics.syncTopics()
		},
		"already exists here, as a mirror of another link": func(s *syncer) error {
			addMirror(t, s)
			s.link.ID++
			return s.topics.syncTopics()
		},
		"has offsets of t only here": func(s *syncer) error {
			s.groups.noteLocalOffsets(nil, groups)
			return nil
		},
		"since a client has committed here": func(s *syncer) error { return s.groups.compareOffsets(groups[0], offsets, false) },
		"has no offset of the promoted partition": func(s *syncer) error {
			promoted := &finalState{End: 9, Offsets: newOffsetFilter([]position{{"g", 5}})}
			return s.groups.findLostOffsets(groups, nil, map[kclient.TopicPartition]*finalState{offsets[0].TopicPartition: promoted})
		},
		"is soft-deleted here": func(s *syncer) error {
			s.schemas.compareDeletion("a", 1, deletion{here: true}, "")
			return nil
		},
	} {
		s := scriptedSyncer(hidesAll, hasNoOffsets)
		s.mode = finalSync
		err := check(s)
		if !slices.ContainsFunc(s.plan.Notes, func(n Note) bool { return n.Blocking && strings.Contains(n.Text, want) }) {
			t.Errorf("no note blocks with %q: %+v: %v", want, s.plan.Notes, err)
		}
	}
}

func TestPausedLinkIsNotPromoted(t *testing.T) {
	p := promoter{session: session{link: &metadata.Link{State: metadata.LinkPaused}}, whole: true}
	if err := p.choose(metadata.Image{}, nil); err != nil || !strings.Contains(fmt.Sprint(p.result.Blockers), "paused") {
		t.Errorf("blockers %v: %v", p.result.Blockers, err)
	}
}

// The groups of a shard that has moved are missing from the listing of its former leader.
func TestFinalRoundNoticesThatACoordinatorHasMoved(t *testing.T) {
	for _, c := range []struct{ isPawl, mayDescribe bool }{{true, true}, {true, false}, {false, true}} {
		s := scriptedSyncer(func(_ int32, req kmsg.Request, resp kmsg.Response) {
			switch resp := resp.(type) {
			case *kmsg.ListGroupsResponse:
				if namesShard := req.(*kmsg.ListGroupsRequest).UnknownTags.Len() > 0; namesShard && c.isPawl {
					resp.ErrorCode = map[bool]int16{true: kerr.NotCoordinator.Code, false: kerr.ClusterAuthorizationFailed.Code}[c.mayDescribe]
				}
			case *kmsg.MetadataResponse:
				resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(metadata.ConsumerOffsets), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 2}}}}
			}
		}, nil)
		s.mode, s.source.mayDescribe = finalSync, c.mayDescribe
		if c.isPawl {
			s.source.Level = minSourceLevel
		}
		s.source.topics[metadata.ConsumerOffsets] = &kclient.Topic{Name: metadata.ConsumerOffsets, Leaders: []int32{1}}
		if _, err := s.groups.sourceGroups(nil); !errors.Is(err, kerr.NotCoordinator) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestUnreadableOffsetsTopicHidesNoOpenTransaction(t *testing.T) {
	for _, leaders := range [][]int32{nil, {kclient.NoLeader}} {
		s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
			resp.(*kmsg.OffsetFetchResponse).ErrorCode = kerr.UnstableOffsetCommit.Code
		}, nil)
		s.source.topics[metadata.ConsumerOffsets] = &kclient.Topic{Name: metadata.ConsumerOffsets, Leaders: leaders}
		err := s.groups.findPendingOffsets([]*kclient.Group{{ID: "g"}}, []*metadata.Topic{{Name: "t"}})
		if !kclient.Retriable(err) && !strings.Contains(fmt.Sprint(s.plan.Notes), pendingOffsets) {
			t.Errorf("leaders %v: notes %v: %v", leaders, s.plan.Notes, err)
		}
	}
}
