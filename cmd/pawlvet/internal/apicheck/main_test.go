package main

import (
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"
)

// source holds the declarations of the public packages p and r and the internal package q.
type source struct{ p, q, r string }

func module(t *testing.T, s source) string {
	t.Helper()
	files := fstest.MapFS{"go.mod": {Data: []byte("module example.com/m\ngo 1.26\n")}}
	for pkg, text := range map[string]string{"p": s.p, "internal/q": s.q, "r": s.r} {
		for _, imported := range []string{"p", "internal/q", "r"} {
			if strings.Contains(text, path.Base(imported)+".") {
				text = `import "example.com/m/` + imported + `"; ` + text
			}
		}
		files[pkg+"/file.go"] = &fstest.MapFile{Data: []byte("package " + path.Base(pkg) + "\n" + text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOnlyIncompatiblePublicChangesAreReported(t *testing.T) {
	released := module(t, source{p: "func F(int) {}", q: "func G() {}"})
	for public, want := range map[string]string{
		"func F(int) {}\nfunc H() {}": "",
		"func F(string) {}":           "./p.F: changed from func(int) to func(string)",
		"":                            "./p.F: removed",
	} {
		changes, _, err := compare(released, module(t, source{p: public}), nil)
		if got := strings.Join(changes, "\n"); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", public, got, err, want)
		}
	}
}

func TestUnusableBaselineIsAnError(t *testing.T) {
	for _, released := range []string{t.TempDir(), module(t, source{p: "func ("})} {
		if _, _, err := compare(released, module(t, source{}), nil); err == nil {
			t.Errorf("%s: no error", released)
		}
	}
}

func TestMovesAndCounts(t *testing.T) {
	const (
		definition = "type T struct{ A int; Next *T }; func (T) M(int) {}"
		alias      = "type T = q.T"
		user       = "func F(p.T) {}"
		arrays     = "; type Totals [Kinds]int; var Fixed [2]int"
	)
	enum := func(names string) string { return "type K int; const (A K = iota; " + names + ")" }
	defined, counted := source{p: definition, r: user}, source{p: enum("B; Kinds") + arrays, r: "type S struct{ F [][p.Kinds + 1]int }"}
	for name, c := range map[string]struct {
		released, current source
		want              string
	}{
		"moved":                  {defined, source{p: alias, q: definition, r: user}, ""},
		"moved and renamed":      {defined, source{p: "type T = q.U", q: strings.ReplaceAll(definition, "T", "U"), r: "func F(q.U) {}"}, ""},
		"moved to its user":      {defined, source{p: "type T = r.T", r: definition + "; func F(T) {}"}, ""},
		"moved with constants":   {source{p: enum("B")}, source{p: "type K = q.K; const A, B = q.A, q.B", q: enum("B; C")}, ""},
		"moved generic":          {source{p: "type G[X any] struct{ V X }; var V G[int]"}, source{p: "type G[X any] = q.G[X]; var V G[int]", q: "type G[X any] struct{ V X }"}, ""},
		"renamed":                {defined, source{p: "type T = U; " + strings.ReplaceAll(definition, "T", "U"), r: "func F(p.U) {}"}, ""},
		"renamed, field removed": {defined, source{p: "type T = U; type U struct{ Next *U }; func (U) M(int) {}", r: user}, "./p.T.A: removed"},
		"moved again":            {source{p: alias, q: definition}, source{p: "type T = r.T", r: definition}, ""},
		"merged":                 {source{p: "type T int", r: "type U int; func F(p.T, U) {}"}, source{p: "type T int", r: "type U = p.T; func F(U, U) {}"}, ""},
		"moved without an alias": {source{p: definition}, source{q: definition}, "./p.T: removed"},
		"moved, field removed":   {defined, source{p: alias, q: strings.Replace(definition, "A int;", "", 1), r: user}, "./p.T.A: removed"},
		"moved, method changed":  {defined, source{p: alias, q: strings.Replace(definition, "M(int)", "M()", 1), r: user}, "./p.T.M: changed from func(int) to func()"},
		"moved, user changed": {defined, source{p: alias, q: definition + "; type U T", r: "func F(q.U) {}"},
			"./r.F: changed from func(example.com/m/p.T) to func(example.com/m/internal/q.U)"},
		"released alias, field removed": {source{p: alias, q: "type T struct{ A int }"}, source{p: alias, q: "type T struct{}"}, "./p.T.A: removed"},

		"constant added":   {source{p: enum("B")}, source{p: enum("B; C")}, ""},
		"count grows":      {counted, source{p: enum("B; C; Kinds") + arrays, r: counted.r}, ""},
		"level grows":      {source{p: "const L1 = 1; const Newest = L1"}, source{p: "const L1, L2 = 1, 2; const Newest = L2"}, ""},
		"count shrinks":    {source{p: "const Kinds = 2"}, source{p: "const Kinds = 1"}, "./p.Kinds: value changed from 2 to 1"},
		"count removed":    {source{p: enum("Kinds")}, source{p: enum("B")}, "./p.Kinds: removed"},
		"count retyped":    {source{p: "const Kinds int = 1"}, source{p: "const Kinds uint = 2"}, "./p.Kinds: changed from int to uint"},
		"value inserted":   {counted, source{p: enum("C; B; Kinds") + arrays, r: counted.r}, "./p.B: value changed from 1 to 2"},
		"last value grows": {source{p: enum("B")}, source{p: enum("C; B")}, "./p.B: value changed from 1 to 2"},
		"other array grows": {counted, source{p: enum("B; C; Kinds") + strings.Replace(arrays, "[2]", "[3]", 1), r: counted.r},
			"./p.Fixed: changed from [2]int to [3]int"},
		"element changed": {counted, source{p: enum("B; C; Kinds") + strings.Replace(arrays, "]int", "]bool", 1), r: counted.r},
			"./p.Totals: changed from [3]int to [3]bool"},
	} {
		t.Run(name, func(t *testing.T) {
			changes, _, err := compare(module(t, c.released), module(t, c.current), []string{"p.Kinds", "p.Newest"})
			if got := strings.Join(changes, "\n"); got != c.want || err != nil {
				t.Errorf("got %q, %v, want %q", got, err, c.want)
			}
		})
	}
}
