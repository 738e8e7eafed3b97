package measure

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func TestSituations(t *testing.T) {
	type config = scenariofile.TopicConfig
	recommended, minOne := config{Replication: 3, MinISR: 2}, config{Replication: 3, MinISR: 1}
	quorum, unclean := config{Replication: 3, MinISR: 1, QuorumCommit: true}, config{Replication: 3, MinISR: 1, Unclean: true}
	for _, test := range []struct {
		name  string
		facts facts
		want  string
	}{
		{"all nodes return", facts{TopicConfig: recommended}, "ordinary"},
		{"one replica is absent", facts{TopicConfig: recommended, absent: 1}, "ordinary"},
		{"one disk is emptied", facts{TopicConfig: recommended, emptied: 1}, "ordinary"},
		{"two replicas are absent", facts{TopicConfig: recommended, absent: 2, hasCurrent: true}, "too few replicas"},
		{"one is absent, and one emptied", facts{TopicConfig: recommended, absent: 1, emptied: 1}, "newest log absent"},
		{"one is absent, and one had no journal", facts{TopicConfig: recommended, absent: 1, remounted: 1}, "newest log absent"},
		{"a late journal alone", facts{TopicConfig: minOne, remounted: 1}, "ordinary"},
		{"a failover with a minimum of 1", facts{TopicConfig: minOne, absent: 2, hasCurrent: true}, "ordinary"},
		{"a restart with a minimum of 1", facts{TopicConfig: minOne, absent: 1}, "newest log absent"},
		{"an emptied disk with a minimum of 1", facts{TopicConfig: minOne, emptied: 1}, "newest log emptied"},
		{"an absent replica's emptied disk", facts{TopicConfig: minOne, absent: 1, returnsEmptied: true}, "newest log absent, newest log emptied"},
		{"the same with a minimum of 2", facts{TopicConfig: recommended, absent: 1, returnsEmptied: true}, "ordinary"},
		{"the same after a failover", facts{TopicConfig: minOne, absent: 1, returnsEmptied: true, hasCurrent: true}, "ordinary"},
		{"a write quorum is absent", facts{TopicConfig: quorum, absent: 2, hasCurrent: true}, "newest log absent"},
		{"a failover under quorum commit", facts{TopicConfig: quorum, absent: 1, hasCurrent: true}, "ordinary"},
		{"an unclean election ends the wait", facts{TopicConfig: unclean, absent: 2}, "unclean election"},
		{"unsynced writes excuse no wait", facts{TopicConfig: recommended, absent: 1, lostWrites: true, hasLost: true}, "unsynced writes"},
		{"unless only the absent replica was left", facts{TopicConfig: recommended, absent: 1, lostWrites: true, outlived: true}, "newest log absent"},
		{"synced replicas that failed earlier", facts{TopicConfig: recommended, absent: 1, outlived: true}, "ordinary"},
		{"unsynced writes that have survived", facts{TopicConfig: recommended, lostWrites: true}, "ordinary"},
		{"a loss with a witness", facts{TopicConfig: recommended, oldCopyMayLead: true, hasWitness: true}, "old copy elected"},
		{"a loss without one", facts{TopicConfig: recommended, oldCopyMayLead: true}, "no witness"},
		{"a loss that nothing explains", facts{TopicConfig: recommended, hasWitness: true}, "ordinary"},
	} {
		test.facts.hasMajority = true
		if got := (Judgement{Situations: test.facts.situations()}).Describe(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
	if got := (facts{TopicConfig: unclean}).situations(); !slices.Equal(got, []Situation{NoMajority, Unclean}) {
		t.Errorf("without a majority, got %q", got)
	}
}

func TestWrongOutcomesAreViolations(t *testing.T) {
	for _, test := range []struct {
		situation Situation
		outcome   Judgement
		want      string
	}{
		{Ordinary, Judgement{}, ""},
		{Ordinary, Judgement{Lost: true}, lostCommitted},
		{Ordinary, Judgement{Lost: true, Reported: true}, lostCommitted},
		{Ordinary, Judgement{Reported: true}, NeedsOperator},
		{Ordinary, Judgement{Repaired: true}, NeedsOperator},
		{NewestAbsent, Judgement{Lost: true}, lostCommitted},
		{FewReplicas, Judgement{Repaired: true}, NeedsOperator},
		{OldCopyLed, Judgement{Lost: true, Reported: true, Repaired: true}, ""},
		{OldCopyLed, Judgement{Lost: true, Repaired: true}, lostSilently},
		{NoWitness, Judgement{Lost: true}, ""},
		{Unsynced, Judgement{Lost: true, Reported: true}, ""},
		{Unclean, Judgement{Lost: true}, ""},
		{Unclean, Judgement{Lost: true, Repaired: true}, NeedsOperator},
	} {
		test.outcome.Situations = []Situation{test.situation}
		if got := test.outcome.Violation(); got != test.want {
			t.Errorf("%+v: got %q, want %q", test.outcome, got, test.want)
		}
	}
}

func TestOnlyAWaitOrAReportExcusesAStop(t *testing.T) {
	for situation, rule := range Rules() { //pawl:unordered the cases are independent
		j := Judgement{Situations: []Situation{situation}}
		if got, want := j.stallReason() != "", rule.MayWait || situation == NewestEmptied; got != want {
			t.Errorf("%s excuses a stop: %t, want %t", situation, got, want)
		}
		j.Reported = true
		if got, want := j.stallReason() != "", rule.MayWait || rule.MayNeedOperator; got != want {
			t.Errorf("%s excuses a stop beside a diverged replica: %t, want %t", situation, got, want)
		}
	}
}

// outcomeInManual returns the words with which the manual begins the outcome of a rule.
func outcomeInManual(r Rule) string {
	return map[Rule]string{
		{}:                                     "**Resumes.**",
		{MayWait: true}:                        "**Waits.**",
		{MayLose: true}:                        "**May lose records.**",
		{MayLose: true, MayNeedOperator: true}: "**May lose records, and need an operator.**",
		{MayLose: true, MayNeedOperator: true, MustReport: true}: "**Reports a loss.**",
	}[r]
}

func TestManualHasTheRuleOfEachSituation(t *testing.T) {
	page, err := os.ReadFile("../../../docs/applications/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## After a power cut\n")
	_, table, _ := strings.Cut(section, "|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rules := Rules()
	for row := range strings.Lines(table) {
		cells := strings.Split(row, " | ")
		name, _, _ := strings.Cut(strings.TrimPrefix(cells[0], "| **"), ".**")
		situation := Situation(strings.ToLower(name))
		rule, ok := rules[situation]
		if !ok || len(cells) != 3 {
			t.Fatalf("this row is no situation, or repeats one: %s", row)
		}
		if want := outcomeInManual(rule); want == "" || !strings.HasPrefix(cells[1], want) {
			t.Errorf("the outcome of %q is %q, want it to begin with %q", situation, cells[1], want)
		}
		if situation == NoWitness && !strings.Contains(cells[0], strings.Replace(witnessAfter.String(), "ms", " ms", 1)) {
			t.Errorf("the situation %q omits the time %v", situation, witnessAfter)
		}
		delete(rules, situation)
	}
	for _, situation := range slices.Sorted(maps.Keys(rules)) {
		t.Errorf("the table lacks the situation %q", situation)
	}
}
