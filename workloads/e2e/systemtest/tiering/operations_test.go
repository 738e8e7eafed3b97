package tiering

// The commands of docs/operations/tiered-storage.md, and the errors that it lists.

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/monitor/recording"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// fill writes 2 MiB to a new tiered topic named events.
func (c cluster) fill(configs ...string) *traffic.Producer {
	topic := traffic.Topic{Name: "events", Partitions: 1, ValueBytes: 16 << 10}
	topic.Create(c.Cluster, append(configs, "remote.storage.enable=true")...)
	p := traffic.NewProducer(c.t, c.Cluster, topic)
	produce(p, 2*mib)
	return p
}

func produce(p *traffic.Producer, bytes int64) {
	total := p.AckedBytes() + bytes
	p.StartLimited(100*mib, bytes)
	p.AwaitAcked(total)
	p.Stop()
}

// fillStore is fill, and waits until most of the topic is only in the store.
func (c cluster) fillStore() (*traffic.Producer, offsets) {
	p := c.fill("segment.bytes=262144", "local.retention.bytes=1")
	return p, c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > o.End/2 })
}

func (c cluster) run(line string) string {
	c.t.Helper()
	return c.MustRun(strings.Fields(line)...)
}

func (c cluster) expectFailure(want, line string) {
	c.t.Helper()
	if out, err := c.Run(strings.Fields(line)...); err == nil || !strings.Contains(out, want) {
		c.t.Errorf("pawl %s: %v, want %q in\n%.1000s", line, err, want, out)
	}
}

func expectMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("no match of %s in\n%.2000s", pattern, text)
		}
	}
}

func TestInspectAndDisable(t *testing.T) {
	t.Parallel()
	objects := newDirStore(t)
	recordings := t.TempDir()
	c := newCluster(t, 1, objects.url, "pawl.record.dir="+recordings)
	c.Start()
	p, before := c.fillStore()
	if before.Start != 0 || before.UploadedEnd < before.LocalStart || before.UploadedEnd > before.End {
		t.Errorf("offsets %+v", before)
	}
	n := c.Nodes[0]
	// Nothing is cached yet.
	expectMatches(t, c.get(n, "/api/v1/topics/events/records?partition=0&order=oldest&limit=1"), `"offset":0,`)
	p.Verify(traffic.Cleanup{})
	expectMatches(t, c.run("topic describe events"), `END +LOCAL START +UPLOADED END\n`)
	expectMatches(t, c.get(n, "/api/v1/topics/events"), `"remoteBytes":[1-9]\d{6}\b`)
	expectMatches(t, c.get(n, "/api/v1/topics/events/partitions"), `"startOffset":0,`, `"localStartOffset":[1-9]`, `"uploadedEndOffset":[1-9]`)
	expectMatches(t, c.get(n, "/metrics"), `pawl_remote_requests_total\{operation="put"\} [1-9]`, `pawl_remote_read_bytes_total [1-9]`,
		`pawl_remote_size_bytes [1-9]`, `pawl_partition_remote_size_bytes\{.*"events".*\} [1-9]`, `kafka_topic_partition_oldest_offset\{.*"events".*\} 0\n`)

	c.run("topic config events --set remote.log.copy.disable=true --set local.retention.ms=-2 --set local.retention.bytes=-2")
	p.Verify(traffic.Cleanup{})
	c.expectFailure("remote.log.delete.on.disable", "topic config events --set remote.storage.enable=false")
	c.run("topic config events --set remote.storage.enable=false --set remote.log.delete.on.disable=true")
	c.awaitOffsets("events", func(o offsets) bool { return o.Start >= before.LocalStart })
	objects.awaitNoObjects(t)

	n.Stop()
	expectReplay(t, readRecording(t, recordings))
}

// readRecording returns the one flight recording in dir.
func readRecording(t *testing.T, dir string) []byte {
	names, err := filepath.Glob(filepath.Join(dir, "*"+recording.Suffix))
	if err != nil || len(names) != 1 {
		t.Fatalf("recordings %v, %v", names, err)
	}
	content, err := os.ReadFile(names[0])
	must(t, err)
	return content
}

// expectReplay replays a flight recording that has tasks on the store and their results.
func expectReplay(t *testing.T, content []byte) {
	if bytes.Contains(content, []byte("events/0@")) {
		t.Error("the recording has the values of records")
	}
	if outcome, err := recording.Replay(bytes.NewReader(content), nil); err != nil || outcome.End != "the node shut down cleanly" {
		t.Errorf("replay: %s, %v", outcome.End, err)
	}
}

func TestDamagedObject(t *testing.T) {
	t.Parallel()
	expectDamageReports(t, newDirStore(t))
}

