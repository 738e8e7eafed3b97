package kclient

import "testing"

func TestLagOfAGroupNeedsOneKnownPosition(t *testing.T) {
	g := Group{Positions: []*Position{{Lag: -1, noPosition: true}}}
	if sum, complete := g.Lag(); complete {
		t.Errorf("got the lag %d without any position", sum)
	}
	g.Positions = append(g.Positions, &Position{Lag: 7})
	if sum, complete := g.Lag(); sum != 7 || !complete {
		t.Errorf("got %d and %t, want 7 and true", sum, complete)
	}
}
