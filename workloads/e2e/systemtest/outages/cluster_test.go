//go:build outages && linux

package outages

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	kafkaJars = binDir + "/kafka/*"
	// partitions is the size of every topic.
	partitions = 3
	// dedicatedController is a setting that makes the first node the only voter. startNodes then gives it no broker.
	dedicatedController = "controller.quorum.voters=1@host1.pawl.test:9093"
)

var journalVolume = flag.Bool("journal-volume", false, "give each pawl node a second disk for pawl.journal.dir, which the disk faults then hit")

// system is Apache Kafka, or else pawl with this value of pawl.commit.
type system string

const kafka system = "kafka"

func (s system) launcher(settings []string) cluster.Launcher {
	settings = append([]string{
		"default.replication.factor=3", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		// These are the defaults, which package cluster shortens.
		"log.retention.check.interval.ms=300000", "log.cleaner.backoff.ms=15000",
	}, settings...)
	if s == kafka {
		settings = append(settings, "log.cleaner.dedupe.buffer.size=2097152") // saves memory
		return cluster.Kafka(kafkaJars, cluster.Config{Settings: settings})
	}
	return cluster.Pawl(*pawlBinary, cluster.Config{Settings: append(settings, "pawl.commit="+string(s))})
}

// testbed is a cluster of three nodes, each with a host and a disk. It ends with its sandbox.
type testbed struct {
	cluster.Cluster
	t      *testing.T
	system system
	addrs  []string
	client *kgo.Client // on testHost
	events *recorder

	hasJournalDisks bool

	controller, victim, bystander host
}

func startTestbed(t *testing.T, s system, fileSystem string, settings ...string) *testbed {
	startNetwork(t)
	return startNodes(t, s, fileSystem, settings...)
}

// startNodes is startTestbed on a network that exists. Without a file system, the data is in memory.
func startNodes(t *testing.T, s system, fileSystem string, settings ...string) *testbed {
	b := &testbed{t: t, system: s, events: newRecorder(), hasJournalDisks: *journalVolume && s != kafka && fileSystem != ""}
	for _, h := range nodeHosts {
		b.Nodes = append(b.Nodes, cluster.NewNode(h.domainName(), filepath.Join(scratch, h.String())))
		b.addrs = append(b.addrs, b.node(h).Addr)
		if fileSystem != "" {
			for _, d := range b.disks(h) {
				d.create(t, fileSystem)
			}
		}
	}
	isDedicated := slices.Contains(settings, dedicatedController)
	if isDedicated {
		b.addrs = b.addrs[1:]
	}
	onHost := func(ctx context.Context, nodes []*cluster.Node, i int) ([]string, error) {
		settings := slices.Clip(settings)
		if b.hasJournalDisks {
			settings = append(settings, "pawl.journal.dir="+string(b.journalDisk(nodeHosts[i])))
		}
		if isDedicated && i == 0 {
			settings = append(settings, "process.roles=controller")
		} else if isDedicated {
			settings = append(settings, "process.roles=broker")
		}
		args, err := s.launcher(settings)(ctx, nodes, i)
		return nodeHosts[i].command(args...).Args, err
	}
	for i := range b.Nodes {
		must(t, b.Launch(t.Context(), onHost, i))
	}
	b.client = b.newClient()
	b.await(func(ctx context.Context) error {
		brokers, err := kadm.NewClient(b.client).ListBrokers(ctx)
		if len(brokers) < len(b.addrs) {
			return fmt.Errorf("%d brokers are registered: %v", len(brokers), err)
		}
		return nil
	})
	b.controller = b.findController()
	b.victim = b.controller%3 + 1
	b.bystander = b.victim%3 + 1
	return b
}

func (b *testbed) node(h host) *cluster.Node { return b.Nodes[h-1] }
func (b *testbed) disk(h host) disk          { return disk(b.node(h).DataDir()) }
func (b *testbed) bootstrap() string         { return strings.Join(b.addrs, ",") }

// journalDisk returns the disk that has a node's journal.
func (b *testbed) journalDisk(h host) disk {
	if b.hasJournalDisks {
		return disk(filepath.Join(scratch, h.String(), "journal"))
	}
	return b.disk(h)
}

func (b *testbed) disks(h host) []disk { return slices.Compact([]disk{b.disk(h), b.journalDisk(h)}) }

