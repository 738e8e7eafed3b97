package broker

import (
	"encoding/hex"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/straylogs"
	"github.com/pawlbroker/pawl/storage"
)

// purgeStrayLogs serves pawl cluster dirs purge. A log that is not a stray of an unknown topic gets an error.
func (rt *router) purgeStrayLogs(req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	for _, dir := range req.Dirs {
		for _, t := range dir.Topics {
			result := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				result.Partitions = append(result.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{
					Partition: index, ErrorCode: wire.Code(rt.purgeStrayLog(t.Topic, index)),
				})
			}
			resp.Topics = append(resp.Topics, result)
		}
	}
	var remaining []straylogs.Log
	for _, d := range rt.dirs.All {
		for _, log := range d.StraysOfUnknownTopics(rt.node.Image()) {
			remaining = append(remaining, straylogs.Log{
				TopicID: hex.EncodeToString(log.ID.Topic[:]), Partition: log.ID.Partition, Dir: d.Path, Bytes: log.View.Size(),
			})
		}
	}
	straylogs.SetRemaining(resp, remaining)
	return resp
}

func (rt *router) purgeStrayLog(topicID string, index int32) error {
	id := storage.LogID{Partition: index}
	bytes, err := hex.DecodeString(topicID)
	if err != nil || len(bytes) != len(id.Topic) {
		return metadata.ErrInvalidRequest
	}
	copy(id.Topic[:], bytes)
	if !rt.dirs.PurgeStray(rt.node.Image(), id) {
		return metadata.ErrReplicaNotAvailable
	}
	return nil
}
