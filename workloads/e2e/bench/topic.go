//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// topic is a topic in a running cluster, with the clients and settings that a measurement needs.
type topic struct {
	deployment     *deployment
	options        *options
	name           string
	partitions     int
	tls            bool
	victim         int32          // the node that a row with faults stalls or kills
	synced         bool           // writes are synced before they are acknowledged
	measureOptions measureOptions // of the next measurement

	client *kgo.Client
	admin  *kadm.Client
	// ackedRecords is the number of records that the brokers have acknowledged for the topic.
	ackedRecords int64
}

// createTopic returns once every partition has acknowledged a record, so that leaders,
// followers and files are in place before a measurement.
func (d *deployment) createTopic(ctx context.Context, r row) (t *topic, err error) {
	d.topicCount++
	t = &topic{deployment: d, options: d.suite.options, name: fmt.Sprintf("bench%06d", d.topicCount), partitions: r.partitions}
	t.client, err = t.newClient(
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		return nil, err
	}
	t.admin = kadm.NewClient(t.client)
	d.topics = append(d.topics, t)
	if r.hasVictim {
		if t.victim, err = t.chooseVictim(ctx); err != nil {
			return nil, err
		}
	}
	if r.victimFollows {
		err = t.createWithVictimFollowing(ctx)
	} else {
		err = load.CreateTopic(ctx, t.loadConfig())
	}
	if err != nil {
		return nil, err
	}
	// Kafka names a partition's leader before the leader has opened the log.
	checkLeaders := func() error {
		_, err := t.endOffsets(ctx)
		return err
	}
	if err := retryUntilSuccess(ctx, checkLeaders); err != nil {
		return nil, fmt.Errorf("wait for the leaders: %w", err)
	}
	records := make([]*kgo.Record, t.partitions)
	for p := range records {
		records[p] = &kgo.Record{Partition: int32(p)}
	}
	if err := t.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return nil, fmt.Errorf("write the first records: %w", err)
	}
	t.ackedRecords = int64(t.partitions)
	// TLS is set only now, so that the setup above uses the plaintext listener.
	t.tls = r.tls
	return t, nil
}

// newClient returns a franz-go client on the plaintext listener.
func (t *topic) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(t.deployment.Nodes[0].Addr), kgo.DefaultProduceTopic(t.name), kgo.DisableClientMetrics(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
}

// loadConfig is the part of a load that all drivers share.
func (t *topic) loadConfig() load.Config {
	node := t.deployment.Nodes[0]
	cfg := load.Config{
		Brokers: []string{node.Addr}, Topic: t.name, Partitions: t.partitions, Replication: t.deployment.nodes,
		Acks: -1, RecordSize: recordBytes, Duration: t.options.duration, Drain: true,
	}
	if t.tls {
		cfg.Brokers = []string{node.TLSAddr}
		cfg.TLS = t.deployment.suite.clientTLS
	}
	return cfg
}

func (t *topic) setDurability(ctx context.Context, synced bool) error {
	t.synced = synced
	return t.applyDurability(ctx, t.name)
}

// applyDurability makes the named topic sync every write if t does, and otherwise leave writes in the
// page cache. The null broker's durability is fixed when it starts.
func (t *topic) applyDurability(ctx context.Context, name string) error {
	var key, value string
	system := t.deployment.system
	switch {
	case system == results.Null:
		return nil
	case system == results.Kafka && t.synced:
		key, value = "flush.messages", "1"
	case system == results.Kafka:
		key, value = "flush.messages", fmt.Sprint(math.MaxInt64)
	case t.synced:
		key, value = "pawl.flush", "fsync"
	default:
		key, value = "pawl.flush", "os"
	}
	return t.setConfig(ctx, name, key, value)
}

