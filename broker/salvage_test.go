package broker_test

import (
	"slices"
	"strings"
	"testing"
)

func TestSalvageAtStartupWarnsOfForgottenProducers(t *testing.T) {
	w := newTestCluster(t, 3, 3)
	n := w.nodes[1]
	w.ready()
	n.create("t", 1)
	w.produce("t", 0)
	n.kill()
	n.disk = n.disk.Kill()
	if err := n.disk.Remove("checkpoint"); err != nil {
		t.Fatal(err)
	}
	n.start()
	w.ready()
	warns := func(line string) bool {
		return strings.Contains(line, "rebuilt the logs") && strings.Contains(line, "producers")
	}
	if !slices.ContainsFunc(w.lines, warns) {
		t.Error("no line says that producers may be forgotten")
	}
}
