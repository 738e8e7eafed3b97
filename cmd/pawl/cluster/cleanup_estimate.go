package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/internal/kclient/franz"
)

// This file estimates, for `pawl cluster upgrade --dry-run`, which records would be deleted once the
// upgrade enables cleanup (retention and compaction).

// cleanupPolicy is what retention and compaction may do to a topic.
type cleanupPolicy struct {
	RetentionMillis int64 `json:"retention_ms"`    // or unlimited
	RetentionBytes  int64 `json:"retention_bytes"` // or unlimited
	Compact         bool  `json:"compact"`
}

const unlimited = -1

var keepEverything = cleanupPolicy{RetentionMillis: unlimited, RetentionBytes: unlimited}

// cleanupEstimate is what would happen to a partition if cleanup started now. The
// amounts are upper bounds, since retention deletes whole segments only.
type cleanupEstimate struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	cleanupPolicy
	Records        int64 `json:"records"`
	Bytes          int64 `json:"bytes"`
	ExpiredRecords int64 `json:"expired_records"` // before the first one within retention.ms
	ExcessBytes    int64 `json:"excess_bytes"`    // above retention.bytes
	// Unknown is set if the offsets could not be read; any record may be affected.
	Unknown bool `json:"unknown,omitempty"`
}

// estimateCleanup lists the partitions that may lose records once cleanup starts.
func (s *clusterState) estimateCleanup(ctx context.Context, client *kgo.Client, now time.Time) ([]cleanupEstimate, error) {
	policies, err := s.cleanupPolicies(ctx, client)
	if err != nil {
		return nil, err
	}
	sizes, err := s.logSizes(ctx, client)
	if err != nil {
		return nil, err
	}
	starts := s.listOffsets(ctx, client, func(string) int64 { return kclient.Earliest })
	ends := s.listOffsets(ctx, client, func(string) int64 { return kclient.Latest })
	// retained has the offset of each partition's first record within retention.ms. If retention is
	// unlimited or reaches back before 1970, that is the log start offset.
	retained := s.listOffsets(ctx, client, func(topic string) int64 {
		if retention := policies[topic].RetentionMillis; retention != unlimited && retention <= now.UnixMilli() {
			return now.UnixMilli() - retention
		}
		return kclient.Earliest
	})
	estimates := []cleanupEstimate{}
	for _, p := range s.partitions {
		key := kclient.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		e := cleanupEstimate{Topic: p.Topic, Partition: p.Partition, cleanupPolicy: policies[p.Topic], Bytes: sizes[key]}
		if e.cleanupPolicy == keepEverything {
			continue
		}
		start, hasStart := starts[key]
		end, hasEnd := ends[key]
		firstRetained, hasFirst := retained[key]
		if firstRetained < 0 { // no record is recent enough
			firstRetained = end
		}
		e.Unknown = !hasStart || !hasEnd || !hasFirst
		if !e.Unknown {
			e.Records = end - start
			e.ExpiredRecords = max(firstRetained-start, 0)
		}
		if e.RetentionBytes != unlimited {
			e.ExcessBytes = max(e.Bytes-e.RetentionBytes, 0)
		}
		mayLoseRecords := e.Unknown || e.ExpiredRecords > 0 || e.ExcessBytes > 0 || e.Compact && e.Records > 0
		if mayLoseRecords {
			estimates = append(estimates, e)
		}
	}
	return estimates, nil
}

// cleanupPolicies returns each topic's strictest policy on any broker. Brokers may
// have different defaults, and leadership may move.
func (s *clusterState) cleanupPolicies(ctx context.Context, client *kgo.Client) (map[string]cleanupPolicy, error) {
	policies := map[string]cleanupPolicy{}
	var resources []kmsg.DescribeConfigsRequestResource
	for _, p := range s.partitions {
		if _, seen := policies[p.Topic]; seen {
			continue
		}
		policy := keepEverything
		if p.Topic == metadata.ConsumerOffsets { // compact-only, whatever its configuration
			policy.Compact = true
		} else {
			resources = append(resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: p.Topic, ConfigNames: []string{"cleanup.policy", "retention.ms", "retention.bytes"}})
		}
		policies[p.Topic] = policy
	}
	request := func() kmsg.Request { return &kmsg.DescribeConfigsRequest{Resources: resources} }
	for _, r := range probe.RequestEach[*kmsg.DescribeConfigsResponse](ctx, client, s.unfencedBrokers(), request) {
		if r.Err != nil {
			return nil, fmt.Errorf("topic configs of node %d: %w", r.Node, r.Err)
		}
		for _, topic := range r.Response.Resources {
			policy := policies[topic.ResourceName]
			if err := policy.tighten(topic); err != nil {
				return nil, fmt.Errorf("configs of topic %s on node %d: %w", topic.ResourceName, r.Node, err)
			}
			policies[topic.ResourceName] = policy
		}
	}
	return policies, nil
}

