package kill9

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var commit = flag.String("commit", "switch", "pawl.commit of the clusters: isr, quorum, or switch to alternate under load")

// commitSetting returns the static setting with which a cluster starts.
func commitSetting() string { return "pawl.commit=" + strings.Replace(*commit, "switch", "quorum", 1) }

// switchCommit changes the cluster's pawl.commit at random moments until the test ends, if -commit asks for that.
func switchCommit(t *testing.T, seeds []string) {
	if *commit != "switch" {
		return
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		defer client.Close()
		rng := rand.New(rand.NewPCG(*seed, 13))
		for i := 0; ; i++ {
			select {
			case <-t.Context().Done():
				return
			case <-time.After(time.Duration(rng.IntN(3000)) * time.Millisecond):
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			// This fails while nodes are down.
			kadm.NewClient(client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "pawl.commit", Value: &[]string{"isr", "quorum"}[i%2]}})
			cancel()
		}
	}()
}

// TestQuorumCommitIsLinearizable runs pawl verify while nodes are killed, paused and restored from old copies. Before each
// fault a follower stalls, so that it trails when the fault strikes.
func TestQuorumCommitIsLinearizable(t *testing.T) {
	if *commit == "isr" {
		t.Skip("needs quorum commit")
	}
	c := testcluster.New(t, testcluster.Build(t, "."), 3, "pawl.commit=quorum", "transaction.state.log.num.partitions=3")
	for _, n := range c.Nodes {
		n.JournalDir = newJournalDir(t)
	}
	c.Start()
	run, err := process.Start(exec.Command(c.Nodes[0].Binary, "verify", "--brokers", strings.Join(c.Addrs(), ","), "--model=strict", "--rate=300",
		"--timeout=4s", fmt.Sprintf("--duration=%ds", 3**kills)), filepath.Join(t.ArtifactDir(), "verify.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer run.Kill()
	if _, err := run.AwaitLines(t.Context(), "inject faults now"); err != nil {
		t.Fatal(err, run.Tail(4000))
	}
	rng := rand.New(rand.NewPCG(*seed, 14))
	// The delays are part of the faults. The run must pass for any length of them.
	wait := func(maxMillis int) { time.Sleep(time.Duration(rng.IntN(maxMillis)) * time.Millisecond) }
	round := 0
	for end := time.Now().Add(time.Duration(3**kills) * time.Second); time.Now().Before(end); round++ {
		order := rng.Perm(len(c.Nodes))
		victim, straggler := c.Nodes[order[0]], c.Nodes[order[1]]
		strike := func(fault func()) {
			wait(500)
			straggler.Pause()
			wait(400)
			fault()
			straggler.Resume()
		}
		switch round % 3 {
		case 0:
			victim.Kill()
			earlier := readFiles(t, victim.Dir)
			victim.Start()
			c.AwaitInSync()
			strike(victim.Kill)
			damageCase{how: "rolled back"}.apply(t, victim.Dir, nil, earlier, rng)
			victim.Start()
		case 1:
			strike(victim.Pause)
			wait(4000)
			victim.Resume()
		case 2:
			strike(victim.Kill)
			wait(2000)
			victim.Start()
		}
		c.AwaitInSync()
	}
	if code := run.ExitCode(); code != 0 {
		t.Errorf("pawl verify exits with %d", code)
	}
	t.Logf("after %d faults:\n%s", round, run.Tail(4000))
	c.StopAndCheck()
}
