//go:build unix

package alerting

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestFaults(t *testing.T) {
	binary := testcluster.Build(t, ".")
	for name, test := range map[string]func(*testing.T, string){
		"full disk": testFullDisk, "corruption": testCorruption, "node down": testNodeDown, "lost quorum": testLostQuorum,
		"rules and silences": testRulesAndSilences, "broken monitoring": testBrokenMonitoring, "blocked dead letters": testBlockedDeadLetters,
		"default dead letters": testDefaultDeadLetters,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, binary)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) produce(topic string, records, bytes int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testcluster.Timeout)
	defer cancel()
	client := c.Client(kgo.DisableIdempotentWrite())
	defer client.Close()
	for range records {
		must(c.t, client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr())
	}
}

// createOn creates a topic whose only replica is on one node.
func (c *cluster) createOn(topic string, n *testcluster.Node) {
	c.CreateTopic(topic, 1, "min.insync.replicas=1")
	c.MustRun("cluster", "move", topic, "0", "--to", fmt.Sprint(n.ID))
	c.AwaitPartition(topic, 0, func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 1 })
}

func testFullDisk(t *testing.T, binary string) {
	c := newCluster(t, binary, 3)
	c.Nodes[2].Settings = append(c.Nodes[2].Settings, "pawl.disk.max.bytes=16777216")
	c.Start()
	c.CreateTopic("orders", 1)
	c.produce("orders", 100, 200<<10)
	c.awaitProblem("disk-full", 3, "pawl.disk.reserve.bytes", "pawl topic trim")
	c.awaitProblem("under-replicated", 0, "the disk of node 3 is full", "free space")
	c.awaitSent("disk-full", 3, "firing")
	c.awaitHTTP(c.Nodes[2], "/ready", http.StatusOK)
	c.awaitHTTP(c.Nodes[2], "/ready?in-sync", http.StatusServiceUnavailable)
	c.awaitHTTP(c.Nodes[1], "/ready?in-sync", http.StatusOK)
	c.DeleteTopic("orders")
	c.awaitHTTP(c.Nodes[2], "/ready?in-sync", http.StatusOK)
	c.awaitSent("disk-full", 3, "resolved")
	c.awaitHealthy()
}

func testCorruption(t *testing.T, binary string) {
	c := newCluster(t, binary, 3, "pawl.scrub.interval.ms=1000")
	c.Start()
	n := c.Nodes[1]
	corrupt := func(topic string) {
		c.produce(topic, 10, 10<<10)
		c.AwaitInSync()
		n.Stop()
		segments, err := filepath.Glob(filepath.Join(n.Dir, "logs", "*.log"))
		must(t, err)
		for _, name := range segments {
			f, err := os.OpenFile(name, os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteAt([]byte("rot"), 1000)
			must(t, cmp.Or(err, f.Close()))
		}
		n.Start()
	}
	c.CreateTopic("replicated", 1)
	corrupt("replicated")
	c.awaitSent("corruption-repaired", n.ID, "firing")
	c.awaitHealthy()

	c.createOn("sole", n)
	corrupt("sole")
	c.awaitProblem("corruption", n.ID, "corrupt", "there is no other replica")
	c.awaitSent("corruption", n.ID, "firing")

	reader := c.Client(kgo.ConsumeTopics("sole")) // its fetch takes the replica offline
	c.awaitProblem("corruption", n.ID, ".log at ", "pawl recover logs")
	reader.Close()
	testcluster.Await(t, func() error {
		cmd := exec.CommandContext(t.Context(), binary, "produce", "sole", "--brokers", n.Addr, "--timeout", "1s")
		cmd.Stdin = strings.NewReader("record\n")
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), "the replica is corrupt and offline") {
			return fmt.Errorf("pawl produce does not name the cause: %s", out)
		}
		return nil
	})
	c.DeleteTopic("sole")
	c.awaitSent("corruption", n.ID, "resolved")
}

func testNodeDown(t *testing.T, binary string) {
	c := newCluster(t, binary, 3)
	c.Start()
	c.CreateTopic("orders", 3)
	c.fails("broker 2 is still running; stop it first [INVALID_REQUEST]", "cluster", "unregister", "2")

	c.Nodes[0].Pause() // the first seed accepts connections and never responds
	c.awaitProblem("node-fenced", 1, "node 1 does not respond", "paused")
	c.await("health", func(out output) bool {
		return !slices.ContainsFunc(out.Problems, func(p finding) bool { return p.Node > 1 })
	})
	c.Nodes[0].Resume()
	c.awaitHealthy()

	n := c.notifier()
	c.createOn("sole", n)
	c.produce("sole", 1, 1)
	n.Kill()
	c.awaitProblem("node-fenced", n.ID, "is not running", "start it")
	c.awaitSent("node-fenced", n.ID, "firing")
	c.awaitSent("no-leader", 0, "firing")
	must(t, os.RemoveAll(n.Dir))
	n.Start()
	c.awaitSent("node-fenced", n.ID, "resolved")
	c.awaitProblem("no-leader", 0, "the replicas are running", "pawl cluster elect")
	c.MustRun("cluster", "elect", "sole", "0", "--unclean")
	c.awaitSent("unclean-election", n.ID, "firing")
	c.awaitHealthy()
}

