package local

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage/job"
)

func TestDispatcherRoutesEventsInOrder(t *testing.T) {
	d := &NewCatalog(replica.Node{}, 0, nil).Events
	var calls []string
	for i, name := range []string{"background", "requests"} {
		called := func(EventTime, *Output) { calls = append(calls, name) }
		d.Register(Component{
			NextWake: func() clock.Instant { return clock.Instant(i + 1) }, Wake: called, Background: i == 0, Drain: called,
			Jobs: []job.Job{job.Roll{}}, Done: func(_ job.Result, at EventTime, out *Output) { called(at, out) },
		})
	}
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(calls, want) {
			t.Errorf("called %v, want %v", calls, want)
		}
		calls = nil
	}
	ticket := d.Await(func(job.Result, EventTime, *Output) { calls = append(calls, "read") })
	d.Wake(EventTime{Now: d.NextWake()}, nil)
	expect("background")
	d.Drain(EventTime{}, nil)
	expect("requests", "background")
	d.Wake(EventTime{Now: d.NextWake()}, nil)
	expect("requests")
	for _, j := range []job.Job{job.Flush{}, job.Read{Ticket: ticket}, job.Roll{}} {
		d.Done(job.Result{Job: j}, EventTime{}, nil)
	}
	expect("read", "background", "requests")
	if len(d.byTicket) != 0 {
		t.Error("a completed job is still awaited")
	}
}
