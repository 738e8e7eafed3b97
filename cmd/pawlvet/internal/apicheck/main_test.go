package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func module(t *testing.T, public, internal string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":          {Data: []byte("module example.com/m\ngo 1.26\n")},
		"p/p.go":          {Data: []byte("package p\n" + public)},
		"internal/q/q.go": {Data: []byte("package q\n" + internal)},
	}); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOnlyIncompatiblePublicChangesAreReported(t *testing.T) {
	released := module(t, "func F(int) {}", "func G() {}")
	for public, want := range map[string]string{
		"func F(int) {}\nfunc H() {}": "",
		"func F(string) {}":           "./p.F: changed from func(int) to func(string)",
		"":                            "./p.F: removed",
	} {
		changes, err := incompatibleChanges(released, module(t, public, ""))
		if got := strings.Join(changes, "\n"); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", public, got, err, want)
		}
	}
}

func TestUnusableBaselineIsAnError(t *testing.T) {
	for _, released := range []string{t.TempDir(), module(t, "func (", "")} {
		if _, err := incompatibleChanges(released, module(t, "", "")); err == nil {
			t.Errorf("%s: no error", released)
		}
	}
}
