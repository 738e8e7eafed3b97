//go:build interop

package interop

import "testing"

// TestClientsAreQuietAtTheEndOfAMirror reads a mirror whose last offset is a gap in place of a transaction marker.
func TestClientsAreQuietAtTheEndOfAMirror(t *testing.T) {
	source, dest := startTxnCluster(t, 1), startTxnCluster(t, 1, "group.initial.rebalance.delay.ms=0")
	source.MustRun("topic", "create", txnTopic, "--partitions", "2")
	check(t, openTransaction(t, source, "shop", txnTopic, "v").EndTransaction(t.Context(), true))
	source.AwaitStable(txnTopic)
	dest.MustRun("link", "create", "old", "--from", source.Nodes[0].Addr)
	dest.AwaitOutput("active, lag 0", "link", "status", "old")

	idle := func(t *testing.T, env []string, program, script, want string) {
		if got := (command{env: env, args: []string{program, script, dest.Nodes[0].Addr, txnTopic}}).output(t); got != want {
			t.Errorf("it read %q, want %q", got, want)
		}
	}
	t.Run("kafkajs", func(t *testing.T) { idle(t, installNodeModule(t, kafkaJS), "node", "testdata/idle.mjs", "v\nv\n") })
	for _, version := range kafkaPythonVersions {
		t.Run("kafka-python-"+version, func(t *testing.T) { idle(t, installKafkaPython(t, version), "python3", "testdata/idle.py", "v\n") })
	}
}
