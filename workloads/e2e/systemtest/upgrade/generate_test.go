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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var fixtures = flag.String("fixtures", "", "write the fixtures of the release with this name")

// openTimeout is the timeout of the transaction that a fixture leaves open. It is short
// because a coordinator that loads before it has verified its clock waits all of it.
const openTimeout = 10 * time.Second

func TestWriteFixtures(t *testing.T) {
	if *fixtures == "" {
		t.Skip("this is the generator that `make fixtures` runs")
	}
	release, level := buildRelease(t)
	t.Run("features", func(t *testing.T) { writeFeatureFixture(t, release, *fixtures) })
	t.Run("standby", func(t *testing.T) { writeStandbyFixture(t, release, *fixtures) })
	t.Run("quorum", func(t *testing.T) { writeQuorumFixture(t, release, *fixtures) })
	t.Run("defaults", func(t *testing.T) { writeDefaultsFixture(t, release, *fixtures) })
	t.Run("delegation", func(t *testing.T) { writeDelegationFixture(t, release, *fixtures) })
	// The features fixture has a stopped node of a cluster, and the standby fixture a killed single node.
	for _, f := range []struct {
		nodes  int
		ending string
		stop   func(*cluster)
	}{{1, "stopped", (*cluster).StopAndCheck}, {3, "killed", (*cluster).killAll}} {
		name := fmt.Sprintf("%s-%dnode-%s", *fixtures, f.nodes, f.ending)
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, release, f.nodes, level, fixtureAddresses(t, name), fixtureSettings...)
			m := manifest{Nodes: f.nodes, Level: level, Transactions: map[string]int64{}}
			populate(t, c, &m)
			deadline := time.Now().Add(openTimeout)
			if c.hasTransactions() {
				m.begin(c, "open", true, kgo.TransactionTimeout(openTimeout))
				m.end(c, "committed-3", false, kgo.TryCommit) // lies beyond the last stable offset
			}
			m.State = c.observe()
			f.stop(c)
			if time.Now().After(deadline) {
				t.Fatal("the open transaction may have timed out; run this again")
			}
			pack(c, filepath.Join("testdata", name), m)
		})
	}
}

// populate restarts the nodes halfway, so that a killed node leaves some of its
// state in a checkpoint and some only in the journal.
func populate(t *testing.T, c *cluster, m *manifest) {
	c.Start()
	c.CreateTopic("events", 2, "retention.ms=-1")
	c.CreateTopic("idempotent", 1, "retention.ms=-1")
	c.CreateTopic("trimmed", 1, "retention.ms=-1", "segment.bytes=1024")
	c.CreateTopic("expired", 1, "segment.bytes=1024")
	c.CreateTopic("compacted", 1, "cleanup.policy=compact", "segment.bytes=1024", "max.compaction.lag.ms=100")
	c.CreateTopic("tombstones", 1, "cleanup.policy=compact", "max.compaction.lag.ms=100", "delete.retention.ms=3153600000000") // 100 years
	c.CreateTopic("deleted", 1)
	id, _, err := c.Client().ProducerID(t.Context())
	must(t, err)
	m.ProducerID = id
	events := writeEvents(t, c)
	if c.hasSecurity() {
		c.createUsers()
	}
	if c.hasTransactions() {
		c.CreateTopic("transactions", transactionPartitions, "retention.ms=-1")
		m.end(c, "committed-1", true, kgo.TryCommit)
		m.end(c, "aborted-1", true, kgo.TryAbort)
	}
	for sequence := range fixtureBatches {
		if sequence == fixtureBatches-3 {
			c.StopAndCheck()
			c.Start()
			c.AwaitInSync()
		}
		for _, topic := range []string{"idempotent", "trimmed", "expired", "compacted", "deleted"} {
			c.produceAt(topic, id, sequence)
		}
	}
	events += writeEvents(t, c)
	writeTombstones(t, c)
	if c.hasTransactions() {
		m.end(c, "committed-2", true, kgo.TryCommit)
		m.end(c, "aborted-2", true, kgo.TryAbort)
	}
	administer(t, c)
	joinAndCommit(t, c, events, kgo.ConsumerGroup("classic"), kgo.SessionTimeout(30*time.Minute))
	joinAndCommit(t, c, events, kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer())
	commitWithoutMembers(t, c)
	if c.hasCleanup() {
		c.awaitRecords("expired", 0)
		c.awaitRecords("compacted", fixtureKeys)
		c.awaitRecords("tombstones", fixtureKeys)
	}
}

