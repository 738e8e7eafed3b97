package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// The expected partitions, out of 50, are Java's.
func TestGroupPartitionMatchesKafka(t *testing.T) {
	for group, want := range map[string]int32{"": 0, "a": 47, "group": 47, "console-consumer-12345": 6, "grüße": 23, "😀": 49, "polygenelubricants": 0} {
		if got := metadata.GroupPartition(group, 50); got != want {
			t.Errorf("%q is of %d, want %d", group, got, want)
		}
	}
}

func TestFindCoordinator(t *testing.T) {
	v := View{}
	for version := range int16(6) {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.Version, req.CoordinatorKey, req.CoordinatorKeys = version, "g", []string{"g", "h"}
		resp, create := v.FindCoordinator(req)
		if !create {
			t.Errorf("version %d: the topic is not created", version)
		}
		if version < 4 && (resp.ErrorCode != 15 || resp.NodeID != -1) || version >= 4 && (len(resp.Coordinators) != 2 || resp.Coordinators[1].Key != "h" || resp.Coordinators[1].ErrorCode != 15) {
			t.Errorf("version %d: %+v", version, resp)
		}
	}
}
