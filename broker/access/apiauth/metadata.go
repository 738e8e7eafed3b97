package apiauth

// This file has the authorization rules of Metadata, DescribeTopicPartitions and DescribeCluster.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerRule(metadataRule)
	registerRule(describeTopicPartitions)
	registerRule(describeCluster)
}

// metadataRule removes the denied topics from the request, and adds their errors to the response. A
// denied topic gets the same error whether or not it exists. A listing of all topics omits it.
func metadataRule(c *requestCheck, req *kmsg.MetadataRequest) {
	if !c.requireAllowed(wire.ValidateMetadata(req)) {
		return
	}
	mayAutoCreate := c.autoCreateTopics && (req.Version < 4 || req.AllowAutoTopicCreation) // the field is new in version 4
	kept, rejected := partitionByError(req.Topics, func(t *kmsg.MetadataRequestTopic) error {
		return c.authorizeMetadataTopic(t, mayAutoCreate)
	})
	if rejected != nil {
		c.Request = withField(req, "Topics", kept)
	}
	editResponse(c, func(resp *kmsg.MetadataResponse, access *authorizer.Access) {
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
		addRejectedTopics(resp, rejected)
		if req.IncludeClusterAuthorizedOperations {
			resp.AuthorizedOperations = clusterOperations(access)
		}
	})
}

// authorizeMetadataTopic checks the permission that the API table lists. A topic that the request would auto-create also
// needs the permission to create it.
func (c *requestCheck) authorizeMetadataTopic(t *kmsg.MetadataRequestTopic, mayAutoCreate bool) error {
	if isRequestedByID(t) {
		return c.authorizeTopicID(c.apiACL.Operation, t.TopicID)
	}
	if err := c.authorizeAPI(*t.Topic); err != nil {
		return err
	}
	if _, exists := c.image.Topic(*t.Topic); !exists && mayAutoCreate {
		return c.authorizeCreateTopic(*t.Topic)
	}
	return nil
}

// addRejectedTopics adds an error for each rejected topic, once even if the request repeats it. A topic that
// was requested by id gets no name.
func addRejectedTopics(resp *kmsg.MetadataResponse, rejected []rejection[kmsg.MetadataRequestTopic]) {
	type topicKey struct {
		name string
		id   metadata.TopicID
	}
	added := map[topicKey]bool{}
	for _, r := range rejected {
		key := topicKey{id: r.entry.TopicID}
		t := kmsg.NewMetadataResponseTopic()
		t.ErrorCode = wire.Code(r.err)
		t.TopicID = r.entry.TopicID
		if !isRequestedByID(&r.entry) {
			t.Topic = r.entry.Topic
			key.name = *r.entry.Topic
		}
		if !added[key] {
			added[key] = true
			resp.Topics = append(resp.Topics, t)
		}
	}
}

func isRequestedByID(t *kmsg.MetadataRequestTopic) bool {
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
func describeCluster(c *requestCheck, req *kmsg.DescribeClusterRequest) {
	if op, ok := registrywire.OpOf(req); ok { // a tagged field makes it a request to the schema registry
		c.requireAllowed(c.authorizeSchemas(op))
		return
	}
	if c.listener == wire.ControllerListener && !c.requireAllowed(c.authorizeCluster(kmsg.ACLOperationAlter)) { // KIP-919
		return
	}
	editResponse(c, func(resp *kmsg.DescribeClusterResponse, access *authorizer.Access) {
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
func describeTopicPartitions(c *requestCheck, req *kmsg.DescribeTopicPartitionsRequest) {
	type topic = kmsg.DescribeTopicPartitionsRequestTopic
	filtered := *req  // the request that the handler will get
	cursorTopic := "" // the topic at which the listing resumes, in name order
	isCursorTopic := func(t topic) bool { return t.Topic == cursorTopic }
	if req.Cursor != nil {
		cursorTopic = req.Cursor.Topic
		// If the request lists topics, the cursor must name one of them.
		if req.Cursor.Partition < 0 || len(req.Topics) > 0 && !slices.ContainsFunc(req.Topics, isCursorTopic) {
			c.requireAllowed(metadata.ErrInvalidRequest) // rejects the whole request
			return
		}
	}
	filtered.Topics = slices.DeleteFunc(slices.Clone(req.Topics), func(t topic) bool { return t.Topic < cursorTopic })
	if len(req.Topics) == 0 {
		for t := range c.image.Topics() {
			if t.Name >= cursorTopic && c.access.Allows(describe, authorizer.Topic, t.Name) {
				filtered.Topics = append(filtered.Topics, topic{Topic: t.Name})
			}
		}
	}
	// If the cursor's topic will not be in the list, drop the cursor. The listing then starts at the next
	// topic.
	if !slices.ContainsFunc(filtered.Topics, isCursorTopic) || !c.access.Allows(describe, authorizer.Topic, cursorTopic) {
		filtered.Cursor = nil
	}
	c.Request = &filtered

	// The handler would take an empty list to mean all topics, so respond here.
	if len(filtered.Topics) == 0 {
		c.respond(req.ResponseKind())
		return
	}
	editResponse(c, func(resp *kmsg.DescribeTopicPartitionsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			resp.Topics[i].AuthorizedOperations = access.AuthorizedOperations(authorizer.Topic, *resp.Topics[i].Topic)
		}
	})
	// Remove the denied topics that the client named itself. They get an error in the response.
	removeDenied(c, "Topics", filtered.Topics, func(t *topic) error { return c.authorizeAPI(t.Topic) })
}

// authorizeSchemas authorizes a request to the schema registry that arrives over the Kafka protocol. Such a request
// bypasses the ACLs of subjects and the compatibility checks. So a read needs READ on the registry's topic, which
// reveals all schemas anyway. A write needs ALTER on the cluster, with which a client could grant itself any
// permission.
func (c *requestCheck) authorizeSchemas(op registrywire.Op) error {
	if op == registrywire.OpPing {
		return nil
	}
	if op.IsWrite() {
		return c.authorizeCluster(kmsg.ACLOperationAlter)
	}
	return c.authorizeTopic(read, metadata.Schemas)
}
