package apiauth

// This file has the authorization rules of FindCoordinator and the consumer group APIs. c.acl is the
// permission that the API table lists for the API, and c.tableACL checks it on a named resource. single
// registers an API that needs nothing else.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	single(func(req *kmsg.JoinGroupRequest) string { return req.Group })
	single(func(req *kmsg.SyncGroupRequest) string { return req.Group })
	single(func(req *kmsg.HeartbeatRequest) string { return req.Group })
	single(func(req *kmsg.LeaveGroupRequest) string { return req.Group })
	rule(func(c *check, req *kmsg.DeleteGroupsRequest) { c.narrowGroups(req.Groups) })
	rule(findCoordinator)
	rule(listGroups)
	rule(describeGroups)
	rule(consumerGroupHeartbeat)
	rule(consumerGroupDescribe)
}

// narrowGroups removes from the request the groups on which the client lacks the API's permission.
func (c *check) narrowGroups(groups []string) {
	narrow(c, "Groups", groups, func(group *string) error { return c.tableACL(*group) })
}

// findCoordinator authorizes each key as a group id or a transactional id, according to the coordinator
// type. Any other type needs CLUSTER_ACTION. Before version 4 a request has one key, and is rejected as a
// whole. From version 4 on, only the denied keys are removed from it.
func findCoordinator(c *check, req *kmsg.FindCoordinatorRequest) {
	const groupKey, transactionKey = 0, 1
	test := func(key *string) error {
		switch req.CoordinatorType {
		case groupKey:
			return c.authorize(c.acl.Operation, authorizer.Group, *key)
		case transactionKey:
			return c.authorize(c.acl.Operation, authorizer.TransactionalID, *key)
		}
		return c.cluster(clusterAction)
	}
	switch {
	case req.Version < 4:
		c.require(test(&req.CoordinatorKey))
	case len(req.CoordinatorKeys) == 0:
		c.respond(req.ResponseKind()) // the handler would create the coordinator's topic
	default:
		narrow(c, "CoordinatorKeys>Coordinators", req.CoordinatorKeys, test)
	}
}

// listGroups lists all groups for a client with DESCRIBE on the cluster. For any other, it removes the
// groups that the client may not describe from the response.
func listGroups(c *check, _ *kmsg.ListGroupsRequest) {
	if c.access.AllowsCluster(describe) {
		return
	}
	edit(c, func(resp *kmsg.ListGroupsResponse, access *authorizer.Access) {
		resp.Groups = slices.DeleteFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !access.Allows(describe, authorizer.Group, g.Group)
		})
	})
}

// describeGroups removes the denied groups from the request, and adds the client's authorized operations to
// the response if the request asks for them (KIP-430).
func describeGroups(c *check, req *kmsg.DescribeGroupsRequest) {
	c.narrowGroups(req.Groups)
	edit(c, func(resp *kmsg.DescribeGroupsResponse, access *authorizer.Access) {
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
func consumerGroupHeartbeat(c *check, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if !c.require(c.tableACL(req.Group)) {
		return
	}
	for _, name := range req.SubscribedTopicNames {
		if !c.require(c.topic(describe, name)) {
			return
		}
	}
}

// consumerGroupDescribe withholds a group that is assigned a topic which the client may not describe.
func consumerGroupDescribe(c *check, req *kmsg.ConsumerGroupDescribeRequest) {
	c.narrowGroups(req.Groups)
	edit(c, func(resp *kmsg.ConsumerGroupDescribeResponse, access *authorizer.Access) {
		hidden := func(t kmsg.AssignmentTopicPartition) bool { return !access.Allows(describe, authorizer.Topic, t.Topic) }
		hasHidden := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(m.Assignment.TopicPartitions, hidden) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, hidden)
		}
		for i := range resp.Groups {
			switch g := &resp.Groups[i]; {
			case slices.ContainsFunc(g.Members, hasHidden):
				denied := kmsg.NewConsumerGroupDescribeResponseGroup()
				denied.Group, denied.ErrorCode = g.Group, wire.Code(wire.ErrTopicAuthorization)
				denied.ErrorMessage = new("the group consumes a topic that the client may not describe")
				*g = denied
			case req.IncludeAuthorizedOperations && g.ErrorCode == wire.CodeNone:
				g.AuthorizedOperations = access.AuthorizedOperations(authorizer.Group, g.Group)
			}
		}
	})
}
