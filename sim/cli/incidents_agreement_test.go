package cli_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

var layouts = flag.Uint64("layouts", 6, "number of layouts for TestCountedStopsMatchTheSimulation")

// generateLayout returns a layout whose topics have one partition each, and one of its nodes or zones.
func generateLayout(rng *rand.Rand) (text, victims string) {
	list := func(nodes []int) string { return strings.ReplaceAll(fmt.Sprint(nodes), " ", ", ") }
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	nodes, zones := 3+rng.IntN(4), make([][]int, 2+rng.IntN(2))
	for i, node := range rng.Perm(nodes) {
		zones[i%len(zones)] = append(zones[i%len(zones)], node)
	}
	text = "zones:\n"
	for i, members := range zones {
		text += fmt.Sprintf("  z%d: %s\n", i, list(members))
	}
	brokers, voters := nodes, rng.Perm(nodes)[:[]int{1, 3, 3, nodes}[rng.IntN(4)]]
	if slices.Contains(voters, nodes-1) && rng.IntN(3) == 0 {
		brokers--
		text += fmt.Sprintf("controller-only: [%d]\n", brokers)
	}
	topic := func() string {
		replicas := rng.Perm(brokers)[:min(brokers, []int{1, 2, 3, 3, 3, 4, 5}[rng.IntN(7)])]
		return fmt.Sprintf("replicas: [%s], min.insync.replicas: %s, pawl.commit: %s", list(replicas), pick("1", "1", "2", "2", "3"), pick("isr", "quorum"))
	}
	text += fmt.Sprintf("voters: %s\nlatency: [{rtt: 2ms}]\ntopics:\n", list(voters))
	for i := range 30 {
		text += fmt.Sprintf("  t%d: {%s, acks: %s, unclean.leader.election.enable: %s, pawl.flush: %s}\n",
			i, topic(), pick("all", "1"), pick("false", "false", "true"), pick("fsync", "fsync", "os"))
	}
	text += fmt.Sprintf("internal-topics: {__consumer_offsets: {%s}, __transaction_state: {%s}}\n", topic(), topic())
	if zone := rng.IntN(len(zones)); len(zones[zone]) > 1 && rng.IntN(4) > 0 {
		return text, fmt.Sprint("zone-z", zone)
	}
	return text, fmt.Sprint("node-", rng.IntN(nodes))
}

func isOngoing(outages []measure.Outage) bool {
	return len(outages) > 0 && outages[len(outages)-1].Ongoing
}

// Each case is a simulation, so their number does not follow -rapid.checks.
func TestCountedStopsMatchTheSimulation(t *testing.T) {
	first, err := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	if err != nil {
		first = rand.Uint64N(1 << 32)
	}
	for n := range *layouts {
		t.Run(fmt.Sprint("RAPID_SEED=", first+n), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(first+n, 0))
			text, victims := generateLayout(rng)
			name := []string{"kill", "power-off", "pause", "isolate"}[rng.IntN(4)] + "/" + victims
			t.Logf("%s of\n%s", name, text)
			compareCountAndRun(t, writeScenario(t, text), name)
		})
	}
}

func TestCountedStopsMatchInRareLayouts(t *testing.T) {
	for name, text := range map[string]string{
		"an internal topic keeps its two replicas": `{zones: {a: [1], b: [2], c: [3], d: [4]}, voters: [1], topics: {t: {replicas: [[1]]}}, internal-topics: {
  __consumer_offsets: {replicas: [[1, 2]], min.insync.replicas: 2}, __transaction_state: {replicas: [[1, 2]], min.insync.replicas: 2}}}`,
		"a write quorum serves no reads without a controller": `{zones: {a: [1], b: [2], c: [3]}, voters: [2], topics: {t: {replicas: [[1, 2, 3]], pawl.commit: quorum}},
  internal-topics: {__consumer_offsets: {replicas: [[1]]}, __transaction_state: {replicas: [[1]]}}}`,
	} {
		t.Run(name, func(t *testing.T) { compareCountAndRun(t, writeScenario(t, text), "kill/node-2") })
	}
}

func compareCountAndRun(t *testing.T, file, name string) {
	effects := map[string]string{}
	for _, f := range decodeOutput[incidentsResult](t, "incidents", "--scenario", file, name, "--stops").Findings {
		for _, topic := range f.Topics {
			effects[topic] = f.Effect
		}
	}
	run := decodeOutput[incidentsResult](t, "incidents", "--scenario", file, name).Incidents[0].Scenario
	const forConsumers = "stops for consumers"
	hasController := effects["__cluster_metadata"] == ""
	for _, p := range run.Partitions {
		// A leader that proposes two smaller ISRs in vain must then satisfy both. Whether it does so depends on timing.
		mayStop := !hasController && effects[p.Topic] == forConsumers && len(p.Replicas) == 5
		if !mayStop && isOngoing(p.Outages) != (effects[p.Topic] == "stops") {
			t.Errorf("%s: counted %q, simulated %+v", p.Topic, effects[p.Topic], p.Outages)
		}
	}
	for _, a := range run.Applications {
		state, data := effects[metadata.TransactionState], effects[strings.TrimSuffix(a.Partition, "-0")]
		mustStop := state == "stops" || data == "stops" || data == forConsumers && hasController
		if a.Kind == measure.Consumer { // it goes on committing if its fetches are merely empty
			state = effects[metadata.ConsumerOffsets]
			mustStop = state != "" || data != "" && !hasController
		}
		mustResume := state == "" && data == ""
		if stopped := isOngoing(a.Outages); stopped && mustResume || !stopped && mustStop {
			t.Errorf("%s of %s: counted %q for the coordinator and %q for the topic, simulated %+v", a.Kind, a.Partition, state, data, a.Outages)
		}
	}
}