// tighten makes the policy at least as strict as a described configuration. The retention limits count only
// if cleanup.policy includes delete, and a negative one means unlimited.
func (p *cleanupPolicy) tighten(topic kmsg.DescribeConfigsResponseResource) error {
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return err
	}
	values := map[string]string{}
	for _, c := range topic.Configs {
		if c.Value != nil {
			values[c.Name] = strings.TrimSpace(*c.Value)
		}
	}
	p.Compact = p.Compact || strings.Contains(values["cleanup.policy"], "compact")
	if !strings.Contains(values["cleanup.policy"], "delete") {
		return nil
	}
	for key, limit := range map[string]*int64{"retention.ms": &p.RetentionMillis, "retention.bytes": &p.RetentionBytes} {
		n, err := strconv.ParseInt(values[key], 10, 64)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if n >= 0 && (*limit == unlimited || n < *limit) {
			*limit = n
		}
	}
	return nil
}

// logSizes returns the size of each partition's largest replica, in bytes.
func (s *clusterState) logSizes(ctx context.Context, client *kgo.Client) (map[kclient.TopicPartition]int64, error) {
	sizes := map[kclient.TopicPartition]int64{}
	request := func() kmsg.Request { return kmsg.NewPtrDescribeLogDirsRequest() }
	for _, r := range probe.RequestEach[*kmsg.DescribeLogDirsResponse](ctx, client, s.unfencedBrokers(), request) {
		if r.Err == nil {
			r.Err = kerr.ErrorForCode(r.Response.ErrorCode)
		}
		if r.Err != nil {
			return nil, fmt.Errorf("log sizes of node %d: %w", r.Node, r.Err)
		}
		for _, dir := range r.Response.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					// A future replica is the incomplete copy of a move between data directories.
					if !p.IsFuture {
						key := kclient.TopicPartition{Topic: t.Topic, Partition: p.Partition}
						sizes[key] = max(sizes[key], p.Size)
					}
				}
			}
		}
	}
	return sizes, nil
}

// listOffsets looks up a timestamp in every partition. The result lacks the
// partitions that have no leader or return an error.
func (s *clusterState) listOffsets(ctx context.Context, client *kgo.Client, timestamp func(topic string) int64) map[kclient.TopicPartition]int64 {
	var led []kclient.TopicPartition
	for _, p := range s.partitions {
		if p.Leader >= 0 {
			led = append(led, kclient.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		}
	}
	offsets := map[kclient.TopicPartition]int64{}
	leaderMoved := func(err error) bool { return errors.Is(err, kerr.NotLeaderForPartition) }
	for _, batch := range kclient.GroupBy(led, func(tp kclient.TopicPartition) int64 { return timestamp(tp.Topic) }) {
		_ = franz.Retry(ctx, leaderMoved, func() error {
			listed, err := franz.New(ctx, client).Offsets(batch, kclient.OffsetQuery{Timestamp: timestamp(batch[0].Topic)})
			maps.Copy(offsets, listed)
			return err
		})
	}
	return offsets
}

func (e cleanupEstimate) effects() string {
	var effects []string
	if e.Unknown {
		effects = append(effects, "unknown: the offsets could not be read")
	}
	if e.ExpiredRecords > 0 {
		effects = append(effects, fmt.Sprintf("up to %d records expire (retention.ms=%d)", e.ExpiredRecords, e.RetentionMillis))
	}
	if e.ExcessBytes > 0 {
		effects = append(effects, fmt.Sprintf("up to %d bytes expire (retention.bytes=%d)", e.ExcessBytes, e.RetentionBytes))
	}
	if e.Compact {
		effects = append(effects, "compacted to the latest record of each key")
	}
	return strings.Join(effects, "; ")
}

func printCleanup(w io.Writer, estimates []cleanupEstimate) {
	fmt.Fprintln(w)
	if len(estimates) == 0 {
		fmt.Fprintln(w, "No records would expire or be compacted now.")
	} else {
		cli.Row(w, "PARTITION", "RECORDS", "BYTES", "AFTER THE UPGRADE")
	}
	for _, e := range estimates {
		records := strconv.FormatInt(e.Records, 10)
		if e.Unknown {
			records = "-"
		}
		cli.Row(w, partitionName(e.Topic, e.Partition), records, e.Bytes, e.effects())
	}
	fmt.Fprintln(w)
	if slices.ContainsFunc(estimates, func(e cleanupEstimate) bool { return e.Topic == metadata.ConsumerOffsets }) {
		fmt.Fprintf(w, "%s is always compacted; groups keep their committed offsets.\n", metadata.ConsumerOffsets)
	}
	fmt.Fprintln(w, `Records go on expiring as they age. To keep all records of a topic, run this before the upgrade:
  pawl topic config TOPIC --set cleanup.policy=delete --set retention.ms=-1 --set retention.bytes=-1`)
}
