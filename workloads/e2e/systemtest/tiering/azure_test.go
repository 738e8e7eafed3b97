//go:build azure

package tiering

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

// TestAzure starts a node with a wrong account key, tiers a topic once the key is right, and then backs the topic up
// and restores it with a SAS token.
func TestAzure(t *testing.T) {
	u, err := objstore.ParseURL(os.Getenv("TEST_AZURE_URL"))
	if err != nil {
		t.Fatalf("TEST_AZURE_URL: %v; run make interop SUITE=azure", err)
	}
	tiered, backups, missing := u, u, u
	tiered.Prefix, backups.Prefix, missing.Bucket = "tiered", "nightly", "absent"
	key, wrongKey := os.Getenv("AZURE_STORAGE_KEY"), "d3Jvbmcga2V5"

	t.Setenv("AZURE_STORAGE_KEY", wrongKey)
	recordings := t.TempDir()
	c := newCluster(t, 1, tiered, "pawl.record.dir="+recordings)
	c.Start()
	p := c.fill("segment.bytes=262144", "local.retention.bytes=1")
	c.awaitAlert("object-store-failing", "HTTP 403 Auth")
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart == 0 && o.UploadedEnd == -1 })
	n := c.Nodes[0]
	shown := c.run("cluster config") + c.run("cluster alerts") + c.get(n, "/metrics")
	n.Stop()
	if strings.Contains(shown+n.Log()+string(readRecording(t, recordings)), wrongKey) {
		t.Error("the node shows its key")
	}

	t.Setenv("AZURE_STORAGE_KEY", key)
	n.Start()
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > o.End/2 })
	want := testcluster.Values(p.Verify(traffic.Cleanup{})...)

	t.Setenv("AZURE_STORAGE_SAS_TOKEN", os.Getenv("TEST_AZURE_SAS_TOKEN"))
	c.expectFailure("set exactly one of", "backup list --from "+backups.String())
	t.Setenv("AZURE_STORAGE_KEY", "")
	c.expectFailure("has no container absent", "backup create --retry-for 0s --to "+missing.String())
	c.run("backup create --to " + backups.String())
	c.run("backup verify --from " + backups.String())
	c.run("backup restore --yes --topic events --prefix restored. --from " + backups.String())
	if got := testcluster.Values(c.Read("restored.events")...); !slices.Equal(got, want) {
		t.Errorf("the %d restored records differ from the %d original ones", len(got), len(want))
	}
}
