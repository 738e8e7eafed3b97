//go:build interop

package interop

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// productionJVM is the heap and collector of Kafka's start script.
var productionJVM = []string{"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"}

// syncEveryWrite gives Kafka the durability of pawl.
const syncEveryWrite = "log.flush.interval.messages=1"

// writeProperties writes key=value lines to a new file and returns its path.
func writeProperties(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "test.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serverProperties writes the configuration of a single node, which both Kafka and
// pawl accept. Each listener is NAME://host:port; one named CONTROLLER is added.
func serverProperties(t *testing.T, listeners, settings []string) string {
	return controllerProperties(t, testcluster.FreeAddress(t), listeners, settings)
}

// controllerProperties is serverProperties with the address of the CONTROLLER listener.
func controllerProperties(t *testing.T, controller string, listeners, settings []string) string {
	return writeProperties(t, append([]string{
		"process.roles=broker,controller", "node.id=1", "log.dirs=" + t.TempDir(),
		"listeners=" + strings.Join(listeners, ",") + ",CONTROLLER://" + controller,
		"controller.listener.names=CONTROLLER", "controller.quorum.voters=1@" + controller,
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	}, settings...)...)
}

// startKafka runs one Apache Kafka node until the test ends.
func startKafka(t *testing.T, jvm, listeners []string, settings ...string) *child {
	t.Helper()
	return startKafkaNode(t, fetchJars(t, "testdata/kafka"), jvm, listeners, serverProperties(t, listeners, settings))
}

func startKafkaNode(t *testing.T, jars string, jvm, listeners []string, config string) *child {
	t.Helper()
	format := java(jars, "kafka.tools.StorageTool", "format", "--cluster-id", "cGF3bC1iZW5jaC1rYWZrYQ", "--config", config)
	command{args: format}.output(t)
	kafka := startProcess(t, exec.Command("java", slices.Concat(jvm, []string{"-cp", jars, "kafka.Kafka", config})...))
	for _, listener := range listeners {
		_, addr, _ := strings.Cut(listener, "://")
		kafka.await(func() error { // Kafka binds a port when it is ready to serve
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	return kafka
}

// startPawl runs one pawl node with the configuration that startKafka would use.
func startPawl(t *testing.T, listeners []string, settings ...string) *child {
	t.Helper()
	return startPawlNode(t, serverProperties(t, listeners, settings))
}

func startPawlNode(t *testing.T, config string) *child {
	t.Helper()
	pawl := startProcess(t, exec.Command(binary, "serve", "--http=", "--config", config))
	check(t, pawl.ready())
	return pawl
}
