package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() { handle(handleAlterReplicaLogDirs) }

// handleAlterReplicaLogDirs confirms that replicas are in the node's only data directory
// (KIP-113). The rollback files of kafka-reassign-partitions name each replica's directory.
// If a partition occurs more than once, the last occurrence counts.
func handleAlterReplicaLogDirs(n *Node, r *Request, req *kmsg.AlterReplicaLogDirsRequest) {
	type partition struct {
		topic string
		index int32
	}
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	topicAt, seen := map[string]int{}, map[partition]bool{}
	for _, dir := range slices.Backward(req.Dirs) {
		for _, t := range dir.Topics {
			for _, index := range t.Partitions {
				if seen[partition{t.Topic, index}] {
					continue
				}
				seen[partition{t.Topic, index}] = true
				if _, ok := topicAt[t.Topic]; !ok {
					topicAt[t.Topic] = len(resp.Topics)
					resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic})
				}
				result := &resp.Topics[topicAt[t.Topic]]
				result.Partitions = append(result.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{
					Partition: index, ErrorCode: wire.Code(checkReplicaDir(n, dir.Dir, t.Topic, index)),
				})
			}
		}
	}
	n.reply(r.Caller, resp)
}

func checkReplicaDir(n *Node, dir, topic string, index int32) error {
	if dir != n.cfg.DataDir {
		return wire.ErrLogDirNotFound
	}
	t, ok := n.Image().Topic(topic)
	if !ok {
		return metadata.ErrUnknownTopic
	}
	switch p, ok := n.Image().Partition(t.ID, index); {
	case !ok:
		return metadata.ErrUnknownTopic
	case !slices.Contains(p.Replicas, n.cfg.ID):
		return metadata.ErrReplicaNotAvailable
	}
	return nil
}
