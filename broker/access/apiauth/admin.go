package apiauth

// This file has the authorization rules of the APIs that administer topics, configs and reassignments. A rule runs
// before the API's handler. c.authorizeAPI checks the permission that the API table lists (c.apiACL). requireAllowed
// rejects the whole request, while removeDenied takes only the denied entries out of it and adds their errors to the
// response.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

func init() {
	registerRule(createTopics)
	registerRule(deleteTopics)
	registerRule(func(c *requestCheck, req *kmsg.CreatePartitionsRequest) {
		removeDenied(c, "Topics", req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) error { return c.authorizeAPI(t.Topic) })
	})
	registerRule(func(c *requestCheck, req *kmsg.DescribeConfigsRequest) {
		if !c.requireAllowed(api.CheckConfigResourceTypes(req)) {
			return
		}
		removeDenied(c, "Resources", req.Resources, func(r *kmsg.DescribeConfigsRequestResource) error {
			return c.authorizeConfigs(r.ResourceType, r.ResourceName)
		})
	})
	registerRule(func(c *requestCheck, req *kmsg.AlterConfigsRequest) {
		removeDenied(c, "Resources", req.Resources, func(r *kmsg.AlterConfigsRequestResource) error {
			return c.authorizeConfigs(r.ResourceType, r.ResourceName)
		})
	})
	registerRule(func(c *requestCheck, req *kmsg.IncrementalAlterConfigsRequest) {
		removeDenied(c, "Resources", req.Resources, func(r *kmsg.IncrementalAlterConfigsRequestResource) error {
			return c.authorizeConfigs(r.ResourceType, r.ResourceName)
		})
		image := c.image
		editResponse(c, func(resp *kmsg.IncrementalAlterConfigsResponse, access *authorizer.Access) {
			for i := range resp.Resources {
				if r := &resp.Resources[i]; r.ResourceType == kmsg.ConfigResourceTypeBroker {
					hideTopics(&r.UnknownTags, access, image)
				}
			}
		})
	})
	registerRule(func(c *requestCheck, req *kmsg.DescribeUserSCRAMCredentialsRequest) {
		// A backup asks for the credentials' keys in a tagged field. They go only to a client that could replace them.
		if backupwire.ExportKeys.In(&req.UnknownTags) {
			c.requireAllowed(c.authorizeCluster(kmsg.ACLOperationAlter))
		} else {
			c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
		}
	})
	registerRule(func(c *requestCheck, req *kmsg.DescribeLogDirsRequest) {
		if call, _ := linkwire.CallOf(&req.UnknownTags); call != nil && call.NeedsAlter() {
			c.requireAllowed(c.authorizeCluster(kmsg.ACLOperationAlter))
		} else {
			c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
		}
	})
	registerRule(func(c *requestCheck, req *kmsg.AlterPartitionAssignmentsRequest) {
		// pawl's requests to balance replicas travel in a tagged field of this API. Asking for the status
		// of a balance changes nothing, so it needs only DESCRIBE. So does listing the trash. An undelete needs ALTER on the
		// cluster, since rights to a name say nothing about the records of an earlier topic with that name.
		balance, _ := wire.BalanceRequestOf(req)
		trash, _ := wire.TrashRequestOf(req)
		if balance != nil && balance.Action == wire.BalanceStatus || trash != nil && trash.Action == wire.TrashList {
			c.requireAllowed(c.authorizeCluster(describe)) // like ListPartitionReassignments
		} else {
			c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
		}
	})
}

// hideTopics takes the names and the number of the topics that the client may not describe out of a response's effects.
func hideTopics(tags *kmsg.Tags, access *authorizer.Access, image metadata.Image) {
	effects, ok := impact.Attached(tags)
	if !ok {
		return
	}
	var shown []impact.Effect
	seen := map[impact.Effect]bool{}
	for _, e := range effects {
		t, known := image.AnyTopic(e.Topic)
		visible := known && access.Allows(describe, authorizer.Topic, t.OriginalName())
		if e.Topic != "" && !visible {
			e.Subject, e.Topic = "at least one topic that you may not describe", ""
		}
		if !seen[e] {
			seen[e], shown = true, append(shown, e)
		}
	}
	impact.Attach(tags, shown)
}

