package plan_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestAPlanIsReadAsItIsPrinted(t *testing.T) {
	p := plan.Of(7, swarm.Base())
	p.Decided = true
	p.Faults = []plan.Fault{{Kind: swarm.Kill, N: 2, At: 1500 * time.Microsecond, On: 1}, {Kind: swarm.Power, At: 2 * time.Second, On: 1, Call: 17},
		{Kind: swarm.Pause, At: 3 * time.Second, For: time.Second}}
	p.Operations = []plan.Operation{{Client: "reader-1", N: 4, At: time.Second}, {Client: "tail", N: 1, At: 4 * time.Second}}
	p.Operations[1].Client, p.Operations[1].Aim.Topic, p.Operations[1].Aim.Index = "commit switcher", "at", 2
	text := p.String()
	got, err := plan.Read(strings.NewReader("# a comment\n\n" + text))
	if err != nil || !reflect.DeepEqual(got, p) {
		t.Fatalf("%v\n%s\n%s", err, text, got.String())
	}
	drawn := plan.Of(7, swarm.Base())
	if got, err := plan.Read(strings.NewReader(drawn.String())); err != nil || got.Decided {
		t.Fatalf("%+v, %v", got, err)
	}
}

func TestWhatIsNoPlanIsRefused(t *testing.T) {
	const header = "pawlsim plan 1\n"
	for text, want := range map[string]string{
		"seed 1":                                          "line 1",
		header + "seed x":                                 "line 2",
		header + "fly 1":                                  "fly",
		header + "config nodes=99":                        "nodes",
		header + "fault plague 1 at 1s":                   "plague",
		header + "fault kill 1 at noon":                   "noon",
		header + "fault kill":                             "KIND",
		header + "decisions 2\nfault kill 0 at 1s":        "want 2",
		header + "decisions 1\nfault kill 0 at 1s on n9":  "n9",
		header + "decisions 1\nfault kill 0 at 1s call 2": "call 2",
		header + "turn tail x at 1s":                      "x",
		header + "turn tail 3":                            "CLIENT",
	} {
		if _, err := plan.Read(strings.NewReader(text)); !errors.Is(err, plan.ErrPlan) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
