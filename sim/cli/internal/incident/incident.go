// Package incident enumerates the ordinary incidents of a cluster, summarizes what they cost its clients, and compares
// that with the accepted results. docs/simulation/incidents.md describes the names and the figures.
//
// An incident is a layout, a fault, its victims, its length and a variant. It runs as a scenario.
package incident

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/measure"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// Incident is one combination of the choices below.
type Incident struct {
	layout  *Layout
	fault   scenariofile.Action
	victims victims
	length  time.Duration
	variant variant
	// generated marks a sequence or a power cut, whose layout has its name and events. It makes none of the choices.
	generated bool
	cut       *powerCut
	text      string // the whole scenario, if it comes from a file
}

func (in Incident) isSequence() bool { return in.generated && in.cut == nil }

type variant string

const (
	together    variant = ""
	inTurn      variant = "in-turn"      // the victims fail one after another
	oneLost     variant = "one-lost"     // they fail together, and the last never returns
	afterLoss   variant = "after-loss"   // the last fails first and never returns, and then the others fail
	voterLost   variant = "voter-lost"   // all nodes crash, and a voter that has replicas never returns
	acksOne     variant = "acks-1"       // no client waits for replication, so no leader has a reason to hand over
	acksAll     variant = "acks-all"     // no client uses acks=1, so no acknowledged record keeps a leader from handing over
	fromBrokers variant = "from-brokers" // the controller loses its links to the brokers that do not vote
	onReturn    variant = "on-return"    // the last fails, and the first is killed for good as the last returns

	// lasting is the length of a fault that never ends.
	lasting time.Duration = 0
)

var (
	faults = []scenariofile.Action{
		scenariofile.Stop, scenariofile.Kill, scenariofile.PowerOff, scenariofile.Pause, scenariofile.Isolate, scenariofile.SlowDisk,
		scenariofile.Cut, scenariofile.DropLarge,
	}
	// The lengths lie on both sides of the defaults of pawl.session.min.timeout.ms (1.2 s), broker.session.timeout.ms (9 s)
	// and pawl.recovery.wait.ms (45 s).
	lengths = []time.Duration{
		lasting, 100 * time.Millisecond, 800 * time.Millisecond, 2 * time.Second, 8 * time.Second, 12 * time.Second, 42 * time.Second, 50 * time.Second,
	}
	variants = []variant{together, inTurn, oneLost, afterLoss, voterLost, acksOne, fromBrokers, onReturn, acksAll}
)

// Name returns the stable name, such as three-isr/kill/all/2s/one-lost.
func (in Incident) Name() string {
	if in.generated {
		return in.layout.name
	}
	return join(in.layout.name, string(in.fault), in.circumstances())
}

func (in Incident) circumstances() string {
	length := "lasting"
	if in.length != lasting {
		length = in.length.String()
	}
	return join(in.victims.name, length, string(in.variant))
}

func join(parts ...string) string { return strings.Trim(strings.Join(parts, "/"), "/") }

// valid excludes the combinations that mean nothing, mean the same as another, or take too long.
func (in Incident) valid() bool {
	switch {
	case in.variant == fromBrokers:
		cutsController := in.fault == scenariofile.Cut && in.length == lasting && slices.Equal(in.victims.nodes, []int{0})
		return cutsController && len(in.layout.nonVoters()) > 1
	case in.variant == acksAll:
		return in.fault == scenariofile.DropLarge && in.victims.scope == oneNode && in.length == lasting && !in.layout.isUsers()
	case in.variant == onReturn:
		return in.fault == scenariofile.Isolate && in.victims.scope == twoNodes && in.length == slices.Max(lengths)
	case in.fault.OnLinks():
		hasLinks := len(in.layout.scenario.Nodes) > 1 && in.victims.scope != oneZone
		return hasLinks && (in.variant == together || in.variant == acksOne)
	case in.variant == together:
		return true
	case in.variant == acksOne || in.victims.scope == oneNode:
		return false
	case in.variant == voterLost:
		s := in.layout.scenario
		isFullCrash := in.fault == scenariofile.Kill && in.victims.scope == manyNodes && in.length == 2*time.Second
		return isFullCrash && s.Voters < len(s.Nodes) && len(s.Brokers()) == len(s.Nodes)
	case in.variant == inTurn:
		return len(in.victims.nodes) <= maxTurns
	}
	return in.length != lasting
}

// single reports whether one node or link fails for good, or one zone of a user's layout.
func (in Incident) single() bool {
	switch {
	case in.generated || in.length != lasting || in.variant != together:
		return false
	case in.fault.OnLinks():
		return in.victims.scope == twoNodes
	}
	return in.victims.scope == oneNode || in.victims.scope == oneZone && in.layout.isUsers()
}

