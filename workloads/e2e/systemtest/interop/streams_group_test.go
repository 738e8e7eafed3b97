//go:build interop

package interop

import (
	"strings"
	"testing"
)

// TestExampleStreamsGroup is TestExampleStreams with the streams rebalance protocol, and then with a second
// instance, which takes over through its standby tasks. Kafka's tool shows and deletes the group.
func TestExampleStreamsGroup(t *testing.T) {
	const group = "streams-word-count"
	e := newExampleRun(t, "streams", "group.streams.min.session.timeout.ms=1000", "group.streams.heartbeat.interval.ms=500")
	sh := toolShell{t: t, jvm: startToolJVM(t), bootstrap: "--bootstrap-server " + e.brokers}
	e.cluster.MustRun("group", "config", group, "--set", "streams.num.standby.replicas=1", "--set", "streams.session.timeout.ms=10000")
	useState := func(dir string) { e.args = []string{"WordCount", e.brokers, dir, "group.protocol=streams"} }
	useState(e.state)
	e.output = e.committedValues("counts")
	e.produceInput()
	e.start()
	e.killEverything()
	e.start()
	e.awaitProgress()
	sh.await("streams-groups --list --state", group+" Stable")
	sh.await("streams-groups --describe --group "+group, "lines 0 ")

	first := e.app
	useState(t.TempDir())
	e.start()
	sh.await("streams-groups --describe --members --group "+group, `STANDBY: 1:\[.*STANDBY: 1:\[`)
	if output, _ := sh.exec("streams-groups --delete --group " + group); !strings.Contains(output, "not EMPTY") {
		t.Errorf("deleting a group with members: %s", output)
	}
	e.awaitProgress()
	first.Kill()
	e.finish(runningCounts)

	sh.await("streams-groups --list --state", group+" Empty")
	sh.run("streams-groups --reset-offsets --all-input-topics --to-earliest --execute --group "+group, "lines 0 0")
	sh.run("streams-groups --delete --delete-all-internal-topics --group "+group, "successful")
	sh.await("topics --list", "^__consumer_offsets __transaction_state counts lines$")
}
