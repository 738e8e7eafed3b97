package runtest

import (
	"reflect"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// add applies a Part to a timeline, as timeline.js does.
func add(f *timeline.Timeline, p timeline.Increment) {
	whole, part := reflect.ValueOf(f).Elem(), reflect.ValueOf(p.Timeline)
	places := map[string]reflect.Value{"messages": whole.FieldByName("Messages"), "jobs": whole.FieldByName("Jobs"),
		"operations": whole.FieldByName("Operations"), "faults": whole.FieldByName("Faults")}
	for _, a := range p.Again {
		places[a[0].(string)].Index(a[1].(int)).Set(reflect.ValueOf(a[2]))
	}
	for i := range whole.NumField() {
		if list := whole.Field(i); list.Kind() == reflect.Slice {
			list.Set(reflect.AppendSlice(list, part.Field(i)))
		}
	}
	f.Seed, f.Nodes = p.Seed, p.Nodes
	if p.Verdict != nil {
		f.Verdict, f.Run = *p.Verdict, p.Run
	}
}

func TestPartsAddUpToTheTimeline(t *testing.T) {
	seeds := uint64(4)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		var reel timeline.Streamer
		var got timeline.Timeline
		events, parts := 0, 0
		cfg, _, err := swarm.Options{Size: swarm.Full, Nodes: 3, Duration: time.Second, Faults: "all"}.Config(seed)
		if err != nil {
			t.Fatal(err)
		}
		r, err := sim.Run(plan.Of(seed, cfg), sim.Options{Timeline: &reel.Timeline, Visit: func(next clock.Instant) []plan.Fault {
			if events++; events%100 == 0 {
				parts++
				add(&got, reel.Next(next))
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		add(&got, reel.Next(r.At))
		whole, sum := reflect.ValueOf(reel.Timeline), reflect.ValueOf(got)
		for i := range whole.NumField() {
			if !reflect.DeepEqual(whole.Field(i).Interface(), sum.Field(i).Interface()) {
				t.Errorf("seed %d: %s are not the same after %d parts", seed, whole.Type().Field(i).Name, parts)
			}
		}
	}
}
