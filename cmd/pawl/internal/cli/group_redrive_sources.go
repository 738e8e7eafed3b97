package cli

// This file finds the source of a dead letter whose topic has since got another name or another id.

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// sourceTopics describes the topics that a share group consumes.
type sourceTopics struct {
	names    map[string]string // by topic id
	restored map[string]bool   // by name; a restore keeps the offsets, but not the id
}

func describeSources(ctx context.Context, client *kgo.Client, consumed kclient.GroupOffsets) (sourceTopics, error) {
	s := sourceTopics{names: map[string]string{}, restored: map[string]bool{}}
	for _, o := range consumed.Offsets {
		if _, done := s.restored[o.Topic]; done {
			continue
		}
		topic, err := findLeaders(ctx, client, o.Topic)
		var settings map[string]string
		if err == nil {
			s.names[formatTopicID(topic.ID)] = o.Topic
			settings, err = topicSettings(ctx, client, o.Topic)
		}
		if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return s, err
		}
		s.restored[o.Topic] = settings[metadata.RestoreIDConfig] != ""
	}
	return s, nil
}

// follow returns the present address of a dead letter's record, and whether that is in a restored copy of its topic.
func (s sourceTopics) follow(a recordAddress) (present recordAddress, isRestored bool) {
	if name, ok := s.names[a.topicID]; ok {
		a.topic = name
	} else if a.topicID != "" && s.restored[a.topic] {
		a.topicID, isRestored = "", true
	}
	return a, isRestored
}

// readMirrored returns the record of a dead letter from a topic with the same name and another id, or errTopicDeleted.
// A link keeps offsets and timestamps, and leaves no trace once it is deleted. A topic that was created again has only
// records that are newer than the letter, unless they were imported.
func (r *redriver) readMirrored(ctx context.Context, letter *kgo.Record, source recordAddress) (*kgo.Record, error) {
	if _, ok := r.consumed.Lookup(source.topic, source.partition); !ok {
		return nil, errTopicDeleted
	}
	source.topicID = ""
	var ends map[int32]int64
	err := r.call(ctx, source.topic, func(ctx context.Context) error {
		topic, err := r.topicOf(ctx, source)
		if err == nil {
			ends, err = partitionSet{client: r.client, topic: topic, partitions: []int32{source.partition}}.listOffsets(ctx, kclient.Latest, kclient.ReadUncommitted)
		}
		return err
	})
	if err != nil || source.offset >= ends[source.partition] {
		return nil, cmp.Or(err, errTopicDeleted)
	}
	record, err := r.readSource(ctx, source)
	if err == nil && (record == nil || record.Timestamp.After(letter.Timestamp)) {
		return nil, errTopicDeleted
	}
	return record, err
}
