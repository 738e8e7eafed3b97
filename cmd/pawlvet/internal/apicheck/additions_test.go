package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAdditionsAreFound(t *testing.T) {
	released := module(t, source{p: "type T struct{}; type A = q.A", q: "type A struct{}"})
	if err := os.RemoveAll(filepath.Join(released, "r")); err != nil {
		t.Fatal(err)
	}
	current := module(t, source{
		p: "type T struct{ F, f int }; func (T) M() {}; type A = q.A; const C, c = 1, 2",
		q: "type A struct{ G int }; func Internal() {}",
		r: "func New() {}",
	})
	_, added, err := compare(released, current, nil)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"p.A.G", "p.C", "p.T.F", "p.T.M", "r.New"}; !slices.Equal(added, want) {
		t.Errorf("added %q, want %q", added, want)
	}
}

func TestAnAdditionFailsUntilItIsListed(t *testing.T) {
	released, current := module(t, source{}), module(t, source{p: "func F() {}"})
	list := filepath.Join(t.TempDir(), "additions.txt")
	for _, step := range []struct {
		current string
		rewrite bool
		status  int
		output  string
	}{
		{released, false, 2, "no such file"},
		{released, true, 0, "compatible"},
		{current, false, 1, "p.F: added, but not in " + list},
		{current, true, 0, "compatible"},
		{current, false, 0, "compatible"},
		{released, false, 1, "p.F: in " + list + ", but not added"},
	} {
		var out strings.Builder
		status := run(&out, &out, released, step.current, list, step.rewrite)
		if status != step.status || !strings.Contains(out.String(), step.output) {
			t.Fatalf("exit status %d and output %q, want %d and %q", status, &out, step.status, step.output)
		}
	}
}
