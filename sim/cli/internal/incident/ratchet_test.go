package incident

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// outages returns an incident that has these outages with the seeds from 0, and then repeats the last. A negative one is unknown.
func outages(seconds ...float64) func(uint64) Result {
	return func(seed uint64) Result {
		if s := seconds[min(int(seed), len(seconds)-1)]; s >= 0 {
			return Result{Name: "x", Seed: seed, Verdict: sim.OK, Figures: &Figures{produceAll: s}}
		}
		return Result{Name: "x", Seed: seed, Verdict: Unknown}
	}
}

func acceptingTwenty() *Ratchet {
	r := &Ratchet{accepted: map[string]accepted{}}
	r.Tighten(0, outages(19, 20, 18.3))
	return r
}

func TestRatchet(t *testing.T) {
	for name, c := range map[string]struct {
		seconds   []float64
		fails     bool
		tightened float64
	}{
		"worse within the tolerance":  {[]float64{21}, false, 20},
		"better within the tolerance": {[]float64{19}, false, 20},
		"worse":                       {[]float64{25}, true, 20},
		"stuck":                       {[]float64{endless}, true, 20},
		"one slow seed":               {[]float64{25, 20}, false, 20},
		"one fast seed":               {[]float64{5, 20}, false, 20},
		"better":                      {[]float64{5, 6.5, 4}, false, 6.5},
		"unknown":                     {[]float64{-1}, true, 20},
		"worse, and then unknown":     {[]float64{25, -1}, true, 20},
	} {
		r := acceptingTwenty()
		if got := r.Check(0, outages(c.seconds...)); got.Failed() != c.fails {
			t.Errorf("%s: Check gave %+v", name, got)
		}
		if got := r.Tighten(0, outages(c.seconds...)); got.Failed() != c.fails {
			t.Errorf("%s: Tighten gave %+v", name, got)
		}
		if got := r.accepted["x"].figures[produceAll]; got != c.tightened {
			t.Errorf("%s: accepted %v, want %v", name, got, c.tightened)
		}
	}
}

func TestFiguresWithoutATolerance(t *testing.T) {
	r, err := ParseRatchet("x 48 0 0 0 0 48 2 0 0 - # edited\ndedicated-isr/kill/broker/lasting 1 1 0 0 0 2 2 0 0 f492")
	if err != nil {
		t.Fatal(err)
	}
	got := Figures{produceAll: 55, lost: 55, elections: 3, repairs: 1}
	if worse := r.accepted["x"].exceededBy(got); !reflect.DeepEqual(worse, []int{produceAll, elections, repairs}) {
		t.Errorf("the worse columns are %v", worse)
	}
}

func TestSmallCostsFailTheirRow(t *testing.T) {
	a := accept([]Figures{{produceAll: 0.6, elections: 2}, {produceAll: 0, elections: 4}})
	if worse := a.exceededBy(Figures{produceAll: 1.2, lost: 1, elections: 5}); !reflect.DeepEqual(worse, []int{produceAll, lost}) {
		t.Errorf("the worse columns are %v", worse)
	}
}

