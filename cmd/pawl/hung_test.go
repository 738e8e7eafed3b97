//go:build unix

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// TestCommandsWhileABrokerHangs stops the controller, which is also a leader, a coordinator and the
// first bootstrap broker. The commands start before the cluster has noticed. No timeout ends before the
// test does, so a command succeeds only by detecting the hung broker, however slow the machine is.
func TestCommandsWhileABrokerHangs(t *testing.T) {
	d := develop(t, 3, "--secure", "--set", "offsets.topic.num.partitions=3", "--set", "group.initial.rebalance.delay.ms=0")
	d.change("topic", "create", "orders", "--partitions", "3")
	d.ok("first\n", "produce", "orders")
	for _, group := range []string{"a", "b", "c"} { // one on each coordinator
		d.ok("", "consume", "orders", "--group", group, "--count", "1")
	}
	var info struct{ Controller int }
	if err := json.Unmarshal([]byte(d.ok("", "cluster", "info", "--json")), &info); err != nil {
		t.Fatal(err)
	}
	hung := info.Controller - 1
	d.Brokers = slices.Concat(d.Brokers[hung:], d.Brokers[:hung])

	// This consumer has its connections before the broker stops.
	running := program(d.ctx, t, "consume", "orders", "--count", "4", "--timeout", limit.String(), "--command-config", d.Security.ClientConfig)
	pipe, err := running.StdoutPipe()
	if err == nil {
		err = running.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	consumed := bufio.NewScanner(pipe)
	consumed.Scan()

	if err := signalProcess(d.Nodes[hung].PID, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer signalProcess(d.Nodes[hung].PID, syscall.SIGCONT)
	wants := map[string]string{
		"topic list":                                    "orders",
		"topic describe orders":                         "PARTITION",
		"topic create more --replication 2":             "created",
		"produce orders --partition 0":                  "produced 1",
		"produce orders --partition 1":                  "produced 1",
		"produce orders --partition 2":                  "produced 1",
		"consume orders --until-end":                    "first",
		"consume orders --group d --count 1":            "\n",
		"group list":                                    "\nc ",
		"group describe a":                              "orders",
		"group seek b --topic orders --to start":        "NEW OFFSET",
		"group delete c --dry-run":                      "would delete",
		"txn find-hanging":                              "no hanging",
		"user list":                                     "admin",
		"acl create --principal u --topic t --producer": "WRITE",
		"quota set --user u producer_byte_rate=1":       "user=u",
		"topic config orders --set retention.ms=-1":     "changed",
		"cluster nodes":                                 d.Brokers[0],
		"cluster alerts":                                "",
		"cluster config --set log.retention.ms=-1":      "changed",
	}
	var commands sync.WaitGroup
	for line, want := range wants {
		commands.Go(func() {
			if out, errs, err := d.run("line\n", append(strings.Fields(line), "--timeout", limit.String())...); err != nil || !strings.Contains(out, want) {
				t.Errorf("pawl %s: %v, want %q in:\n%s%s", line, err, want, out, errs)
			}
		})
	}
	commands.Wait()
	for consumed.Scan() {
	}
	if err := running.Wait(); err != nil {
		t.Errorf("the running consumer: %v", err)
	}
	health, _, _ := d.run("", "cluster", "health")
	says(t, "health", health, fmt.Sprint("node ", info.Controller))
}
