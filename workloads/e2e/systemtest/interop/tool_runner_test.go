//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// toolClasses maps Kafka's scripts, without "kafka-", to their classes in org.apache.kafka.tools.
var toolClasses = map[string]string{
	"acls":                      "AclCommand",
	"broker-api-versions":       "BrokerApiVersionsCommand",
	"client-metrics":            "ClientMetricsCommand",
	"cluster":                   "ClusterTool",
	"configs":                   "ConfigCommand",
	"console-consumer":          "consumer.ConsoleConsumer",
	"console-producer":          "ConsoleProducer",
	"console-share-consumer":    "consumer.ConsoleShareConsumer",
	"consumer-groups":           "consumer.group.ConsumerGroupCommand",
	"consumer-perf-test":        "ConsumerPerformance",
	"delegation-tokens":         "DelegationTokenCommand",
	"delete-records":            "DeleteRecordsCommand",
	"e2e-latency":               "EndToEndLatency",
	"features":                  "FeatureCommand",
	"get-offsets":               "GetOffsetShell",
	"groups":                    "GroupsCommand",
	"leader-election":           "LeaderElectionCommand",
	"log-dirs":                  "LogDirsCommand",
	"metadata-quorum":           "MetadataQuorumCommand",
	"producer-perf-test":        "ProducerPerformance",
	"reassign-partitions":       "reassign.ReassignPartitionsCommand",
	"share-consumer-perf-test":  "ShareConsumerPerformance",
	"share-groups":              "consumer.group.ShareGroupCommand",
	"streams-application-reset": "StreamsResetter",
	"streams-groups":            "streams.StreamsGroupCommand",
	"topics":                    "TopicCommand",
	"verifiable-consumer":       "VerifiableConsumer",
	"verifiable-producer":       "VerifiableProducer",
	"verifiable-share-consumer": "VerifiableShareConsumer",
}

// toolJVM runs testdata/kafka/Tools.java.
type toolJVM struct {
	requests *json.Encoder
	results  *json.Decoder
}

func startToolJVM(t *testing.T) toolJVM {
	args := java(fetchJars(t, "testdata/kafka"), "-Xmx512m", "testdata/kafka/Tools.java")
	cmd := exec.Command(args[0], args[1:]...)
	stdin, err := cmd.StdinPipe()
	check(t, err)
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	startProcess(t, cmd)
	return toolJVM{json.NewEncoder(stdin), json.NewDecoder(stdout)}
}

// toolShell runs command lines such as "topics --list". Its methods match patterns against
// the output with each run of white space reduced to one space.
type toolShell struct {
	t   *testing.T
	jvm toolJVM
	// bootstrap replaces the word $bootstrap. Without that word it precedes the arguments.
	bootstrap string
	stdin     string
	// until stops a tool that does not end by itself, once its output matches.
	until string
}

func (s toolShell) withStdin(text string) toolShell { s.stdin = text; return s }

func (s toolShell) withBootstrap(args string) toolShell { s.bootstrap = args; return s }

func (s toolShell) stoppedAt(pattern string) toolShell { s.until = pattern; return s }

var loggerWarning = regexp.MustCompile(`(?m)^SLF4J.*\n`)

func (s toolShell) exec(line string) (output string, status int) {
	s.t.Helper()
	words := strings.Fields(strings.Replace(line, "$bootstrap", s.bootstrap, 1))
	if !strings.Contains(line, "$bootstrap") {
		words = slices.Insert(words, 1, strings.Fields(s.bootstrap)...)
	}
	check(s.t, s.jvm.requests.Encode(map[string]any{"tool": toolClasses[words[0]], "args": words[1:], "stdin": s.stdin, "until": s.until}))
	var result struct {
		Status int
		Output string
	}
	check(s.t, s.jvm.results.Decode(&result))
	output = loggerWarning.ReplaceAllString(result.Output, "")
	s.t.Logf("kafka-%s\n%s", line, tail(output))
	return output, result.Status
}

// run runs a tool that must succeed, and returns its output.
func (s toolShell) run(line, pattern string) string {
	s.t.Helper()
	output, status := s.exec(line)
	if status != 0 || strings.Contains(output, "Exception") { // some tools exit with 0 after an error
		s.t.Fatalf("kafka-%s failed with status %d", line, status)
	}
	wantMatch(s.t, line, output, pattern)
	return output
}

// fail runs a tool that must exit with an error.
func (s toolShell) fail(line, pattern string) {
	s.t.Helper()
	output, status := s.exec(line)
	if status == 0 {
		s.t.Errorf("kafka-%s succeeded", line)
	}
	wantMatch(s.t, line, output, pattern)
}

// await repeats a tool until it succeeds and its output matches. A read may go to a broker
// that has yet to apply the previous change.
func (s toolShell) await(line, pattern string) (output string) {
	s.t.Helper()
	testcluster.Await(s.t, func() error {
		var status int
		if output, status = s.exec(line); status != 0 || !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(output), " ")) {
			return fmt.Errorf("kafka-%s: status %d, want a match for %s", line, status, pattern)
		}
		return nil
	})
	return output
}

// file writes a file for a tool and returns its path.
func (s toolShell) file(text string) string { return writeProperties(s.t, text) }