func TestPair(t *testing.T) {
	for name, c := range map[string]struct {
		own, baseline []float64
		paired, fails bool
	}{
		"equal":                       {[]float64{5}, []float64{5}, true, false},
		"stuck":                       {[]float64{endless}, []float64{5}, true, true},
		"one slow seed":               {[]float64{50, 5}, []float64{5}, true, false},
		"one lucky seed of the other": {[]float64{50}, []float64{5, 50}, true, false},
		"the other cannot run it":     {[]float64{50}, []float64{-1}, false, false},
	} {
		if got := Pair(0, outages(c.own...), outages(c.baseline...)); got.Paired != c.paired || got.Failed() != c.fails {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestLooseningTakesAReason(t *testing.T) {
	loosened := strings.Replace(acceptingTwenty().String(), " 20+2 ", " 30+2 ", 1)
	if _, err := ParseRatchet(loosened); err == nil {
		t.Error("accepted an edit without a reason")
	}
	r, err := ParseRatchet(strings.TrimSpace(loosened) + " # a safer election")
	if err != nil {
		t.Fatal(err)
	}
	if got := r.Tighten(0, outages(30)); got.Failed() {
		t.Errorf("got %+v", got)
	}
	if _, err := ParseRatchet(strings.Replace(r.String(), "# a safer election", "", 1)); err == nil {
		t.Error("the reason can be dropped after tightening")
	}
}

const commented = `# Owned by the platform team.
# The accepted result of each incident; see docs/simulation/incidents.md. --tighten lowers the figures.
# To raise one, edit it and end its line with "# " and the reason. The checksum reveals an edit without a reason.
# incident acks=all acks=1 consume transact stuck lost elections controllers repairs checksum
# about	y
y 1 0 0 0 0 0 0 0 0 - # slow
# about node 2
stops node-2 a b # scratch
# the end
`

func TestTighteningKeepsComments(t *testing.T) {
	r, err := ParseRatchet(commented)
	if err != nil {
		t.Fatal(err)
	}
	r.Tighten(0, outages(1))
	for _, want := range []string{"team.\n" + acceptedHeader, "checksum\nx ", "# about\ty\ny ", "# slow\n# about node 2\nstops node-2 a b # scratch\n# the end\n"} {
		if !strings.Contains(r.String(), want) {
			t.Errorf("no %q in:\n%s", want, r)
		}
	}
}

func TestSimulatedStopsMustRecur(t *testing.T) {
	stopping := func(topicsBySeed ...string) func(uint64) Result {
		return func(seed uint64) Result {
			r := outages(1)(seed)
			r.incident, r.harms = Incident{layout: &Layout{}, fault: "cut"}, topicsByHarm{}
			r.Stops = strings.Fields(topicsBySeed[min(int(seed), len(topicsBySeed)-1)])
			return r
		}
	}
	r, _ := ParseRatchet("")
	r.Tighten(0, stopping("a", "", "b"))
	if got := r.Check(0, stopping("a b c", "a b")); got.Failed() {
		t.Errorf("a stop with one seed gave %q", got.Regression)
	}
	if got := r.Check(0, stopping("a c")); !strings.HasSuffix(got.Regression, ": c") {
		t.Errorf("a stop with every seed gave %q", got.Regression)
	}
}

func TestTightenKeepsTheCostOfAnUnexaminedTopic(t *testing.T) {
	stopping := func(name string, seconds float64, topics ...string) func(uint64) Result {
		return func(seed uint64) Result {
			r := outages(seconds)(seed)
			r.incident, r.harms = Incident{layout: &Layout{scenario: &scenariofile.Scenario{}}, fault: "cut"}, topicsByHarm{}
			r.Name, r.Stops = name, topics
			return r
		}
	}
	r, _ := ParseRatchet("")
	withOffsets := stopping("x", 20, "__consumer_offsets")
	r.Tighten(0, stopping("x", 20, "__consumer_offsets", "repaired"))
	for _, name := range []string{"x", "new"} { // both share a line of stops
		r.Tighten(0, stopping(name, 1))
		if got := r.Check(0, withOffsets); got.Failed() {
			t.Errorf("after tightening %s without the topic: %s", name, got.Regression)
		}
		if strings.Contains(r.String(), "repaired") {
			t.Errorf("tightening %s kept a topic that no longer stops:\n%s", name, r)
		}
	}
}

func FuzzParseRatchet(f *testing.F) {
	f.Add(commented)
	f.Add(acceptingTwenty().String())
	f.Add("x stuck 0 0 0 1 0 0 0 0 - # a # reason\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRatchet(text)
		if err != nil {
			return
		}
		if again, err := ParseRatchet(r.String()); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%q became %q: %v", text, r, err)
		}
	})
}
