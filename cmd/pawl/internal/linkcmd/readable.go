package linkcmd

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// checkReadable fails if health reports records of the link's topics, or of the named ones, that clients cannot read.
// The source may have their only intact copy. A cluster without a health monitor passes.
func checkReadable(in invocation, topics []string) error {
	var status *health.Status
	attempts := 0
	err := in.retry(func() error {
		cluster, err := kclient.Send[*kmsg.MetadataResponse](in.client, kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
		if err != nil || len(cluster.Brokers) == 0 {
			return cmp.Or(err, kclient.ErrIncomplete)
		}
		// Without a node, the client would split the request and drop its tag. A retry turns to the next one.
		attempts++
		resp, err := kclient.Send[*kmsg.DescribeLogDirsResponse](in.client, cluster.Brokers[attempts%len(cluster.Brokers)].NodeID, health.NewRequest())
		if err == nil {
			status, err = health.StatusOf(resp)
		}
		return err
	})
	if err != nil || status == nil {
		return err
	}
	unreadable := slices.DeleteFunc(status.Problems, func(p health.Problem) bool {
		return p.Kind != health.RemoteLogFailing && (p.Kind != health.Corruption || !p.AffectsClients) || len(topics) > 0 && !slices.Contains(topics, p.Topic)
	})
	if len(unreadable) == 0 {
		return nil
	}
	links, err := in.describe()
	if err != nil {
		return err
	}
	for _, p := range unreadable {
		if slices.ContainsFunc(links[0].Topics, func(t link.TopicStatus) bool { return t.Name == p.Topic }) {
			return fmt.Errorf("%s: %s; keep the source until pawl cluster health no longer reports that", p.Name(), p.Text)
		}
	}
	return nil
}
