package apiauth

// This file has the authorization rules of FindCoordinator and the consumer group APIs. A rule runs before the
// request's handler. The c.authorize methods only test a permission; c.authorizeAPI tests the API's main one, c.apiACL.
// c.requireAllowed rejects the whole request if it is given an error, and c.respond answers without the handler.
// removeDenied rejects single entries, and editResponse changes the handler's response afterwards.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerResourceRule(func(req *kmsg.JoinGroupRequest) string { return req.Group })
	registerResourceRule(func(req *kmsg.SyncGroupRequest) string { return req.Group })
	registerResourceRule(func(req *kmsg.HeartbeatRequest) string { return req.Group })
	registerResourceRule(func(req *kmsg.LeaveGroupRequest) string { return req.Group })
	registerRule(func(c *requestCheck, req *kmsg.DeleteGroupsRequest) { c.removeDeniedGroups(req.Groups) })
	registerRule(findCoordinator)
	registerRule(listGroups)
	registerRule(describeGroups)
	registerRule(consumerGroupHeartbeat)
	registerRule(consumerGroupDescribe)
}

// removeDeniedGroups removes from the request the groups on which the client lacks the API's permission.
func (c *requestCheck) removeDeniedGroups(groups []string) {
	removeDenied(c, "Groups", groups, func(group *string) error { return c.authorizeAPI(*group) })
}

// findCoordinator authorizes each key as a group id or a transactional id, according to the coordinator
// type. Any other type needs CLUSTER_ACTION. Before version 4 a request has one key, and is rejected as a
// whole. From version 4 on, only the denied keys are removed from it.
func findCoordinator(c *requestCheck, req *kmsg.FindCoordinatorRequest) {
	const groupKey, transactionKey = 0, 1
	authorizeKey := func(key *string) error {
		switch req.CoordinatorType {
		case groupKey:
			return c.authorize(c.apiACL.Operation, authorizer.Group, *key)
		case transactionKey:
			return c.authorize(c.apiACL.Operation, authorizer.TransactionalID, *key)
		}
		return c.authorizeCluster(clusterAction)
	}
	switch {
	case req.Version < 4:
		c.requireAllowed(authorizeKey(&req.CoordinatorKey))
	case len(req.CoordinatorKeys) == 0:
		c.respond(req.ResponseKind()) // the handler would create the coordinator's topic
	default:
		// The errors of the request's CoordinatorKeys go to the response's field Coordinators.
		removeDenied(c, "CoordinatorKeys>Coordinators", req.CoordinatorKeys, authorizeKey)
	}
}

// listGroups lists all groups for a client with DESCRIBE on the cluster. For any other, it removes the
// groups that the client may not describe from the response.
func listGroups(c *requestCheck, req *kmsg.ListGroupsRequest) {
	// A backup lists the groups of one shard, a partition of __consumer_offsets, at a time. It is rejected rather than
	// given a filtered list, which would silently leave groups out.
	if _, ofShard := backupwire.ShardOf(&req.UnknownTags); ofShard {
		c.requireAllowed(c.authorizeCluster(describe))
		return
	}
	if c.access.AllowsCluster(describe) {
		return
	}
	editResponse(c, func(resp *kmsg.ListGroupsResponse, access *authorizer.Access) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !access.Allows(describe, authorizer.Group, g.Group)
		})
	})
}

// describeGroups removes the denied groups from the request, and adds the client's authorized operations to
// the response if the request asks for them (KIP-430).
func describeGroups(c *requestCheck, req *kmsg.DescribeGroupsRequest) {
	c.removeDeniedGroups(req.Groups)
	editResponse(c, func(resp *kmsg.DescribeGroupsResponse, access *authorizer.Access) {
		for i := range resp.Groups {
			if g := &resp.Groups[i]; req.IncludeAuthorizedOperations && g.ErrorCode == wire.CodeNone {
				g.AuthorizedOperations = access.AuthorizedOperations(authorizer.Group, g.Group)
			}
		}
	})
}

// consumerGroupHeartbeat needs READ on the group and DESCRIBE on each topic that is subscribed by name.
// It leaves regular expressions to the coordinator, which matches them only against topics that the
// member may describe.
func consumerGroupHeartbeat(c *requestCheck, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if !c.requireAllowed(c.authorizeAPI(req.Group)) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if !c.requireAllowed(c.authorizeTopic(describe, name)) {
			return
		}
	}
}

// consumerGroupDescribe withholds a group that is assigned a topic which the client may not describe.
func consumerGroupDescribe(c *requestCheck, req *kmsg.ConsumerGroupDescribeRequest) {
	c.removeDeniedGroups(req.Groups)
	editResponse(c, func(resp *kmsg.ConsumerGroupDescribeResponse, access *authorizer.Access) {
		isDenied := func(t kmsg.AssignmentTopicPartition) bool { return !access.Allows(describe, authorizer.Topic, t.Topic) }
		hasDeniedTopic := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(m.Assignment.TopicPartitions, isDenied) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, isDenied)
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			switch {
			case slices.ContainsFunc(g.Members, hasDeniedTopic):
				denied := kmsg.NewConsumerGroupDescribeResponseGroup()
				denied.Group = g.Group
				denied.ErrorCode = wire.Code(wire.ErrTopicAuthorization)
				denied.ErrorMessage = new("the group consumes a topic that the client may not describe")
				*g = denied
			case req.IncludeAuthorizedOperations && g.ErrorCode == wire.CodeNone:
				g.AuthorizedOperations = access.AuthorizedOperations(authorizer.Group, g.Group)
			}
		}
	})
}
