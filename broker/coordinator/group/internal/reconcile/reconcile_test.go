package reconcile

import "testing"

// set has a bit for each resource.
type set uint8

const a, b, c set = 1, 2, 4

func (s set) Empty() bool      { return s == 0 }
func (s set) Equal(o set) bool { return s == o }

// target is a Target of epoch 5.
type target struct {
	wanted       set
	owned        set // by the member
	taken        set // by other members
	unsubscribed set
}

func (target) Epoch() int32        { return 5 }
func (t target) MayOwn(s set) bool { return t.owned&s != 0 }

func (t target) Diff(m Member[set]) Diff[set] {
	return Diff[set]{Kept: m.Assigned & t.wanted, Lost: m.Assigned &^ t.wanted, Available: t.wanted &^ t.taken, Blocked: t.wanted&t.taken != 0}
}

func (t target) ExtendRevocation(m Member[set]) (assigned, revoking set) {
	return m.Assigned &^ t.unsubscribed, m.Revoking | m.Assigned&t.unsubscribed
}

func TestAdvance(t *testing.T) {
	type member = Member[set] // epoch, previous epoch, state, assigned, revoking
	for _, test := range []struct {
		name   string
		before member
		target target
		want   member
	}{
		{"already reconciled", member{5, 4, Stable, a, 0}, target{wanted: b}, member{5, 4, Stable, a, 0}},
		{"receives a free resource", member{4, 3, Stable, a, 0}, target{wanted: a | b}, member{5, 4, Stable, a | b, 0}},
		{"revokes before it receives", member{4, 3, Stable, a | b, 0}, target{wanted: a | c, owned: a | b}, member{4, 4, Unrevoked, a, b}},
		{"need not revoke what it does not own", member{4, 3, Stable, a | b, 0}, target{wanted: a, owned: a}, member{5, 4, Stable, a, 0}},
		{"still revoking", member{4, 3, Unrevoked, a, b}, target{wanted: a | c, owned: a | b}, member{4, 3, Unrevoked, a, b}},
		{"revocation grows", member{4, 3, Unrevoked, a, b}, target{owned: a | b, unsubscribed: a}, member{4, 4, Unrevoked, 0, a | b}},
		{"revocation completes", member{4, 4, Unrevoked, a, b}, target{wanted: a | c, owned: a}, member{5, 4, Stable, a | c, 0}},
		{"waits for the owner", member{4, 3, Stable, 0, 0}, target{wanted: a | b, taken: b}, member{5, 4, Unreleased, a, 0}},
		{"still waiting", member{5, 4, Unreleased, a, 0}, target{wanted: a | b, taken: b}, member{5, 4, Unreleased, a, 0}},
		{"the owner has revoked", member{5, 4, Unreleased, a, 0}, target{wanted: a | b}, member{5, 5, Stable, a | b, 0}},
	} {
		if got := test.before.Advance(test.target); got != test.want {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestAcceptsEpoch(t *testing.T) {
	m := Member[set]{Epoch: 5, PreviousEpoch: 3, Assigned: a}
	for _, test := range []struct {
		claimed int32
		owned   set
		want    bool
	}{{5, a | b, true}, {0, 0, true}, {3, a, true}, {3, a | b, false}, {4, a, false}, {6, a, false}} {
		ownsOnly := func(s set) bool { return test.owned&^s == 0 }
		if got := m.AcceptsEpoch(test.claimed, ownsOnly); got != test.want {
			t.Errorf("epoch %d, owning %03b: got %v, want %v", test.claimed, test.owned, got, test.want)
		}
	}
}
