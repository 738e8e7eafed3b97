package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ValidateMetadata rejects topic ids before version 12. Versions 10 and 11 can encode them,
// but Kafka never served them.
func ValidateMetadata(req *kmsg.MetadataRequest) error {
	if req.Version >= 12 {
		return nil
	}
	for i := range req.Topics {
		if t := &req.Topics[i]; t.Topic == nil || t.TopicID != [16]byte{} {
			return fmt.Errorf("%w: topic ids need Metadata version 12", metadata.ErrInvalidRequest)
		}
	}
	return nil
}
