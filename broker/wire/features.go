package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// SupportedLevel returns the highest feature level that a registering broker
// supports. Release 0.1.0 reports none.
func SupportedLevel(req *kmsg.BrokerRegistrationRequest) metadata.FeatureLevel {
	for _, f := range req.Features {
		if f.Name == metadata.FeatureName {
			return metadata.FeatureLevel(f.MaxSupportedVersion)
		}
	}
	return 1
}
