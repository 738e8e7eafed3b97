package incident

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the table in "+manualPath)

const (
	acceptedPath = "../../../incidents.txt"
	manualPath   = "../../../../docs/operations/outages.md"
)

func readAccepted(t *testing.T) map[string]accepted {
	t.Helper()
	text, err := os.ReadFile(acceptedPath)
	if err != nil {
		t.Fatal(err)
	}
	r, err := ParseRatchet(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return r.accepted
}

func TestAcceptedResultsAreThoseOfTheBuiltinSet(t *testing.T) {
	accepted := readAccepted(t)
	_, names := selectAll(t, Builtin()...)
	for _, name := range names {
		if _, ok := accepted[name]; !ok {
			t.Errorf("%s has no accepted result; run make tighten-incidents", name)
		}
		delete(accepted, name)
	}
	for _, name := range slices.Sorted(maps.Keys(accepted)) {
		t.Errorf("%s no longer runs; add it to the additional incidents, or delete its line", name)
	}
}

// kinds are the rows of the manual's table, each with the patterns of its incidents and the rule that explains its cost.
var kinds = []struct{ title, patterns, rule string }{
	{"A node is stopped, or all restart in turn", "stop/controller stop/voter stop/broker stop/all/2s/in-turn", "it hands over its leaderships first"},
	{"A node is killed", "kill/controller kill/voter kill/broker", "[fencing](cluster.md#node-failures) after its connections close"},
	{"A node loses power, pauses or is isolated", "power-off/voter power-off/broker pause/voter pause/broker isolate/voter isolate/broker", "fencing after missing heartbeats"},
	{"The same happens to the controller", "power-off/controller pause/controller isolate/controller", "the voters elect a controller first"},
	{"The controller's zone loses power", "power-off/controller-zone/lasting", "a new controller waits four times as long for heartbeats"},
	{"A node's syncs take 600 ms longer", "slow-disk/controller/lasting slow-disk/voter/lasting slow-disk/broker/lasting",
		"each write waits for the slow sync, for as long as the disk stays slow"},
	{"A link to the controller is cut", "cut/controller+voter/lasting cut/controller+broker/lasting", "the broker is fenced"},
	{"The controller is cut from all brokers that do not vote", "from-brokers", "it fences them, and [resigns](cluster.md#broken-links)"},
	{"Another link is cut", "cut/voter+voter/lasting cut/voter+broker/lasting cut/broker+broker/lasting", "[the follower leaves the ISR, and requests are relayed](cluster.md#broken-links)"},
	{"A node's links drop large packets, and all writes have `acks=all`", "acks-all", "[self-fencing](cluster.md#self-fencing)"},
	{"The same happens beside writes with `acks=1`", "three-isr/drop-large/controller/lasting three-isr/drop-large/voter/lasting",
		"the leader keeps its acknowledged records, and so its leaderships"},
	{"All nodes lose power for 2 s", "three-isr/power-off/all/2s three-quorum/power-off/all/2s", "the replicas compare their logs"},
	{"One of three nodes is dead, and another restarts", "stop/voter+voter/2s/after-loss", "the third [vouches for it](../../broker/quorum/DESIGN.md#pledges)"},
	{"All three nodes crash, and one stays down", "kill/all/2s/one-lost", "[`pawl.recovery.wait.ms`](../applications/guarantees.md#one-nodes-files)"},
	{"All three brokers lose power for 50 s beside dedicated controllers, and one stays down", "dedicated-isr/power-off/brokers/50s/one-lost",
		"the power cut itself"},
	{"All five nodes crash, and one of the three voters stays down", "voter-lost", "the voters wait, which counts for the partitions too"},
}

func TestManualHasTheAcceptedResults(t *testing.T) {
	const heading = "| incident | `acks=all` | `acks=1` | consumers | transactions | `acks=1` records lost | because |\n|---|---|---|---|---|---|---|\n"
	accepted, rows := readAccepted(t), []string{}
	for _, kind := range kinds {
		const pairs = true
		incidents, err := Select(Builtin(), pairs, strings.Fields(kind.patterns))
		if err != nil {
			t.Fatal(err)
		}
		var worst Figures
		for _, in := range incidents {
			for i := range worst {
				worst[i] = max(worst[i], accepted[in.Name()].figures[i])
			}
		}
		rows = append(rows, fmt.Sprintf("| %s | %v | %s |", strings.Join(worst.row(kind.title)[:transact+2], " | "), worst[lost], kind.rule))
	}
	page, err := os.ReadFile(manualPath)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), heading)
	got, after, _ := strings.Cut(rest, "\n\n")
	want := strings.Join(rows, "\n")
	if *rewrite {
		if err := os.WriteFile(manualPath, []byte(before+heading+want+"\n\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Errorf("the table is outdated; run this test with -rewrite to get:\n%s", want)
	}
}
