package streams

import (
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// layout caches a topology's layout: its numbers of tasks and partitions given the cluster's topics, or the
// problem that keeps it from running.
type layout struct {
	*topology.Layout
	topicsHash    int64  // of the ids and partition counts of the topology's topics
	topicsVersion uint64 // the shard's, when the layout was resolved
}

// resolveLayout returns the layout of the group's topology t under the current metadata.
func (g *group) resolveLayout(t *topology.Topology) layout {
	if g.layout.Layout != nil && g.layout.topicsVersion == g.Shard.TopicsVersion {
		return g.layout
	}
	h := shard.InitialHash
	for _, name := range t.Topics() {
		if topic, ok := g.Shard.Image.Topic(name); ok {
			h = h.AddString(string(topic.ID[:])).AddInt(int64(topic.Partitions))
		}
	}
	l := layout{Layout: g.layout.Layout, topicsHash: int64(h), topicsVersion: g.Shard.TopicsVersion}
	if l.Layout == nil || l.topicsHash != g.layout.topicsHash {
		l.Layout = t.Resolve(g.groups.partitionCount)
	}
	return l
}

// partitionCount returns 0 for a topic that does not exist.
func (gs *Groups) partitionCount(name string) int32 {
	if topic, ok := gs.shard.Image.Topic(name); ok {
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
func (g *group) createInternalTopics(r *wire.Request, at shard.EventTime, out *shard.Output) (obstacle string) {
	client := r.Context()
	if mayCreate := g.Shard.Config.MayCreate; mayCreate != nil {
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
		out.Call(coordination.ActiveController, req, g.topicsCreated)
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
func (g *group) topicsCreated(resp kmsg.Response, err error, at shard.EventTime, out *shard.Output) {
	previous := g.creation.failure
	g.creation = topicCreation{notBefore: at.Now.Add(g.DurationSetting("streams.heartbeat.interval.ms"))}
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
			g.Log(out, slog.LevelWarn, "cannot create an internal topic of a streams group",
				slog.String("topic", t.Topic), slog.String("err", cause))
		}
		return
	}
}
