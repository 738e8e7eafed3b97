package apiauth

// This file has the authorization rules of Metadata, DescribeTopicPartitions and DescribeCluster.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	rule(metadataRule)
	rule(describeTopicPartitions)
	rule(describeCluster)
}

// metadataRule removes the denied topics from the request, and adds their errors to the response. A
// denied topic gets the same error whether or not it exists. A listing of all topics omits it.
func metadataRule(c *check, req *kmsg.MetadataRequest) {
	if !c.require(wire.ValidateMetadata(req)) {
		return
	}
	// A topic needs the permission that the API table lists (c.acl). A topic that the request would
	// auto-create also needs the permission to create it. Before version 4, every request allows that.
	kept, rejected := split(req.Topics, func(t *kmsg.MetadataRequestTopic) error {
		if byID(t) {
			return c.topicID(c.acl.Operation, t.TopicID)
		}
		if err := c.tableACL(*t.Topic); err != nil {
			return err
		}
		if _, exists := c.image.Topic(*t.Topic); !exists && c.autoCreate && (req.Version < 4 || req.AllowAutoTopicCreation) {
			return c.createTopic(*t.Topic)
		}
		return nil
	})
	if rejected != nil {
		c.Request = withField(req, "Topics", kept)
	}
	edit(c, func(resp *kmsg.MetadataResponse, access *authorizer.Access) {
		if rejected != nil && len(kept) == 0 {
			resp.Topics = nil // in version 0 the empty list asked for all topics
		}
		// Filter a listing of all topics.
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.Topic != nil && !access.Allows(describe, authorizer.Topic, *t.Topic)
		})
		for i := range resp.Topics {
			if t := &resp.Topics[i]; req.IncludeTopicAuthorizedOperations && t.Topic != nil {
				t.AuthorizedOperations = access.AuthorizedOperations(authorizer.Topic, *t.Topic)
			}
		}
		// Add an error for each rejected topic, once even if the request repeats it. A topic that was
		// requested by id gets no name.
		type reference struct {
			name string
			id   metadata.TopicID
		}
		listed := map[reference]bool{}
		for _, r := range rejected {
			t, ref := kmsg.NewMetadataResponseTopic(), reference{id: r.entry.TopicID}
			if t.ErrorCode, t.TopicID = wire.Code(r.err), r.entry.TopicID; !byID(&r.entry) {
				t.Topic, ref.name = r.entry.Topic, *r.entry.Topic
			}
			if !listed[ref] {
				listed[ref], resp.Topics = true, append(resp.Topics, t)
			}
		}
		if req.IncludeClusterAuthorizedOperations {
			resp.AuthorizedOperations = clusterOperations(access)
		}
	})
}

func byID(t *kmsg.MetadataRequestTopic) bool {
	return t.TopicID != metadata.TopicID{} || t.Topic == nil
}

// clusterOperations returns the bit field of the client's authorized operations on the cluster. It is empty
// for a client without DESCRIBE on the cluster.
func clusterOperations(access *authorizer.Access) int32 {
	if !access.AllowsCluster(describe) {
		return 0
	}
	return access.AuthorizedOperations(authorizer.Cluster, authorizer.ClusterName)
}

// describeCluster needs no permission, except for ALTER on the controller listener. It removes pawl's
// tagged fields from the response unless the client has DESCRIBE on the cluster.
func describeCluster(c *check, req *kmsg.DescribeClusterRequest) {
	if c.listener == wire.ControllerListener && !c.require(c.cluster(kmsg.ACLOperationAlter)) { // KIP-919
		return
	}
	edit(c, func(resp *kmsg.DescribeClusterResponse, access *authorizer.Access) {
		if req.IncludeClusterAuthorizedOperations && resp.ErrorCode == wire.CodeNone {
			resp.ClusterAuthorizedOperations = clusterOperations(access)
		}
		if !access.AllowsCluster(describe) {
			resp.UnknownTags = kmsg.Tags{}
			for i := range resp.Brokers {
				resp.Brokers[i].UnknownTags = kmsg.Tags{}
			}
		}
	})
}

// describeTopicPartitions turns a request for all topics into one that lists the permitted topics, so
// that neither a page of the response nor its cursor reveals the name of a denied topic.
func describeTopicPartitions(c *check, req *kmsg.DescribeTopicPartitionsRequest) {
	type topic = kmsg.DescribeTopicPartitionsRequestTopic
	// page is the request that the handler will get. first is the topic at which the cursor resumes the
	// listing, which is in name order, or "" without a cursor.
	page, first := *req, ""
	isFirst := func(t topic) bool { return t.Topic == first }
	if req.Cursor != nil {
		first = req.Cursor.Topic
		// If the request lists topics, the cursor must name one of them.
		if req.Cursor.Partition < 0 || len(req.Topics) > 0 && !slices.ContainsFunc(req.Topics, isFirst) {
			c.require(metadata.ErrInvalidRequest)
			return
		}
	}
	page.Topics = slices.DeleteFunc(slices.Clone(req.Topics), func(t topic) bool { return t.Topic < first })
	if len(req.Topics) == 0 {
		for t := range c.image.Topics() {
			if t.Name >= first && c.access.Allows(describe, authorizer.Topic, t.Name) {
				page.Topics = append(page.Topics, topic{Topic: t.Name})
			}
		}
	}
	// If the cursor's topic will not be in the list, drop the cursor. The listing then starts at the next
	// topic.
	if !slices.ContainsFunc(page.Topics, isFirst) || !c.access.Allows(describe, authorizer.Topic, first) {
		page.Cursor = nil
	}
	// The handler would take an empty list to mean all topics, so respond here.
	if c.Request = &page; len(page.Topics) == 0 {
		c.respond(req.ResponseKind())
		return
	}
	edit(c, func(resp *kmsg.DescribeTopicPartitionsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			resp.Topics[i].AuthorizedOperations = access.AuthorizedOperations(authorizer.Topic, *resp.Topics[i].Topic)
		}
	})
	// Remove the denied topics that the client named itself. They get an error in the response.
	narrow(c, "Topics", page.Topics, func(t *topic) error { return c.tableACL(t.Topic) })
}
