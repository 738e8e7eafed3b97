package link

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestHolesAfterAnInterruptionAwaitASearch(t *testing.T) {
	for name, test := range map[string]struct {
		readings []record.Timestamp // of delete.retention.ms; the copy is complete at 1000, and continues at 1050
		next     string
		want     record.Offset
	}{
		"watched":       {[]record.Timestamp{1000, 1015, 1030, 1045}, "5:b=1", 0},
		"restarted":     {[]record.Timestamp{1045}, "5:b=1", 6},
		"interrupted":   {[]record.Timestamp{1000, 1045}, "3:,b=1", 5},
		"not read":      {[]record.Timestamp{1000}, "5:b=1", 6},
		"without holes": {[]record.Timestamp{1045}, "3:b=1", 0},
	} {
		c := beginCopy(pair{})
		err := c.add(parseLog("2:a=1"), 1000)
		for _, at := range test.readings {
			c.watched.extend(at, 10*time.Millisecond)
		}
		if err = cmp.Or(err, c.add(parseLog(test.next), 1050)); err != nil || c.checkpoint.Holes != test.want {
			t.Errorf("%s: got %d, %v", name, c.checkpoint.Holes, err)
		}
		e, p := New(Env{Runtime: kclient.Immediate{}}), promoter{pairs: []*pair{c.pair}}
		status := PartitionStatus{Lag: Unknown, AwaitsComparison: c.checkpoint.awaitsSearch()}
		e.addProgress(&status, &ledPartition{observedAt: e.env.Now()})
		if awaits := test.want > 0; p.awaitSearches() != awaits || (status.Lag == Unknown) != awaits {
			t.Errorf("%s: lag %d, blockers %v", name, status.Lag, p.result.Blockers)
		}
	}
}

func TestKeySearch(t *testing.T) {
	for name, test := range map[string]struct {
		source, mirror fixedLog
		holes          record.Offset
		want           string
	}{
		"purged tombstone":     {"2:b=1", "0:a=1,,b=1", 3, "deleted"},
		"copied tombstone":     {"3:b=1", "0:a=1,,a,b=1", 4, "whole"},
		"replaced":             {"2:b=1 3:a=2", "0:a=1,,b=1 3:a=2", 3, "whole"},
		"replaced twice":       {"2:b=1 4:a=3 5:c=1", "0:a=1,,b=1 3:a=2 4:a=3 5:c=1", 3, "whole"},
		"not copied yet":       {"2:b=1 3:a=2", "0:a=1,,b=1", 3, "open"},
		"holes not appended":   {"0:a=1 2:b=1", "0:a=1", 3, "open"},
		"deleted, second pass": {"4:a=2,b=2", "0:a=1,b=1,c=1, 4:a=2,b=2", 6, "deleted"},
		"whole, second pass":   {"4:a=2,b=2,c=2", "0:a=1,b=1,c=1, 4:a=2,b=2,c=2", 7, "whole"},
	} {
		for _, policy := range []string{"compact", "delete"} {
			s, p := fixedPair(test.source, test.mirror, policy)
			p.checkpoint.Holes = test.holes
			k := newKeySearch(test.holes)
			k.maxKeys = 2
			for i := 0; i < 3 && p.checkpoint.awaitsSearch(); i++ {
				s.searchKeys([]*pair{p}, map[*pair]*keySearch{p: k})
			}
			got := "whole"
			if p.checkpoint.MissedTombstones {
				got = "deleted"
			} else if p.checkpoint.awaitsSearch() {
				got = "open"
			}
			if got != test.want || p.err != nil {
				t.Errorf("%s, %s: got %s, %v", name, policy, got, p.err)
			}
		}
	}
}

// namedLog is a fixedLog of topic t in leader epoch 0. It stores the checkpoints that it receives.
type namedLog struct {
	fixedLog
	stored *string
}

func (l namedLog) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := l.fixedLog.Request(node, req)
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}}}}
	case *kmsg.ListOffsetsResponse:
		resp.Topics[0].Topic = "t"
	case *kmsg.OffsetForLeaderEpochResponse:
		resp.Topics[0].Topic = "t"
	case *kmsg.FetchResponse:
		resp.Topics[0].Topic, resp.Topics[0].TopicID = "t", req.(*kmsg.FetchRequest).Topics[0].TopicID
	case *kmsg.AlterPartitionAssignmentsResponse:
		change, _ := linkwire.ChangeOf(req.(*kmsg.AlterPartitionAssignmentsRequest))
		*l.stored = string(change.Checkpoints[0].Data)
		return linkwire.Changed{}.Response(req), nil
	}
	return resp, err
}

func TestRoundsStoreTheResultOfAKeySearch(t *testing.T) {
	id := metadata.TopicID{1, 1}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.Link{ID: 1, Name: "l"},
		&metadata.AddTopic{ID: id, Name: "t"}, &metadata.Partition{Topic: id, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1},
		&metadata.Mirror{Topic: id, Link: 1}, &metadata.MirrorCheckpoint{Topic: id, Version: 1, Data: []byte(`{"holes":3}`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	for last, deleted := range map[fixedLog]bool{"b=1": true, "a=2": false} {
		var stored string
		s := scriptedSyncer(nil, nil)
		s.env, s.image = New(Env{Runtime: kclient.Immediate{}, Log: slog.New(slog.DiscardHandler), Image: func() metadata.Image { return image }}).env, image
		s.source.Transport, s.dest.Transport = namedLog{"2:" + last, nil}, namedLog{"0:a=1,," + last, &stored}
		mirror, _ := image.Topic("t")
		followed := []*metadata.Topic{mirror}
		err := cmp.Or(s.records.findDeletedKeys(followed), s.records.findDeletedKeys(followed))
		if err != nil || stored == "" || strings.Contains(stored, "holes") || strings.Contains(stored, "missed_tombstones") != deleted {
			t.Errorf("%s: stored %q, %v", last, stored, err)
		}
	}
}
