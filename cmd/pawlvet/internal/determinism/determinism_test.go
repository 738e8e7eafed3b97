package determinism_test

import (
	"go/ast"
	"go/token"
	"strings"
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"

	"github.com/pawlbroker/pawl/cmd/pawlvet/internal/determinism"
)

func TestEveryRuleReportsAndNamesItsCure(t *testing.T) {
	analysistest.Run(t, analysistest.TestData(), determinism.Analyzer, "planted", "platform")
}

func TestDeterministicCodeIsClean(t *testing.T) {
	analysistest.Run(t, analysistest.TestData(), determinism.Analyzer, "clean")
}

func TestWaiversNeedAReasonAndSomethingToWaive(t *testing.T) {
	result := analysistest.Run(t, analysistest.TestData(), determinism.Analyzer, "waived")[0]
	if result.Result != 7 {
		t.Errorf("%v waivers counted, want 7", result.Result)
	}
}

// Eighteen of twenty are owed; the rest is left to the trace hash.
func TestPlantedNondeterminismsAreCaught(t *testing.T) {
	result := analysistest.Run(t, analysistest.TestData(), determinism.Analyzer, "planted")[0]
	planted, caught := 0, 0
	for _, file := range result.Pass.Files {
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || !strings.HasPrefix(f.Name.Name, "Plant") {
				continue
			}
			planted++
			found := false
			for _, d := range result.Diagnostics {
				inside := f.Pos() <= d.Pos && d.Pos < f.End()
				found = found || inside || usesImportAt(file, f, d.Pos)
			}
			if found {
				caught++
			} else {
				t.Logf("not caught: %s", f.Name.Name)
			}
		}
	}
	if planted != 20 || caught < 18 {
		t.Errorf("caught %d of %d planted, want 18 of 20", caught, planted)
	}
}

// usesImportAt reports whether f uses the package imported at pos.
func usesImportAt(file *ast.File, f *ast.FuncDecl, pos token.Pos) bool {
	for _, spec := range file.Imports {
		if spec.Pos() != pos {
			continue
		}
		path := strings.Trim(spec.Path.Value, `"`)
		name := path[strings.LastIndexByte(path, '/')+1:]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		used := false
		ast.Inspect(f, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok {
				id, ok := sel.X.(*ast.Ident)
				used = used || ok && id.Name == name
			}
			return true
		})
		return used
	}
	return false
}

func TestCarriersAreNotCovered(t *testing.T) {
	for pkg, want := range map[string]bool{
		"broker":                      true,
		"broker/partition/replica":    true,
		"broker/wire":                 true,
		"broker/server/host":          false,
		"broker/server/new":           false,
		"broker/server/tcp":           false,
		"broker/server/internal/peer": false,
		"storage":                     false,
		"storage/record":              true,
		"storage/journaldir":          true,
		"internal/objstore":           true,
		"internal/sys/ports":          false,
		"storage/vfs":                 false,
		"sim":                         true,
		"sim/simdisk":                 true,
		"sim/cli":                     false,
		"workloads":                   false,
		"maelstrom":                   false,

		"broker/internal/x":             true,
		"broker/server/host/internal/x": false,
		"storage/internal/x":            false,
		"storage/record/internal/x":     true,
	} {
		if got := determinism.Covers(pkg); got != want {
			t.Errorf("Covers(%q) = %t, want %t", pkg, got, want)
		}
	}
}
