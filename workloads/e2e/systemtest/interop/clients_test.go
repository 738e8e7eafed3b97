//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// need fails the test unless the machine has a program.
func need(t *testing.T, program, why string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Fatalf("%v: %s", err, why)
	}
}

// build builds the program of a module that stands beside this package.
func build(t *testing.T, module string) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), module)
	env := []string{"GOFLAGS=-trimpath -mod=readonly", "GOWORK=off"}
	if module == "librdkafka" || module == "serializers" {
		env = append(env, "CGO_ENABLED=1") // the Makefile turns it off
	}
	command{dir: module, env: env, args: []string{"go", "build", "-o", program, "."}}.output(t)
	return program
}

const kafkaJS = "kafkajs@2.2.4"

var kafkaPythonVersions = []string{"2.0.3", "3.0.13"}

// installKafkaPython returns the environment in which Python finds that version.
func installKafkaPython(t *testing.T, version string) (env []string) {
	t.Helper()
	return installPythonPackages(t, "kafka-python=="+version, "lz4", "python-snappy", "zstandard")
}

// installPythonPackages returns the environment in which Python finds the packages.
func installPythonPackages(t *testing.T, packages ...string) (env []string) {
	t.Helper()
	need(t, "python3", "it is a library for Python")
	dir := t.TempDir()
	command{args: append([]string{"python3", "-m", "pip", "install", "--quiet", "--target", dir}, packages...)}.output(t)
	return []string{"PYTHONPATH=" + dir}
}

// installNodeModule returns the environment in which the scripts find the module.
func installNodeModule(t *testing.T, module string) (env []string) {
	t.Helper()
	need(t, "node", "it is a library for Node.js")
	need(t, "npm", "the library is fetched with npm")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "package.json"), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	command{dir: dir, args: []string{"npm", "install", "--prefix", dir, "--no-audit", "--no-fund", "--silent", module}}.output(t)
	return []string{"MODULES=" + dir}
}

// TestGoClients of which pawl has no need itself.
func TestGoClients(t *testing.T) {
	program := build(t, "clients")
	for _, client := range []string{"sarama", "kafka-go"} {
		t.Run(client, func(t *testing.T) {
			addr := serve(t)
			play(t, addr, command{args: []string{program, client, addr, client}})
		})
	}
	for _, member := range [][]string{
		{"sarama", "range", "4.1.0"}, {"sarama", "sticky", "4.1.0"}, {"sarama", "roundrobin", "2.1.0"}, {"sarama", "range", "0.11.0.0"},
		{"kafka-go", "range"}, {"kafka-go", "roundrobin"},
	} {
		t.Run("group "+strings.Join(member, " "), func(t *testing.T) {
			shareOut(t, func(addr, topic, group string) command {
				return command{args: append([]string{program, "member", member[0], addr, topic, group}, member[1:]...)}
			})
		})
	}
}

// TestLibrdkafka through confluent-kafka-go.
func TestLibrdkafka(t *testing.T) {
	need(t, "gcc", "confluent-kafka-go needs cgo")
	program := build(t, "librdkafka")
	t.Run("all", func(t *testing.T) {
		addr := serve(t)
		play(t, addr, command{args: []string{program, addr, "librdkafka"}})
	})
	for _, settings := range [][]string{
		{"partition.assignment.strategy=range", "heartbeat.interval.ms=500"}, {"partition.assignment.strategy=cooperative-sticky", "heartbeat.interval.ms=500"},
		{"group.protocol=consumer"}, {"group.protocol=consumer", "group.remote.assignor=range"},
	} {
		t.Run("group "+settings[0], func(t *testing.T) {
			shareOut(t, func(addr, topic, group string) command {
				return command{args: append([]string{program, "member", addr, topic, group}, settings...)}
			})
		})
	}
}

// TestKafkaPython in its last version, and in the one that Debian has and that
// guesses the broker's version from the ranges it names.
func TestKafkaPython(t *testing.T) {
	for _, version := range kafkaPythonVersions {
		t.Run(version, func(t *testing.T) {
			env, addr := installKafkaPython(t, version), serve(t)
			play(t, addr, command{env: env, args: []string{"python3", "testdata/kafka_python.py", addr, "python"}})
			for _, strategy := range []string{"range", "roundrobin"} {
				t.Run("group "+strategy, func(t *testing.T) {
					shareOut(t, func(addr, topic, group string) command {
						return command{env: env, args: []string{"python3", "testdata/kafka_python.py", "member", addr, topic, group, strategy}}
					})
				})
			}
		})
	}
}

func TestNodeClients(t *testing.T) {
	for script, module := range map[string]string{"kafkajs.mjs": kafkaJS, "platformatic.mjs": "@platformatic/kafka@2.20.0"} {
		t.Run(module, func(t *testing.T) {
			addr := serve(t)
			env, program := installNodeModule(t, module), filepath.Join("testdata", script)
			play(t, addr, command{env: env, args: []string{"node", program, addr, "node"}})
			protocols := []string{"classic"}
			if script == "platformatic.mjs" {
				protocols = append(protocols, "consumer")
			}
			for _, protocol := range protocols {
				t.Run("group "+protocol, func(t *testing.T) {
					shareOut(t, func(addr, topic, group string) command {
						return command{env: env, args: []string{"node", program, "member", addr, topic, group, protocol}}
					})
				})
			}
		})
	}
}
