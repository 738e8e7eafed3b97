package upgrade

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
)

// eagerCleanup makes any deletion that is allowed happen at once.
var eagerCleanup = []string{"log.retention.check.interval.ms=50", "log.cleaner.backoff.ms=50", "log.segment.delete.delay.ms=0"}

// fixtureSettings keep groups from expiring, however old a fixture is.
var fixtureSettings = append([]string{
	"offsets.retention.minutes=2147483647", "offsets.topic.num.partitions=1", "offsets.topic.segment.bytes=1024",
	"group.consumer.max.session.timeout.ms=1800000", "group.consumer.session.timeout.ms=1800000",
}, eagerCleanup...)

const (
	// fixtureTime is the timestamp of the fixtures' records, long past the default retention.
	fixtureTime = 1_600_000_000_000
	// fixtureBatches is the number of records in "idempotent", "expired" and "compacted".
	fixtureBatches = 8
	// fixtureKeys is the number of keys that those records cycle through.
	fixtureKeys = 3
)

// manifest describes a fixture.
type manifest struct {
	ProducerID int64 // of the records in "idempotent"
	State      state
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fixtureBatch(producerID int64, sequence int) []byte {
	producer := &record.Producer{ID: record.ProducerID(producerID), BaseSequence: record.Sequence(sequence)}
	key, value := fmt.Append(nil, sequence%fixtureKeys), fmt.Appendf(nil, "%400d", sequence)
	return record.NewBuilder().Append(fixtureTime, key, value).Build(record.Options{Producer: producer})
}

// produceAt sends the batch with a sequence number and expects it at that offset.
func produceAt(t *testing.T, c *testcluster.Cluster, topic string, producerID int64, sequence int) {
	t.Helper()
	if r := c.Produce(c.Nodes[0], topic, 0, fixtureBatch(producerID, sequence)); r.ErrorCode != 0 || r.BaseOffset != int64(sequence) {
		t.Fatalf("%s, sequence %d: offset %d, error %v", topic, sequence, r.BaseOffset, kerr.ErrorForCode(r.ErrorCode))
	}
}

func TestReleasedDataDirectories(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.zip")
	if len(archives) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	binary := testcluster.Build(t, ".")
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			t.Parallel()
			c := testcluster.New(t, binary, 1, fixtureSettings...)
			upgradeFixture(t, c, unpack(t, archive, c.Nodes[0].Dir))
		})
	}
}

func unpack(t *testing.T, archive, dir string) (m manifest) {
	files, err := zip.OpenReader(archive)
	must(t, err)
	defer files.Close()
	must(t, os.CopyFS(dir, files))
	text, err := os.ReadFile(strings.TrimSuffix(archive, ".zip") + ".json")
	must(t, err)
	must(t, json.Unmarshal(text, &m))
	return m
}

func upgradeFixture(t *testing.T, c *testcluster.Cluster, m manifest) {
	node := c.Nodes[0]
	startAndCheck := func() {
		t.Helper()
		node.Start()
		must(t, observe(t, c).diff(m.State))
		checkProducer(t, c, m.ProducerID)
	}
	c.MustRun("check", "--data-dir", node.Dir)
	startAndCheck()
	c.AwaitOutput("upgrade pending", "cluster", "health")
	offsetRecords := len(c.Read("__consumer_offsets")[0].Records)
	must(t, observe(t, c).diff(m.State))

	c.MustRun("cluster", "upgrade")
	m.State["records of expired"] = nil
	m.State["offsets of expired"] = []string{fmt.Sprintf("0: [%d, %[1]d)", fixtureBatches)}
	m.State["records of compacted"] = m.State["records of compacted"][fixtureBatches-fixtureKeys:]
	testcluster.Await(t, func() error {
		if n := len(c.Read("__consumer_offsets")[0].Records); n >= offsetRecords {
			return fmt.Errorf("__consumer_offsets still has %d records", n)
		}
		return observe(t, c).diff(m.State)
	})

	node.Kill()
	startAndCheck()
	c.StopAndCheck()
	startAndCheck()
	for _, topic := range []string{"idempotent", "expired", "compacted"} {
		produceAt(t, c, topic, m.ProducerID, fixtureBatches)
	}
}

// checkProducer checks that the node remembers the producer's last five batches,
// rejects a gap in its sequence and does not hand out its id again.
func checkProducer(t *testing.T, c *testcluster.Cluster, id int64) {
	t.Helper()
	for sequence := fixtureBatches - 5; sequence < fixtureBatches; sequence++ {
		produceAt(t, c, "idempotent", id, sequence)
	}
	if r := c.Produce(c.Nodes[0], "idempotent", 0, fixtureBatch(id, fixtureBatches+1)); r.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
		t.Fatalf("a sequence gap got error %v", kerr.ErrorForCode(r.ErrorCode))
	}
	if next, _, err := c.Client().ProducerID(t.Context()); err != nil || next <= id {
		t.Fatalf("a new producer got id %d after %d: %v", next, id, err)
	}
}
