package job

import "testing"

func TestQueueOverlapsOnlyCommitGroups(t *testing.T) {
	var q Queue
	q.Add(Flush{}, Space{})
	q.Began(false, q.Take()[1:])
	q.Add(Space{})
	if jobs := q.Take(); len(jobs) != 2 || jobs[0] != Job(Space{}) || q.RunsAlone(jobs) || q.Runnable() {
		t.Fatalf("%v must wait, in order, for the group in flight", jobs)
	}
	q.Finished()
	if jobs := q.Take(); len(jobs) != 2 || !q.RunsAlone(jobs) || !q.Idle() {
		t.Fatalf("%v must run after the group", jobs)
	}
}

func TestQueueLimitsCommitGroups(t *testing.T) {
	for large, limit := range map[bool]int{false: MaxInFlightCommits, true: MaxLargeInFlightCommits + 1} {
		var q Queue
		begun := 0
		for q.Add(Flush{}); q.Take() != nil; q.Add(Flush{}) {
			q.Began(large, nil)
			begun++
		}
		if begun != limit || q.Runnable() {
			t.Errorf("large=%t: %d groups began, want %d", large, begun, limit)
		}
		if q.Finished(); !q.Runnable() || len(q.Take()) != 1 {
			t.Errorf("large=%t: no group may begin after one has finished", large)
		}
	}
}
