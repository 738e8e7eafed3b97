// Package probe asks individual brokers about their own state.
package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
)

// Timeout limits a probe that only adds detail to a command's result, so that an
// unresponsive broker does not hold the command up.
const Timeout = 2 * time.Second

// RequestEach sends a request to each node concurrently and returns the results in the
// order of nodes. R must be the request's response type.
func RequestEach[R kmsg.Response](ctx context.Context, client *kgo.Client, nodes []int32, newRequest func() kmsg.Request) []kclient.Result[R] {
	results := kclient.SendEach[R](franz.New(ctx, client), nodes, func(int32) kmsg.Request { return newRequest() })
	for i, r := range results {
		results[i].Err = cmp.Or(errors.Unwrap(r.Err), r.Err) // the callers name the node
	}
	return results
}

// FullDisk is a data directory without space for produced records.
type FullDisk struct {
	Node int32
	Dir  string
}

// String describes the problem and the remedies.
func (d FullDisk) String() string {
	return fmt.Sprintf("disk full on node %d (%s): add space, lower a topic's retention.ms or retention.bytes, "+
		"or use pawl topic trim or pawl topic delete; a compacted topic first needs delete in its cleanup.policy; writes then resume by themselves; "+
		"if pawl.disk.max.bytes is the limit, adding space means raising it and restarting the node", d.Node, d.Dir)
}

// OfflineDir is a data directory that has failed.
type OfflineDir struct {
	Node int32
	Dir  string
}

// String describes the problem and the remedies.
func (d OfflineDir) String() string {
	return fmt.Sprintf("data directory %s of node %d is offline: repair or replace the disk, or remove it from log.dirs, and restart the node", d.Dir, d.Node)
}

// FaultyDirs returns the full and the offline data directories of those nodes that respond within Timeout.
func FaultyDirs(ctx context.Context, client *kgo.Client, nodes []int32) (full []FullDisk, offline []OfflineDir) {
	for _, r := range DescribeDisks(ctx, client, nodes, nil) {
		for _, dir := range r.Response.Dirs {
			if dir.ErrorCode == kerr.KafkaStorageError.Code {
				offline = append(offline, OfflineDir{r.Node, dir.Dir})
			} else if isFull(dir) {
				full = append(full, FullDisk{r.Node, dir.Dir})
			}
		}
	}
	return full, offline
}

// Disks are the data directories of several nodes.
type Disks []kclient.Result[*kmsg.DescribeLogDirsResponse]

// DescribeDisks returns the directories of those nodes that respond within Timeout, with their
// replicas of the given partitions.
func DescribeDisks(ctx context.Context, client *kgo.Client, nodes []int32, partitions kadm.TopicsSet) Disks {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	topics := []kmsg.DescribeLogDirsRequestTopic{} // nil would list every partition
	for _, t := range partitions.Sorted() {
		topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	results := RequestEach[*kmsg.DescribeLogDirsResponse](ctx, client, nodes, func() kmsg.Request { return &kmsg.DescribeLogDirsRequest{Topics: topics} })
	return slices.DeleteFunc(results, func(r kclient.Result[*kmsg.DescribeLogDirsResponse]) bool { return r.Err != nil })
}

// FullFor returns the full disks that affect a partition: those that hold a replica of it, and
// those of nodes that have no space in any directory.
func (d Disks) FullFor(topic string, partition int32) (full []FullDisk) {
	for _, r := range d {
		hasSpace := slices.ContainsFunc(r.Response.Dirs, func(dir kmsg.DescribeLogDirsResponseDir) bool { return dir.ErrorCode == 0 && !isFull(dir) })
		for _, dir := range r.Response.Dirs {
			if isFull(dir) && (!hasSpace || holdsReplica(dir, topic, partition)) {
				full = append(full, FullDisk{r.Node, dir.Dir})
			}
		}
	}
	return full
}

func isFull(dir kmsg.DescribeLogDirsResponseDir) bool {
	return dir.ErrorCode == 0 && dir.UsableBytes == 0 // -1 if unknown
}

func holdsReplica(dir kmsg.DescribeLogDirsResponseDir, topic string, partition int32) bool {
	for _, t := range dir.Topics {
		for _, p := range t.Partitions {
			if t.Topic == topic && p.Partition == partition && !p.IsFuture {
				return true
			}
		}
	}
	return false
}