// pawl returns a command that runs against the cluster from the clients' host.
func (b *testbed) pawl(args ...string) *exec.Cmd {
	return clientHost.command(slices.Concat([]string{*pawlBinary}, args, []string{"--brokers", b.bootstrap()})...)
}

func (b *testbed) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.addrs...), kgo.MetadataMinAge(100*time.Millisecond))...)
	must(b.t, err)
	return client
}

// await polls condition until it returns nil. All nodes must be running.
func (b *testbed) await(condition func(context.Context) error) {
	b.t.Helper()
	testcluster.Await(b.t, func() error {
		must(b.t, b.Err())
		ctx, cancel := context.WithTimeout(b.t.Context(), 30*time.Second)
		defer cancel()
		return condition(ctx)
	})
}

func (b *testbed) awaitInSync() {
	b.t.Helper()
	b.await(func(ctx context.Context) error { return testcluster.InSync(ctx, b.addrs) })
}

func (b *testbed) findController() (controller host) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}
	b.await(func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, b.client)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].LeaderID <= 0 {
			return errors.New("there is no controller")
		}
		controller = host(resp.Topics[0].Partitions[0].LeaderID)
		return nil
	})
	return controller
}

// createTopic creates a topic whose partitions are led by firstLeader, the controller and the bystander.
func (b *testbed) createTopic(name string, firstLeader host) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p, leader := range [partitions]int32{int32(firstLeader), int32(b.controller), int32(b.bystander)} {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
			Partition: int32(p), Replicas: []int32{leader, leader%3 + 1, (leader+1)%3 + 1},
		})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	b.await(func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, b.client)
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// createIdleGroups creates topics, and groups without members that have offsets in all of them. As in most real
// clusters, the nodes' health reports then take several packets.
func (b *testbed) createIdleGroups() {
	const topics, groups = 10, 6
	var offsets kadm.Offsets
	for i := range topics {
		name := fmt.Sprint("idle-topic-", i)
		b.createTopic(name, b.victim)
		for p := range int32(partitions) {
			offsets.AddOffset(name, p, 0, -1)
		}
	}
	for i := range groups {
		b.await(func(ctx context.Context) error {
			return kadm.NewClient(b.client).CommitAllOffsets(ctx, fmt.Sprint("idle-group-", i), offsets)
		})
	}
}

// restoreLeaders waits until every partition is in sync and has its preferred leader. A busy machine can cause
// elections before the fault.
func (b *testbed) restoreLeaders() {
	b.awaitInSync()
	b.await(func(ctx context.Context) error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b.client)
		if err != nil {
			return err
		}
		moved := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] }
		for _, topic := range resp.Topics {
			if slices.ContainsFunc(topic.Partitions, moved) {
				_, err := kadm.NewClient(b.client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
				return fmt.Errorf("%s lacks a preferred leader: %v", *topic.Topic, err)
			}
		}
		return nil
	})
}

// The key types of FindCoordinator.
const (
	groupID int8 = iota
	transactionalID
)

// coordinatedBy returns a key with the given prefix whose coordinator is on h.
func (b *testbed) coordinatedBy(h host, keyType int8, prefix string) (key string) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = keyType
	for i := range 10 {
		req.CoordinatorKeys = append(req.CoordinatorKeys, fmt.Sprint(prefix, "-", i))
	}
	b.await(func(ctx context.Context) error {
		b.restoreLeaders()
		resp, err := req.RequestWith(ctx, b.client)
		if err != nil {
			return err
		}
		for _, c := range resp.Coordinators {
			if c.ErrorCode == 0 && c.NodeID == int32(h) {
				key = c.Key
				return nil
			}
		}
		return fmt.Errorf("%v coordinates none of %+v", h, resp.Coordinators)
	})
	return key
}

// read returns the keys of a topic's committed records.
func (b *testbed) read(topic string) (keys keyCounts) {
	b.await(func(ctx context.Context) error {
		client := b.newClient(
			kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
			kgo.FetchMaxWait(100*time.Millisecond))
		defer client.Close()
		ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		keys = keyCounts{}
		var next [partitions]int64
		for p, end := range ends[topic] {
			for next[p] < end.Offset && ctx.Err() == nil {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					next[r.Partition] = r.Offset + 1
					if !r.Attrs.IsControl() {
						keys[string(r.Key)]++
					}
				})
			}
		}
		return ctx.Err()
	})
	return keys
}
