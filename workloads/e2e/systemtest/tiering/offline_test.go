package tiering

// What pawl check, dump and recover do with tiered partitions.

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

func flipMiddleBit(t *testing.T, path string) {
	content, err := os.ReadFile(path)
	must(t, err)
	content[len(content)/2] ^= 1
	must(t, os.WriteFile(path, content, 0o600))
}

func TestExportFromObjects(t *testing.T) {
	t.Parallel()
	objects := newDirStore(t)
	c := newCluster(t, 1, objects.url, "pawl.remote.manifest.objects=2", "transaction.state.log.num.partitions=1")
	c.Start()
	c.CreateTopic("events", 1, "remote.storage.enable=true", "segment.bytes=4096", "local.retention.ms=1")
	client := c.Client(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("events"))
	const transactions, perTransaction = 4, 3
	for i := range transactions {
		must(t, client.BeginTransaction())
		for range perTransaction {
			must(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord(fmt.Sprint("transaction-", i), strings.Repeat("x", 1500))).FirstErr())
		}
		must(t, client.EndTransaction(t.Context(), i%2 == 0))
	}
	const end = transactions * (perTransaction + 1)
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart == end })
	n := c.Nodes[0]
	c.StopAndCheck()

	expectMatches(t, c.run("dump --records "+n.Dir), fmt.Sprintf(`events-0: skipped offsets 0-%d, .* below topics/[0-9a-f]{32}/0/ `, end-1))
	var described, exported string
	files := objects.objectFiles(t)
	for _, file := range files {
		described += c.run("dump " + file)
		exported += c.run("dump --records " + file)
	}
	expectMatches(t, described, `object log=\S+ offsets=\[0,\d+\) level=0 `, `\nchunk offsets=\[0,`, `\nlists topics/`, `\naborted producer=\d+ first=4 marker=7\n`)
	for i, want := range [transactions]int{perTransaction, 0, perTransaction, 0} {
		if got := strings.Count(exported, fmt.Sprint("transaction-", i)); got != want {
			t.Errorf("%d records of transaction %d are exported, want %d", got, i, want)
		}
	}
	flipMiddleBit(t, files[0])
	c.expectFailure(files[0]+": corrupt object", "dump --records "+files[0])
}

func TestRecoveredLogLosesNoUploadedRecord(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, newDirStore(t).url)
	c.Start()
	p := c.fill("segment.bytes=262144")
	c.awaitOffsets("events", func(o offsets) bool { return o.UploadedEnd > o.End/2 })
	n := c.Nodes[0]
	n.Stop()
	segments, err := filepath.Glob(n.Dir + "/logs/*.log")
	must(t, err)
	flipMiddleBit(t, segments[1])

	c.expectFailure(filepath.Base(segments[1]), "check --data-dir "+n.Dir)
	expectMatches(t, c.run("recover logs --yes --data-dir "+n.Dir), `are lost\n  offsets 0-\d+ are in the object store`)
	n.Start()
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > 0 })
	p.Verify(traffic.Cleanup{})
}
