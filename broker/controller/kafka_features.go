package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// kafkaFeature is one of Kafka's features (KIP-584), which pawl reports for the benefit of clients and
// tools. pawl supports one level of each, which is always finalized.
type kafkaFeature struct {
	name  string
	level int16
}

var kafkaFeatures = []kafkaFeature{
	{"eligible.leader.replicas.version", 1}, // KIP-966
	{"group.version", 1},                    // KIP-848
	{"kraft.version", 1},                    // KIP-853
	{"metadata.version", 33},                // 4.4-IV2, the release whose APIs pawl serves
	{"share.version", 2},                    // KIP-932, with the dead letters of KIP-1191
	{"streams.version", 1},                  // KIP-1071
	{"transaction.version", 2},              // KIP-890; producers choose their protocol by it
}

// SupportedFeatures returns the features of a node that supports pawl.version up to highest.
func SupportedFeatures(highest metadata.FeatureLevel) []kmsg.ApiVersionsResponseSupportedFeature {
	list := []kmsg.ApiVersionsResponseSupportedFeature{{
		Name:       metadata.FeatureName,
		MinVersion: int16(min(metadata.FloorLevel, highest)),
		MaxVersion: int16(highest),
	}}
	for _, f := range kafkaFeatures {
		list = append(list, kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: f.level, MaxVersion: f.level})
	}
	return list
}

// KafkaFeatures returns the finalized features other than pawl.version.
func KafkaFeatures() (list []kmsg.ApiVersionsResponseFinalizedFeature) {
	for _, f := range kafkaFeatures {
		list = append(list, kmsg.ApiVersionsResponseFinalizedFeature{Name: f.name, MinVersionLevel: f.level, MaxVersionLevel: f.level})
	}
	return list
}

// checkKafkaFeature validates an entry of UpdateFeatures for one of Kafka's features, which cannot change.
func checkKafkaFeature(name string, level int16) error {
	i := slices.IndexFunc(kafkaFeatures, func(f kafkaFeature) bool { return f.name == name })
	if i < 0 {
		return fmt.Errorf("%w: unknown feature %.64q", metadata.ErrInvalidUpdateVersion, name)
	}
	if supported := kafkaFeatures[i].level; level != supported {
		return fmt.Errorf("%w: pawl supports only level %d of %s", metadata.ErrInvalidUpdateVersion, supported, name)
	}
	return nil
}
