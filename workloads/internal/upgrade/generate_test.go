//go:build upgrade

package upgrade

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
)

var fixtures = flag.String("fixtures", "", "write the fixtures of the release with this name")

func TestWriteFixtures(t *testing.T) {
	if *fixtures == "" {
		t.Skip("this is the generator that `make fixtures` runs")
	}
	release := buildRelease(t)
	for name, stop := range map[string]func(*testcluster.Node){"stopped": (*testcluster.Node).Stop, "killed": (*testcluster.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			c := testcluster.New(t, release, 1, fixtureSettings...)
			m := populate(t, c)
			stop(c.Nodes[0])
			pack(t, filepath.Join("testdata", *fixtures+"-"+name), c.Nodes[0].Dir, m)
		})
	}
}

// populate restarts the node halfway, so that a killed node leaves some of its
// state in a checkpoint and some only in the journal.
func populate(t *testing.T, c *testcluster.Cluster) manifest {
	c.Start()
	c.CreateTopic("events", 2, "retention.ms=-1")
	c.CreateTopic("idempotent", 1, "retention.ms=-1")
	c.CreateTopic("trimmed", 1, "retention.ms=-1", "segment.bytes=1024")
	c.CreateTopic("expired", 1, "segment.bytes=1024")
	c.CreateTopic("compacted", 1, "cleanup.policy=compact", "segment.bytes=1024", "max.compaction.lag.ms=100")
	c.CreateTopic("deleted", 1)
	id, _, err := c.Client().ProducerID(t.Context())
	must(t, err)
	events := writeEvents(t, c)
	for sequence := range fixtureBatches {
		if sequence == fixtureBatches-3 {
			c.Nodes[0].Stop()
			c.Start()
			c.AwaitInSync()
		}
		for _, topic := range []string{"idempotent", "trimmed", "expired", "compacted", "deleted"} {
			produceAt(t, c, topic, id, sequence)
		}
	}
	events += writeEvents(t, c)
	administer(t, c)
	joinAndCommit(t, c, events, kgo.ConsumerGroup("classic"), kgo.SessionTimeout(30*time.Minute))
	joinAndCommit(t, c, events, kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer())
	commitWithoutMembers(t, c)
	return manifest{ProducerID: id, State: observe(t, c)}
}

// writeEvents produces with every codec and returns the number of records. The
// uncompressed batch is large enough to bypass the journal.
func writeEvents(t *testing.T, c *testcluster.Cluster) (records int) {
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		batch := []*kgo.Record{
			{Value: bytes.Repeat([]byte{byte(i)}, 130<<10)},
			{Key: []byte("key"), Headers: []kgo.RecordHeader{{Key: "codec", Value: fmt.Append(nil, i)}}},
		}
		for _, r := range batch {
			r.Topic, r.Partition, r.Timestamp = "events", int32(i%2), time.UnixMilli(fixtureTime+int64(records))
			records++
		}
		must(t, c.Client(kgo.ProducerBatchCompression(codec)).ProduceSync(t.Context(), batch...).FirstErr())
	}
	return records
}

func administer(t *testing.T, c *testcluster.Cluster) {
	c.DeleteTopic("deleted")
	c.MustRun("topic", "add-partitions", "events", "1")
	c.MustRun("topic", "config", "events", "--set", "max.message.bytes=500000")
	admin := kadm.NewClient(c.Client())
	trimmed, err := admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "trimmed", At: 3}}.Offsets())
	must(t, cmp.Or(err, trimmed.Error()))
	altered, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "message.max.bytes", Value: new("900000")}})
	must(t, err)
	must(t, altered[0].Err)
}

// joinAndCommit leaves a member in its group, having committed each event in turn.
func joinAndCommit(t *testing.T, c *testcluster.Cluster, events int, opts ...kgo.Opt) {
	member := c.Client(append(opts, kgo.ConsumeTopics("events"), kgo.DisableAutoCommit())...)
	for range events {
		fetches := member.PollRecords(t.Context(), 1)
		must(t, fetches.Err())
		must(t, member.CommitRecords(t.Context(), fetches.Records()...))
	}
}

// commitWithoutMembers leaves one empty group and the tombstones of another.
func commitWithoutMembers(t *testing.T, c *testcluster.Cluster) {
	admin := kadm.NewClient(c.Client())
	for _, group := range []string{"empty", "deleted"} {
		must(t, admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsList{{Topic: "trimmed", At: 5, LeaderEpoch: -1, Metadata: "note"}}.Offsets()))
	}
	_, err := admin.DeleteGroup(t.Context(), "deleted")
	must(t, err)
}

func pack(t *testing.T, name, dir string, m manifest) {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	must(t, w.AddFS(os.DirFS(dir)))
	must(t, w.Close())
	must(t, os.WriteFile(name+".zip", archive.Bytes(), 0o644))
	text, err := json.MarshalIndent(m, "", "\t")
	must(t, err)
	must(t, os.WriteFile(name+".json", append(text, '\n'), 0o644))
}
