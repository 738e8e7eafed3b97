package incident

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// SequencePrefix and a seed make the name of a sequence.
const SequencePrefix = "sequence/"

// Sequence returns the incident that a seed generates: a built-in layout with varied settings, and two to five faults.
func Sequence(seed uint64) Incident {
	rng := kernel.Stream(seed, "sequence")
	l := pick(rng, Builtin()...)
	l.name = fmt.Sprint(SequencePrefix, seed)
	g := generator{Scenario: l.scenario, rng: rng, now: firstFault}
	g.varySettings()
	g.replicas = g.shuffled(pick(rng, g.Topics[0].Replicas...))
	g.lostNode, g.diskNode = g.mostly(g.replicas[0]), g.mostly(g.replicas[1])
	g.diskFault = pick(rng, "", "", "", scenariofile.HangDisk, scenariofile.FillDisk, scenariofile.EmptyDisk,
		scenariofile.RestoreDisk, scenariofile.RestoreDisk, scenariofile.UnmountJournal, scenariofile.UnmountJournal)
	// Faults of one family interact more than a uniform mix does.
	families := [][]scenariofile.Action{crashes, slices.Concat(crashes, linkFaults, silences)}
	if g.diskFault == "" {
		families = append(families, linkFaults, linkFaults)
	}
	family, count := pick(rng, families...), pick(rng, 2, 2, 3, 3, 4, 5)
	if g.diskFault != "" {
		count--
	}
	for range count {
		g.addFault(pick(rng, family...))
		g.now += g.gap()
	}
	g.addDiskFault()
	if kernel.Percent(rng, 25) {
		g.returnLate()
	}
	slices.SortStableFunc(g.Events, func(a, b scenariofile.Event) int { return cmp.Compare(a.At, b.At) })
	return Incident{layout: l, generated: true}
}

var (
	crashes    = []scenariofile.Action{scenariofile.Kill, scenariofile.Stop, scenariofile.PowerOff}
	silences   = []scenariofile.Action{scenariofile.Pause, scenariofile.Isolate}
	linkFaults = []scenariofile.Action{scenariofile.Cut, scenariofile.DropLarge}
)

