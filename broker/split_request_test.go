package broker_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

func nodeWithSlices(t *testing.T, items int) *steppedNode {
	n := &steppedNode{tb: t, cfg: broker.DefaultConfig(1, "test"), disk: simdisk.New()}
	n.cfg.SliceItems = items
	n.restart()
	return n
}

func (n *steppedNode) creationCodes(req *kmsg.CreateTopicsRequest) (codes []int16) {
	for _, t := range n.ask(req).(*kmsg.CreateTopicsResponse).Topics {
		codes = append(codes, t.ErrorCode)
	}
	return codes
}

func TestConflictsAreFoundAcrossTheParts(t *testing.T) {
	n := nodeWithSlices(t, 1)
	req := manyTopicsRequest(5)
	for i, name := range []string{"twice", "a.b", "other", "a_b", "twice"} {
		req.Topics[i].Topic = name
	}
	want := []int16{kerr.InvalidRequest.Code, 0, kerr.InvalidTopicException.Code, 0}
	for _, req.ValidateOnly = range []bool{true, false} {
		if got := n.creationCodes(req); !slices.Equal(got, want) {
			t.Errorf("validate only %t: errors %v, want %v", req.ValidateOnly, got, want)
		}
	}
	other, _ := n.node.Image().Topic("other")
	n.ask(&kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{
		{Topic: new("other")}, {Topic: new("a.b")}, {TopicID: other.ID},
	}})
	if _, ok := n.node.Image().Topic("other"); !ok {
		t.Error("a topic that the request lists by name and by id is deleted")
	}
}

func TestRecordLimitCoversAllParts(t *testing.T) {
	req := manyTopicsRequest(3)
	req.ValidateOnly = true
	for i := range req.Topics {
		req.Topics[i].NumPartitions = 4999
	}
	if got, want := nodeWithSlices(t, 0).creationCodes(req), []int16{0, 0, kerr.PolicyViolation.Code}; !slices.Equal(got, want) {
		t.Errorf("errors %v, want %v", got, want)
	}
}

func TestRequestAboveTheLimitOfEntriesIsRejected(t *testing.T) {
	n := nodeWithSlices(t, 0)
	codes := n.creationCodes(manyTopicsRequest(100_001))
	if got := slices.Compact(codes); !slices.Equal(got, []int16{kerr.PolicyViolation.Code}) {
		t.Errorf("errors %v", got)
	}
	if got := n.node.Image().TopicCount(); got > 0 {
		t.Errorf("%d topics were created", got)
	}
}

func TestRequestThatDoesNotWaitCreatesAllTopics(t *testing.T) {
	n := nodeWithSlices(t, 1)
	req := manyTopicsRequest(1000)
	req.TimeoutMillis = 0
	n.ask(req)
	if got := n.node.Image().TopicCount(); got != len(req.Topics) {
		t.Errorf("%d topics were created", got)
	}
}
