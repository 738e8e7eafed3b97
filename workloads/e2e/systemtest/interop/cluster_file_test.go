//go:build interop

package interop

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestClusterFileOnKafka takes the manual's example through pawl cluster apply, diff and export.
func TestClusterFileOnKafka(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/operations/cluster-file.md")
	check(t, err)
	_, example, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ = strings.Cut(example, "```")

	plaintext, secure := testcluster.FreeAddress(t), testcluster.FreeAddress(t)
	startKafka(t, []string{"-Xmx512M", "-XX:TieredStopAtLevel=1"}, []string{"PLAINTEXT://" + plaintext, "SASL_PLAINTEXT://" + secure},
		standardAuthorizer, "super.users=User:ANONYMOUS;User:billing", "sasl.enabled.mechanisms=SCRAM-SHA-256", "log.retention.hours=1",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;")
	anonymously := " --brokers " + plaintext
	asBilling := " --brokers " + secure + " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=billing -X sasl.password=first"
	password := "first"
	run := func(code int, line, file string, texts ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields("cluster "+line+" --timeout 1m")...)
		cmd.Stdin, cmd.Env = strings.NewReader(file), []string{"BILLING_PASSWORD=" + password}
		out, err := cmd.CombinedOutput()
		lacks := func(text string) bool { return !strings.Contains(string(out), text) }
		if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(texts, lacks) || !lacks("read back") {
			t.Errorf("%s: want exit %d and %q, got %v:\n%s", line, code, texts, err, out)
		}
		return string(out)
	}
	const apply, diff, unchanged = "apply --yes --file -", "diff --file -", `"changes":[]`

	empty := run(0, "export"+anonymously, "")
	run(1, apply+anonymously, "settings: {log.retension.ms: 1}", "did you mean")
	run(1, apply+anonymously, "topics:\n  a: {}\n  b: {settings: {retension.ms: 1}}", "line 3", "nothing was changed")
	run(0, diff+anonymously, empty)
	run(0, apply+anonymously, example, "applied")
	run(0, apply+" --json"+asBilling, example, unchanged)

	const spellings = `topics: {events: {partitions: 2}, t: {settings: {cleanup.policy: "compact, delete", min.cleanable.dirty.ratio: .00010, preallocate: TRUE}}}`
	run(0, apply+anonymously, spellings, "partitions 1 -> 2")
	run(0, apply+" --json"+anonymously, spellings, unchanged)
	run(0, diff+anonymously, run(0, "export"+anonymously, "", "workers:", "<default>", "User:billing"))

	password = "second"
	run(0, apply+" --json"+anonymously, example, unchanged, "cannot be compared")
	run(0, apply+asBilling, example, "SCRAM-SHA-256 password")
	run(1, apply+asBilling, example, "User:billing", "SASL_AUTHENTICATION_FAILED")
	password = "first"
	run(0, apply+" --reset-passwords"+anonymously, example, "SCRAM-SHA-256 password")

	run(0, apply+" --prune"+anonymously, "settings: {}\nend: true", "topic events: DELETES RECORDS: retention.ms 1209600000 -> 3600000")
	run(1, apply+" --prune"+asBilling, empty, "as whom you are logged in")
	run(0, apply+" --prune"+anonymously, empty, "DELETES RECORDS of 3 topics")
	run(0, "export"+anonymously, "", empty)
}
