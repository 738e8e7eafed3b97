// Package straylogs is the protocol of pawl cluster dirs purge, which deletes the logs that a node keeps of topics
// that the metadata does not know.
//
// The request is a tagged AlterReplicaLogDirs, which needs ALTER on the cluster. It names each log to delete by its
// topic's id in hexadecimal, and the response lists the logs that remain. An older node finds no such directory or
// topic, and changes nothing.
package straylogs

import (
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

const tag = wire.FirstTag + 240

// Log is a stray log of an unknown topic.
type Log struct {
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	Dir       string `json:"dir"`
	Bytes     int64  `json:"bytes"`
}

// Request returns the request that deletes the logs. Without any, it only lists them.
func Request(logs ...Log) *kmsg.AlterReplicaLogDirsRequest {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	wire.SetTagBytes(&req.UnknownTags, tag, nil)
	for _, l := range logs {
		topic := kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: l.TopicID, Partitions: []int32{l.Partition}}
		req.Dirs = append(req.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{topic}})
	}
	return req
}

// IsRequest reports whether req is a result of Request.
func IsRequest(req *kmsg.AlterReplicaLogDirsRequest) bool {
	_, ok := wire.GetTagBytes(&req.UnknownTags, tag)
	return ok
}

// SetRemaining adds the logs that the node still has to its response.
func SetRemaining(resp *kmsg.AlterReplicaLogDirsResponse, logs []Log) {
	text, _ := json.Marshal(logs) // cannot fail for this type
	wire.SetTagBytes(&resp.UnknownTags, tag, text)
}

// Remaining returns the logs in a response, or the first error in it.
func Remaining(resp *kmsg.AlterReplicaLogDirsResponse) (logs []Log, err error) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, err
			}
		}
	}
	text, ok := wire.GetTagBytes(&resp.UnknownTags, tag)
	if !ok {
		return nil, errors.New("the node does not list its stray logs: that needs ALTER on the cluster, and pawl after 0.6.0")
	}
	err = json.Unmarshal(text, &logs)
	return logs, err
}
