package controller

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// A longer value would make every response that describes it fail. Earlier releases could store one.
func TestListGrowsOnlyToTheLongestStringOfTheProtocol(t *testing.T) {
	const name = "leader.replication.throttled.replicas"
	item := "0:1"
	for _, c := range []struct {
		op        kmsg.IncrementalAlterConfigOp
		usedBytes int
		want      error
	}{
		{kmsg.IncrementalAlterConfigOpAppend, math.MaxInt16 - len(","+item), nil},
		{kmsg.IncrementalAlterConfigOpAppend, math.MaxInt16 - len(item), metadata.ErrInvalidConfig},
		{kmsg.IncrementalAlterConfigOpSubtract, 2 * math.MaxInt16, nil},
	} {
		before := []metadata.Config{{Name: name, Value: strings.Repeat("1", c.usedBytes)}}
		if _, err := applyConfigOps(before, []configOp{{name, c.op, &item}}, metadata.TopicConfigs()); !errors.Is(err, c.want) {
			t.Errorf("%v with %d bytes: got %v, want %v", c.op, c.usedBytes, err, c.want)
		}
	}
}
