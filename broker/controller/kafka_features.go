package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// kafkaFeature is one of Kafka's features (KIP-584), which pawl reports for the benefit of clients and
// tools. pawl supports one level of each, and reports it as finalized once pawl's own feature level,
// pawl.version, has reached minPawlLevel.
type kafkaFeature struct {
	name         string
	level        int16
	minPawlLevel metadata.FeatureLevel
}

var kafkaFeatures = []kafkaFeature{
	{"eligible.leader.replicas.version", 1, metadata.LevelBase}, // KIP-966
	{"group.version", 1, metadata.LevelBase},                    // KIP-848
	{"kraft.version", 1, metadata.LevelBase},                    // KIP-853
	{"metadata.version", 33, metadata.LevelCompatibility},       // 4.4-IV2, the release whose APIs pawl serves
	{"share.version", 2, metadata.LevelQueues},                  // KIP-932, with the dead letters of KIP-1191
	{"streams.version", 1, metadata.LevelQueues},                // KIP-1071
	{"transaction.version", 2, metadata.LevelTransactions},      // KIP-890; producers choose their protocol by it
}

// SupportedFeatures returns the features of a node that supports pawl.version up to highest.
func SupportedFeatures(highest metadata.FeatureLevel) []kmsg.ApiVersionsResponseSupportedFeature {
	list := []kmsg.ApiVersionsResponseSupportedFeature{{
		Name:       metadata.FeatureName,
		MinVersion: int16(metadata.LevelBase),
		MaxVersion: int16(highest),
	}}
	for _, f := range kafkaFeatures {
		if f.minPawlLevel <= highest {
			list = append(list, kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: f.level, MaxVersion: f.level})
		}
	}
	return list
}

// FinalizedFeatures returns the features of a cluster at a level of pawl.version.
func FinalizedFeatures(level metadata.FeatureLevel) (list []kmsg.ApiVersionsResponseFinalizedFeature) {
	for _, f := range SupportedFeatures(level) {
		list = append(list, kmsg.ApiVersionsResponseFinalizedFeature{
			Name:            f.Name,
			MinVersionLevel: f.MaxVersion,
			MaxVersionLevel: f.MaxVersion,
		})
	}
	return list
}

// checkKafkaFeature validates an entry of UpdateFeatures for one of Kafka's features. These cannot be set on their own,
// so level must be the one that the feature has anyway in a cluster at pawlLevel. Level 0, which means off, is accepted
// only for share.version and streams.version, and only while pawlLevel is too low for them.
func checkKafkaFeature(name string, level int16, pawlLevel metadata.FeatureLevel) error {
	i := slices.IndexFunc(kafkaFeatures, func(f kafkaFeature) bool { return f.name == name })
	if i < 0 {
		return fmt.Errorf("%w: unknown feature %.64q", metadata.ErrInvalidUpdateVersion, name)
	}
	f := kafkaFeatures[i]
	switch {
	case level == 0 && f.minPawlLevel == metadata.LevelQueues && pawlLevel < f.minPawlLevel:
		return nil // the feature is off, and stays so
	case level != f.level:
		return fmt.Errorf("%w: pawl supports only level %d of %s", metadata.ErrInvalidUpdateVersion, f.level, name)
	case pawlLevel < f.minPawlLevel:
		return fmt.Errorf("%w: level %d of %s comes with %s %d; upgrade that feature",
			metadata.ErrInvalidUpdateVersion, level, name, metadata.FeatureName, f.minPawlLevel)
	}
	return nil
}
