package tenure_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/tenure"
)

// hearing is a judge, and what it found.
type hearing struct {
	*tenure.Judge
	found []string
}

func hear() *hearing {
	h := &hearing{}
	h.Judge = tenure.New(func(check, _ string, _ ...any) { h.found = append(h.found, check) }, func() bool { return false })
	return h
}

func (h *hearing) holds(m tenure.Member, generation int32, seconds int, partitions ...int32) {
	h.Holds(m, told(generation, seconds), partitions)
}

func second(n int) clock.Instant { return clock.Instant(0).Add(time.Duration(n) * time.Second) }

// told is an answer to a question of a second before.
func told(generation int32, seconds int) tenure.Told {
	return tenure.Told{Generation: generation, Asked: second(seconds - 1), Heard: second(seconds), Lasts: 10 * time.Second}
}

var (
	a     = tenure.Member{Group: "g", ID: "a"}
	b     = tenure.Member{Group: "g", ID: "b"}
	s1    = tenure.Member{Group: "g", ID: "s1", Instance: "s"}
	s2    = tenure.Member{Group: "g", ID: "s2", Instance: "s"}
	mixed = tenure.Member{Group: "g", ID: "c", Mixed: true}
)

func TestWhatIsNotAsItShouldBeIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(h *hearing)
		found   []string
	}{
		"given up before": {func(h *hearing) {
			h.holds(a, 1, 1, 0, 1)
			h.Drops(a, []int32{1})
			h.holds(b, 2, 2, 1)
		}, nil},
		"not given up": {func(h *hearing) {
			h.holds(a, 1, 1, 0, 1)
			h.Drops(a, []int32{0})
			h.holds(b, 2, 2, 1)
		}, []string{"a partition has one owner"}},
		"out by the fastest clock": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 2, 9, 0)
		}, nil},
		"not out by any clock": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 2, 8, 0)
		}, []string{"a partition has one owner"}},
		"heard of too late to be certain of": {func(h *hearing) {
			h.Holds(a, tenure.Told{Generation: 1, Asked: second(0), Heard: second(20), Lasts: 10 * time.Second}, []int32{0})
			h.holds(b, 2, 21, 0)
		}, nil},
		"twice in one generation": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 1, 9, 0)
		}, []string{"a generation has one owner of a partition"}},
		"in a generation of the same number, of a group that was forgotten": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 1, 30, 0)
		}, nil},
		"an instance under another id": {func(h *hearing) {
			h.holds(s1, 1, 1, 0)
			h.holds(s2, 1, 3, 0)
		}, nil},
		"an instance under the id that it had": {func(h *hearing) {
			h.holds(s1, 1, 1, 0)
			h.holds(s2, 1, 3, 0)
			h.holds(s1, 1, 5, 0)
		}, []string{"one member per static instance"}},
		"an instance under the id that it had, asked before": {func(h *hearing) {
			h.holds(s1, 1, 1, 0)
			h.holds(s2, 1, 3, 0)
			h.Holds(s1, tenure.Told{Generation: 1, Asked: second(2), Heard: second(5), Lasts: time.Second}, []int32{0})
		}, nil},
		"an instance that is started anew, and may be out": {func(h *hearing) {
			h.holds(s1, 1, 1, 0)
			h.Replaces(s2)
			h.holds(a, 2, 3, 0)
		}, nil},
		"back to an older generation": {func(h *hearing) {
			h.holds(a, 3, 1, 0)
			h.holds(a, 2, 2, 0)
		}, []string{"generations are monotonic"}},
		"back to an older generation, of a group that was forgotten": {func(h *hearing) {
			h.holds(a, 3, 1, 0)
			h.Commits(a, told(3, 1), 0, second(2))
			h.holds(a, 1, 30, 0)
			h.holds(b, 2, 60, 0)
			h.Commits(b, told(2, 60), 0, second(61))
		}, nil},
		"back to an older generation in another protocol": {func(h *hearing) {
			h.holds(mixed, 3, 1, 0)
			h.holds(mixed, 2, 2, 0)
		}, []string{"generations are monotonic"}},
		"back to an older generation, after everybody gave up what they had": {func(h *hearing) {
			h.holds(a, 3, 1, 0)
			h.Drops(a, []int32{0})
			h.holds(a, 2, 5, 0)
		}, []string{"generations are monotonic"}},
		"thrown out in time": {func(h *hearing) {
			h.holds(a, 3, 1, 0)
			h.Expelled(a, told(3, 1), second(10), "so")
		}, nil},
		"thrown out too soon": {func(h *hearing) {
			h.holds(a, 3, 1, 0)
			h.Expelled(a, told(3, 1), second(8), "so")
		}, []string{"live members are not evicted"}},
		"a commit of the owner before": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 2, 20, 0)
			h.Commits(a, told(1, 1), 0, second(21))
		}, []string{"former owners cannot commit"}},
		"a commit of the owner before, sent when nobody knew of the next": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.holds(b, 2, 20, 0)
			h.Commits(a, told(1, 1), 0, second(19))
		}, nil},
		"commits in turn": {func(h *hearing) {
			h.holds(a, 1, 1, 0)
			h.Commits(a, told(1, 1), 0, second(2))
			h.holds(b, 2, 20, 0)
			h.Commits(b, told(2, 20), 0, second(21))
			h.holds(b, 2, 24, 0)
			h.Commits(b, told(2, 24), 0, second(25))
			h.holds(a, 3, 40, 0)
			h.Commits(a, told(3, 40), 0, second(41))
		}, nil},
	} {
		h := hear()
		if c.happens(h); fmt.Sprint(h.found) != fmt.Sprint(c.found) {
			t.Errorf("%s: found %q, want %q", name, h.found, c.found)
		}
	}
}
