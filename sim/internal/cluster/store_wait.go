package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// minStoreWait is how long a fetch of one partition may wait for the object store, although its max wait is shorter.
const minStoreWait = 500 * time.Millisecond

// mayAwaitStore reports whether minStoreWait can apply to a consumer's fetch. An incremental fetch need not name its partition.
func mayAwaitStore(image metadata.Image, req *kmsg.FetchRequest) bool {
	named, hasObjects := 0, true
	for _, t := range req.Topics {
		id := metadata.TopicID(t.TopicID)
		if topic, ok := image.Topic(t.Topic); ok {
			id = topic.ID
		}
		for _, p := range t.Partitions {
			named++
			hasObjects = image.RemoteLog(id, p.Partition) != nil
		}
	}
	return req.MaxWaitMillis > 0 && named <= 1 && hasObjects
}
