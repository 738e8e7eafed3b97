//go:build interop

package interop

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// notKafkaGo are kafka-go's own tests that cannot pass, and why.
var notKafkaGo = map[string]string{
	"TestConn/nettest":                                  "it tests net.Conn, and its authors exclude it too",
	"TestConn/test_delete_topics":                       "it looks for deleted topics with a Metadata request that creates them; see the rule auto-creation",
	"TestConn/test_delete_topics_with_an_invalid_topic": "as before",

	"TestReaderConsumerGroup/consumer_group_commits_on_close":                       "its getOffsets calls a nil function of its own",
	"TestReaderConsumerGroup/verify_offset_committed":                               "as before",
	"TestReaderConsumerGroup/verify_offset_committed_when_using_interval_committer": "as before",

	"TestReadTruncatedMessages":         "its authors skip it",
	"TestConsumerGroupWithMissingTopic": "as before",
	"TestClientTxnOffsetCommit":         "it fails on Kafka 4.4 too",
}

// kafkaGoBefore3 are the tests that skip themselves from KAFKA_VERSION=3.0.0.
var kafkaGoBefore3 = []string{"TestClientAddOffsetsToTxn", "TestClientAddPartitionsToTxn", "TestClientInitProducerId"}

// TestKafkaGoOwnTests runs kafka-go's own tests, against a broker with the listeners and
// users of its Compose file.
func TestKafkaGoOwnTests(t *testing.T) {
	plaintext, sasl := testcluster.FreeAddress(t), testcluster.FreeAddress(t)
	listeners := "PLAINTEXT://" + plaintext + ",SASL_PLAINTEXT://" + sasl
	b := &broker{dir: t.TempDir(), addr: listeners, flags: []string{"--advertise", strings.ReplaceAll(listeners, "127.0.0.1", "localhost")}}
	for _, setting := range []string{
		"group.initial.rebalance.delay.ms=0", "message.max.bytes=200000000",
		"log.cleaner.backoff.ms=100", "log.cleaner.min.cleanable.ratio=0.001", // a pass during a test's writes must not be the last
		standardAuthorizer, "allow.everyone.if.no.acl.found=true", "super.users=User:ANONYMOUS",
		"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=" + plainLogin + ` user_adminplain="admin-secret";`,
		"pawl.bootstrap.scram.users=SCRAM-SHA-256=[name=adminscram,password=admin-secret-256];SCRAM-SHA-512=[name=adminscram,password=admin-secret-512]",
	} {
		b.flags = append(b.flags, "--set", setting)
	}
	b.start(t)
	t.Cleanup(func() { b.stop(t) })

	dir := copyKafkaGo(t, strings.NewReplacer("9092", strings.TrimPrefix(plaintext, "127.0.0.1:"), "9093", strings.TrimPrefix(sasl, "127.0.0.1:")))
	command{dir: dir, env: []string{"GOFLAGS=-mod=mod", "GOWORK=off"}, args: []string{"go", "test", "-c", "-o", dir, ".", "./sasl"}, most: 10 * time.Minute}.output(t)
	run := func(suite, version string, flags ...string) string {
		return command{
			dir: dir, env: []string{"KAFKA_VERSION=" + version, "KAFKA_SKIP_NETTEST=1"}, most: 10 * time.Minute,
			args: append([]string{filepath.Join(dir, suite), "-test.v"}, flags...),
		}.output(t)
	}
	out := run("kafka-go.test", "3.7.0", "-test.skip", testPattern(slices.AppendSeq(slices.Clone(kafkaGoBefore3), maps.Keys(notKafkaGo)))) +
		run("kafka-go.test", "2.8.0", "-test.run", testPattern(kafkaGoBefore3)) + run("sasl.test", "3.7.0")

	for _, skipped := range regexp.MustCompile(`(?m)^\s*--- SKIP: (\S+)`).FindAllStringSubmatch(out, -1) {
		t.Errorf("%s was skipped", skipped[1])
	}
	if n := len(regexp.MustCompile(`(?m)^--- PASS: `).FindAllString(out, -1)); n < 100 {
		t.Errorf("%d tests passed, of more than 100", n)
	} else {
		t.Logf("%d tests passed", n)
	}
	for _, test := range append([]string{
		"TestReaderConsumerGroup", "TestReaderConsumerGroup/consumer_group_rebalance", "TestConsumerGroup", "TestClientDeleteOffset", "TestClientJoinGroup",
		"TestSASL", "TestClientCreateACLs", "TestClientAlterClientQuotas", "TestAlterUserScramCredentials", "TestReaderReadCompactedMessage",
	}, kafkaGoBefore3...) {
		if !strings.Contains(out, "--- PASS: "+test+" ") {
			t.Errorf("%s did not pass", test)
		}
	}
}

// copyKafkaGo returns a copy of the module with other ports, since its tests and its
// defaults have them as literals.
func copyKafkaGo(t *testing.T, ports *strings.Replacer) (dir string) {
	module := strings.TrimSpace(command{dir: "clients", env: []string{"GOWORK=off"}, args: []string{"go", "list", "-m", "-f", "{{.Dir}}", "github.com/segmentio/kafka-go"}}.output(t))
	dir = t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(module)))
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	check(t, err)
	for _, file := range append(files, filepath.Join(dir, "sasl", "sasl_test.go")) {
		text, err := os.ReadFile(file)
		check(t, err)
		check(t, os.WriteFile(file, []byte(ports.Replace(string(text))), 0o600))
	}
	// The test expects two readers to get half of the records each, which three partitions do not allow.
	mend(t, filepath.Join(dir, "reader_test.go"), "\"consumer group rebalance\",\n\t\t\tpartitions: 3", "\"consumer group rebalance\",\n\t\t\tpartitions: 2")
	return dir
}

// testPattern matches exactly the named tests and subtests.
func testPattern(names []string) string {
	patterns := make([]string, len(names))
	for i, name := range names {
		patterns[i] = "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
	}
	return strings.Join(patterns, "|")
}
