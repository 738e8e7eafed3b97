package group

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/storage/record"
)

func (w *consumerWorld) advance(d time.Duration) { w.pass(d, func(*Out) {}) }

// offsetRecord is a commit for partition 0 of topic t at the current time.
func (w *consumerWorld) offsetRecord(group string) Record {
	topic, _ := w.image.Topic("t")
	c := committedOffset{topicID: topic.ID, commitTime: w.at().Wall, expireTime: record.NoTimestamp}
	return Record{encodeOffsetKey(offsetKey{group, "t", 0}), encodeOffset(&c)}
}

func groupRecord(group string) Record {
	return consumerKey{kind: groupEpochKey, group: group}.record(groupEpochValue{epoch: 1}.encode())
}

// newExpiryWorld has a topic t and retains offsets for an hour.
func newExpiryWorld(t *testing.T) *consumerWorld {
	cfg := DefaultConfig()
	cfg.Retention = time.Hour
	w := newConsumerWorld(t, cfg)
	w.topic("t", 2)
	return w
}

func TestUnverifiedWallTimePostponesExpiry(t *testing.T) {
	w := newExpiryWorld(t)
	w.log = []Record{w.offsetRecord("simple"), groupRecord("consumer"), newClassic(nil, "classic").encodeRecord()}
	w.load(&Out{})
	w.skew = 24 * time.Hour
	w.advance(w.cfg.Retention + time.Minute)
	if ids := w.shard.groupIDs(); len(ids) != 3 {
		t.Fatalf("groups with an unverified clock: %v, want all three", ids)
	}
	w.skew = 0
	w.advance(unverifiedClockRetryDelay)
	if ids := w.shard.groupIDs(); len(ids) != 0 {
		t.Fatalf("groups with a verified clock: %v, want none", ids)
	}
}

func TestRetentionDoesNotStartAtUnverifiedWallTime(t *testing.T) {
	for _, skew := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		w := newExpiryWorld(t)
		w.log = []Record{w.offsetRecord("g"), groupRecord("g")}
		w.now, w.skew = 48*time.Hour, skew
		w.load(&Out{})
		w.skew = 0
		w.advance(w.cfg.Retention - time.Second)
		if !w.shard.hasOffsets("g") {
			t.Errorf("skew %v: offsets expired early", skew)
		}
		w.advance(2 * w.cfg.RetentionCheck)
		if w.shard.hasOffsets("g") {
			t.Errorf("skew %v: offsets did not expire", skew)
		}
	}
}

func TestRetentionOfEmptyConsumerGroupSurvivesReload(t *testing.T) {
	w := newExpiryWorld(t)
	w.settle(&Out{Records: []Record{w.offsetRecord("g")}})
	w.now += w.cfg.Retention
	w.join("a", nil, "t")
	w.leave("a", nil, leaveEpoch)
	left := w.at().Wall
	for i, want := range []bool{true, true, false} {
		w.shard = New(w.cfg, w.rng, w.image)
		for _, r := range w.log {
			if err := w.shard.ReplayAt(r, left); err != nil {
				t.Fatal(err)
			}
		}
		w.shard.Loaded(w.at(), &Out{})
		w.advance(w.cfg.Retention / 3)
		if got := w.shard.hasOffsets("g"); got != want {
			t.Fatalf("after %d/3 of the retention: has offsets = %v, want %v", i+1, got, want)
		}
	}
}
