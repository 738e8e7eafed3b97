package group

import (
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file relates a streams group's topology to the cluster's topics, and creates its internal topics.

// streamsLayout caches a topology's layout: its numbers of tasks and partitions given the cluster's topics, or the
// problem that keeps it from running.
type streamsLayout struct {
	*topology.Layout
	topicsHash int64 // of the ids and partition counts of the topology's topics
	current    bool  // no topic of the cluster has changed since
}

// resolveLayout returns the layout of the group's topology t under the current metadata.
func (g *streamsGroup) resolveLayout(t *topology.Topology) streamsLayout {
	if g.layout.current {
		return g.layout
	}
	h := fnvOffsetBasis
	for _, name := range t.Topics() {
		if topic, ok := g.shard.image.Topic(name); ok {
			h = h.addString(string(topic.ID[:])).addInt(int64(topic.Partitions))
		}
	}
	l := streamsLayout{Layout: g.layout.Layout, topicsHash: int64(h), current: true}
	if l.Layout == nil || l.topicsHash != g.layout.topicsHash {
		l.Layout = t.Resolve(g.shard.partitionCount)
	}
	return l
}

// partitionCount returns 0 for a topic that does not exist.
func (s *Shard) partitionCount(name string) int32 {
	if topic, ok := s.image.Topic(name); ok {
		return topic.Partitions
	}
	return 0
}

// topicCreation tracks the CreateTopics requests of a group, of which one is in flight at a time.
type topicCreation struct {
	notBefore clock.Instant // the earliest time of the next request; Never while one is in flight
	failure   string        // why the last request failed, or ""
}

// createInternalTopics asks the controller for the missing internal topics, with the permissions and quota of the
// client that sent r. It returns the known reason why they are still missing, or "".
func (g *streamsGroup) createInternalTopics(r *wire.Request, at Moment, out *Out) (obstacle string) {
	client := r.Context()
	if mayCreate := g.shard.cfg.MayCreate; mayCreate != nil {
		var denied []string
		for _, topic := range g.layout.Missing {
			if !mayCreate(client, topic.Topic) {
				denied = append(denied, topic.Topic)
			}
		}
		if len(denied) > 0 {
			return "the client lacks the permission CREATE on " + topology.Summarize(denied)
		}
	}
	if at.Now >= g.creation.notBefore {
		req := createTopicsRequest(g.layout.Missing)
		client.Attach(&req.UnknownTags)
		wire.SetTagBytes(&req.UnknownTags, wire.TagClientID, []byte(r.ClientID))
		g.creation.notBefore = clock.Never
		out.calls = append(out.calls, brokerCall{to: coordination.ActiveController, request: req, done: g.topicsCreated})
	}
	return g.creation.failure
}

func createTopicsRequest(topics []kmsg.TopicInfo) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = 7
	for _, topic := range topics {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = topic.Topic, topic.NumPartitions, topic.ReplicationFactor
		if t.ReplicationFactor == 0 {
			t.ReplicationFactor = -1 // the broker's default
		}
		for _, c := range topic.Configs {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// topicsCreated takes the outcome of a CreateTopics request. A later heartbeat retries if topics are still missing.
func (g *streamsGroup) topicsCreated(resp kmsg.Response, err error, at Moment, out *Out) {
	previous := g.creation.failure
	g.creation = topicCreation{notBefore: at.Now.Add(g.durationSetting("streams.heartbeat.interval.ms"))}
	if err != nil {
		g.creation.failure = "the controller did not respond"
		return
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		if t.ErrorCode == wire.CodeNone || t.ErrorCode == wire.Code(metadata.ErrTopicExists) {
			continue
		}
		cause := wire.ErrorOf(t.ErrorCode).Error()
		if t.ErrorMessage != nil {
			cause = *t.ErrorMessage
		}
		g.creation.failure = fmt.Sprintf("creating %s failed: %.1000s", t.Topic, cause)
		if g.creation.failure != previous {
			g.log(out, slog.LevelWarn, "cannot create an internal topic of a streams group",
				slog.String("topic", t.Topic), slog.String("err", cause))
		}
		return
	}
}
