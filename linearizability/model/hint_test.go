package model_test

import (
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/linearizability/model"
)

// All appends overlap and are called in reverse log order, along with some ListEnd
// operations. Without the hint the search has 2^100 wrong paths.
func TestConcurrentAppendsTakeFewSteps(t *testing.T) {
	const appends, reads = 100, 10
	p := history.Partition{Topic: "t"}
	final := &history.Log{Partition: p, End: appends}
	var ops []*history.Operation
	add := func(o history.Operation) {
		o.ID, o.Partition, o.Client = len(ops), p, history.Client(len(ops))
		ops = append(ops, &o)
	}
	for i := range appends {
		final.Records = append(final.Records, history.Record{Offset: history.Offset(i), Value: history.Value(i + 1)})
		add(history.Operation{Kind: history.Append, Call: history.Time(appends - i), Return: 1000,
			Values: []history.Value{history.Value(i + 1)}, Base: history.Offset(i)})
	}
	for i := range reads {
		add(history.Operation{Kind: history.ListEnd, Call: 500, Return: 1000, End: history.Offset(i * appends / reads)})
	}
	windows, err := model.Log(p, ops, final, true, model.Limits{Operations: 1000, Concurrency: reads, Steps: 1000})
	if err != nil || len(windows) != 1 {
		t.Fatalf("%d windows, %v", len(windows), err)
	}
	if v := windows[0].Check(); v != model.Legal {
		t.Fatalf("the window is %s", v)
	}
	ops[appends].End = appends // a later ListEnd now returns a lower end
	ops[appends].Return, ops[appends+1].Call = 600, 700
	windows, err = model.Log(p, ops, final, true, model.Limits{Operations: 1000, Concurrency: reads, Steps: 1000})
	if err != nil || windows[0].Check() == model.Legal {
		t.Fatalf("an end that went back is legal, %v", err)
	}
}
