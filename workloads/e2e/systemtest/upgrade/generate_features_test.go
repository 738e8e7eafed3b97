//go:build upgrade

package upgrade

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// writeFeatureFixture restarts the nodes halfway, and at the end kills two and stops one.
func writeFeatureFixture(t *testing.T, release, name string) {
	c := newFeatureCluster(t, release, t.TempDir(), fixtureAddresses(t, name))
	c.Start()
	for _, format := range slices.Sorted(maps.Keys(schemas)) {
		c.CreateTopic(format, 1)
		c.MustRun(c.withRegistry("schema", "register", format+"-value", "--format", format, "--file", c.file(schemas[format]))...)
		c.MustRun(c.withRegistry("produce", format, "--encode", "--file", c.file(order))...)
	}
	c.CreateTopic("tiered", 1, "remote.storage.enable=true", "segment.bytes=1024", "local.retention.bytes=1")
	producer, _, err := c.Client().ProducerID(t.Context())
	must(t, err)
	for sequence := range 2 * fixtureBatches {
		if sequence == fixtureBatches {
			c.MustRun("backup", "create", "--to", c.backups())
			c.StopAndCheck()
			c.Start()
			c.AwaitInSync()
		}
		c.produceAt("tiered", producer, sequence)
	}
	admin := kadm.NewClient(c.Client())
	testcluster.Await(t, func() error {
		starts, err := admin.ListLocalLogStartOffsets(t.Context(), "tiered")
		if at := starts["tiered"][0].Offset; err != nil || at < 2*fixtureBatches-4 {
			return fmt.Errorf("the local log starts at %d: %v", at, err)
		}
		return nil
	})
	c.MustRun(c.withRegistry("schema", "compatibility", "avro-value", "--set", "FULL")...)
	c.workOnQueue()
	must(t, admin.CommitAllOffsets(t.Context(), "app", kadm.OffsetsList{{Topic: "jobs", At: 2, LeaderEpoch: -1}}.Offsets()))
	c.joinStreamsGroup()
	c.checkRecords()
	c.checkStreamsMember()
	c.MustRun("backup", "create", "--to", c.backups())
	c.Nodes[2].Stop()
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	writeZip(t, filepath.Join("testdata", "features", name+".zip"), c.root)
}

// workOnQueue leaves a dead letter, and an unfinished job between finished ones.
func (c *featureCluster) workOnQueue() {
	t := c.t
	c.CreateTopic("jobs", 1)
	c.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	c.MustRun("group", "config", "workers", "--set", "share.auto.offset.reset=earliest",
		"--set", "errors.deadletterqueue.topic.name=dlq.jobs", "--set", "errors.deadletterqueue.copy.record.enable=true")
	c.MustRun("produce", "jobs", "--file", c.file("accepted\nrejected\npending\naccepted\n"))
	worker := c.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer worker.Close()
	jobs := worker.PollFetches(t.Context()).Records()
	if len(jobs) != 4 {
		t.Fatalf("the worker got %d of 4 jobs; run this again", len(jobs))
	}
	for i, status := range []kgo.AckStatus{kgo.AckAccept, kgo.AckReject, kgo.AckRelease, kgo.AckAccept} {
		jobs[i].Ack(status)
	}
	must(t, worker.FlushAcks(t.Context()))
}

func (c *featureCluster) joinStreamsGroup() {
	none := []kmsg.TaskIDs{}
	join := &kmsg.StreamsGroupHeartbeatRequest{
		Group: "app", MemberID: "member", RebalanceTimeoutMillis: 1800000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"jobs"}},
		}},
	}
	resp, err := join.RequestWith(c.t.Context(), c.Client().Broker(int(c.Leader(metadata.ConsumerOffsets, 0).ID)))
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.ErrorCode))
}