// generator adds events to a scenario.
type generator struct {
	*scenariofile.Scenario
	rng *rand.Rand
	now time.Duration
	// replicas are the nodes of one partition, which most faults hit.
	replicas []int
	// lostNode is the node whose faults may stay, so that the others usually can resume.
	lostNode  int
	diskNode  int
	diskFault scenariofile.Action // empty if all disks work
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// varySettings leaves the first topic with three replicas and a minimum of two, for which pawl promises the most.
func (g *generator) varySettings() {
	setting := func(name string, values ...string) scenariofile.Setting {
		return scenariofile.Setting{Name: name, Value: pick(g.rng, values...)}
	}
	g.Topics[0].Settings = scenariofile.Settings{setting(scenariofile.MinISR, "2")}
	g.Topics[1].Replicas = g.Spread(pick(g.rng, 2, 3))
	g.Topics[1].Settings = scenariofile.Settings{
		setting(scenariofile.Acks, "all", "all", "1"), setting(scenariofile.UncleanElection, "false", "false", "false", "true"),
	}
	g.Settings = slices.DeleteFunc(g.Settings, func(s scenariofile.Setting) bool { return s.Name == scenariofile.MinISR })
	g.Settings = append(g.Settings, setting(scenariofile.MinISR, "1", "2"))
}

// mostly returns the given node, or sometimes any.
func (g *generator) mostly(node int) int {
	if kernel.Percent(g.rng, 15) {
		return g.rng.IntN(len(g.Nodes))
	}
	return node
}

func (g *generator) shuffled(nodes []int) (result []int) {
	for _, i := range g.rng.Perm(len(nodes)) {
		result = append(result, nodes[i])
	}
	return result
}

// seconds draws a time in tenths of a second.
func (g *generator) seconds(least, most int) time.Duration {
	return time.Duration(10*least+g.rng.IntN(10*(most-least))) * 100 * time.Millisecond
}

// gap draws the time between two changes: none, some seconds, or more than a recovery wait.
func (g *generator) gap() time.Duration {
	if kernel.Percent(g.rng, 7) {
		return g.seconds(50, 60)
	}
	return pick(g.rng, 0, g.seconds(0, 2), g.seconds(2, 7), g.seconds(2, 12))
}

func (g *generator) length() time.Duration { return g.seconds(1, 8) + g.gap() }

// addFault hits some nodes or their links, at once or in turn. The fault is repaired, stays on lostNode, or returns.
func (g *generator) addFault(action scenariofile.Action) {
	all := g.rng.Perm(len(g.Nodes))
	nodes := g.shuffled(pick(g.rng, all[:1], []int{g.lostNode}, all[:2], g.replicas, g.replicas, g.replicas, all))
	stays, inTurn := kernel.Percent(g.rng, 40), kernel.Percent(g.rng, 60)
	var events []scenariofile.Event
	for i, node := range nodes {
		if inTurn && i > 0 {
			g.now += g.seconds(0, 3)
		}
		e := scenariofile.Event{At: g.now, Action: action, Nodes: []int{node}}
		if action.OnLinks() && len(nodes) > 1 {
			e.Peers = slices.Delete(slices.Clone(nodes), i, i+1)
		}
		events = append(events, e)
	}
	end, returns, pause := g.now+g.length(), kernel.Percent(g.rng, 15), g.seconds(1, 7)
	for _, e := range events {
		if !stays || e.Nodes[0] != g.lostNode {
			e.For = end - e.At + pick(g.rng, 0, g.seconds(0, 3))
		}
		g.Events = append(g.Events, e)
		if returns && e.For != lasting {
			e.At, e.For = e.At+e.For+pause, g.seconds(1, 15)
			g.Events = append(g.Events, e)
		}
	}
}

// addDiskFault mostly strikes during another fault of the node, as when a machine returns with the wrong disk.
func (g *generator) addDiskFault() {
	if g.diskFault == "" {
		return
	}
	e := scenariofile.Event{At: pick(g.rng, g.Events...).At + g.gap(), Action: g.diskFault, Nodes: []int{g.diskNode}, For: g.length()}
	own := slices.DeleteFunc(slices.Clone(g.Events), func(e scenariofile.Event) bool { return e.Nodes[0] != g.diskNode })
	if len(own) > 0 && kernel.Percent(g.rng, 70) {
		other := pick(g.rng, own...)
		e.At = other.At + other.For/2
	}
	switch {
	case e.Action == scenariofile.RestoreDisk:
		e.From = pick(g.rng, time.Second, max(0, e.At-g.length()))
	case !e.Action.Destroys() && kernel.Percent(g.rng, 50):
		e.For = lasting
	}
	g.Events = append(g.Events, e)
}

// returnLate lets a node that was lost in a crash return after one recovery wait.
func (g *generator) returnLate() {
	for i, e := range g.Events {
		if e.For == lasting && slices.Contains(crashes, e.Action) {
			g.Events[i].For = g.seconds(55, 85)
		}
	}
}

// CanShrink reports whether the result is that of a sequence that has failed a check.
func (r Result) CanShrink() bool {
	return r.incident.isSequence() && r.Check != "" && r.KnownIssue == ""
}

// Shrink removes events and topics from a failed sequence for as long as it fails the same check, and sets Shrunk.
func (r *Result) Shrink(run func(Incident) Result) {
	smallest := r.incident
	try := func(change func(*scenariofile.Scenario)) {
		l, s := *smallest.layout, *smallest.layout.scenario
		l.scenario, s.Events, s.Topics = &s, slices.Clone(s.Events), slices.Clone(s.Topics)
		change(&s)
		if in := (Incident{layout: &l, generated: true}); run(in).Check == r.Check {
			smallest = in
		}
	}
	for i := range slices.Backward(smallest.layout.scenario.Events) {
		try(func(s *scenariofile.Scenario) { s.Events = slices.Delete(s.Events, i, i+1) })
	}
	for i := range slices.Backward(smallest.layout.scenario.Topics) {
		try(func(s *scenariofile.Scenario) { s.Topics = slices.Delete(s.Topics, i, i+1) })
	}
	r.Shrunk = smallest.Scenario()
}