const (
	firstFault = 1500 * time.Millisecond
	// turnInterval separates faults in turn. It is longer than a failover.
	turnInterval = 7 * time.Second
	// maxTurns keeps an incident within the limits of a scenario.
	maxTurns = 7
)

// patience returns how long an outage is watched after the last event.
func (in Incident) patience() time.Duration {
	hasOwnTimeouts := slices.ContainsFunc(in.layout.scenario.Settings, func(s scenariofile.Setting) bool { return strings.HasSuffix(s.Name, ".ms") })
	switch {
	case in.generated:
		return measure.ResumeWithin
	case in.variant == oneLost || in.variant == afterLoss || in.variant == voterLost:
		return 110 * time.Second // the voters and the partitions may wait for the lost node one after the other
	case in.single() && !in.fault.OnLinks() && !hasOwnTimeouts:
		return 20 * time.Second // a failover takes at most an election and a session timeout
	}
	return 55 * time.Second // longer than every default timeout
}

// Scenario returns the incident as a scenario file.
func (in Incident) Scenario() string {
	if in.text != "" {
		return in.text
	}
	if in.layout.isUsers() {
		in = in.sample()
	}
	s := *in.layout.scenario
	if !in.generated {
		s.Events = in.events()
	}
	var end time.Duration
	for _, e := range s.Events {
		end = max(end, e.At+e.For)
	}
	if in.cut != nil {
		return fmt.Sprintf("# %s\n%sload: {duration: %v, settle: 6s, rate: 1, burst: 6, backoff: 1s}\n%s", in.Name(), s.FormatLayout(), end+in.patience(), s.FormatEvents())
	}
	settle, clients := "6s", "rate: 1, applications: true"
	if in.length >= turnInterval {
		settle = "3s" // the cluster has reacted to the fault already
	} else if s.Has(scenariofile.Cut, scenariofile.DropLarge) {
		settle = "10s" // a broken link takes longer to detect
	}
	if in.variant == acksOne {
		clients = fmt.Sprintf("rate: %d, idle-groups: 30", max(1, 50/s.Partitions()))
	}
	if acks, ok := map[variant]string{acksOne: "1", acksAll: "all"}[in.variant]; ok {
		s.Topics = slices.Clone(s.Topics)
		for i, t := range s.Topics {
			others := slices.DeleteFunc(slices.Clone(t.Settings), func(s scenariofile.Setting) bool { return s.Name == scenariofile.Acks })
			s.Topics[i].Settings = append(others, scenariofile.Setting{Name: scenariofile.Acks, Value: acks})
		}
	}
	recordBytes := 100
	if s.Has(scenariofile.DropLarge) {
		recordBytes = 1500
	}
	return fmt.Sprintf("# %s\n%sload: {duration: %v, settle: %s, %s, burst: 6, record-bytes: %d, backoff: 250ms}\n%s",
		in.Name(), s.FormatLayout(), end+in.patience(), settle, clients, recordBytes, s.FormatEvents())
}

func (in Incident) events() (events []scenariofile.Event) {
	s, nodes := in.layout.scenario, in.victims.nodes
	add := func(turn int, length time.Duration, nodes ...int) {
		e := scenariofile.Event{At: firstFault + time.Duration(turn)*turnInterval, Action: in.fault, Nodes: nodes, For: length}
		switch {
		case in.variant == fromBrokers:
			e.Peers = in.layout.nonVoters()
		case in.fault.OnLinks() && len(nodes) > 1:
			e.Peers = nodes
		case in.fault == scenariofile.SlowDisk:
			e.Delay = in.layout.syncDelay
		}
		events = append(events, e)
	}
	switch last := len(nodes) - 1; in.variant {
	case inTurn: // the controller is last, or else the result would depend on its successor
		for i := range nodes {
			add(i, in.length, nodes[last-i])
		}
	case oneLost:
		add(0, lasting, nodes[last])
		add(0, in.length, nodes[:last]...)
	case voterLost:
		add(0, lasting, s.Voters-1)
		add(0, in.length, slices.Delete(slices.Clone(nodes), s.Voters-1, s.Voters)...)
	case onReturn:
		add(0, in.length, nodes[last])
		events = append(events, scenariofile.Event{At: firstFault + in.length, Action: scenariofile.Kill, Nodes: nodes[:1]})
	case afterLoss:
		add(0, lasting, nodes[last])
		add(1, in.length, nodes[:last]...)
	default:
		add(0, in.length, nodes...)
	}
	return events
}