func testLostQuorum(t *testing.T, binary string) {
	c := newCluster(t, binary, 3)
	c.Start()
	survivor := c.Nodes[2]
	c.createOn("orders", survivor)
	c.produce("orders", 1, 1)
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	c.awaitProblem("no-controller", 0, "cannot reach voters 1,2", "start or reconnect")
	c.awaitSent("no-controller", 0, "firing")
	c.awaitHTTP(survivor, "/ready", http.StatusOK)
	c.awaitHTTP(survivor, "/safe-to-restart", http.StatusServiceUnavailable)
	c.produce("orders", 1, 1)

	survivor.Kill()
	survivor.Launch() // it cannot finish starting
	c.awaitProblem("no-controller", 0, "cannot reach voters 1,2", "start or reconnect")
	c.awaitHTTP(survivor, "/ready", http.StatusServiceUnavailable)
	c.Nodes[0].Start()
	c.Nodes[1].Start()
	c.awaitSent("no-controller", 0, "resolved")
	c.awaitHealthy()
}

func testRulesAndSilences(t *testing.T, binary string) {
	c := newCluster(t, binary, 1, "pawl.alert.rules=disk-low.threshold=0,disk-low.for=0s")
	c.Start()
	c.fails(`"disk-lwo"`, "cluster", "alerts", "rules", "--set", "disk-lwo.for=1s")
	c.fails(`"disk-lwo"`, "cluster", "alerts", "silence", "--rule", "disk-lwo")
	c.fails("--all", "cluster", "alerts", "silence")
	c.fails("no silence", "cluster", "alerts", "unsilence", "x")
	admin := kadm.NewClient(c.Client())
	for want, brokers := range map[string][]int32{`alert rule "disk-low"`: nil, "cluster-wide": {1}} {
		value := fmt.Sprint("disk-low.threshold=", 101-len(brokers))
		altered, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "pawl.alert.rules", Value: &value}}, brokers...)
		if err != nil || !strings.Contains(altered[0].ErrMessage, want) {
			t.Errorf("%+v, %v; want %s", altered, err, want)
		}
	}

	var silence finding
	must(t, json.Unmarshal([]byte(c.MustRun("cluster", "alerts", "silence", "--node", "1", "--comment", "a,b\x1b[2J", "--json")), &silence))
	c.MustRun("cluster", "alerts", "rules", "--set", "disk-low.threshold=100")
	c.notifier()
	c.AwaitOutput("silenced by "+silence.ID, "cluster", "alerts")
	c.AwaitOutput(`"a,b\x1b[2J"`, "cluster", "alerts")
	if got := c.webhook.states("disk-low", 1); len(got) > 0 {
		t.Errorf("sent despite the silence: %v", got)
	}
	c.MustRun("cluster", "alerts", "unsilence", silence.ID)
	c.awaitSent("disk-low", 1, "firing")
	c.awaitHealthy() // it is only a notice

	c.MustRun("cluster", "alerts", "rules", "--set", "disk-low.keep=1h")
	c.StopAndCheck()
	c.Start()
	c.notifier()
	c.AwaitOutput("notice: disk-low", "cluster", "health")
	c.MustRun("cluster", "alerts", "rules", "--reset", "disk-low", "--set", "*.keep=0s")
	c.awaitSent("disk-low", 1, "resolved")
	if got := c.webhook.states("disk-low", 1); len(got) != 2 {
		t.Errorf("a restart repeated the alert: %v", got)
	}
}

func testBrokenMonitoring(t *testing.T, binary string) {
	failing := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(failing.Close)
	c := newCluster(t, binary, 1, "pawl.alert.webhook.url="+failing.URL+"/secret")
	n := c.Nodes[0]
	valid := slices.Clip(n.Settings)
	for setting, want := range map[string]string{
		"pawl.alert.rules=disk-low.for=soon": `alert rule "disk-low"`, "pawl.alert.alertmanager.urls=secret": "want an http", "pawl.monitor.interval.ms=0": "turns alerts off",
	} {
		if n.Settings = append(valid, setting); n.RunUntilExit() == 0 || !strings.Contains(n.Log(), want) || strings.Contains(n.Log(), "secret") {
			t.Errorf("%s:\n%s", setting, n.Log())
		}
	}
	n.Settings = valid
	must(t, os.WriteFile(filepath.Join(n.Dir, "history"), []byte("not a directory"), 0o600))
	c.Start()
	c.AwaitOutput("the history is not being written", "cluster", "health")
	c.AwaitOutput("HTTP status 404", "cluster", "health")
	c.CreateTopic("orders", 1)
	c.produce("orders", 10, 100)
	if out := c.MustRun("cluster", "health") + n.Log(); strings.Contains(out, "secret") {
		t.Errorf("the webhook's URL is disclosed:\n%s", out)
	}
	c.StopAndCheck()
}
