package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ConfigResourceTypes returns the types of resource that have a configuration.
func ConfigResourceTypes() []kmsg.ConfigResourceType {
	return []kmsg.ConfigResourceType{
		kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeBrokerLogger,
		kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeTopic,
	}
}

// CheckConfigResourceTypes returns an error if any resource has an unknown type. As in Kafka, that
// fails the whole request.
func CheckConfigResourceTypes(req *kmsg.DescribeConfigsRequest) error {
	known := ConfigResourceTypes()
	for _, r := range req.Resources {
		if !slices.Contains(known, r.ResourceType) {
			return fmt.Errorf("%w: unknown resource type %d", metadata.ErrInvalidRequest, r.ResourceType)
		}
	}
	return nil
}
