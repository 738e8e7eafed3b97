package zoo

import (
	"slices"
	"testing"
)

func TestParseAcceptsReleasedCheckerNames(t *testing.T) {
	m, err := Parse("old.mutant", `id: X
source: none
mechanism: any
checker: everything ends
checker: linearizable
blind: nobody votes twice
file: a.go
--- old
a
--- new
b
---
`)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(m.Checkers, []string{"operations complete", "linearizable"}) || !slices.Equal(m.Blind, []string{"one vote per term"}) {
		t.Errorf("checkers %q, blind %q", m.Checkers, m.Blind)
	}
}