// setConfig sets a topic's configuration and waits until a broker reports it.
func (t *topic) setConfig(ctx context.Context, name, key, value string) error {
	checkSet := func() error {
		configs, err := t.admin.DescribeTopicConfigs(ctx, name)
		if err != nil {
			return err
		}
		for _, resource := range configs {
			for _, c := range resource.Configs {
				if c.Key == key && c.MaybeValue() == value {
					return nil
				}
			}
		}
		return fmt.Errorf("topic %s does not have %s=%s", name, key, value)
	}
	if checkSet() == nil {
		return nil
	}
	responses, err := t.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, name)
	for _, r := range responses {
		err = cmp.Or(err, r.Err)
	}
	if err != nil {
		return fmt.Errorf("set %s=%s on topic %s: %w", key, value, name, err)
	}
	return retryUntilSuccess(ctx, checkSet)
}

func (t *topic) endOffsets(ctx context.Context) (map[int32]kadm.ListedOffset, error) {
	ends, err := t.admin.ListEndOffsets(ctx, t.name)
	err = cmp.Or(err, ends.Error())
	if err == nil && len(ends[t.name]) != t.partitions {
		err = fmt.Errorf("%d end offsets for %d partitions", len(ends[t.name]), t.partitions)
	}
	return ends[t.name], err
}

// verifyAcknowledged adds newly acknowledged records to the count, and checks that the end offsets
// account for exactly that many. It also reads the last record of a few partitions,
// for which the client checks the CRC.
func (t *topic) verifyAcknowledged(ctx context.Context, acknowledged int64) error {
	const partitionsToRead = 4
	t.ackedRecords += acknowledged
	ends, err := t.endOffsets(ctx)
	if err != nil {
		return err
	}
	var stored int64
	last := map[int32]kgo.Offset{}
	for p, end := range ends {
		stored += end.Offset
		if len(last) < partitionsToRead {
			last[p] = kgo.NewOffset().At(end.Offset - 1)
		}
	}
	if stored != t.ackedRecords {
		return fmt.Errorf("%d records were acknowledged, but the end offsets add up to %d", t.ackedRecords, stored)
	}

	unread := map[int32]bool{}
	for p := range last {
		unread[p] = true
	}
	consumer, err := t.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.name: last}), kgo.FetchMaxWait(10*time.Millisecond))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for len(unread) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the last records: %w", err)
		}
		for r := range fetches.RecordsAll() {
			delete(unread, r.Partition)
		}
	}
	return nil
}

// pathMatcher returns a predicate for the paths of the topic's files. Kafka's paths contain the topic's
// name, and pawl's its id.
func (t *topic) pathMatcher(ctx context.Context) (func(path string) bool, error) {
	details, err := t.admin.ListTopics(ctx, t.name)
	if err = cmp.Or(err, details.Error()); err != nil {
		return nil, err
	}
	id := details[t.name].ID
	encodedID := hex.EncodeToString(id[:])
	return func(path string) bool { return strings.Contains(path, t.name) || strings.Contains(path, encodedID) }, nil
}

// files returns the paths of the topic's files. It fails if there are none.
func (t *topic) files(ctx context.Context) (paths []string, err error) {
	owns, err := t.pathMatcher(ctx)
	if err != nil {
		return nil, err
	}
	err = disk.Walk(t.deployment.Dir, func(path string) error {
		if owns(path) {
			paths = append(paths, path)
		}
		return nil
	})
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("found no files of topic %s", t.name)
	}
	return paths, err
}

// deleteTopics returns once the files of the topics are gone.
func (d *deployment) deleteTopics(ctx context.Context) error {
	for len(d.topics) > 0 {
		t := d.topics[0]
		owns, err := t.pathMatcher(ctx)
		if err != nil {
			return err
		}
		// The client repeats a request that has timed out, and may then find the topic deleted.
		if _, err := t.admin.DeleteTopic(ctx, t.name); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("delete topic %s: %w", t.name, err)
		}
		checkDeleted := func() error {
			return disk.Walk(d.Dir, func(path string) error {
				if owns(path) {
					return fmt.Errorf("%s remains after its topic was deleted", path)
				}
				return nil
			})
		}
		if err := retryUntilSuccess(ctx, checkDeleted); err != nil {
			return err
		}
		t.client.Close()
		d.topics = d.topics[1:]
	}
	return nil
}
