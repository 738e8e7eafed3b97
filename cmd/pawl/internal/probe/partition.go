package probe

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// PartitionProblem returns what keeps a partition from accepting records according to one
// of the nodes, or nil. Corruption comes first, because it explains the other problems.
func PartitionProblem(ctx context.Context, client *kgo.Client, nodes []int32, topic string, partition int32) (found *health.Problem) {
	for _, r := range RequestEach[*kmsg.DescribeLogDirsResponse](ctx, client, nodes, health.NewRequest) {
		if r.Err != nil {
			continue
		}
		status, _ := health.StatusOf(r.Response) // the caller has an error to report anyway
		if status == nil {
			continue
		}
		for _, p := range status.Problems {
			if p.Topic != topic || p.Partition == nil || *p.Partition != partition {
				continue
			}
			preventsWrites := p.Kind != health.UnderReplicated && p.Kind != health.RemoteLogFailing
			if p.Kind == health.Corruption || (found == nil && preventsWrites) {
				found = &p
			}
		}
	}
	return found
}
