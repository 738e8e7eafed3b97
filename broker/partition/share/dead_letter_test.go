package share

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestFateOfARejectedRecord(t *testing.T) {
	queueID, oldQueueID := metadata.TopicID{3}, metadata.TopicID{4}
	enabled := []metadata.Config{{Name: queueEnableConfig, Value: "true"}}
	named := func(topic string) metadata.Record {
		return &metadata.ConfigureGroup{Group: "g", Name: metadata.DeadLetterTopicConfig, Value: topic}
	}
	sourceIsQueue := []metadata.Record{
		&metadata.SetTrash{Topic: topicID, Name: "dlq.g"}, &metadata.ConfigureTopic{Topic: topicID, Name: queueEnableConfig, Value: "true"},
	}
	for _, c := range []struct {
		name             string
		records          []metadata.Record
		pending, letters int64
		creates          bool
	}{
		{name: "the source is the default topic", records: sourceIsQueue},
		{name: "the source is the named topic", records: append(sourceIsQueue, named("dlq.g")), letters: 1},
		{name: "the named topic is missing", records: []metadata.Record{named("dlq.t")}, pending: 1, creates: true},
		{name: "its name lacks the prefix", records: []metadata.Record{named("orders")}, pending: 1},
		{name: "an earlier topic is in the trash", letters: 1, records: []metadata.Record{
			&metadata.AddTopic{ID: oldQueueID, Name: "dlq.g"}, ledBy(2, oldQueueID, 0, 0),
			&metadata.SetTrash{Topic: oldQueueID, Name: "dlq.g", Trash: metadata.Trash{Deletion: 1}},
			&metadata.AddTopic{ID: queueID, Name: "dlq.g", Configs: enabled}, ledBy(2, queueID, 0, 0),
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newTestHost(t, 1, 1)
			h.apply(&metadata.SetFeatureLevel{Level: metadata.LevelSafeDefaults},
				&metadata.ConfigureBroker{Node: metadata.EveryBroker, Name: "errors.deadletterqueue.auto.create.topics.enable", Value: "true"})
			for _, r := range c.records {
				h.apply(r)
			}
			h.fetch("a", 10)
			h.want(h.ack("a", 0, 0, 0, ackReject))
			h.advance(time.Second)
			s := h.m.Sample(h.now)
			if got := s.Partitions[0].PendingDeadLetters; got != c.pending {
				t.Errorf("%d dead letters are pending, want %d", got, c.pending)
			}
			if s.Stats.DeadLetters != c.letters {
				t.Errorf("%d dead letters are written, want %d", s.Stats.DeadLetters, c.letters)
			}
			if h.askedController != c.creates {
				t.Errorf("the topic is requested: %t, want %t", h.askedController, c.creates)
			}
		})
	}
}

func TestLeaderLooksForPendingDeadLettersAtItsStart(t *testing.T) {
	h := newTestHost(t, 1, 1)
	h.apply(&metadata.ConfigureGroup{Group: "g", Name: metadata.DeadLetterTopicConfig, Value: "dlq.t"})
	h.m = New(h.m.cfg)
	h.m.Start(h.image, metadata.BrokerConfig{})
	if h.flush(); h.calls != 1 {
		t.Errorf("got %d calls to the share coordinator, want 1", h.calls)
	}
}

// A reminder that kept its place among the concurrent loads would in the end block all others.
func TestRemindersLeaveNoLoadInProgress(t *testing.T) {
	h := newTestHost(t, 2, 1)
	h.apply(ledBy(2, topicID, 1, 1))
	remindTwice := func() {
		for _, index := range []int32{0, 0, 1} {
			h.m.Resume(sharestate.Key{Group: "g", TopicID: topicID, Partition: index})
		}
		if h.flush(); h.m.resumer.loading != 0 {
			t.Fatalf("%d loads are in progress", h.m.resumer.loading)
		}
	}
	if remindTwice(); h.calls != 1 {
		t.Errorf("got %d calls to the share coordinator, want 1", h.calls)
	}
	h.fetch("a", 10) // keeps the partition loaded
	remindTwice()
}
