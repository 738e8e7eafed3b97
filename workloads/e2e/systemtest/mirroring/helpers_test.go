package mirroring

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// cluster runs command lines as a super user.
type cluster struct {
	*testcluster.Cluster
	t        *testing.T
	registry string // the flag for pawl schema
}

func configure(t *testing.T, size int, settings ...string) cluster {
	settings = append(settings, "share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	c, registry := testcluster.New(t, testcluster.Build(t, "."), size, settings...), testcluster.FreeAddress(t)
	c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.registry.listen="+registry)
	return cluster{c, t, " --registry http://" + registry}
}

func start(t *testing.T, size int, settings ...string) cluster {
	c := configure(t, size, settings...)
	c.Start()
	return c
}

// check runs a command line, and returns an error unless it has an exit code and its output matches the patterns.
func (c cluster) check(code int, line string, patterns ...string) error {
	out, err := c.Run(strings.Fields(line)...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	if got != code || !matches(out, patterns...) {
		return fmt.Errorf("pawl %s: exit code %d, want %d and %q:\n%s", line, got, code, patterns, out)
	}
	return nil
}

// matches reports whether text matches each pattern, and none that has the prefix "!".
func matches(text string, patterns ...string) bool {
	return !slices.ContainsFunc(patterns, func(pattern string) bool {
		pattern, negated := strings.CutPrefix(pattern, "!")
		return regexp.MustCompile(pattern).MatchString(text) == negated
	})
}

func (c cluster) expect(code int, line string, patterns ...string) {
	c.t.Helper()
	must(c.t, c.check(code, line, patterns...))
}

func (c cluster) await(code int, line string, patterns ...string) {
	c.t.Helper()
	testcluster.Await(c.t, func() error { return c.check(code, line, patterns...) })
}

func (c cluster) run(lines ...string) {
	c.t.Helper()
	for _, line := range lines {
		c.expect(0, line+" --timeout 2m")
	}
}

// produce writes n records to partition 0.
func (c cluster) produce(topic string, n int) {
	c.t.Helper()
	client := c.Client()
	defer client.Close()
	must(c.t, produce(c.t, client, topic, n))
}

func produce(t *testing.T, client *kgo.Client, topic string, n int) error {
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, topic, i)})
	}
	return client.ProduceSync(t.Context(), records...).FirstErr()
}

func (c cluster) awaitCopy(source cluster, topic string) {
	c.t.Helper()
	want := testcluster.Dump(source.AwaitStable(topic))
	testcluster.Await(c.t, func() error {
		if got := testcluster.Dump(c.Read(topic)); !slices.Equal(got, want) {
			return fmt.Errorf("the mirror of %s has\n%q\nwant\n%q", topic, got, want)
		}
		return nil
	})
}

func (c cluster) awaitLog(patterns ...string) {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		if log := c.Nodes[0].Log(); !matches(log, patterns...) {
			return fmt.Errorf("the log does not match %q:\n%s", patterns, log)
		}
		return nil
	})
}

func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
