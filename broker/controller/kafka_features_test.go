package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Producers that do not find this feature fall back to the protocol from before KIP-890.
func TestTransactionVersionIsAdvertised(t *testing.T) {
	const name = "transaction.version"
	isSupported := func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == name && f.MaxVersion == 2 }
	if features := SupportedFeatures(metadata.NewestLevel); !slices.ContainsFunc(features, isSupported) {
		t.Errorf("the supported features are %v", features)
	}
	isFinalized := func(f kmsg.ApiVersionsResponseFinalizedFeature) bool { return f.Name == name && f.MaxVersionLevel == 2 }
	if features := KafkaFeatures(); !slices.ContainsFunc(features, isFinalized) {
		t.Errorf("the finalized features are %v", features)
	}
}
