package cluster

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

func TestHealthPrintsCausesFirstAndSummarises(t *testing.T) {
	var r healthReport
	add := func(topic string, index int32) {
		r.Problems = append(r.Problems, problem{
			Kind: health.NoLeader, Resource: health.Resource{Topic: topic, Partition: &index}, Text: "offline", Cause: "no replica", NextStep: "elect",
		})
	}
	for i := range int32(50) {
		add("__consumer_offsets", i)
	}
	add("orders", 0)
	r.Problems = append(r.Problems, problem{Kind: health.NodeFenced, Resource: health.Resource{Node: new(int32(3))}, Text: "down", Cause: "not running", NextStep: "start it"})
	var out strings.Builder
	r.print(&out)
	const start = "node-fenced, node 3\n  cause: not running\n  next step: start it\n\n" +
		"no-leader, __consumer_offsets/0\n  cause: no replica\n  next step: elect\n\nPROBLEM\tRESOURCE\tDETAIL\nno-leader\torders/0\toffline\n"
	const end = "no-leader\t__consumer_offsets/8\toffline\nno-leader\t41 more\t--json lists them\nnode-fenced\tnode 3\tdown\n"
	if got := out.String(); !strings.HasPrefix(got, start) || !strings.HasSuffix(got, end) {
		t.Errorf("got\n%s\nwant\n%s...\n%s", got, start, end)
	}
}

func TestSeveralProceduresAreOneList(t *testing.T) {
	var problems []problem
	next := advice.New("start it").Or("if its disk is lost, empty it; then wait").Or("to remove it, drain it")
	for _, kind := range []health.Kind{health.VoterSilent, health.NodeFenced} {
		problems = append(problems, problem{Kind: kind, Resource: health.Resource{Node: new(int32(3))}, Cause: "not running",
			NextStep: next.String(), Steps: next})
	}
	var out strings.Builder
	printAdvice(&out, problems)
	const want = `
node-fenced, node 3
  cause: not running
  next step:
    - start it;
    - if its disk is lost, empty it; then wait;
    - to remove it, drain it
`
	if got := out.String(); got != want {
		t.Errorf("the advice is%swant%s", got, want)
	}
}

func TestEachProcedureOfACauseAppearsOnce(t *testing.T) {
	var problems []problem
	add := func(topic string, next advice.Advice) {
		problems = append(problems,
			problem{Kind: health.Corruption, Resource: health.Resource{Node: new(int32(3)), Topic: topic}, Cause: "no journal", NextStep: next.String(), Steps: next},
			problem{Kind: health.UnderReplicated, Resource: health.Resource{Topic: topic}, Cause: "corrupt", NextStep: "see above", CausedBy: "corruption/node 3"})
	}
	mount := advice.New("mount it")
	for _, topic := range []string{"a", "b", "c"} {
		add(topic, mount.Or("otherwise run `elect %s`", topic))
	}
	add("single", mount.Or("otherwise stop it and run `recover`"))
	// An older node sends only the sentence.
	problems = append(problems, problem{Kind: health.DiskFull, Cause: "full", NextStep: "add space; or trim"})
	var out strings.Builder
	printAdvice(terminal.Targeted(&out, strings.ToUpper), problems)
	const want = `
corruption, node 3 a
  cause: NO JOURNAL
  next step:
    - mount it;
    - otherwise run ELECT A
  for node 3 single: otherwise stop it and run RECOVER
  --json has the commands for 2 more

disk-full, cluster
  cause: FULL
  next step: ADD SPACE; OR TRIM
`
	if got := out.String(); got != want {
		t.Errorf("the advice is%swant%s", got, want)
	}
}
