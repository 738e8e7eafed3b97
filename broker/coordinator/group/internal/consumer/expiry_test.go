package consumer

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
)

func (w *consumerWorld) advance(d time.Duration) { w.Pass(d, func(*shard.Output) {}) }

// offsetRecord is a commit for partition 0 of topic t at the current time.
func (w *consumerWorld) offsetRecord(group string) shard.Record {
	topic, _ := w.Image.Topic("t")
	k := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "t"}
	v := kmsg.OffsetCommitValue{Version: 4, TopicID: topic.ID, CommitTimestamp: int64(w.At().Wall)}
	return shard.Record{Key: k.AppendTo(nil), Value: v.AppendTo(nil)}
}

func emptyClassicRecord(group string) shard.Record {
	v := kmsg.GroupMetadataValue{Version: 3, CurrentStateTimestamp: -1}
	return shard.NewRecord(format.ClassicGroup, group, "", v.AppendTo(nil))
}

func groupRecord(group string) shard.Record {
	return shard.NewRecord(format.ConsumerEpoch, group, "", groupEpochValue{epoch: 1}.encode())
}

// newExpiryWorld has a topic t and retains offsets for an hour.
func newExpiryWorld(t *testing.T) *consumerWorld {
	cfg := shard.DefaultConfig()
	cfg.Retention = time.Hour
	w := newConsumerWorld(t, cfg)
	w.Topic("t", 2)
	return w
}

func TestUnverifiedWallTimePostponesExpiry(t *testing.T) {
	w := newExpiryWorld(t)
	w.Log = []shard.Record{w.offsetRecord("simple"), groupRecord("consumer"), emptyClassicRecord("classic")}
	w.Load(&shard.Output{})
	w.Skew = 24 * time.Hour
	w.advance(w.Config.Retention + time.Minute)
	if ids := w.Shard.GroupIDs(); len(ids) != 3 {
		t.Fatalf("groups with an unverified clock: %v, want all three", ids)
	}
	w.Skew = 0
	w.advance(time.Second)
	if ids := w.Shard.GroupIDs(); len(ids) != 0 {
		t.Fatalf("groups with a verified clock: %v, want none", ids)
	}
}

func TestRetentionDoesNotStartAtUnverifiedWallTime(t *testing.T) {
	for _, skew := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		w := newExpiryWorld(t)
		w.Log = []shard.Record{w.offsetRecord("g"), groupRecord("g")}
		w.Now, w.Skew = 48*time.Hour, skew
		w.Load(&shard.Output{})
		w.Skew = 0
		w.advance(w.Config.Retention - time.Second)
		if !w.Shard.Offsets.Has("g") {
			t.Errorf("skew %v: offsets expired early", skew)
		}
		w.advance(2 * w.Config.RetentionCheck)
		if w.Shard.Offsets.Has("g") {
			t.Errorf("skew %v: offsets did not expire", skew)
		}
	}
}

func TestRetentionOfEmptyConsumerGroupSurvivesReload(t *testing.T) {
	w := newExpiryWorld(t)
	w.Settle(&shard.Output{Records: []shard.Record{w.offsetRecord("g")}})
	w.Now += w.Config.Retention
	w.join("a", nil, "t")
	w.leave("a", nil, validate.LeaveEpoch)
	left := w.At().Wall
	for i, want := range []bool{true, true, false} {
		w.Shard = newShard(w.Config, w.Rand, w.Image)
		for _, r := range w.Log {
			if err := w.Shard.ReplayAt(r, left); err != nil {
				t.Fatal(err)
			}
		}
		w.Shard.Start(w.At(), &shard.Output{})
		w.advance(w.Config.Retention / 3)
		if got := w.Shard.Offsets.Has("g"); got != want {
			t.Fatalf("after %d/3 of the retention: has offsets = %v, want %v", i+1, got, want)
		}
	}
}
