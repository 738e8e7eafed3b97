//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

const (
	// choreTopic has one partition, which the chores trim, compact and upload. It holds the producer ids and the segments
	// of those neighbours.
	choreTopic    = "chores"
	snapshotBytes = 1 << 20
)

// chores run in every row. Where a client can see a chore's effect, the phase waits for that.
var chores = []phase{
	{"list and describe", (*row).listAndDescribe},
	{"scrape and console", (*row).browse},
	{"retention", (*row).trim}, // a checkpoint then removes the files
	{"compaction", (*row).compact},
	{"upload", (*row).upload},
	{"metadata snapshot", (*row).forceSnapshot},
	{"coordinator load", (*row).moveCoordinators},
	{"monitoring", func(_ *row, ctx context.Context) error { // a window of the predictor, and two of the monitor
		franz.Sleep(ctx, 2*time.Second)
		return ctx.Err()
	}},
	{"count", (*row).checkCount},
}

func (r *row) fillChoreTopic(ctx context.Context, segmentBytes, batches int, batch func(int) []byte) error {
	key := "segment.bytes"
	if r.system == systemKafka && segmentBytes < 1<<20 {
		key = "internal.segment.bytes"
	}
	if err := r.createTopics(ctx, []string{choreTopic}, 1, len(r.Nodes), fmt.Sprint(key, "=", segmentBytes)); err != nil {
		return err
	}
	return r.produce(ctx, choreTopic, batches, batch)
}

// listAndDescribe sends what the tools of an operator do.
func (r *row) listAndDescribe(ctx context.Context) error {
	topics, err := r.admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	configs := &kmsg.DescribeConfigsRequest{Version: 4}
	for _, name := range topics.Names() {
		configs.Resources = append(configs.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	for _, req := range []kmsg.Request{
		metadataRequest(), configs, describeAllACLs(), describeProducers(), listTransactions(),
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2000},
		&kmsg.DescribeLogDirsRequest{Version: 4},
		&kmsg.ListGroupsRequest{Version: 5},
		&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: timeoutMillis},
		&kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{neighbourID}},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{neighbourID}},
		&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{neighbourID}},
		&kmsg.StreamsGroupDescribeRequest{Groups: []string{neighbourID}},
	} {
		for _, n := range r.Nodes {
			if _, err := callOnce[kmsg.Response](ctx, n.Addr, req); err != nil {
				return err
			}
		}
	}
	_, err = r.admin.ListEndOffsets(ctx, topics.Names()...)
	return err
}

// checkCount fails unless all of the neighbour's state has lasted through the chores.
func (r *row) checkCount(ctx context.Context) error {
	if r.neighbour.count == nil {
		return nil
	}
	count, err := r.neighbour.count(r, ctx)
	if err == nil && count < r.size {
		err = fmt.Errorf("only %d are listed; if the others have expired, raise --lifetime", count)
	}
	return err
}

func describeAllACLs() kmsg.Request {
	return &kmsg.DescribeACLsRequest{
		Version: 3, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
}

func describeProducers() kmsg.Request {
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: choreTopic, Partitions: []int32{0}}}}
}

func listTransactions() kmsg.Request { return &kmsg.ListTransactionsRequest{} }

