//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
	"github.com/pawlbroker/pawl/workloads/internal/traffic"
)

const bytesPerSecond = 32 << 10 // of each topic

// The release's errors on an upgraded directory, with and without a checkpoint
// written since the level was raised.
const (
	newerCheckpoint = `version \d+, this pawl reads`
	newerMetadata   = `metadata log entry \d+: .* unknown kind`
)

func buildRelease(t *testing.T) string {
	source := os.Getenv("RELEASE_SOURCE")
	if source == "" {
		t.Fatal("RELEASE_SOURCE must name the source tree of a release; use `make upgrade`")
	}
	return testcluster.Build(t, source)
}

func TestRollingUpgrade(t *testing.T) {
	release, current := buildRelease(t), testcluster.Build(t, ".")
	c := testcluster.New(t, current, 3, eagerCleanup...)
	for _, n := range c.Nodes {
		n.Binary = release
	}
	c.Start()
	r := startLoad(t, c)
	stop, kill := (*testcluster.Node).Stop, (*testcluster.Node).Kill

	t.Log("upgrade node by node")
	for _, n := range c.Nodes {
		r.expectBlocked(n)
		r.restart(n, stop, current)
	}
	t.Log("take a node back, after a clean stop and after a crash")
	for i, end := range []func(*testcluster.Node){stop, kill} {
		r.restart(c.Nodes[i], end, release)
		r.expectBlocked(c.Nodes[i])
		r.restart(c.Nodes[i], end, current)
	}

	r.dryRun()
	c.AwaitOutput("upgrade pending", "cluster", "health")
	if !strings.Contains(c.Nodes[2].Log(), "upgrade pending") {
		t.Error("the log does not report the pending upgrade")
	}
	r.verify(func(traffic.Topic) traffic.Cleanup { return traffic.Cleanup{} })

	t.Log(c.MustRun("cluster", "upgrade"))
	r.awaitCleanup()
	if out, _ := c.Run("cluster", "health"); strings.Contains(out, "upgrade pending") {
		t.Errorf("after the upgrade:\n%s", out)
	}
	for i, end := range []func(*testcluster.Node){stop, kill} {
		r.restart(c.Nodes[i], func(n *testcluster.Node) {
			end(n)
			r.expectRejected(n, release, newerCheckpoint)
		}, current)
	}
	r.verify(func(topic traffic.Topic) traffic.Cleanup { return topic.Cleanup })
	c.StopAndCheck()
}

// rollout is a cluster under load whose nodes change versions.
type rollout struct {
	t         *testing.T
	c         *testcluster.Cluster
	producers []*traffic.Producer
	groups    []*traffic.Group
}

func startLoad(t *testing.T, c *testcluster.Cluster) *rollout {
	r := &rollout{t: t, c: c}
	var topics []traffic.Topic
	for name, cleanup := range map[string]traffic.Cleanup{
		"unlimited": {}, "by-time": {RetentionTime: time.Second}, "by-size": {RetentionBytes: 16 << 10}, "by-key": {Compact: true},
	} {
		topic := traffic.Topic{Name: name, Partitions: 3, ValueBytes: 256, Cleanup: cleanup}
		topic.Create(c, "segment.bytes=16384")
		p := traffic.NewProducer(t, c, topic)
		p.Start(bytesPerSecond)
		topics, r.producers = append(topics, topic), append(r.producers, p)
	}
	r.groups = traffic.StartGroups(t, c, topics...)
	r.awaitProgress()
	r.verify(func(traffic.Topic) traffic.Cleanup { return traffic.Cleanup{} })
	return r
}

func (r *rollout) awaitProgress() {
	for _, p := range r.producers {
		p.AwaitAcked(p.AckedBytes() + bytesPerSecond/4)
	}
}

// restart replaces a node's binary. The node then leads a partition of a new topic,
// so that both versions handle metadata changes and fetch from each other.
func (r *rollout) restart(n *testcluster.Node, end func(*testcluster.Node), binary string) {
	end(n)
	r.awaitProgress()
	n.Binary = binary
	n.Start()
	r.c.AwaitInSync()

	topic := traffic.Topic{Name: fmt.Sprint("temporary-", n.PID()), Partitions: len(r.c.Nodes), ValueBytes: 256}
	topic.Create(r.c)
	p := traffic.NewProducer(r.t, r.c, topic)
	defer p.Close()
	p.Start(bytesPerSecond)
	p.AwaitAcked(bytesPerSecond / 4)
	p.Stop()
	p.Verify(topic.Cleanup)
	r.c.DeleteTopic(topic.Name)
}

// verify pauses the load to check every record and both groups.
func (r *rollout) verify(allowed func(traffic.Topic) traffic.Cleanup) {
	for _, p := range r.producers {
		p.Stop()
	}
	for _, p := range r.producers {
		p.Verify(allowed(p.Topic))
		for _, g := range r.groups {
			g.AwaitConsumed(p.Topic.Name)
		}
		p.Start(bytesPerSecond)
	}
}

func (r *rollout) expectBlocked(by *testcluster.Node) {
	if out, err := r.c.Run("cluster", "upgrade"); err == nil || !strings.Contains(out, fmt.Sprint("node ", by.ID)) {
		r.t.Fatalf("node %d runs the release and must block the upgrade: %v\n%s", by.ID, err, out)
	}
}

func (r *rollout) dryRun() {
	out := r.c.MustRun("cluster", "upgrade", "--dry-run")
	r.t.Log(out)
	for _, p := range r.producers {
		if want := p.Topic.Cleanup != (traffic.Cleanup{}); strings.Contains(out, p.Topic.Name) != want {
			r.t.Errorf("topic %s listed: %t, want %t", p.Topic.Name, !want, want)
		}
	}
}

// awaitCleanup waits until every partition with a cleanup policy has lost records.
func (r *rollout) awaitCleanup() {
	testcluster.Await(r.t, func() error {
		for _, p := range r.producers {
			for partition, log := range r.c.Read(p.Topic.Name) {
				if p.Topic.Cleanup != (traffic.Cleanup{}) && int64(len(log.Records)) == log.End {
					return fmt.Errorf("%s/%d still has all %d records", p.Topic.Name, partition, log.End)
				}
			}
		}
		return nil
	})
}

// expectRejected checks that the release exits with an error that matches
// pattern when it is started on an upgraded directory.
func (r *rollout) expectRejected(n *testcluster.Node, release, pattern string) {
	n.Binary = release
	code := n.RunUntilExit()
	log := strings.TrimSpace(n.Log())
	message := log[strings.LastIndexByte(log, '\n')+1:]
	r.t.Logf("the release exits with %d: %s", code, message)
	if code != 1 || !regexp.MustCompile(pattern).MatchString(message) || strings.Contains(log, "\nready\n") {
		r.t.Errorf("the release does not fail clearly:\n%s", log)
	}
}

// TestRollingUpgradeIsFinalAtOnce kills an idle node right after the level is raised,
// when only the metadata log may show that.
func TestRollingUpgradeIsFinalAtOnce(t *testing.T) {
	release, current := buildRelease(t), testcluster.Build(t, ".")
	r := &rollout{t: t, c: testcluster.New(t, current, 1)}
	n := r.c.Nodes[0]
	n.Binary = release
	n.Start()
	n.Stop()
	n.Binary = current
	n.Start()
	r.c.MustRun("cluster", "upgrade")
	n.Kill()
	r.expectRejected(n, release, newerCheckpoint+"|"+newerMetadata)
	n.Binary = current
	n.Start()
	r.c.StopAndCheck()
}
