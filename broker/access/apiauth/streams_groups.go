package apiauth

// This file has the authorization rules of streams groups (KIP-1071).

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerRule(streamsGroupHeartbeat)
	registerRule(streamsGroupDescribe)
	// This API needs only the permission that the API table lists for it, READ on the group.
	registerResourceRule(func(req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) string { return req.Group })
}

// streamsGroupHeartbeat requires READ on the group. A joining member sends its topology, and also needs DESCRIBE on
// every topic in it. The coordinator checks CREATE for the internal topics that are missing.
func streamsGroupHeartbeat(c *requestCheck, req *kmsg.StreamsGroupHeartbeatRequest) {
	if !c.requireAllowed(c.authorizeAPI(req.Group)) || req.Topology == nil {
		return
	}
	for _, sub := range req.Topology.Subtopologies {
		for _, name := range subtopologyTopics(sub.SourceTopics, sub.RepartitionSinkTopics, sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			if !c.requireAllowed(c.authorizeTopic(describe, name)) {
				return
			}
		}
	}
}

// streamsGroupDescribe withholds a group whose topology has a topic that the client may not describe.
func streamsGroupDescribe(c *requestCheck, req *kmsg.StreamsGroupDescribeRequest) {
	c.removeDeniedGroups(req.Groups)
	editResponse(c, func(resp *kmsg.StreamsGroupDescribeResponse, access *authorizer.Access) {
		hasDeniedTopic := func(sub kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
			names := subtopologyTopics(sub.SourceTopics, sub.RepartitionSinkTopics, sub.RepartitionSourceTopics, sub.StateChangelogTopics)
			return slices.ContainsFunc(names, func(name string) bool { return !access.Allows(describe, authorizer.Topic, name) })
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			switch {
			case g.Topology != nil && slices.ContainsFunc(g.Topology.Subtopologies, hasDeniedTopic):
				denied := kmsg.NewStreamsGroupDescribeResponseGroup()
				denied.Group = g.Group
				denied.ErrorCode = wire.Code(wire.ErrTopicAuthorization)
				denied.ErrorMessage = new("the group's topology has a topic that the client may not describe")
				*g = denied
			case req.IncludeAuthorizedOperations && g.ErrorCode == wire.CodeNone:
				g.AuthorizedOperations = access.AuthorizedOperations(authorizer.Group, g.Group)
			}
		}
	})
}

func subtopologyTopics(sources, sinks []string, repartitions, changelogs []kmsg.TopicInfo) []string {
	names := slices.Concat(sources, sinks)
	for _, topic := range slices.Concat(repartitions, changelogs) {
		names = append(names, topic.Topic)
	}
	return names
}
