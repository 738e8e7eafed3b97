//go:build containers && linux

package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var repository, _ = filepath.Abs("../../../..")

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// write creates a file that every user may read, and its directory.
func write(t *testing.T, path, content string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), 0o644))
	return path
}

// example returns the first code block of the manual's page on containers that contains a text. Podman replaces Docker.
func example(t *testing.T, text string) string {
	t.Helper()
	for i, block := range strings.Split(read(t, repository+"/docs/start/containers.md"), "```") {
		if _, code, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(code, text) {
			return strings.NewReplacer("docker compose", *composePath, "docker ", "podman ").Replace(code)
		}
	}
	t.Fatalf("the manual has no example with %q", text)
	return ""
}

func wantContains(t *testing.T, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Errorf("%q is missing from:\n%s", part, text)
	}
}

func wantFailure(t *testing.T, message string, args ...string) {
	t.Helper()
	if out, err := try(args...); err == nil || !strings.Contains(out, message) {
		t.Errorf("%s: want a failure with %q, got:\n%s", args, message, out)
	}
}

// awaitSuccess repeats a command until it succeeds.
func awaitSuccess(t *testing.T, args ...string) {
	t.Helper()
	testcluster.Await(t, func() error {
		_, err := try(args...)
		return err
	})
}

// exec returns the command line that runs args in the container.
func (c *container) exec(args ...string) []string {
	return append([]string{"podman", "exec", c.name}, args...)
}

func produce(t *testing.T, broker string) {
	t.Helper()
	run(t, "sh", "-c", `echo hello | "$0" produce greetings --timeout 1m --brokers "$1"`, pawl, broker)
}

// consume requires the record that produce wrote.
func consume(t *testing.T, broker string) {
	t.Helper()
	run(t, pawl, "topic", "describe", "greetings", "--timeout", "1m", "--brokers", broker)
	if got := run(t, pawl, "consume", "greetings", "--count", "1", "--timeout", "1m", "--brokers", broker); got != "hello" {
		t.Fatalf("consumed %q, want hello", got)
	}
}
