package kill9

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	streamsGroup  = "app"
	streamsOutput = "app-output"
	// streamsTimeoutMillis is the session and rebalance timeout. It is longer than any wait of the test, so a
	// coordinator that no longer knows a member has lost it.
	streamsTimeoutMillis = 3_600_000
)

// TestStreamsGroupSurvivesKills has a streams group (KIP-1071) copy a topic in transactions while its coordinator,
// any broker or all brokers are killed. One member keeps leaving and joining, so that the kills meet rebalances.
// No active task may have two owners, no member may be lost, zombies must be fenced, and the output must have each
// input record once.
func TestStreamsGroupSurvivesKills(t *testing.T) {
	// With an assignment interval, a leave and the next join would share an assignment, in which no task moves.
	c := newTxnCluster(t, "group.streams.initial.rebalance.delay.ms=0", "group.streams.assignment.interval.ms=0",
		fmt.Sprint("group.streams.session.timeout.ms=", streamsTimeoutMillis), fmt.Sprint("group.streams.max.session.timeout.ms=", streamsTimeoutMillis))
	c.CreateTopic(topic, partitions)
	c.CreateTopic(streamsOutput, partitions)
	input := newStream(t.Context(), t, c.Addrs())

	app := &streamsApp{t: t, cluster: c}
	progress := []*atomic.Int64{&app.fencedAfterLeaving, &app.fencedAfterRevoking}
	running := newWorkers(t)
	for i := range 3 {
		m := &streamsMember{streamsApp: app, name: fmt.Sprint("thread-", i), restarts: i == 0, client: c.Client()}
		progress = append(progress, &m.commits)
		running.start(m.run)
	}
	awaitProgress(t, progress)

	rng := rand.New(rand.NewPCG(*seed, 13))
	for round := range *txnKills {
		c.AwaitInSync()
		switch round % 3 {
		case 0:
			n := app.awaitCoordinator()
			n.Kill()
			awaitProgress(t, progress) // forces a failover
			n.Start()
		case 1:
			for _, n := range c.Nodes {
				n.Kill()
			}
			c.Start()
		case 2:
			n := c.Nodes[rng.IntN(len(c.Nodes))]
			n.Kill()
			n.Start()
		}
		awaitProgress(t, progress)
	}

	input.stop()
	want := c.Read(topic)
	compare := func(output []testcluster.Log) (err error) {
		for p := range want {
			err = errors.Join(err, checkPrefix(t, fmt.Sprintf("%s/%d", streamsOutput, p), testcluster.Values(output[p]), testcluster.Values(want[p])))
		}
		return err
	}
	testcluster.Await(t, func() error { return compare(c.ReadCommitted(streamsOutput)) })
	running.stop()
	if err := compare(c.AwaitStable(streamsOutput)); err != nil {
		t.Error(err)
	}
	t.Logf("%d kills: %d records, %d zombies fenced after leaving, %d after revoking a task",
		*txnKills, len(testcluster.Values(want...)), app.fencedAfterLeaving.Load(), app.fencedAfterRevoking.Load())
	c.StopAndCheck()
}

// streamsApp is what the members of the group share. Its topology has one subtopology, so a task is identified by
// its input partition.
type streamsApp struct {
	t       *testing.T
	cluster *testcluster.Cluster

	fencedAfterLeaving  atomic.Int64 // commits by a member that had left
	fencedAfterRevoking atomic.Int64 // commits by a member for a task that it had revoked, with its epoch of that time

	mu sync.Mutex
	// owners has the member id of each active task, from the response that assigns the task until just before
	// the request that gives it up.
	owners [partitions]string
}

func (a *streamsApp) claim(task int32, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if owner := a.owners[task]; owner != "" && owner != member {
		a.t.Errorf("task %d was assigned to %s while %s owned it", task, member, owner)
	}
	a.owners[task] = member
}

func (a *streamsApp) release(task int32, member string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.owners[task] == member {
		a.owners[task] = ""
	}
}

func (a *streamsApp) awaitCoordinator() *testcluster.Node {
	a.t.Helper()
	client := a.cluster.Client()
	defer client.Close()
	var id int32
	testcluster.Await(a.t, func() (err error) {
		id, err = findStreamsCoordinator(a.t.Context(), client)
		return err
	})
	return a.cluster.Nodes[id-1] // node ids start at 1
}

func findStreamsCoordinator(ctx context.Context, client *kgo.Client) (int32, error) {
	found := kadm.NewClient(client).FindGroupCoordinators(ctx, streamsGroup)[streamsGroup]
	return found.NodeID, found.Err
}
