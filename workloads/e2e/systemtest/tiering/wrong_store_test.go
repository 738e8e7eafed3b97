package tiering

// Nodes whose pawl.remote.url does not have the cluster's objects.

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

const wrongStoreCause = "object store is not the one that has this cluster's objects"

func setStore(n *testcluster.Node, s store) {
	n.Settings = append(n.Settings, "pawl.remote.url="+s.url.String())
}

// A node with the wrong store leads only if no other can, and uploads nothing until the cluster moves there.
func TestOneNodeHasAnotherStore(t *testing.T) {
	t.Parallel()
	right, wrong := newDirStore(t), newDirStore(t)
	c := newCluster(t, 3, right.url)
	c.Start()
	p, _ := c.fillStore()
	n := c.Nodes[2]
	c.run("topic config events --set min.insync.replicas=1")
	c.run("cluster move events 0 --to 3")
	n.Stop()
	setStore(n, wrong)
	n.Start()
	c.AwaitPartition("events", 0, func(d kadm.PartitionDetail) bool { return d.Leader == n.ID })

	before := c.awaitOffsets("events", func(o offsets) bool { return o.End > 0 })
	produce(p, 2*mib)
	c.awaitAlert("object-store-failing", wrongStoreCause)
	c.awaitOffsets("events", func(o offsets) bool {
		return o.End > before.End && o.LocalStart <= before.End && o.UploadedEnd <= before.End
	})
	if files, err := os.ReadDir(wrong.url.Dir); err != nil || len(files) > 0 {
		t.Errorf("the wrong store has %v, %v", files, err)
	}

	c.run("cluster move events 0 --to 3,1,2")
	c.AwaitPartition("events", 0, func(d kadm.PartitionDetail) bool { return d.Leader != n.ID && len(d.ISR) == 3 })
	c.expectFailure("cannot use the object store", "cluster elect events 0")
	c.run("cluster move events 0 --to 3 --no-wait")
	c.AwaitOutput("node 3 cannot use the object store", "cluster", "moves")
	p.Verify(traffic.Cleanup{})

	c.StopAndCheck()
	must(t, os.CopyFS(wrong.url.Dir, os.DirFS(right.url.Dir)))
	must(t, os.RemoveAll(right.url.Dir))
	for _, n := range c.Nodes {
		setStore(n, wrong)
	}
	c.Start()
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > before.End })
	p.Verify(traffic.Cleanup{})
}

func TestNodeWithoutAStore(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, newDirStore(t).url)
	c.Start()
	p, _ := c.fillStore()
	n := c.Nodes[0]
	restartWith := func(settings []string) {
		n.Stop()
		n.Settings = settings
		n.Start()
	}
	complete := n.Settings
	restartWith(slices.DeleteFunc(slices.Clone(complete), func(s string) bool {
		return strings.HasPrefix(s, "pawl.remote.url=") || strings.HasPrefix(s, "remote.log.storage.system.enable=")
	}))
	c.awaitAlert("remote-log-failing", "this node has no object store")
	report, _ := c.Run("cluster", "health") // fails, because the cluster is unhealthy
	expectMatches(t, report, "give this node the remote.log.storage.system.enable and pawl.remote.url")
	expectMatches(t, n.Log(), "this node has no object store")
	restartWith(complete)
	p.Verify(traffic.Cleanup{})
}

func TestStoreIsLostForGood(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, newDirStore(t).url)
	c.Start()
	p, _ := c.fillStore()
	c.run("topic config events --set local.retention.bytes=-2")
	produce(p, mib)
	c.awaitOffsets("events", func(o offsets) bool { return o.UploadedEnd > o.LocalStart })
	n, empty := c.Nodes[0], newDirStore(t)
	n.Stop()
	setStore(n, empty)
	n.Start()
	c.awaitAlert("object-store-failing", wrongStoreCause)

	marker := filepath.Join(empty.url.Dir, regexp.MustCompile(`owners/[^; ]+`).FindString(n.Log()))
	must(t, os.MkdirAll(filepath.Dir(marker), 0o700))
	must(t, os.WriteFile(marker, nil, 0o600))
	lost := c.awaitOffsets("events", func(o offsets) bool { return o.UploadedEnd > 0 })
	c.follow(fmt.Sprint("recover skip events 0 0-", lost.LocalStart-1), "")
	c.run("topic config events --set local.retention.bytes=1")
	c.awaitAlert("object-store-failing", "")

	produce(p, 2*mib)
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > lost.End })
	if log := c.Read("events")[0]; int64(len(log.Records)) != log.End-lost.LocalStart {
		t.Errorf("%d records in [%d, %d), want all from %d on", len(log.Records), log.Start, log.End, lost.LocalStart)
	}
}

func TestStoreIsUnmountedUnderARunningNode(t *testing.T) {
	t.Parallel()
	s := newDirStore(t)
	c := newCluster(t, 1, s.url)
	c.Start()
	p, before := c.fillStore()
	s.setDown(true)
	must(t, os.Mkdir(s.url.Dir, 0o700)) // the mount point
	produce(p, 2*mib)
	c.awaitAlert("object-store-failing", wrongStoreCause)
	must(t, os.RemoveAll(s.url.Dir))
	s.setDown(false)
	c.awaitOffsets("events", func(o offsets) bool { return o.LocalStart > before.End })
	p.Verify(traffic.Cleanup{})
}
