package apiauth

// This file has the authorization rules of the APIs that administer topics, configs and reassignments.
// In a rule, c.require rejects the whole request if it is given an error, and narrow removes the denied
// entries from a list of the request. c.acl is the permission that the API table lists for the API, and
// c.tableACL checks it on a named resource.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	rule(createTopics)
	rule(deleteTopics)
	rule(func(c *check, req *kmsg.CreatePartitionsRequest) {
		narrow(c, "Topics", req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) error { return c.tableACL(t.Topic) })
	})
	rule(func(c *check, req *kmsg.DescribeConfigsRequest) {
		if !c.require(api.CheckDescribedTypes(req)) {
			return
		}
		narrow(c, "Resources", req.Resources, func(r *kmsg.DescribeConfigsRequestResource) error {
			return c.configs(r.ResourceType, r.ResourceName)
		})
	})
	rule(func(c *check, req *kmsg.AlterConfigsRequest) {
		narrow(c, "Resources", req.Resources, func(r *kmsg.AlterConfigsRequestResource) error {
			return c.configs(r.ResourceType, r.ResourceName)
		})
	})
	rule(func(c *check, req *kmsg.IncrementalAlterConfigsRequest) {
		narrow(c, "Resources", req.Resources, func(r *kmsg.IncrementalAlterConfigsRequestResource) error {
			return c.configs(r.ResourceType, r.ResourceName)
		})
	})
	rule(func(c *check, req *kmsg.AlterPartitionAssignmentsRequest) {
		// pawl's requests to balance replicas travel in a tagged field of this API. Asking for the status
		// of a balance changes nothing, so it needs only DESCRIBE.
		if balance, _ := wire.BalanceRequestOf(req); balance != nil && balance.Action == wire.BalanceStatus {
			c.require(c.cluster(describe)) // like ListPartitionReassignments
		} else {
			c.require(c.tableACL(authorizer.ClusterName))
		}
	})
}

// createTopic authorizes the creation of a topic, which needs CREATE on the cluster or on the topic.
func (c *check) createTopic(name string) error {
	if c.access.AllowsCluster(create) {
		return nil
	}
	return c.topic(create, name)
}

// createTopics authorizes the creation of each topic. It also withholds a new topic's settings from a
// client without DESCRIBE_CONFIGS.
func createTopics(c *check, req *kmsg.CreateTopicsRequest) {
	narrow(c, "Topics", req.Topics, func(t *kmsg.CreateTopicsRequestTopic) error { return c.createTopic(t.Topic) })
	edit(c, func(resp *kmsg.CreateTopicsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if t.ErrorCode == wire.CodeNone && !access.Allows(kmsg.ACLOperationDescribeConfigs, authorizer.Topic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor = wire.Code(wire.ErrTopicAuthorization), -1, -1
				t.Configs = t.Configs[:0]
			}
		}
	})
}

// deleteTopics needs DELETE on the cluster, or else DELETE and DESCRIBE on each topic. Only a client
// with DESCRIBE learns that a topic does not exist, or which name belongs to an id.
func deleteTopics(c *check, req *kmsg.DeleteTopicsRequest) {
	if c.access.AllowsCluster(c.acl.Operation) {
		return
	}
	byName := func(name *string) error {
		if err := c.topic(describe, *name); err != nil {
			return err
		}
		err := c.tableACL(*name)
		if _, exists := c.image.Topic(*name); err != nil && !exists {
			return metadata.ErrUnknownTopic
		}
		return err
	}
	// Before version 6 the request has a list of names, TopicNames, whose results are in the response's
	// Topics. From version 6 on, each entry has either a name or an id.
	if req.Version < 6 {
		narrow(c, "TopicNames>Topics", req.TopicNames, byName)
		return
	}
	narrow(c, "Topics", req.Topics, func(t *kmsg.DeleteTopicsRequestTopic) error {
		switch hasID := t.TopicID != (metadata.TopicID{}); {
		case hasID == (t.Topic != nil):
			return fmt.Errorf("%w: want either a topic name or an id", metadata.ErrInvalidRequest)
		case !hasID:
			return byName(t.Topic)
		}
		if err := c.topicID(describe, t.TopicID); err != nil {
			return err
		}
		return c.topicID(c.acl.Operation, t.TopicID)
	})
	// The error for a topic that was denied by id has no name. Add the name if the client may describe the
	// topic. The edit runs after c has been reused, so it takes the image from a local variable.
	image := c.image
	edit(c, func(resp *kmsg.DeleteTopicsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			result := &resp.Topics[i]
			if t, ok := image.TopicByID(result.TopicID); ok && result.Topic == nil && access.Allows(describe, authorizer.Topic, t.Name) {
				result.Topic = &t.Name
			}
		}
	})
}

// configs authorizes the API's operation, DESCRIBE_CONFIGS or ALTER_CONFIGS, on a configuration
// resource.
func (c *check) configs(resource kmsg.ConfigResourceType, name string) error {
	switch resource {
	case kmsg.ConfigResourceTypeTopic:
		return c.topic(c.acl.Operation, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.authorize(c.acl.Operation, authorizer.Group, name)
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return c.cluster(c.acl.Operation)
	}
	return fmt.Errorf("%w: unknown resource type %d", metadata.ErrInvalidRequest, resource)
}
