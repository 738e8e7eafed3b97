//go:build upgrade

package upgrade

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/traffic"
)

const bytesPerSecond = 32 << 10 // of each topic

// The release's errors on an upgraded directory: it meets a newer checkpoint format,
// a metadata record that it does not know, or a level that it does not support.
const (
	newerCheckpoint = `version \d+, (this pawl|but this release) reads`
	newerMetadata   = `metadata log entry \d+: .* unknown kind`
	newerLevel      = `the node supports at most \d+`
)

func TestRollingUpgrade(t *testing.T) {
	release, level := buildRelease(t)
	current := testcluster.Build(t, ".")
	c := newCluster(t, current, 3, level, func() string { return testcluster.FreeAddress(t) }, eagerCleanup...)
	for _, n := range c.Nodes {
		n.Binary = release
	}
	c.Start()
	r := startLoad(t, c)
	stop, kill := (*testcluster.Node).Stop, (*testcluster.Node).Kill

	t.Log("upgrade node by node")
	for _, n := range c.Nodes {
		r.expectBlocked(n)
		if n == c.Nodes[2] { // it keeps the new binary
			n.Settings = append(n.Settings, "pawl.commit=quorum", "pawl.http.metrics.public=true")
			n.HTTP = testcluster.FreeAddress(t)
		}
		r.restart(n, stop, current)
	}
	t.Log("take a node back, after a clean stop and after a crash")
	for i, end := range []func(*testcluster.Node){stop, kill} {
		r.restart(c.Nodes[i], end, release)
		r.expectBlocked(c.Nodes[i])
		r.restart(c.Nodes[i], end, current)
	}

	c.AwaitOutput("can be raised", "cluster", "upgrade", "--dry-run")
	c.AwaitOutput("upgrade pending", "cluster", "health")
	if !strings.Contains(c.Nodes[2].Log(), "upgrade pending") {
		t.Error("the log does not report the pending upgrade")
	}
	r.verify(true)

	c.upgrade()
	r.awaitCleanup()
	r.expectQuorumCommit()
	if out, _ := c.Run("cluster", "health"); strings.Contains(out, "upgrade pending") {
		t.Errorf("after the upgrade:\n%s", out)
	}
	for i, end := range []func(*testcluster.Node){stop, kill} {
		r.restart(c.Nodes[i], func(n *testcluster.Node) {
			end(n)
			r.expectRejected(n, release, newerCheckpoint+"|"+newerLevel)
		}, current)
	}
	r.verify(true)
	if r.transactions != nil {
		r.transactions.finish()
	}
	c.StopAndCheck()
}

// rollout is a cluster under load whose nodes change versions.
type rollout struct {
	t         *testing.T
	c         *cluster
	producers []*traffic.Producer
	groups    []*traffic.Group

	transactions *transactionLoad // nil if the release has none
	security     state            // the users, ACLs and quotas as the release reported them
}

func startLoad(t *testing.T, c *cluster) *rollout {
	r := &rollout{t: t, c: c}
	if c.hasSecurity() {
		c.createUsers()
		c.Credentials = []kgo.Opt{kgo.SeedBrokers(c.saslAddrs...), kgo.SASL(alice.AsSha512Mechanism())}
		r.security = r.observeSecurity()
	}
	if c.hasTransactions() {
		r.transactions = startTransactions(c)
	}
	var topics []traffic.Topic
	for name, cleanup := range map[string]traffic.Cleanup{
		"unlimited": {}, "by-time": {RetentionTime: time.Second}, "by-size": {RetentionBytes: 16 << 10}, "by-key": {Compact: true},
	} {
		topic := traffic.Topic{Name: name, Partitions: 3, ValueBytes: 256, Cleanup: cleanup}
		topic.Create(c.Cluster, "segment.bytes=16384")
		p := traffic.NewProducer(t, c.Cluster, topic)
		p.Start(bytesPerSecond)
		topics, r.producers = append(topics, topic), append(r.producers, p)
	}
	r.groups = traffic.StartGroups(t, c.Cluster, topics...)
	r.awaitProgress()
	if c.hasCleanup() {
		r.awaitCleanup()
	}
	r.verify(c.hasCleanup())
	return r
}

func (r *rollout) observeSecurity() (s state) {
	admin := kadm.NewClient(r.c.Client())
	defer admin.Close()
	testcluster.Await(r.t, func() error {
		s = state{}
		return s.addSecurity(r.t.Context(), admin)
	})
	return s
}

func (r *rollout) awaitProgress() {
	for _, p := range r.producers {
		p.AwaitAcked(p.AckedBytes() + bytesPerSecond/4)
	}
	if r.transactions != nil {
		r.transactions.awaitProgress()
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
	r.c.awaitAccess()

	topic := traffic.Topic{Name: fmt.Sprint("temporary-", n.PID()), Partitions: len(r.c.Nodes), ValueBytes: 256}
	topic.Create(r.c.Cluster)
	p := traffic.NewProducer(r.t, r.c.Cluster, topic)
	defer p.Close()
	p.Start(bytesPerSecond)
	p.AwaitAcked(bytesPerSecond / 4)
	p.Stop()
	p.Verify(topic.Cleanup)
	r.c.DeleteTopic(topic.Name)
}

// verify pauses the producers to check every record, both groups, and the users, ACLs
// and quotas. Without cleanup, no record may be missing.
func (r *rollout) verify(cleanup bool) {
	if r.c.hasSecurity() {
		must(r.t, r.observeSecurity().diff(r.security))
	}
	for _, p := range r.producers {
		p.Stop()
	}
	for _, p := range r.producers {
		var allowed traffic.Cleanup
		if cleanup {
			allowed = p.Topic.Cleanup
		}
		p.Verify(allowed)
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

// expectQuorumCommit turns quorum commit on, for the rest of the test.
func (r *rollout) expectQuorumCommit() {
	r.c.MustRun("cluster", "config", "--set", "pawl.commit=quorum")
	testcluster.Await(r.t, func() error {
		resp, err := http.Get("http://" + r.c.Nodes[2].HTTP + "/metrics")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); !regexp.MustCompile(`\npawl_quorum_commit_partitions [1-9]`).Match(body) {
			return fmt.Errorf("no partition has quorum commit: %.200s", body)
		}
		return nil
	})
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
	release, level := buildRelease(t)
	current := testcluster.Build(t, ".")
	r := &rollout{t: t, c: newCluster(t, current, 1, level, func() string { return testcluster.FreeAddress(t) })}
	n := r.c.Nodes[0]
	n.Binary = release
	n.Start()
	n.Stop()
	n.Binary = current
	n.Start()
	r.c.MustRun("cluster", "upgrade")
	n.Kill()
	r.expectRejected(n, release, newerCheckpoint+"|"+newerMetadata+"|"+newerLevel)
	n.Binary = current
	n.Start()
	r.c.StopAndCheck()
}
