package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/straylogs"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

func init() { registerHandler(handleAlterReplicaLogDirs) }

// handleAlterReplicaLogDirs queues moves of replicas between the node's data directories
// (KIP-113), and responds without waiting for them. DescribeLogDirs shows their progress.
// If a partition occurs more than once, the last occurrence counts.
func handleAlterReplicaLogDirs(rt *router, r *Request, req *kmsg.AlterReplicaLogDirsRequest) {
	if straylogs.IsRequest(req) {
		rt.node.Reply(r.Caller, rt.purgeStrayLogs(req))
		return
	}
	type partition struct {
		topic string
		index int32
	}
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	// The request is grouped by directory and the response by topic; topicIndex maps a topic to its index in
	// resp.Topics. The directories are visited in reverse, so that a partition's last occurrence is seen
	// first.
	topicIndex, seen := map[string]int{}, map[partition]bool{}
	for _, dir := range slices.Backward(req.Dirs) {
		for _, t := range dir.Topics {
			for _, index := range t.Partitions {
				if seen[partition{t.Topic, index}] {
					continue
				}
				seen[partition{t.Topic, index}] = true
				if _, ok := topicIndex[t.Topic]; !ok {
					topicIndex[t.Topic] = len(resp.Topics)
					resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic})
				}
				result := &resp.Topics[topicIndex[t.Topic]]
				result.Partitions = append(result.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{
					Partition: index, ErrorCode: wire.Code(rt.moveReplica(dir.Dir, t.Topic, index)),
				})
			}
		}
	}
	rt.node.Reply(r.Caller, resp)
}

// moveReplica validates the move of a local replica to the directory at path, and queues it in the
// partition table. If the node lacks the replica, the move fails, but the directory becomes its preferred one.
func (rt *router) moveReplica(path, topic string, index int32) error {
	to := slices.IndexFunc(rt.dirs.All, func(d *logdir.Dir) bool { return d.Path == path && !d.MetadataOnly })
	if to < 0 {
		return wire.ErrLogDirNotFound
	}
	target := rt.dirs.All[to]
	t, ok := rt.node.Image().AnyTopic(topic)
	if !ok {
		target.Prefer(topic, index)
		return metadata.ErrUnknownTopic
	}
	p, ok := rt.node.Image().Partition(t.ID, index)
	switch {
	case !ok:
		target.Prefer(topic, index)
		return metadata.ErrUnknownTopic
	case !slices.Contains(p.Replicas, rt.node.ID):
		target.Prefer(topic, index)
		return metadata.ErrReplicaNotAvailable
	case rt.node.Image().Offline(rt.node.ID, p):
		return wire.ErrStorage
	case target.Cordoned(rt.node.Image(), rt.node.ID) && !target.HasID(rt.node.Image().AssignedDir(rt.node.ID, t.ID, index)):
		return metadata.ErrInvalidReplicaAssignment // a move to the replica's own directory is a cancellation
	}
	return rt.node.Table.Move(storage.LogID{Topic: t.ID, Partition: index}, job.Dir(to), rt.node.EventTime(), rt.node.Output)
}
