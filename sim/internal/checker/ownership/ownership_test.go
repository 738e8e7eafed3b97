package ownership_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
)

// fixture is a checker and the names of the rules that it reported.
type fixture struct {
	*ownership.Checker
	found []string
}

func newFixture() *fixture {
	f := &fixture{}
	f.Checker = ownership.New(func(check, _ string, _ ...any) { f.found = append(f.found, check) }, func() bool { return false })
	return f
}

func (f *fixture) holds(m ownership.Member, generation int32, seconds int, partitions ...int32) {
	f.Assigned(m, told(generation, seconds), partitions)
}

func second(n int) clock.Instant { return clock.Instant(0).Add(time.Duration(n) * time.Second) }

// told returns a response to a request that was sent one second earlier.
func told(generation int32, seconds int) ownership.Confirmation {
	return ownership.Confirmation{Generation: generation, Asked: second(seconds - 1), Heard: second(seconds), Lasts: 10 * time.Second}
}

var (
	a     = ownership.Member{Group: "g", ID: "a"}
	b     = ownership.Member{Group: "g", ID: "b"}
	s1    = ownership.Member{Group: "g", ID: "s1", Instance: "s"}
	s2    = ownership.Member{Group: "g", ID: "s2", Instance: "s"}
	mixed = ownership.Member{Group: "g", ID: "c", Mixed: true}
)

func TestOwnershipRules(t *testing.T) {
	for name, c := range map[string]struct {
		events func(f *fixture)
		found  []string
	}{
		"given up before": {func(f *fixture) {
			f.holds(a, 1, 1, 0, 1)
			f.Revoking(a, []int32{1})
			f.holds(b, 2, 2, 1)
		}, nil},
		"not given up": {func(f *fixture) {
			f.holds(a, 1, 1, 0, 1)
			f.Revoking(a, []int32{0})
			f.holds(b, 2, 2, 1)
		}, []string{"a partition has one owner"}},
		"out by the fastest clock": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 2, 9, 0)
		}, nil},
		"not out by any clock": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 2, 8, 0)
		}, []string{"a partition has one owner"}},
		"heard of too late to be certain of": {func(f *fixture) {
			f.Assigned(a, ownership.Confirmation{Generation: 1, Asked: second(0), Heard: second(20), Lasts: 10 * time.Second}, []int32{0})
			f.holds(b, 2, 21, 0)
		}, nil},
		"twice in one generation": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 1, 9, 0)
		}, []string{"a generation has one owner of a partition"}},
		"in a generation of the same number, of a group that was forgotten": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 1, 30, 0)
		}, nil},
		"an instance under another id": {func(f *fixture) {
			f.holds(s1, 1, 1, 0)
			f.holds(s2, 1, 3, 0)
		}, nil},
		"an instance under the id that it had": {func(f *fixture) {
			f.holds(s1, 1, 1, 0)
			f.holds(s2, 1, 3, 0)
			f.holds(s1, 1, 5, 0)
		}, []string{"one member per static instance"}},
		"an instance under the id that it had, asked before": {func(f *fixture) {
			f.holds(s1, 1, 1, 0)
			f.holds(s2, 1, 3, 0)
			f.Assigned(s1, ownership.Confirmation{Generation: 1, Asked: second(2), Heard: second(5), Lasts: time.Second}, []int32{0})
		}, nil},
		"a restarted static member may have lost its partitions": {func(f *fixture) {
			f.holds(s1, 1, 1, 0)
			f.RejoiningStatic(s2)
			f.holds(a, 2, 3, 0)
		}, nil},
		"back to an older generation": {func(f *fixture) {
			f.holds(a, 3, 1, 0)
			f.holds(a, 2, 2, 0)
		}, []string{"generations are monotonic"}},
		"back to an older generation, of a group that was forgotten": {func(f *fixture) {
			f.holds(a, 3, 1, 0)
			f.CommitAccepted(a, told(3, 1), 0, second(2))
			f.holds(a, 1, 30, 0)
			f.holds(b, 2, 60, 0)
			f.CommitAccepted(b, told(2, 60), 0, second(61))
		}, nil},
		"back to an older generation in another protocol": {func(f *fixture) {
			f.holds(mixed, 3, 1, 0)
			f.holds(mixed, 2, 2, 0)
		}, []string{"generations are monotonic"}},
		"back to an older generation, after everybody gave up what they had": {func(f *fixture) {
			f.holds(a, 3, 1, 0)
			f.Revoking(a, []int32{0})
			f.holds(a, 2, 5, 0)
		}, []string{"generations are monotonic"}},
		"thrown out in time": {func(f *fixture) {
			f.holds(a, 3, 1, 0)
			f.Evicted(a, told(3, 1), second(10), "so")
		}, nil},
		"thrown out too soon": {func(f *fixture) {
			f.holds(a, 3, 1, 0)
			f.Evicted(a, told(3, 1), second(8), "so")
		}, []string{"live members are not evicted"}},
		"a commit of the owner before": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 2, 20, 0)
			f.CommitAccepted(a, told(1, 1), 0, second(21))
		}, []string{"former owners cannot commit"}},
		"the previous owner commits before the next one has its assignment": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.holds(b, 2, 20, 0)
			f.CommitAccepted(a, told(1, 1), 0, second(19))
		}, nil},
		"commits in turn": {func(f *fixture) {
			f.holds(a, 1, 1, 0)
			f.CommitAccepted(a, told(1, 1), 0, second(2))
			f.holds(b, 2, 20, 0)
			f.CommitAccepted(b, told(2, 20), 0, second(21))
			f.holds(b, 2, 24, 0)
			f.CommitAccepted(b, told(2, 24), 0, second(25))
			f.holds(a, 3, 40, 0)
			f.CommitAccepted(a, told(3, 40), 0, second(41))
		}, nil},
	} {
		f := newFixture()
		if c.events(f); fmt.Sprint(f.found) != fmt.Sprint(c.found) {
			t.Errorf("%s: found %q, want %q", name, f.found, c.found)
		}
	}
}
