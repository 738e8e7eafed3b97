package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const threeNodes = "zones: {a: [1], b: [2], c: [3]}\nvoters: [1, 2, 3]\n"

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func requireMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("no %s in:\n%s", pattern, text)
		}
	}
}

func TestIncidentsExamineInternalTopics(t *testing.T) {
	file := writeScenario(t, threeNodes+`topics: {orders: {replicas: [[1, 2, 3]]}}
internal-topics: {__consumer_offsets: {replicas: [[1], [2]]}, __pawl_schemas: {replicas: [[3]]}}`)
	page := filepath.Join(t.TempDir(), "page.html")
	text := requireOutput(t, 0, "0 failed", "incidents", "--scenario", file, "kill/node-2", "kill/node-3", "--out", page)
	for _, output := range []string{text, regexp.MustCompile(`</?td>`).ReplaceAllString(readText(t, page), " ")} {
		requireMatches(t, output,
			`__consumer_offsets \(groups.* stops +node-2 `, `__pawl_schemas \(the schema registry\) +stops +node-3 `,
			`__transaction_state was not examined`, `times are simulated.* Real clients add their own timeouts`,
			`kill/node-2/lasting +[\d.]+ +- +stuck, others 0 +\([\d.]+\) `)
	}
	requireMatches(t, readText(t, page), `class="stuck"><a href="#kill%2fnode-3`)
}

func TestRatchetFailsWhenATopicNewlyStops(t *testing.T) {
	const topics = threeNodes + "topics: {safe: {replicas: [[2, 1, 3]]}, scratch: {replicas: [[2]]}, orders: {replicas: [%s]}}"
	before, after := writeScenario(t, fmt.Sprintf(topics, "[2, 1, 3]")), writeScenario(t, fmt.Sprintf(topics, "[2]"))
	check := func(status int, want, layout, accepted string, flags ...string) {
		t.Helper()
		requireOutput(t, status, want, append([]string{"incidents", "kill/node-2", "--scenario", layout, "--accepted", accepted}, flags...)...)
	}
	accepted := writeScenario(t, "# scratch may stop\nkill/node-2/lasting stuck 0 0 0 1 0 1 0 0 - # as in 0.8.0\n")
	check(0, "the stopped topics were not compared", before, accepted)
	check(0, "0 failed", before, accepted, "--tighten")
	check(1, `newly stopped, and not on the line "stops node-2": orders`, after, accepted)
	check(1, "newly stopped", after, accepted, "--tighten")

	accepted = writeScenario(t, strings.Replace(readText(t, accepted), "stops node-2 scratch\n", "stops node-2 scratch orders # for now\n", 1))
	check(0, "0 failed", after, accepted)
	check(0, "0 failed", before, accepted, "--tighten")
	requireMatches(t, readText(t, accepted), "# scratch may stop\nkill/node-2", "stops node-2 scratch # for now\n")
}

func TestSampledLossesCoverEveryTopic(t *testing.T) {
	text := threeNodes + "latency: [{rtt: 10ms}]\ntopics:\n"
	for i := range 100 {
		text += fmt.Sprintf("  t%02d: {partitions: 6, acks: %s}\n", i, []string{"1", "all"}[i%2])
	}
	out := requireOutput(t, 0, "a sample of the 600 partitions", "incidents", "--scenario", writeScenario(t, text), "isolate/node-2")
	requireMatches(t, out, `t00, t02, t04, t06, t08 and 45 more .* loses records`, "Losses depend on timing")
}

// racklessNodes returns the start of a layout in which each node has its own zone.
func racklessNodes(count int) string {
	text := "voters: [0, 1, 2]\nzones:\n"
	for node := range count {
		text += fmt.Sprintf("  z%d: [%d]\n", node, node)
	}
	return text
}

func TestIncidentsOfAHundredBrokers(t *testing.T) {
	file := writeScenario(t, racklessNodes(100)+"topics: {wide: {partitions: 200000}, weak: {replicas: [[70, 99]], min.insync.replicas: 2}}")
	requireMatches(t, requireOutput(t, 0, "Times and lost records were not examined", "incidents", "--scenario", file, "--stops"), `weak +stops +node-70, node-99 `)
	requireMatches(t, requireOutput(t, 0, "0 failed", "incidents", "--scenario", file, "kill/node-99"), `kill/node-99/lasting +stuck, others [\d.]+ `)
}

// The strict topic has the most replicas, and the node ids differ from the simulator's own.
const strictLayout = `{zones: {a: [10], b: [20], c: [30]}, voters: [10, 20, 30], topics: {
  strict: {replicas: [[20, 30, 10]], min.insync.replicas: 3}, orders: {replicas: [[20, 10], [10, 30]]}}}`

func TestStrictTopicHidesNoOtherTime(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.html")
	text := requireOutput(t, 0, "0 failed", "incidents", "--scenario", writeScenario(t, strictLayout), "pause/node-20", "--out", page)
	requireMatches(t, text, `pause/node-20/lasting +stuck, others [1-9][\d.]* +- +\([\d.]+\) +\([\d.]+\) +1 `)
	requireMatches(t, readText(t, page), `<td class="short"><a [^>]*>[1-9][\d.]*</a><div class="stuck"><a [^>]*>stuck: strict</a>`)
}

func TestLinkIncidentNamesItsNodesTopicsAndCause(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.html")
	text := requireOutput(t, 0, "0 failed", "incidents", "--scenario", writeScenario(t, strictLayout), "cut/voter+voter/lasting", "--out", page)
	for _, output := range []string{text, regexp.MustCompile(`</?td>`).ReplaceAllString(readText(t, page), " ")} {
		requireMatches(t, output, `strict +stops +the link between node-20 and node-30 +the ISR is below min.insync.replicas`, `voter is node-20 and node-30`)
	}
	requireMatches(t, text, `strict-0 +fewer than min.insync.replicas of its replicas reach each other`)
	if strings.Contains(text, "majority") {
		t.Errorf("both nodes still reach the controller: %s", text)
	}
}
