package httpproxy

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// This file has the endpoints that give a consumer instance its partitions. An instance (type consumer) is a consumer
// that the proxy keeps for an HTTP client between requests. It either subscribes to topics and gets its partitions from
// its group, or is assigned partitions explicitly.

const (
	maxSubscribedTopics = 1000
	maxPatternBytes     = 1024
)

type subscription struct {
	Topics  []string `json:"topics"`
	Pattern string   `json:"topic_pattern,omitempty"`
}

func (s subscription) isEmpty() bool { return len(s.Topics) == 0 && s.Pattern == "" }

type partitionList struct {
	Partitions []topicPartition `json:"partitions"`
}

func getSubscription(_ *request, c *consumer) (any, error) {
	return subscription{Topics: append([]string{}, c.subscription.Topics...), Pattern: c.subscription.Pattern}, nil
}

// subscribe replaces the subscription. The instance joins its group in the background.
func subscribe(r *request, c *consumer) (any, error) {
	var s subscription
	if err := r.decodeBody(&s); err != nil {
		return nil, err
	}
	options, err := r.subscriptionOptions(s)
	if err != nil {
		return nil, err
	}
	if c.subscription.isEmpty() && len(c.assigned()) > 0 {
		return nil, access.CodedErrorf(codeIllegalState, "the instance has assigned partitions; DELETE its subscription first")
	}
	if slices.Equal(s.Topics, c.subscription.Topics) && s.Pattern == c.subscription.Pattern {
		return nil, nil
	}
	if _, err := unsubscribe(r, c); err != nil {
		return nil, err
	}
	if err := c.connect(append(options, c.groupOptions()...)...); err != nil {
		return nil, err
	}
	c.subscription = s
	return nil, nil
}

// subscriptionOptions validates a subscription. Its topics need not exist yet.
func (r *request) subscriptionOptions(s subscription) ([]kgo.Opt, error) {
	switch {
	case s.isEmpty():
		return nil, invalidPayload("want topics or topic_pattern")
	case len(s.Topics) > 0 && s.Pattern != "":
		return nil, access.CodedErrorf(codeIllegalState, "topics and topic_pattern exclude each other")
	case len(s.Topics) > maxSubscribedTopics || len(s.Pattern) > maxPatternBytes:
		return nil, invalidPayload("want at most %d topics, or a topic_pattern of at most %d bytes", maxSubscribedTopics, maxPatternBytes)
	case s.Pattern != "":
		if _, err := regexp.Compile(s.Pattern); err != nil {
			return nil, invalidPayload("topic_pattern: %v", err)
		}
		return []kgo.Opt{kgo.ConsumeRegex(), kgo.ConsumeTopics("^(?:" + s.Pattern + ")$")}, nil
	}
	for _, topic := range s.Topics {
		if err := metadata.ValidateTopicName(topic); err != nil {
			return nil, invalidPayload("%.400v", err)
		}
		if err := r.caller.Require(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic); err != nil {
			return nil, err
		}
	}
	return []kgo.Opt{kgo.ConsumeTopics(s.Topics...)}, nil
}

// groupOptions make a Kafka client join the instance's group and pass each change of its assignment to the instance.
// The client must not consume on its own, because the instance keeps its own positions.
func (c *consumer) groupOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumerGroup(c.key.group),
		kgo.DisableAutoCommit(),
		kgo.HeartbeatInterval(time.Second),
		kgo.MetadataMinAge(time.Second),
		kgo.MetadataMaxAge(5 * time.Second), // finds new topics and partitions
		kgo.AdjustFetchOffsetsFn(func(context.Context, map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			return nil, nil // so that the client fetches nothing
		}),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { c.addPartitions(partitions) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { c.removePartitions(partitions) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
			if len(partitions) > 0 {
				c.settleDelivery()
				c.tryAutoCommit(ctx, client) // after a failure, the next owner delivers some records again
			}
			c.removePartitions(partitions)
		}),
	}
}

// unsubscribe drops the subscription or the explicit assignment, even if the automatic commit before that fails.
func unsubscribe(r *request, c *consumer) (any, error) {
	defer c.disconnect()
	return nil, c.autoCommitWithRetries(r.ctx)
}

func getAssignment(_ *request, c *consumer) (any, error) {
	return partitionList{sortedPartitions(maps.Keys(c.assigned()))}, nil
}

// assign replaces the explicit assignment.
func assign(r *request, c *consumer) (any, error) {
	var body partitionList
	if err := r.decodeBody(&body); err != nil {
		return nil, err
	}
	if body.Partitions == nil {
		return nil, invalidPayload("want partitions")
	}
	if !c.subscription.isEmpty() {
		return nil, access.CodedErrorf(codeIllegalState, "the instance has a subscription; DELETE it first")
	}
	dropped := c.assigned()
	for _, tp := range body.Partitions {
		if _, err := r.partition(tp, kmsg.ACLOperationRead); err != nil {
			return nil, err
		}
		delete(dropped, tp)
	}
	if err := c.connect(); err != nil {
		return nil, err
	}
	if err := c.autoCommitWithRetries(r.ctx); err != nil {
		return nil, err
	}
	c.removePartitions(byTopic(slices.Collect(maps.Keys(dropped))))
	c.addPartitions(byTopic(body.Partitions))
	return nil, nil
}