// expectDamageReports changes and then truncates the first object of a topic.
func expectDamageReports(t *testing.T, s store) {
	c := newCluster(t, 1, s.url)
	c.Start()
	p, _ := c.fillStore()
	objects := s.open(t)
	listed, err := objstore.ListAll(objects, "topics/")
	must(t, err)
	first := slices.MinFunc(listed, func(a, b objstore.Object) int { return strings.Compare(a.Key, b.Key) })
	intact, err := objstore.GetExact(objects, first.Key, 0, first.Size)
	must(t, err)
	changed := slices.Clone(intact)
	changed[len(changed)/2] ^= 1

	expectReport := func(content []byte) {
		t.Helper()
		c.Nodes[0].Stop() // empties the cache
		must(t, objstore.PutBytes(objects, first.Key, content))
		c.Nodes[0].Start()
		consumer := c.Client(kgo.ConsumeTopics("events"))
		defer consumer.Close()
		c.awaitAlert("remote-log-failing", first.Key)
		if n := consumer.BufferedFetchRecords(); n > 0 {
			t.Errorf("%d records of the damaged object were served", n)
		}
	}
	expectReport(changed)
	c.expectFailure("partition 0: KAFKA_STORAGE_ERROR at offset 0", "consume events --until-end --timeout 5s")
	must(t, objstore.PutBytes(objects, first.Key, intact))
	p.Verify(traffic.Cleanup{})
	c.awaitAlert("remote-log-failing", "")

	expectReport(intact[:len(intact)/2])
	c.awaitAlert("remote-log-failing", "offsets 0 to")
	end := regexp.MustCompile(`to_offset=(\d+)`).FindStringSubmatch(c.Nodes[0].Log())
	if end == nil {
		t.Fatal("the log lacks the object's offsets")
	}
	c.run("topic trim events --partition 0 --before " + end[1])
	c.awaitAlert("remote-log-failing", "")
	if start := c.Read("events")[0].Start; fmt.Sprint(start) != end[1] {
		t.Errorf("the log starts at %d, want %s", start, end[1])
	}
}

// At the rate that it is given, the drain would take half an hour if it copied the uploaded records.
func TestDrainCopiesOnlyWhatIsNotUploaded(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, newDirStore(t).url, "pawl.rebalance.rate=4096", "follower.fetch.last.tiered.offset.enable=true")
	c.Start()
	topic := traffic.Topic{Name: "events", Partitions: 1, ValueBytes: 16 << 10}
	c.run("topic create events --replication 2 --config remote.storage.enable=true --config retention.ms=-1 --config segment.bytes=65536" +
		" --config local.retention.ms=86400000")
	p := traffic.NewProducer(t, c.Cluster, topic)
	produce(p, 8*mib)
	before := c.awaitOffsets("events", func(o offsets) bool { return o.UploadedEnd >= o.End-8 })
	if before.LocalStart != 0 {
		t.Fatalf("offsets %+v, want all records on disk", before)
	}

	// The second drain leaves only replicas that have started after the uploaded records.
	replicas := c.AwaitPartition("events", 0, func(kadm.PartitionDetail) bool { return true }).Replicas
	c.run(fmt.Sprint("cluster drain ", replicas[0]))
	c.run(fmt.Sprint("cluster uncordon ", replicas[0]))
	c.run(fmt.Sprint("cluster drain ", replicas[1]))
	c.awaitOffsets("events", func(o offsets) bool { return o.Start == 0 && o.LocalStart >= before.UploadedEnd })
	p.Verify(traffic.Cleanup{})
}

func TestMissingDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	c := newCluster(t, 1, objstore.URL{Dir: dir})
	c.Start()
	c.awaitAlert("object-store-failing", "bucket not found: "+dir)
	must(t, os.Mkdir(dir, 0o700))
	c.awaitAlert("object-store-failing", "")
	c.fillStore()
}

func TestForeignDirectory(t *testing.T) {
	t.Parallel()
	expectForeign(t, newDirStore(t).url)
}

// expectForeign checks that a second cluster leaves the store of the first alone.
func expectForeign(t *testing.T, url objstore.URL) {
	owner := newCluster(t, 1, url)
	owner.Start()
	p, _ := owner.fillStore()

	other := newCluster(t, 1, url)
	other.Start()
	kept := other.fill("segment.bytes=262144", "local.retention.bytes=1")
	other.awaitAlert("object-store-failing", "belongs to another cluster")
	expectMatches(t, other.get(other.Nodes[0], "/metrics"), `operation="put"\} 0\n`, `operation="delete"\} 0\n`)
	kept.Verify(traffic.Cleanup{})
	p.Verify(traffic.Cleanup{})
}

func TestRejectedSettings(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, objstore.URL{Dir: t.TempDir()})
	n := c.Nodes[0]
	valid := slices.Clip(n.Settings)
	for setting, want := range map[string]string{
		"pawl.remote.url=gs://logs":              "expected s3://bucket/prefix, azblob://account/container/prefix or file:///path",
		"pawl.remote.url=file://id:hush@/logs":   "must not hold credentials",
		"remote.log.storage.system.enable=false": "pawl.remote.url needs remote.log.storage.system.enable=true",
	} {
		n.Settings = append(valid, setting)
		if code := n.RunUntilExit(); code == 0 || !strings.Contains(n.Log(), want) || strings.Contains(n.Log(), "hush") {
			t.Errorf("%s: exit code %d, log\n%s", setting, code, n.Log())
		}
	}
	n.Settings = []string{"remote.log.storage.system.enable=true"}
	n.Start()
	expectMatches(t, n.Log(), "tiered storage stays off")
	c.expectFailure("pawl.remote.url", "topic create events --config remote.storage.enable=true")
}
