//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// productionJVM has the heap and performance options of kafka-server-start.sh.
var productionJVM = []string{
	"-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15", "-Djava.awt.headless=true",
}

// SuperUser needs no ACLs in a secured cluster. The caller creates it.
const SuperUser = "admin"

// Config is what a cluster of pawl or Kafka gets beyond the common settings.
type Config struct {
	// KeyStore is a PEM file with a key and its certificate. It enables Node.TLSAddr.
	KeyStore string
	// Secured adds SCRAM and ACLs to Node.TLSAddr, and mutual TLS between the nodes. Node.Addr stays open to anyone, for
	// the set-up. It needs KeyStore.
	Secured  bool
	Settings []string // key=value
	// JournalsDir, if set, gets a new directory for the journals of each pawl node.
	JournalsDir string
}

// writeProperties stores the configuration of node i, which pawl and Kafka both accept, and
// returns its path.
func (c Config) writeProperties(nodes []*Node, i int, defaults ...string) (string, error) {
	n := nodes[i]
	var voters []string
	for j, voter := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", j+1, voter.peerAddr))
	}
	listeners := "PLAINTEXT://" + n.Addr
	if c.KeyStore != "" {
		listeners += ",SSL://" + n.TLSAddr
		defaults = append(defaults, "ssl.keystore.type=PEM", "ssl.keystore.location="+c.KeyStore, "ssl.cipher.suites=TLS_AES_128_GCM_SHA256")
	}
	protocols := "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"
	if c.Secured {
		listeners = "PLAINTEXT://" + n.Addr + ",CLIENT://" + n.TLSAddr + ",REPLICA://" + n.replicaAddr
		protocols = "PLAINTEXT:PLAINTEXT,CLIENT:SASL_SSL,REPLICA:SSL,CONTROLLER:SSL"
		defaults = append(defaults, "ssl.truststore.type=PEM", "ssl.truststore.location="+c.KeyStore,
			"listener.name.replica.ssl.client.auth=required", "listener.name.controller.ssl.client.auth=required",
			"inter.broker.listener.name=REPLICA", "sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS;User:CN=bench;User:"+SuperUser, "pawl.http.tls=true")
	}
	replicas := fmt.Sprint(len(nodes))
	minISR := fmt.Sprint(len(nodes)/2 + 1)
	lines := slices.Concat([]string{
		"process.roles=broker,controller", fmt.Sprint("node.id=", i+1), "log.dirs=" + n.DataDir(),
		"listeners=" + listeners + ",CONTROLLER://" + n.peerAddr, "advertised.listeners=" + listeners,
		"listener.security.protocol.map=" + protocols,
		"controller.listener.names=CONTROLLER", "controller.quorum.voters=" + strings.Join(voters, ","),
		"min.insync.replicas=" + minISR, "transaction.state.log.min.isr=" + minISR,
		"offsets.topic.replication.factor=" + replicas, "transaction.state.log.replication.factor=" + replicas,
		"share.coordinator.state.topic.replication.factor=" + replicas, "share.coordinator.state.topic.min.isr=" + minISR,
		"auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0",
		// Retention, compaction and topic deletion must take effect within a run.
		"log.retention.check.interval.ms=1000", "log.segment.delete.delay.ms=100", "log.cleaner.backoff.ms=200",
	}, defaults, c.Settings)
	path := filepath.Join(n.dir, "server.properties")
	return path, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// Pawl launches a pawl binary.
func Pawl(binary string, config Config) Launcher {
	return func(_ context.Context, nodes []*Node, i int) ([]string, error) {
		var defaults []string
		if config.JournalsDir != "" {
			dir, err := os.MkdirTemp(config.JournalsDir, "node-")
			if err != nil {
				return nil, err
			}
			defaults = append(defaults, "pawl.journal.dir="+dir)
		}
		path, err := config.writeProperties(nodes, i, defaults...)
		return []string{binary, "serve", "--config", path, "--http", nodes[i].HTTPAddr}, err
	}
}

// Kafka launches Apache Kafka in combined mode.
func Kafka(classPath string, config Config) Launcher {
	return func(ctx context.Context, nodes []*Node, i int) ([]string, error) {
		path, err := config.writeProperties(nodes, i,
			"log.initial.task.delay.ms=0",
			// Like pawl, let the kernel size the socket buffers. The defaults slow Kafka down.
			"socket.send.buffer.bytes=-1", "socket.receive.buffer.bytes=-1", "replica.socket.receive.buffer.bytes=-1")
		if err != nil {
			return nil, err
		}
		// The JVM options shorten the start of this short-lived tool. The cluster id is arbitrary.
		format := exec.CommandContext(ctx, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath,
			"kafka.tools.StorageTool", "format", "--cluster-id", "cGF3bC1iZW5jaC1rYWZrYQ", "--config", path)
		if output, err := format.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("format Kafka's storage: %w: %s", err, output)
		}
		return slices.Concat([]string{"java"}, productionJVM, []string{"-cp", classPath, "kafka.Kafka", path}), nil
	}
}

// Null launches the null broker of a pawl binary in one of its modes.
func Null(binary, mode string) Launcher {
	return func(_ context.Context, nodes []*Node, i int) ([]string, error) {
		args := []string{binary, "null-broker", "--mode", mode, "--dir", nodes[i].DataDir(), "--listen", nodes[i].Addr}
		if len(nodes) > 1 {
			args = append(args, "--self", fmt.Sprint(i))
			for _, n := range nodes {
				args = append(args, "--cluster", n.Addr)
			}
		}
		return args, nil
	}
}
