//go:build monitoring

package prediction

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// delaySyncs has strace delay every fsync and fdatasync of a node until stop is called.
func delaySyncs(t *testing.T, node *testcluster.Node, delay time.Duration) (stop func()) {
	t.Helper()
	log, err := os.CreateTemp(t.TempDir(), "strace")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("strace", "-f", "-p", fmt.Sprint(node.PID()), "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()))
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM) // fails if it has exited
		cmd.Wait()                          // reports the signal
	})
	t.Cleanup(stop)
	testcluster.Await(t, func() error {
		out, err := os.ReadFile(log.Name())
		if err != nil || bytes.Contains(out, []byte("not permitted")) {
			t.Fatalf("this test needs permission to trace its own brokers: %v %s", err, out)
		}
		if !bytes.Contains(out, []byte("attached")) {
			return fmt.Errorf("strace has not attached: %s", out)
		}
		return nil
	})
	return stop
}

func TestSlowingDisk(t *testing.T) {
	// On a busy machine, scheduling delays would pass for slow links.
	c := testcluster.New(t, testcluster.Build(t, "."), 3, append(shortWindows,
		"pawl.demotion.interval.ms=200", "pawl.demotion.enable=true", "leader.imbalance.check.interval.seconds=1",
		"pawl.alert.rules=link-degrading.threshold=1000000,*.keep=0s")...)
	c.Start()
	c.CreateTopic("events", 1)
	c.AwaitInSync("events")
	node, produce, written := c.Leader("events", 0), producer(t, c, "events"), 0
	// The pace puts each record in a window of its own, and their size in one load class.
	pace := time.Tick(100 * time.Millisecond)
	write := func(records int) {
		for range records {
			<-pace
			produce(1)
			written++
		}
	}
	leads := func(p kadm.PartitionDetail) bool { return p.Leader == node.ID }

	// The second process never sees a healthy disk, so it needs the saved baseline.
	write(50)
	node.Stop()
	node.Start()
	c.AwaitPartition("events", 0, leads)

	var warning *alert
	var delay time.Duration
	heal := func() {}
	testcluster.Await(t, func() error {
		heal()
		delay += 20 * time.Millisecond
		heal = delaySyncs(t, node, delay)
		write(10)
		if warning = firing(t, c, node, "disk-degrading"); warning == nil {
			return errors.New("no warning")
		}
		return nil
	})
	t.Logf("with syncs delayed by %v: %s %q", delay, warning.Cause, warning.Evidence)
	c.AwaitPartition("events", 0, func(p kadm.PartitionDetail) bool {
		write(1)
		return !leads(p) && len(p.ISR) == 3
	})
	c.AwaitOutput("the node is demoted", "cluster", "alerts", "--json")

	heal()
	c.AwaitPartition("events", 0, func(p kadm.PartitionDetail) bool {
		write(10)
		return leads(p) && firing(t, c, node, "disk-degrading") == nil
	})
	if read := len(testcluster.Values(c.Read("events")...)); read != written {
		t.Errorf("read %d of %d records", read, written)
	}
	c.StopAndCheck()
}

// TestSlowFollower follows the warning's advice, after which records commit without the follower, and health says so.
func TestSlowFollower(t *testing.T) {
	c := testcluster.New(t, testcluster.Build(t, "."), 3, append(shortWindows,
		"pawl.session.min.timeout.ms=9000", "pawl.alert.rules=link-degrading.threshold=1000000")...)
	for _, n := range c.Nodes {
		n.HTTP = testcluster.FreeAddress(t)
	}
	c.Start()
	c.CreateTopic("events", 1)
	c.AwaitInSync("events")
	leader, produce, pace := c.Leader("events", 0), producer(t, c, "events"), time.Tick(100*time.Millisecond)
	follower := c.Nodes[leader.ID%3]
	write := func(records int) {
		for range records {
			<-pace
			produce(1)
		}
	}
	await := func(n *testcluster.Node, path, pattern string) {
		t.Helper()
		testcluster.Await(t, func() error {
			write(1)
			resp, err := http.Get("http://" + n.HTTP + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if body, _ := io.ReadAll(resp.Body); !regexp.MustCompile(pattern).Match(body) {
				return fmt.Errorf("%s of node %d lacks %s: %.500s", path, n.ID, pattern, body)
			}
			return nil
		})
	}

	write(30)
	var warning *alert
	var delay time.Duration
	heal := func() {}
	testcluster.Await(t, func() error {
		heal()
		delay += 20 * time.Millisecond
		heal = delaySyncs(t, follower, delay)
		write(10)
		if warning = firing(t, c, follower, "disk-degrading"); warning == nil {
			return errors.New("no warning")
		}
		return nil
	})
	advice := regexp.MustCompile("`pawl ([^`]*pawl.commit[^`]*)`").FindStringSubmatch(warning.NextStep)
	if advice == nil {
		t.Fatalf("the next step is %q", warning.NextStep)
	}
	c.MustRun(strings.Fields(advice[1])...)

	heal()
	heal = delaySyncs(t, follower, time.Second)
	await(leader, "/metrics", `pawl_trailing_partitions 1`)
	await(leader, "/api/v1/health", `"topic":"events"[^}]*depend on 2 copies`)
	await(leader, "/api/v1/topics/events", `"writeQuorum":2`)
	await(c.Nodes[follower.ID%3], "/safe-to-restart", "events/0 becomes unwritable: .* a replica that trails")
	heal()
	await(leader, "/safe-to-restart", "^safe")
	c.StopAndCheck()
}
