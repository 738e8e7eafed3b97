package exempt

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
)

func TestExemptionCoversOnlyItsScopeUntilRevoked(t *testing.T) {
	p, other := history.Partition{Topic: "a"}, history.Partition{Topic: "a", Index: 1}
	s := NewSet()
	s.Grant(CorruptFile, Scope{1, p})
	s.Grant(CorruptFile, Scope{1, p})
	s.Revoke(2, CorruptFile)
	for scope, want := range map[Scope]bool{
		{1, p}: true, Node(1): true, Partition(p): true, Anywhere(): true, {2, p}: false, {1, other}: false,
	} {
		if s.Holds(scope, ReadError) || s.Excuses(scope, ReadError, CorruptFile) != want {
			t.Errorf("%v: want excused to be %t, and only by the granted name", scope, want)
		}
	}
	s.Revoke(1, CorruptFile)
	if s.Excuses(Anywhere(), CorruptFile) {
		t.Error("a revoked exemption holds")
	}
	if got := s.Counts(); len(got) != 1 || got[string(CorruptFile)] != (Count{Granted: 1, Used: 4}) {
		t.Errorf("got counts %v", got)
	}
}

func TestUncheckedIsSortedAndDistinct(t *testing.T) {
	s := NewSet()
	for _, reason := range []string{"b", "a", "b"} {
		s.Skip(reason)
	}
	if got := s.Unchecked(); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("got %q", got)
	}
}
