//go:build interop

package interop

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// exampleRun is an application from workloads/examples on a cluster of three nodes.
type exampleRun struct {
	t       *testing.T
	cluster *testcluster.Cluster
	brokers string
	dir     string // a built copy of the example, and its working directory
	state   string // the STATE_DIR argument
	args    []string
	app     *child

	// output returns the results that the application has committed.
	output func() []string
	// stopInput stops the input and returns its lines.
	stopInput func() []string
}

// buildExample returns a run without a cluster.
func buildExample(t *testing.T, name string) *exampleRun {
	root := t.TempDir()
	if err := os.CopyFS(root, os.DirFS("../../../examples")); err != nil {
		t.Fatal(err)
	}
	e := &exampleRun{t: t, dir: filepath.Join(root, name), state: t.TempDir()}
	maven(t, e.dir, "compile")
	return e
}

func newExampleRun(t *testing.T, name string, brokerSettings ...string) *exampleRun {
	e := buildExample(t, name)
	e.cluster = startTxnCluster(t, 3, brokerSettings...)
	e.brokers = strings.Join(e.cluster.Addrs(), ",")
	e.cluster.CreateTopic("lines", 3)
	e.cluster.CreateTopic("counts", 3)
	return e
}

func (e *exampleRun) committedValues(topic string) func() []string {
	return func() []string { return testcluster.Values(e.cluster.ReadCommitted(topic)...) }
}

// startInput writes lines at a steady rate. Each has a unique word and two common ones.
func (e *exampleRun) startInput(write func(line string) error) {
	ctx, cancel := context.WithCancel(e.t.Context())
	var wg sync.WaitGroup
	var written []string
	wg.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			i := len(written)
			written = append(written, fmt.Sprintf("line%d a%d b%d", i, i%7, i%31))
			if err := write(written[i]); err != nil && e.t.Context().Err() == nil {
				e.t.Errorf("input: %v", err)
				return
			}
		}
	})
	e.stopInput = func() []string {
		cancel()
		wg.Wait()
		return written
	}
	e.t.Cleanup(func() { e.stopInput() })
}

// produceInput starts input to the topic "lines", after an aborted transaction
// that the application must skip.
func (e *exampleRun) produceInput() {
	if err := openTransaction(e.t, e.cluster, "input", "lines", "aborted").EndTransaction(e.t.Context(), kgo.TryAbort); err != nil {
		e.t.Fatal(err)
	}
	client := e.cluster.Client(kgo.DefaultProduceTopic("lines"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	e.startInput(func(line string) error { return client.ProduceSync(e.t.Context(), kgo.StringRecord(line)).FirstErr() })
}

func (e *exampleRun) start() {
	// A killed JVM leaves its temporary files behind.
	args := java("target/classes:target/dependency/*", "-Djava.io.tmpdir="+e.t.TempDir())
	cmd := exec.Command(args[0], append(args[1:], e.args...)...)
	cmd.Dir = e.dir
	e.app = startProcess(e.t, cmd)
}

// awaitProgress waits until the committed output has grown twice, because the
// first growth may be from a commit that preceded the call.
func (e *exampleRun) awaitProgress() {
	e.t.Helper()
	for range 2 {
		before := len(e.output())
		e.app.await(func() error {
			if len(e.output()) <= before {
				return fmt.Errorf("the output is stuck at %d records", before)
			}
			return nil
		})
	}
}

// killEverything kills each broker in turn, and then the application.
func (e *exampleRun) killEverything() {
	e.t.Helper()
	e.awaitProgress()
	for _, n := range e.cluster.Nodes {
		n.Kill()
		e.awaitProgress()
		n.Start()
		e.cluster.AwaitInSync()
	}
	e.awaitProgress()
	e.app.Kill()
}

// finish stops the input and requires the output to become exactly expected(input),
// in any order.
func (e *exampleRun) finish(expected func(lines []string) []string) {
	e.t.Helper()
	e.awaitProgress()
	want := expected(e.stopInput())
	e.app.await(func() error { return e.compare(want) })
	e.app.Kill()
	e.cluster.AwaitOutput("no hanging transactions", "txn", "find-hanging")
	if err := e.compare(want); err != nil {
		e.t.Error(err)
	}
	e.t.Logf("%d outputs, each exactly once", len(want))
}

// compare returns an error while outputs are missing, and fails the test on a wrong one.
func (e *exampleRun) compare(want []string) error {
	missing := map[string]bool{}
	for _, value := range want {
		missing[value] = true
	}
	for _, value := range e.output() {
		if !missing[value] {
			e.t.Fatalf("the output %q is wrong or duplicated", value)
		}
		delete(missing, value)
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d of %d outputs are missing, such as %q", len(missing), len(want), slices.Sorted(maps.Keys(missing))[0])
	}
	return nil
}
