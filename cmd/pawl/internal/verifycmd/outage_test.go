package verifycmd

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
)

func TestOutageOfOnePartitionIsReported(t *testing.T) {
	var h history.History
	add := func(partition int32, outcome history.Outcome, call, ret history.Time) {
		const second = history.Time(time.Second)
		h.Add(history.Operation{Kind: history.Append, Outcome: outcome, Partition: history.Partition{Topic: "t", Index: partition}, Call: call * second, Return: ret * second})
	}
	want := func(text string) {
		t.Helper()
		if got := (result{Outage: longestOutage(&h)}).notes(); !strings.Contains(got, text) {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	add(0, history.OK, 0, 1)
	add(0, history.Unknown, 3, 8)
	add(1, history.OK, 9, 10)
	want("7.000s without an acknowledged write to t-0, from 3.000s")
	add(0, history.OK, 16, 17)
	add(1, history.OK, 40, 41) // it was idle, and not unavailable
	want("14.000s without an acknowledged write to t-0, from 3.000s")
}
