package broker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/simdisk"
)

// streamsJoin joins the group "app", whose topology reads "in" and has the changelog "app-log".
func streamsJoin(configs ...kmsg.TopicInfoConfig) *kmsg.StreamsGroupHeartbeatRequest {
	none := []kmsg.TaskIDs{}
	return &kmsg.StreamsGroupHeartbeatRequest{
		Version: 1, Group: "app", MemberID: "m", RebalanceTimeoutMillis: 1000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"in"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "app-log", Configs: configs}}},
		}},
	}
}

func wantLastStatus(t *testing.T, resp any, detail string) {
	t.Helper()
	statuses := resp.(*kmsg.StreamsGroupHeartbeatResponse).Status
	if len(statuses) == 0 || !strings.Contains(statuses[len(statuses)-1].StatusDetail, detail) {
		t.Fatalf("got %+v, want a status with %q", resp, detail)
	}
}

func TestStreamsGroupUsesTheCallersPermissions(t *testing.T) {
	h := newSecuredHost(t, "in")
	join := streamsJoin(kmsg.TopicInfoConfig{Key: "cleanup.policy", Value: "compact"})
	describe := &kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}
	h.want(h.as("ann", join), kerr.GroupAuthorizationFailed)
	h.allow("ann read group app", "ann describe topic in", "bob describe group app", "bob describe topic in")
	h.want(h.as("ann", join), kerr.TopicAuthorizationFailed)
	h.allow("ann describe topic app-log")
	wantLastStatus(t, h.as("ann", join), "CREATE on app-log")
	h.advance(time.Second)
	if _, created := h.node.Image().Topic("app-log"); created {
		t.Fatal("the topic was created without the permission")
	}
	h.allow("ann create topic app-log")
	h.want(h.as("ann", join))
	h.advance(time.Second)
	if topic, created := h.node.Image().Topic("app-log"); !created || len(topic.Configs) != 1 {
		t.Fatalf("created %+v", topic)
	}
	h.want(h.as("ann", describe))
	h.want(h.as("bob", describe), kerr.TopicAuthorizationFailed)
	h.want(h.as("eve", describe), kerr.GroupAuthorizationFailed)
}

func TestStreamsStatusSaysWhyATopicWasNotCreated(t *testing.T) {
	h := newSecuredHost(t, "in")
	join := streamsJoin(kmsg.TopicInfoConfig{Key: "cleanup.policy", Value: "shred"})
	h.want(h.call(join))
	h.advance(time.Second)
	wantLastStatus(t, h.call(join), "cleanup.policy")
}

func TestStreamsGroupsCanBeUnavailable(t *testing.T) {
	h := securedHost{newCoordinatorHost(t, simdisk.New(), "group.coordinator.rebalance.protocols=classic,consumer")}
	h.want(h.call(streamsJoin()), kerr.UnsupportedVersion)
	h.want(h.call(&kmsg.StreamsGroupDescribeRequest{Groups: []string{"app"}}), kerr.UnsupportedVersion)
}
