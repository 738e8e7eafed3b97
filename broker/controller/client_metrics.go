package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// pawl collects no client metrics (KIP-714), so there are never any subscriptions.

var errNoSubscriptionName = fmt.Errorf("%w: the name of the client metrics subscription is empty", metadata.ErrInvalidRequest)

// describeClientMetrics returns the defaults, as Kafka does for an unknown subscription.
func describeClientMetrics(name string) (values []metadata.ConfigValue, err error) {
	if name == "" {
		return nil, errNoSubscriptionName
	}
	const doc = "pawl collects no client metrics."
	for _, d := range []*metadata.ConfigDef{
		{Name: "interval.ms", Type: metadata.IntConfig, Default: "300000", Doc: doc},
		{Name: "match", Type: metadata.ListConfig, Doc: doc},
		{Name: "metrics", Type: metadata.ListConfig, Doc: doc},
	} {
		values = append(values, metadata.ConfigValue{Def: d, Value: d.Default, Source: metadata.FromDefault})
	}
	return values, nil
}

// alterClientMetrics accepts only deletions.
func alterClientMetrics(name string, ops []configOp) error {
	switch {
	case name == "":
		return errNoSubscriptionName
	case slices.ContainsFunc(ops, func(o configOp) bool { return o.op != kmsg.IncrementalAlterConfigOpDelete }):
		return fmt.Errorf("%w: pawl collects no client metrics, so a subscription would have no effect", metadata.ErrInvalidConfig)
	}
	return nil
}
