package alert

import (
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func lagging(group any) health.Alert {
	return health.Alert{Problem: health.Problem{Kind: health.ConsumerLag, Resource: health.Resource{Group: fmt.Sprint(group)}}}
}

func input(second int, holdMs int64, active ...health.Alert) Input {
	return Input{
		Wall: int64(second) * 1000, ElapsedMs: 1000, Active: active, IsNotifier: true, Inhibitor: func(*health.Alert) string { return "" },
		Rules: []health.Rule{{Kind: health.ConsumerLag, Enabled: true, ForMs: holdMs, KeepMs: holdMs}},
	}
}

// Each character is a second. Conditions: x holds, s holds and is silenced, i holds and is
// inhibited, u is unknown, d holds but the rule is disabled. The results are initials of states.
func TestStates(t *testing.T) {
	for name, c := range map[string]struct{ conditions, states, sent string }{
		"fires and resolves":   {"xxxx....", "ppffffrr", "..f...r."},
		"too brief":            {"xx.xx.", "pp.pp.", "......"},
		"flapping":             {"xxx..x..x", "ppfffffff", "..f......"},
		"fires again":          {"xxx...xxx", "ppfffrppf", "..f..r..f"},
		"silence expires":      {"ssssxx", "ppffff", "....f."},
		"over while silenced":  {"ssss...", "ppffffr", "......."},
		"silenced when firing": {"xxxssx...", "ppffffffr", "..f.....r"},
		"inhibited":            {"iiiixxx", "ppppppf", "......f"},
		"unknown is not over":  {"xxxuuuu...", "ppfffffffr", "..f......r"},
		"disabled":             {"xxxdd", "ppfrr", "..fr."},
	} {
		m, states, sent := NewManager(nil), "", ""
		for second, condition := range c.conditions {
			in := input(second, 2000, lagging("g"))
			in.Rules[0].Enabled = condition != 'd'
			if condition == '.' || condition == 'u' {
				in.Active = nil
			}
			if condition == 'i' || condition == 'u' {
				in.Inhibitor = func(*health.Alert) string { return "other" }
			}
			if in.Silences = []health.Silence{{ID: "a", Group: "other"}, {ID: "b", Node: new(int32(1))}}; condition == 's' {
				in.Silences[0].Group = "g"
			}
			m.Evaluate(in)
			state, notification := ".", "."
			for _, a := range m.Alerts() {
				state = string(a.State[:1])
			}
			undelivered, _ := m.Outbox(in.Wall)
			for _, n := range undelivered {
				notification = string(n.State[:1])
				m.MarkDelivered([]string{n.ID})
			}
			states, sent = states+state, sent+notification
		}
		if states != c.states || sent != c.sent {
			t.Errorf("%s: states %s, sent %s; want %s, %s", name, states, sent, c.states, c.sent)
		}
	}
}

func TestSilenceDoesNotWithdrawAnAnnouncedAlert(t *testing.T) {
	m := NewManager(nil)
	m.Evaluate(input(0, 0, lagging("early")))
	in := input(1, 0, lagging("early"), lagging("late"))
	in.Silences = []health.Silence{{ID: "a", Group: "early"}, {ID: "b", Group: "late"}}
	m.Evaluate(in)
	undelivered, announced := m.Outbox(in.Wall)
	if len(undelivered) != 0 || len(announced) != 1 || announced[0].Group != "early" || announced[0].State != health.Firing {
		t.Errorf("undelivered %+v, announced %+v", undelivered, announced)
	}
}

func TestBoundedWithoutDelivery(t *testing.T) {
	m := NewManager(nil)
	for second := range 61 {
		in := input(second, 0)
		for i := range 100 {
			in.Active = append(in.Active, lagging(second*100+i))
		}
		m.Evaluate(in)
	}
	undelivered, _ := m.Outbox(61_000)
	firing := 0
	for _, n := range undelivered {
		if n.State == health.Firing {
			firing++
		}
	}
	if len(undelivered) != maxEntries || firing != maxAlertsPerRule || len(m.Alerts()) > maxEntries+maxAlertsPerRule {
		t.Errorf("%d undelivered, %d of them firing, %d alerts", len(undelivered), firing, len(m.Alerts()))
	}
}

func TestLogsConvergeInAnyOrder(t *testing.T) {
	entry := rapid.Custom(func(t *rapid.T) Entry {
		e := Entry{lagging(rapid.IntRange(0, 2).Draw(t, "group")), rapid.Int64Range(1, 3).Draw(t, "version"), rapid.Bool().Draw(t, "delivered")}
		e.State = rapid.SampledFrom([]health.State{health.Firing, health.Resolved, "invalid"}).Draw(t, "state")
		return e
	})
	rapid.Check(t, func(t *rapid.T) {
		entries := rapid.SliceOf(entry).Draw(t, "entries")
		a, b := NewManager(entries), NewManager(rapid.Permutation(entries).Draw(t, "order"))
		if !reflect.DeepEqual(a.Log(), b.Log()) || a.Digest() != b.Digest() {
			t.Fatalf("%v\n%v", a.Log(), b.Log())
		}
	})
}

// Whatever came before, nodes that reach each other directly or through a hub end with one
// notifier. In a full mesh it is of the best class.
func TestElectionConverges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n, mesh := rapid.IntRange(1, 5).Draw(t, "nodes"), rapid.Bool().Draw(t, "mesh")
		hub, best := rapid.IntRange(0, n-1).Draw(t, "hub"), 3
		nodes := make([]Election, n)
		for i := range nodes {
			rank := Rank{rapid.Bool().Draw(t, "no receivers"), rapid.Bool().Draw(t, "isolated"), int32(i)}
			nodes[i].Ballot, best = Ballot{Rank: rank, Claims: rapid.Bool().Draw(t, "claims")}, min(best, rank.class())
		}
		for round := range 12 {
			var notifiers []Rank
			for i := range nodes {
				var heard []Ballot
				for j := range nodes {
					if i != j && (mesh || i == hub || j == hub) {
						heard = append(heard, nodes[j].Ballot)
					}
				}
				if nodes[i].Round(nodes[i].Ballot.Rank, true, heard); nodes[i].Notifier() == int32(i) {
					notifiers = append(notifiers, nodes[i].Ballot.Rank)
				}
			}
			if round >= 8 && (len(notifiers) != 1 || mesh && notifiers[0].class() != best) {
				t.Fatalf("round %d: %v", round, notifiers)
			}
		}
	})
}
