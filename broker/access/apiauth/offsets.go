package apiauth

// This file has the authorization rules of OffsetCommit, OffsetDelete and OffsetFetch. Each needs a
// permission on the group, which c.authorizeAPI takes from the API table, and another on each topic.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerRule(offsetCommit)
	registerRule(offsetDelete)
	registerRule(offsetFetch)
}

// The first versions that batch groups (OffsetFetch) and that name topics by id.
const (
	batchedOffsetsVersion = 8
	offsetTopicIDVersion  = 10
)

// offsetCommit needs READ on each topic. The offsets of the permitted topics are committed even if others are
// denied.
func offsetCommit(c *requestCheck, req *kmsg.OffsetCommitRequest) {
	if !c.requireAllowed(c.authorizeAPI(req.Group)) {
		return
	}
	removeDenied(c, "Topics", req.Topics, func(t *kmsg.OffsetCommitRequestTopic) error {
		if req.Version >= offsetTopicIDVersion {
			return c.authorizeTopicID(read, t.TopicID)
		}
		return c.authorizeTopic(read, t.Topic)
	})
}

// offsetDelete passes the request to the coordinator even if all its topics are denied, because an error
// for the group as a whole takes precedence over the errors of topics.
func offsetDelete(c *requestCheck, req *kmsg.OffsetDeleteRequest) {
	if !c.requireAllowed(c.authorizeAPI(req.Group)) {
		return
	}
	kept, rejected := partitionByError(req.Topics, func(t *kmsg.OffsetDeleteRequestTopic) error { return c.authorizeTopic(read, t.Topic) })
	c.Request = withField(req, "Topics", kept)
	editResponse(c, func(resp *kmsg.OffsetDeleteResponse, _ *authorizer.Access) {
		if resp.ErrorCode != wire.CodeNone {
			return
		}
		for _, r := range rejected {
			t := kmsg.OffsetDeleteResponseTopic{Topic: r.entry.Topic}
			for _, p := range r.entry.Partitions {
				t.Partitions = append(t.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: wire.Code(r.err)})
			}
			resp.Topics = append(resp.Topics, t)
		}
	})
}

// offsetFetch authorizes the groups in the request, but the topics in the response, because a request for all
// of a group's offsets names no topics. Letting the handler read denied offsets is safe, since it changes
// nothing. A denied topic gets an error if the request names it. Otherwise it is omitted, so that the client
// does not learn its name.
func offsetFetch(c *requestCheck, req *kmsg.OffsetFetchRequest) {
	if req.Version >= batchedOffsetsVersion {
		batchedOffsetFetch(c, req)
		return
	}
	if !c.requireAllowed(c.authorizeAPI(req.Group)) {
		return
	}
	editResponse(c, func(resp *kmsg.OffsetFetchResponse, access *authorizer.Access) {
		listsAll := req.Topics == nil
		hideDeniedOffsets(resp, listsAll, access)
	})
}

// batchedOffsetFetch is offsetFetch for the versions that have a list of groups.
func batchedOffsetFetch(c *requestCheck, req *kmsg.OffsetFetchRequest) {
	type groupTopic struct {
		group, topic string
		id           metadata.TopicID
	}
	key := func(group, topic string, id metadata.TopicID) groupTopic {
		if req.Version >= offsetTopicIDVersion {
			return groupTopic{group: group, id: id}
		}
		return groupTopic{group: group, topic: topic}
	}

	// The topics that the request lists for each group, by id or by name as the version requires.
	requested := map[groupTopic]bool{}
	for _, g := range req.Groups {
		for _, t := range g.Topics {
			requested[key(g.Group, t.Topic, t.TopicID)] = true
		}
	}
	removeDenied(c, "Groups", req.Groups, func(g *kmsg.OffsetFetchRequestGroup) error { return c.authorizeAPI(g.Group) })
	image := c.image // the edit runs after c has been reused
	editResponse(c, func(resp *kmsg.OffsetFetchResponse, access *authorizer.Access) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			kept := g.Topics[:0]
			for _, t := range g.Topics {
				err := authorizeOffsetsTopic(t, req.Version, image, access)
				if err != nil {
					failOffsets(t.Partitions, err)
				}
				if err == nil || requested[key(g.Group, t.Topic, t.TopicID)] {
					kept = append(kept, t)
				}
			}
			g.Topics = kept
		}
	})
}

// failOffsets replaces each offset with an error.
func failOffsets(partitions []kmsg.OffsetFetchResponseGroupTopicPartition, err error) {
	for i, p := range partitions {
		partitions[i] = kmsg.OffsetFetchResponseGroupTopicPartition(noOffset(p.Partition, err))
	}
}

// authorizeOffsetsTopic returns an error unless the client has DESCRIBE on a topic of the response.
func authorizeOffsetsTopic(t kmsg.OffsetFetchResponseGroupTopic, version int16, image metadata.Image, access *authorizer.Access) error {
	if version >= offsetTopicIDVersion {
		known, ok := image.LiveTopicByID(t.TopicID)
		if !ok {
			return metadata.ErrUnknownTopicID
		}
		t.Topic = known.Name
	}
	if !access.Allows(describe, authorizer.Topic, t.Topic) {
		return wire.ErrTopicAuthorization
	}
	return nil
}

// hideDeniedOffsets replaces the offsets of denied topics with errors, in a response before version 8. If the
// request was for all topics (listsAll), it omits denied topics instead.
func hideDeniedOffsets(resp *kmsg.OffsetFetchResponse, listsAll bool, access *authorizer.Access) {
	resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
		if access.Allows(describe, authorizer.Topic, t.Topic) {
			return false
		}
		for j, p := range t.Partitions {
			t.Partitions[j] = noOffset(p.Partition, wire.ErrTopicAuthorization)
		}
		return listsAll
	})
}

func noOffset(partition int32, err error) kmsg.OffsetFetchResponseTopicPartition {
	return kmsg.OffsetFetchResponseTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: wire.Code(err)}
}
