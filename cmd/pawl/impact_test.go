package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// expect runs a command line, and checks whether it succeeds and that its output has each text.
func (d *developed) expect(success bool, line string, texts ...string) string {
	d.t.Helper()
	out, errs, err := d.run("", strings.Fields(line)...)
	if (err == nil) != success || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out+errs, text) }) {
		d.t.Errorf("pawl %s: want success %t and %q, got %v:\n%s%s", line, success, texts, err, out, errs)
	}
	d.converge()
	return out + errs
}

func TestFailedUndeleteSaysHowToTurnOnTheTrash(t *testing.T) {
	d := develop(t, 1)
	advice := regexp.MustCompile(`cluster config --set pawl.trash.retention.ms=\w+`).FindString(d.expect(false, "topic undelete orders"))
	if advice == "" {
		t.Fatal("the error does not say how to turn on the trash")
	}
	d.expect(true, advice)
	d.expect(true, "topic create orders")
	d.expect(true, "topic delete orders", "can undo")
	d.expect(true, "topic undelete orders", "undeleted topic orders")
}

func TestCommandsStateTheirEffects(t *testing.T) {
	d := develop(t, 3)
	d.expect(true, "topic create orders --partitions 1 --replication 3 --config min.insync.replicas=2")
	const tooFew = "below its min.insync.replicas"
	d.expect(false, "topic replicas orders 1", tooFew)
	d.expect(true, "cluster move orders 0 --to 3", "orders/0 becomes less durable")
	d.expect(true, "cluster move orders 0 --to 1,2,3")
	d.expect(true, "cluster config --set pawl.commit=quorum", "orders becomes less durable", "a majority of the replicas")
	d.expect(true, "topic replicas orders 2 --dry-run", "orders/0 becomes less durable")
	d.expect(true, "topic config orders --set min.insync.replicas=1", "orders becomes less durable")
	d.expect(true, "cluster move orders 0 --to 3", "orders/0 becomes less durable")

	const final = "the change to orders is irreversible"
	d.expect(true, "cluster config --set log.retention.ms=9000000", "records of orders become unreadable", final)
	d.expect(true, "cluster config --set pawl.trash.retention.ms=3600000")
	if out := d.expect(true, "topic config orders --set retention.ms=8000000", "deletes older records in 1h,") + d.expect(true, "topic delete orders", "can undo"); strings.Contains(out, final) {
		t.Errorf("with the trash on:\n%s", out)
	}
	d.expect(true, "topic undelete orders")
	d.expect(true, "cluster config --delete pawl.trash.retention.ms", "every topic becomes less durable")
	d.expect(true, "topic delete orders", "orders becomes unreadable", final)
}

func TestDrainWaitsForAManualMove(t *testing.T) {
	d := develop(t, 3)
	d.expect(true, "topic create orders --partitions 1 --replication 1 --config min.insync.replicas=1")
	d.expect(true, "cluster move orders 0 --to 3")
	d.ok(strings.Repeat(strings.Repeat("x", 50_000)+"\n", 400), "produce", "orders") // more than the one fetch that a throttle admits
	d.expect(true, "cluster config --set leader.replication.throttled.rate=0")
	d.expect(true, "topic config orders --set leader.replication.throttled.replicas=*")
	d.expect(true, "cluster move orders 0 --to 1 --no-wait")
	const limit = "leader.replication.throttled.rate=0 on node 3"
	d.expect(true, "cluster moves", "MiB", limit)
	d.expect(true, "cluster drain 3 --no-wait --json", `"done":false`, limit)
	d.expect(true, "cluster config --delete leader.replication.throttled.rate")
	d.expect(true, "cluster drain 3")
	d.expect(true, "topic describe orders --json", `"replicas":[1]`)

	// A cancellation keeps the preferred leader.
	d.expect(true, "cluster uncordon 3")
	d.expect(true, "cluster move orders 0 --to 1,2")
	d.expect(true, "cluster config --set leader.replication.throttled.rate=0")
	d.expect(true, "cluster move orders 0 --to 2,3 --no-wait")
	d.expect(true, "cluster move orders 0 --cancel")
	d.expect(true, "topic describe orders --json", `"replicas":[1,2]`)
}

func TestNodeWithOtherDefaultsDeletesNothing(t *testing.T) {
	kept := []string{"log.retention.ms=-1", "pawl.trash.retention.ms=3600000"}
	d := develop(t, 3, "--set", kept[0], "--set", kept[1])
	if err := signalProcess(d.Nodes[2].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	d.died(3)
	d.start(3, func(args []string) []string {
		return append(args, "--set", "log.retention.ms=5", "--set", "pawl.trash.retention.ms=0")
	})
	d.until("healthy: 3 nodes", "cluster", "health")
	d.expect(true, "cluster config --node 3 --json", `"log.retention.ms","value":"-1"`, `"pawl.trash.retention.ms","value":"3600000"`)
	if t.Failed() {
		return
	}
	for range kept {
		health := d.until("defaults-differ", "cluster", "health", "--json")
		advice := regexp.MustCompile(`run pawl (cluster config --set [^"]+)`).FindStringSubmatch(health)[1]
		d.expect(true, advice)
		for strings.Contains(d.until("healthy", "cluster", "health", "--json"), advice) {
		}
	}
	d.expect(true, "cluster config --json", `"value":"-1"`, `"value":"3600000"`)
}

func TestRepeatedTargetGetsAWarning(t *testing.T) {
	d := &developed{t: t, ctx: t.Context()}
	for line, warns := range map[string]bool{
		"produce t --file a --file b":                        true,
		"backup restore --from file:///a --from file:///b":   true,
		"topic trim t --partition 1 --partition 2":           true,
		"topic list --command-config a --command-config b":   true,
		"produce t --file a --file a":                        false,
		"topic list --timeout 1s --timeout 2s":               false,
		"topic create t --config a=1 --config b=2":           false,
		"topic create t --partitions 1 --partitions 2":       false,
		"topic list --brokers localhost:1 --brokers [::1]:1": false,
	} {
		if _, errs, err := d.run("", append(strings.Fields(line), "--help")...); err != nil || strings.Contains(errs, "takes one value") != warns {
			t.Errorf("pawl %s: %v: %s", line, err, errs)
		}
	}
}

func TestApplySaysWhoseAccessToTheTrashChanges(t *testing.T) {
	d := develop(t, 1, "--set", "pawl.trash.retention.ms=3600000", "--set", "super.users=User:ANONYMOUS",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	d.expect(true, "topic create secret")
	d.expect(true, "acl create --principal bob --operation read --topic *")
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte(d.ok("", "cluster", "export")), 0o600); err != nil {
		t.Fatal(err)
	}
	d.expect(true, "acl create --principal bob --deny --operation read --topic secret")
	d.expect(true, "topic delete secret")
	d.expect(true, "cluster apply --prune --yes --file "+file, "User:bob gains READ on topic secret")
}