// writeTombstones writes three keys, and then replaces one and deletes two.
func writeTombstones(t *testing.T, c *cluster) {
	client := c.Client()
	for i, value := range [][]byte{{0}, {1}, {2}, nil, {4}, nil} {
		r := &kgo.Record{Topic: "tombstones", Key: fmt.Append(nil, i%fixtureKeys), Value: value, Timestamp: time.UnixMilli(fixtureTime)}
		must(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
}

// begin opens a transaction whose records, and offset if it commits one, carry its id.
func (m *manifest) begin(c *cluster, id string, withOffset bool, opts ...kgo.Opt) *kgo.Client {
	t, client := c.t, c.Client(append(opts, kgo.TransactionalID(id))...)
	must(t, begin(t.Context(), client, "transactions", id))
	producer, epoch, err := client.ProducerID(t.Context())
	must(t, err)
	m.Transactions[id] = producer
	if !withOffset {
		return client
	}
	topics, err := kadm.NewClient(client).ListTopics(t.Context(), "transactions")
	must(t, err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = id, "transactional", producer, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "transactions", TopicID: topics["transactions"].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(len(m.Transactions)), LeaderEpoch: -1, Metadata: &id}},
	}}
	testcluster.Await(t, func() error {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return client
}

// end runs a whole transaction, and waits until its markers are written.
func (m *manifest) end(c *cluster, id string, withOffset bool, commit kgo.TransactionEndTry) {
	client := m.begin(c, id, withOffset)
	defer client.Close()
	must(c.t, client.EndTransaction(c.t.Context(), commit))
	testcluster.Await(c.t, func() error {
		described, err := kadm.NewClient(client).DescribeTransactions(c.t.Context(), id)
		if state := described[id].State; state != "CompleteCommit" && state != "CompleteAbort" {
			return fmt.Errorf("transaction %s is in state %q: %v", id, state, err)
		}
		return nil
	})
}

// writeEvents produces with every codec and returns the number of records. The
// uncompressed batch is large enough to bypass the journal.
func writeEvents(t *testing.T, c *cluster) (records int) {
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

func administer(t *testing.T, c *cluster) {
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
func joinAndCommit(t *testing.T, c *cluster, events int, opts ...kgo.Opt) {
	member := c.Client(append(opts, kgo.ConsumeTopics("events"), kgo.DisableAutoCommit())...)
	for range events {
		fetches := member.PollRecords(t.Context(), 1)
		must(t, fetches.Err())
		must(t, member.CommitRecords(t.Context(), fetches.Records()...))
	}
}

// commitWithoutMembers leaves one empty group and the tombstones of another.
func commitWithoutMembers(t *testing.T, c *cluster) {
	admin := kadm.NewClient(c.Client())
	for _, group := range []string{"empty", "deleted"} {
		must(t, admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsList{{Topic: "trimmed", At: 5, LeaderEpoch: -1, Metadata: "note"}}.Offsets()))
	}
	_, err := admin.DeleteGroup(t.Context(), "deleted")
	must(t, err)
}

func pack(c *cluster, name string, m manifest) {
	t := c.t
	root := t.TempDir()
	for _, n := range c.Nodes {
		must(t, os.CopyFS(filepath.Join(root, fmt.Sprint("node", n.ID)), os.DirFS(n.Dir)))
	}
	writeZip(t, name+".zip", root)
	text, err := json.MarshalIndent(m, "", "\t")
	must(t, err)
	must(t, os.WriteFile(name+".json", append(text, '\n'), 0o644))
}

func writeZip(t *testing.T, path, dir string) {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	must(t, w.AddFS(os.DirFS(dir)))
	must(t, w.Close())
	must(t, os.WriteFile(path, archive.Bytes(), 0o644))
}
