//go:build interop

package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// binary is pawl, as built by TestMain.
var binary string

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "docker" {
		os.Exit(docker(os.Args[1:]))
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "interop")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "pawl")
	if err := testcluster.BuildTo(binary, "."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// patience is how long one command of a client may take.
const patience = 3 * time.Minute

var listener = regexp.MustCompile(`listener=(\S+)`)

// serve runs a broker until the test ends, and returns its address. The broker
// must then stop in good order, and have had nothing to complain about.
func serve(t *testing.T, flags ...string) (addr string) {
	t.Helper()
	b := &broker{dir: t.TempDir(), addr: "127.0.0.1:0", flags: flags}
	b.start(t)
	t.Cleanup(func() { b.stop(t) })
	return b.addr
}

// broker is one that can be started again with what it had.
type broker struct {
	dir    string
	addr   string // once it has started, with the port
	flags  []string
	*child // the latest process
}

func (b *broker) start(t *testing.T) {
	t.Helper()
	var err error
	b.child, err = launch(t, exec.Command(binary, append([]string{"serve", "--data-dir", b.dir, "--listen", b.addr, "--http", ""}, b.flags...)...))
	check(t, err)
	check(t, b.ready())
	m := listener.FindStringSubmatch(b.logged("listener="))
	if m == nil {
		t.Fatalf("no listener in:\n%s", b.Tail(tailBytes))
	}
	b.addr = m[1]
}

// stop ends the broker in good order.
func (b *broker) stop(t *testing.T) {
	if err := b.Stop(patience); err != nil {
		t.Errorf("pawl serve: %v", err)
	}
	if complaints := b.logged("level=ERROR"); complaints != "" {
		t.Errorf("pawl serve complained:\n%s", complaints)
	}
}

// cluster runs three brokers until the test ends, and returns their addresses. They
// must then stop in good order.
func cluster(t *testing.T, flags ...string) (addrs string) {
	t.Helper()
	return three(t, flags...).addrs
}

// nodes are the brokers of a `pawl dev`.
type nodes struct {
	addrs string
	dev   *child

	// By "kafka-" and node id, as Docker Compose files name them; see compose.
	mu      sync.Mutex
	pids    map[string]int
	revival map[string]string // arguments that start one that was stopped
	again   map[string]*child // that were started again
}

// three runs three brokers until the test ends. They must then stop in good order.
func three(t *testing.T, flags ...string) *nodes {
	t.Helper()
	for range 10 { // the ports may be taken
		cmd := exec.Command(binary, append([]string{"dev", "--json", "--verbose", "--nodes", "3", "--data-dir", t.TempDir(),
			"--listen", fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(10000))}, flags...)...)
		n := &nodes{pids: map[string]int{}, revival: map[string]string{}, again: map[string]*child{}}
		out, err := cmd.StdoutPipe()
		check(t, err)
		n.dev, err = launch(t, cmd)
		check(t, err)
		var ready struct {
			Brokers []string
			Nodes   []struct{ Node, PID int }
		}
		if err := json.NewDecoder(out).Decode(&ready); err != nil || len(ready.Brokers) != 3 {
			t.Logf("pawl dev: %v, %v\n%s", err, n.dev.Stop(patience), n.dev.Tail(tailBytes))
			continue
		}
		for _, node := range ready.Nodes {
			n.pids[fmt.Sprintf("kafka-%d", node.Node)] = node.PID
		}
		t.Cleanup(func() {
			for _, again := range n.again {
				again.Signal(syscall.SIGTERM)
			}
			if err := n.dev.Stop(patience); err != nil {
				t.Errorf("pawl dev: %v\n%s", err, n.dev.logged("level=ERROR"))
			}
			for name, again := range n.again {
				if err := again.Wait(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
		n.addrs = strings.Join(ready.Brokers, ",")
		return n
	}
	t.Fatal("no ports for a cluster")
	return nil
}

// command is a client's program to run.
type command struct {
	dir   string
	env   []string
	stdin string
	args  []string
	most  time.Duration // that it may take, if more than patience
}

// output runs a command, which must succeed, and returns its stdout.
func (c command) output(t *testing.T) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), max(c.most, patience))
	defer cancel()
	cmd := exec.CommandContext(ctx, c.args[0], c.args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdin = c.dir, append(os.Environ(), c.env...), strings.NewReader(c.stdin)
	cmd.WaitDelay = time.Second
	var out, complaints bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaints
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v\n%s%s%s", strings.Join(c.args, " "), err, failures(out.String()), tail(out.String()), tail(complaints.String()))
	}
	return out.String()
}

// mend corrects a mistake in a copy of somebody's tests.
func mend(t *testing.T, file, mistake, correction string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), mistake); n != 1 {
		t.Fatalf("%s has %d times %q", file, n, mistake)
	}
	if err := os.WriteFile(file, []byte(strings.Replace(string(text), mistake, correction, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// failures are what the tests that failed said, if a test binary with -test.v did.
func failures(s string) string {
	var failed strings.Builder
	for _, m := range regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`).FindAllStringSubmatch(s, -1) {
		said, speaks := "", false
		for line := range strings.Lines(s) {
			if what, ok := strings.CutPrefix(line, "=== "); ok {
				speaks = len(strings.Fields(what)) == 2 && strings.Fields(what)[1] == m[1]
			} else if speaks {
				said += line
			}
		}
		fmt.Fprintf(&failed, "%s failed:\n%s", m[1], tail(said))
	}
	return failed.String()
}

// tailBytes is how much of a long text a failure shows.
const tailBytes = 6000

// tail is the end of a long text.
func tail(s string) string {
	if len(s) > tailBytes {
		return "…" + s[len(s)-tailBytes:]
	}
	return s
}

// play runs a client's program, see the package's doc, and checks what it says
// it wrote.
func play(t *testing.T, addr string, c command) {
	t.Helper()
	shown := 0
	for line := range strings.Lines(c.output(t)) {
		line = strings.TrimSpace(line)
		switch what, rest, _ := strings.Cut(line, " "); what {
		case "ok":
			t.Log(line)
			shown++
		case "wrote":
			var (
				topic, codec string
				n            int
			)
			if _, err := fmt.Sscan(rest, &topic, &n, &codec); err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			t.Log(line)
			verify(t, addr, topic, n, codec)
			shown++
		}
	}
	if shown == 0 {
		t.Error("the program showed nothing")
	}
}
