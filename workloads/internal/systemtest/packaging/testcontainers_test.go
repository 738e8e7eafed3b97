package packaging

import (
	"bufio"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// moduleStart is what a Testcontainers module needs of an image. The listeners are on the ports 9092 to 9094.
type moduleStart struct {
	shell    string
	env      string   // besides moduleEnv
	commands []string // of its start script
	log      string   // the pattern that it waits for, if any
	ports    []string // that it waits for
}

const (
	confluentDir = "/etc/confluent/docker/"
	moduleEnv    = `KAFKA_BROKER_ID=1 KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
		KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
		KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
		KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://localhost:9092 `
	kraftEnv = `KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094 CLUSTER_ID=cGF3bC10ZXN0LWNsdXN0ZQ
		KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094 `
	zooKeeperEnv = "KAFKA_ZOOKEEPER_CONNECT=localhost:2181"
)

func moduleStarts() map[string]moduleStart {
	const (
		running    = "Transitioning from RECOVERY to RUNNING"
		source     = ". " + confluentDir + "bash-config"
		edit       = "sed -i /ZOOKEEPER/d " + confluentDir + "configure"
		format     = `echo 'kafka-storage format -t "$(kafka-storage random-uuid)" -c absent' >>` + confluentDir + "configure"
		skipChecks = "echo >" + confluentDir + "ensure"
		zooKeeper  = "touch zk.properties; zookeeper-server-start zk.properties"
		configure  = confluentDir + "configure"
		launch     = confluentDir + "launch"
		run        = confluentDir + "run"
	)
	return map[string]moduleStart{
		"java apache":    {"bash", kraftEnv, []string{"/etc/kafka/docker/run"}, running, nil},
		"java confluent": {"bash", kraftEnv, []string{run}, running, nil},
		"go":             {"bash", kraftEnv + "KAFKA_REST_BOOTSTRAP_SERVERS=a:1", []string{source, edit, format, skipChecks, configure, launch}, running, nil},
		"python":         {"sh", zooKeeperEnv, []string{zooKeeper, source, configure, launch}, `\[KafkaServer id=\d+\] started`, nil},
		"python kraft":   {"sh", kraftEnv, []string{edit, format, source, configure, launch}, "Kafka Server started", nil},
		"node":           {"bash", kraftEnv + "KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false", []string{run}, "", []string{":9093"}},
		"node zookeeper": {"bash", zooKeeperEnv, []string{skipChecks, zooKeeper, run}, "", []string{":9093", ":2181"}},
	}
}

func testTestcontainers(t *testing.T, img image) {
	if img.entrypoint != nil {
		t.Fatal("an entry point would get the command of Java's and Python's modules as its arguments")
	}
	for name, module := range moduleStarts() {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			translator := unpack(t, img, root)
			cmd := exec.Command(module.shell, "-ec", translator.Replace(strings.Join(module.commands, "\n")))
			cmd.Dir, cmd.SysProcAttr = root, &syscall.SysProcAttr{Setpgid: true}
			cmd.Env = append(strings.Fields(translator.Replace(moduleEnv+module.env)), "PATH="+root+"/usr/local/bin:/usr/bin:/bin")
			output, err := cmd.StdoutPipe()
			check(t, err)
			cmd.Stderr = cmd.Stdout
			start := time.Now()
			check(t, cmd.Start())
			kill := func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
			defer time.AfterFunc(3*time.Minute, kill).Stop()
			defer cmd.Wait()
			defer kill()

			var log string
			for lines, awaited := bufio.NewScanner(output), regexp.MustCompile(module.log); !awaited.MatchString(log); log += lines.Text() + "\n" {
				if !lines.Scan() {
					t.Fatalf("no %s in:\n%s", module.log, log)
				}
			}
			for _, port := range module.ports {
				await(t, func() error {
					conn, err := net.Dial("tcp", "127.0.0.1"+translator.Replace(port))
					if err != nil {
						return err
					}
					return conn.Close()
				})
			}
			t.Logf("started in %v", time.Since(start))
			produce(t, root+"/usr/bin/pawl", translator.Replace("localhost:9093"))
			consume(t, root+"/usr/bin/pawl", translator.Replace("localhost:9093"))
		})
	}
}

// unpack copies an image's files below root. It returns the translation of their paths, and of the container's ports
// to free ones on loopback, which it has applied to the scripts and settings.
func unpack(t *testing.T, img image, root string) *strings.Replacer {
	pairs := []string{"0.0.0.0", "127.0.0.1"}
	for _, path := range slices.Sorted(maps.Keys(img.files)) {
		pairs = append(pairs, path, root+path)
	}
	for _, port := range []string{":2181", ":9092", ":9093", ":9094", ":9644"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer listener.Close()
		pairs = append(pairs, port, fmt.Sprint(":", listener.Addr().(*net.TCPAddr).Port))
	}
	translator := strings.NewReplacer(pairs...)
	for path, source := range img.files {
		check(t, os.MkdirAll(filepath.Dir(root+path), 0o755))
		check(t, filepath.Walk(source, func(file string, info fs.FileInfo, err error) error {
			switch target := root + path + strings.TrimPrefix(file, source); {
			case err != nil:
				return err
			case info.IsDir():
				return os.MkdirAll(target, 0o755)
			case !strings.HasPrefix(file, repository+"/deploy/"):
				return os.Symlink(file, target)
			default:
				return os.WriteFile(target, []byte(translator.Replace(read(t, file))), info.Mode())
			}
		}))
	}
	return translator
}