// authorizeCreateTopic authorizes the creation of a topic, which needs CREATE on the cluster or on the topic.
func (c *requestCheck) authorizeCreateTopic(name string) error {
	if c.access.AllowsCluster(create) {
		return nil
	}
	return c.authorizeTopic(create, name)
}

// createTopics authorizes the creation of each topic. It also withholds a new topic's settings from a
// client without DESCRIBE_CONFIGS.
func createTopics(c *requestCheck, req *kmsg.CreateTopicsRequest) {
	removeDenied(c, "Topics", req.Topics, func(t *kmsg.CreateTopicsRequestTopic) error {
		// The objects that a topic takes over may be those of any other topic.
		if _, ok := wire.GetTagBytes(&t.UnknownTags, wire.TagRemoteTopic); ok {
			if err := c.authorizeCluster(kmsg.ACLOperationAlter); err != nil {
				return err
			}
		}
		return c.authorizeCreateTopic(t.Topic)
	})
	editResponse(c, func(resp *kmsg.CreateTopicsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if t.ErrorCode == wire.CodeNone && !access.Allows(kmsg.ACLOperationDescribeConfigs, authorizer.Topic, t.Topic) {
				t.ConfigErrorCode = wire.Code(wire.ErrTopicAuthorization)
				t.NumPartitions = -1
				t.ReplicationFactor = -1
				t.Configs = t.Configs[:0]
			}
		}
	})
}

// deleteTopics needs DELETE on the cluster, or else DELETE and DESCRIBE on each topic. Only a client
// with DESCRIBE learns that a topic does not exist, or which name belongs to an id.
func deleteTopics(c *requestCheck, req *kmsg.DeleteTopicsRequest) {
	if c.access.AllowsCluster(c.apiACL.Operation) {
		return
	}
	authorizeByName := func(name *string) error {
		if err := c.authorizeTopic(describe, *name); err != nil {
			return err
		}
		err := c.authorizeAPI(*name)
		if _, exists := c.image.Topic(*name); err != nil && !exists {
			return metadata.ErrUnknownTopic
		}
		return err
	}
	// Before version 6 the request has a list of names, TopicNames, whose results are in the response's
	// Topics. From version 6 on, each entry has either a name or an id.
	if req.Version < 6 {
		removeDenied(c, "TopicNames>Topics", req.TopicNames, authorizeByName)
		return
	}
	removeDenied(c, "Topics", req.Topics, func(t *kmsg.DeleteTopicsRequestTopic) error {
		hasID := t.TopicID != metadata.TopicID{}
		hasName := t.Topic != nil
		if hasID == hasName {
			return fmt.Errorf("%w: want either a topic name or an id", metadata.ErrInvalidRequest)
		}
		if hasName {
			return authorizeByName(t.Topic)
		}
		if err := c.authorizeTopicID(describe, t.TopicID); err != nil {
			return err
		}
		return c.authorizeTopicID(c.apiACL.Operation, t.TopicID)
	})
	// The error for a topic that was denied by id has no name. Add the name if the client may describe the
	// topic. The edit runs after c has been reused, so it takes the image from a local variable.
	image := c.image
	editResponse(c, func(resp *kmsg.DeleteTopicsResponse, access *authorizer.Access) {
		for i := range resp.Topics {
			result := &resp.Topics[i]
			t, exists := image.LiveTopicByID(result.TopicID)
			if exists && result.Topic == nil && access.Allows(describe, authorizer.Topic, t.Name) {
				result.Topic = &t.Name
			}
		}
	})
}

// authorizeConfigs authorizes the API's operation, DESCRIBE_CONFIGS or ALTER_CONFIGS, on a configuration
// resource.
func (c *requestCheck) authorizeConfigs(resource kmsg.ConfigResourceType, name string) error {
	switch resource {
	case kmsg.ConfigResourceTypeTopic:
		return c.authorizeTopic(c.apiACL.Operation, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.authorize(c.apiACL.Operation, authorizer.Group, name)
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return c.authorizeCluster(c.apiACL.Operation)
	}
	return fmt.Errorf("%w: unknown resource type %d", metadata.ErrInvalidRequest, resource)
}