// browse scrapes every node of pawl, and opens the pages of one console.
func (r *row) browse(ctx context.Context) error {
	if r.system != systemPawl {
		return nil
	}
	for i, n := range r.Nodes {
		paths := []string{"/metrics", "/safe-to-restart?verbose"}
		if i == 0 {
			for _, page := range []string{"cluster", "health", "nodes", "topics", "topics/" + choreTopic, "groups", "transactions", "acls", "clients"} {
				paths = append(paths, "/api/v1/"+page)
			}
		}
		for _, path := range paths {
			if err := retry(ctx, time.Second, func() error {
				body, err := get(ctx, n.HTTPAddr, path)
				if err != nil {
					return err
				}
				_, err = io.Copy(io.Discard, body)
				return errors.Join(err, body.Close())
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// configure changes settings of the chore topic, each of the form key=value.
func (r *row) configure(ctx context.Context, settings ...string) error {
	var changes []kadm.AlterConfig
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	responses, err := r.admin.AlterTopicConfigs(ctx, changes, choreTopic)
	if err == nil && responses[0].Err != nil {
		err = fmt.Errorf("%w: %s", responses[0].Err, responses[0].ErrMessage)
	}
	return err
}

// upload tiers the chore topic until it has an object. Kafka would need a plugin.
func (r *row) upload(ctx context.Context) error {
	if r.system != systemPawl {
		return nil
	}
	if err := cmp.Or(r.configure(ctx, "cleanup.policy=delete"), r.configure(ctx, "remote.storage.enable=true")); err != nil {
		return err
	}
	err := retry(ctx, pollInterval, func() error {
		offsets, err := r.admin.ListLatestRemoteOffsets(ctx, choreTopic)
		if last, ok := offsets.Lookup(choreTopic, 0); err == nil && (!ok || last.Err != nil || last.Offset < 0) {
			return cmp.Or(last.Err, errors.New("nothing is uploaded"))
		}
		return err
	})
	return cmp.Or(err, r.configure(ctx, "remote.log.copy.disable=true"))
}

func (r *row) trim(ctx context.Context) error {
	return r.shrink(ctx, func(size int64) []string { return []string{fmt.Sprint("retention.bytes=", size*3/4)} })
}

func (r *row) compact(ctx context.Context) error {
	return r.shrink(ctx, func(int64) []string { return []string{"cleanup.policy=compact"} })
}

// shrink configures the chore topic for its size, and waits until all its replicas are smaller.
func (r *row) shrink(ctx context.Context, settings func(sizeBytes int64) []string) error {
	largest := func() (size int64, err error) {
		dirs, err := r.admin.DescribeAllLogDirs(ctx, kadm.TopicsSet{choreTopic: {0: {}}})
		dirs.Each(func(d kadm.DescribedLogDir) { size = max(size, d.Size()) })
		return size, err
	}
	before, err := largest()
	if err != nil {
		return err
	}
	if err := r.configure(ctx, settings(before)...); err != nil {
		return err
	}
	return retry(ctx, pollInterval, func() error {
		size, err := largest()
		if err == nil && size >= before {
			err = fmt.Errorf("a replica still has %d bytes", size)
		}
		return err
	})
}

// forceSnapshot writes more than snapshotBytes to the metadata log.
func (r *row) forceSnapshot(ctx context.Context) error {
	list := strings.Repeat("1000000:1000000,", 2000)
	for i := 0; i*len(list) <= snapshotBytes+len(list); i++ {
		if err := r.configure(ctx, fmt.Sprintf("leader.replication.throttled.replicas=%s%d:0", list, i)); err != nil {
			return err
		}
	}
	return nil
}

// moveCoordinators gives the partitions of the coordinators' topics to other nodes, which must load them. It leaves out the
// bystander's coordinator, because the bystander would then wait for its own sake.
func (r *row) moveCoordinators(ctx context.Context) error {
	if len(r.Nodes) == 1 {
		return nil
	}
	const offsetsTopic = "__consumer_offsets"
	topics, err := r.admin.ListTopicsWithInternal(ctx, offsetsTopic, "__transaction_state", "__share_group_state")
	if err != nil {
		return err
	}
	var hash int32
	for _, c := range bystanderID {
		hash = 31*hash + c
	}
	spared := max(hash, -hash) % int32(len(topics[offsetsTopic].Partitions))
	var assignments kadm.AlterPartitionAssignmentsReq
	var moved kadm.TopicsSet
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if p.Topic != offsetsTopic || p.Partition != spared {
			assignments.Assign(p.Topic, p.Partition, slices.Concat(p.Replicas[1:], p.Replicas[:1]))
			moved.Add(p.Topic, p.Partition)
		}
	})
	responses, err := r.admin.AlterPartitionAssignments(ctx, assignments)
	if err := cmp.Or(err, responses.Error()); err != nil {
		return err
	}
	return retry(ctx, pollInterval, func() error {
		results, err := r.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, moved)
		for _, partitions := range results {
			for _, p := range partitions {
				if !errors.Is(p.Err, kerr.ElectionNotNeeded) {
					err = cmp.Or(err, p.Err)
				}
			}
		}
		if err == nil { // these fail while a coordinator loads
			_, groupsErr := r.countGroups(ctx)
			_, err = r.countTransactions(ctx)
			err = cmp.Or(groupsErr, err)
		}
		return err
	})
}
