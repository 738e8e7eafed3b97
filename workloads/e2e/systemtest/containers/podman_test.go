//go:build containers && linux

package containers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// .ci/with-podman builds these images, and sets the variables.
const mainImage, variantImage = "pawl:local", "pawl-testcontainers:8.0.0"

var (
	pawl   = os.Getenv("PAWL")         // the binary that is in the images
	source = os.Getenv("IMAGE_SOURCE") // the directory with their Dockerfile
)

// small has the flags for the smallest node that pawl supports.
var small = []string{"--memory=256m", "--memory-swap=256m", "--cpus=0.5"}

func TestMain(m *testing.M) {
	if os.Getenv("PODMAN_SANDBOX") == "" {
		fmt.Fprintln(os.Stderr, "these tests need a Podman of their own; run make test-containers")
		os.Exit(1)
	}
	m.Run()
}

// long leaves a test out of the part that CI runs.
func long(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-containers runs this test")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// try returns the output of a command, without surrounding space. An error includes the output.
func try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// run is try for a command that must succeed.
func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := try(args...)
	must(t, err)
	return out
}

func podman(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, append([]string{"podman"}, args...)...)
}

// env returns the flags that set variables, each given as NAME=value.
func env(variables ...string) (flags []string) {
	for _, variable := range variables {
		flags = append(flags, "--env="+variable)
	}
	return flags
}

// container is a name and an address, which successive containers can have. The test reaches all ports at that address.
type container struct {
	t        *testing.T
	name, ip string
	dir      string // holds the volumes, and is removed after the container
}

var containerCount atomic.Int32

// newContainer starts nothing. When the test ends, it removes the container, and after a failure prints its log.
func newContainer(t *testing.T) *container {
	n := containerCount.Add(1)
	c := &container{t: t, name: fmt.Sprint("node-", n), ip: fmt.Sprintf("10.90.%d.%d", 1+n/250, 1+n%250), dir: t.TempDir()}
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := try("podman", "logs", "--tail=40", c.name)
			t.Logf("log of %s:\n%s", c.name, log)
		}
		c.remove()
	})
	return c
}

// launch starts a new container without waiting for it. args are the flags, the image and the command.
func (c *container) launch(args ...string) {
	c.t.Helper()
	podman(c.t, slices.Concat([]string{"run", "--detach", "--name", c.name, "--network=test", "--ip", c.ip}, args)...)
}

// start is launch, but waits until the node serves.
func (c *container) start(args ...string) {
	c.t.Helper()
	c.launch(args...)
	c.awaitLog(readyLine)
}

const readyLine = `(?m)^ready$`

// stop requires a clean shutdown.
func (c *container) stop() {
	c.t.Helper()
	podman(c.t, "stop", "--time=180", c.name)
	c.awaitExit(0)
}

// remove kills the container, and deletes it with its anonymous volumes.
func (c *container) remove() {
	podman(c.t, "rm", "--force", "--ignore", "--time=0", "--volumes", c.name)
}

func (c *container) addr() string { return c.ip + ":9092" }

func (c *container) log() string { return podman(c.t, "logs", c.name) }

// state returns a field of the engine's State, such as Running or OOMKilled.
func (c *container) state(field string) string {
	return podman(c.t, "container", "inspect", "--format={{.State."+field+"}}", c.name)
}

func (c *container) wantRunning() {
	c.t.Helper()
	if c.state("Running") != "true" {
		c.t.Fatalf("%s has ended with status %s; out of memory: %s", c.name, c.state("ExitCode"), c.state("OOMKilled"))
	}
}

func (c *container) awaitLog(pattern string) {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		if regexp.MustCompile(pattern).MatchString(c.log()) {
			return nil
		}
		c.wantRunning()
		return fmt.Errorf("the log of %s has no %s", c.name, pattern)
	})
}

func (c *container) awaitExit(status int) {
	c.t.Helper()
	if got := run(c.t, "timeout", "180", "podman", "wait", c.name); got != strconv.Itoa(status) {
		c.t.Fatalf("%s has ended with status %s, want %d", c.name, got, status)
	}
}

// memoryMiB returns a field of /proc/PID/status for the main process, such as RssAnon or the peak VmHWM.
func (c *container) memoryMiB(field string) int {
	c.t.Helper()
	c.wantRunning()
	status, err := os.ReadFile("/proc/" + c.state("Pid") + "/status")
	must(c.t, err)
	_, value, _ := strings.Cut(string(status), field+":")
	var kib int
	_, err = fmt.Sscan(value, &kib)
	must(c.t, err)
	return kib >> 10
}
