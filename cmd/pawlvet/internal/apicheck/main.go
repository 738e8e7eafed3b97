// Command apicheck compares the exported API of two source trees of a module. It
// exits with 1 if the second is incompatible with the first or its additions differ from
// those in the file of -additions, and with 2 if it cannot load either.
//
// The rules are apidiff's, with three exceptions: a type may move to another package
// if it leaves an alias, an internal package may move, and the constants listed in growableConstants may grow.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	list := flag.String("additions", "", "a `file` that must name exactly the additions")
	rewrite := flag.Bool("rewrite", false, "write the file of -additions")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: apicheck [-additions FILE [-rewrite]] RELEASED_DIR CURRENT_DIR")
		os.Exit(2)
	}
	os.Exit(run(os.Stdout, os.Stderr, flag.Arg(0), flag.Arg(1), *list, *rewrite))
}

// run returns the exit status. Any addition is allowed if list is empty.
func run(stdout, stderr io.Writer, releasedDir, currentDir, list string, rewrite bool) int {
	incompatible, added, err := compare(releasedDir, currentDir, growableConstants)
	var mismatches []string
	if err == nil && rewrite {
		err = writeAdditions(list, added)
	} else if err == nil && list != "" {
		mismatches, err = checkAdditions(list, added)
	}
	switch {
	case err != nil:
		fmt.Fprintln(stderr, "apicheck:", err)
		return 2
	case len(incompatible) > 0:
		fmt.Fprintf(stderr, "incompatible with the released API:\n%s\n", strings.Join(incompatible, "\n"))
		return 1
	case len(mismatches) > 0:
		fmt.Fprintf(stderr, "%s\nUnexport each new name or move it to an internal package. To list those that must stay public: make api-additions\n",
			strings.Join(mismatches, "\n"))
		return 1
	}
	fmt.Fprintln(stdout, "compatible with the released API")
	return 0
}

// compare returns the incompatible changes to the importable packages of the release, and the names that have been added. It
// permits the exceptions by rewriting the loaded type information (updateGrownConstants and movedType.alignNames) before
// apidiff sees it. counts names the constants that may grow, as in growableConstants.
func compare(releasedDir, currentDir string, counts []string) (incompatible, added []string, err error) {
	released, releasedErr := load(releasedDir)
	current, currentErr := load(currentDir)
	if err := cmp.Or(releasedErr, currentErr); err != nil {
		return nil, nil, err
	}
	updateGrownConstants(released, current, counts)
	moves := findMoves(released, current)
	for path, before := range released {
		if isImportable(before) && current[path] == nil {
			incompatible = append(incompatible, fmt.Sprintf("package %s: removed", before.PkgPath))
		}
	}
	for path, after := range current {
		before := types.NewPackage(after.PkgPath, after.Name) // all names of a new package are additions
		if p := released[path]; p != nil && isImportable(p) {
			before = p.Types
		} else if !isImportable(after) {
			continue
		}
		for _, m := range moves {
			m.alignNames(before)
		}
		for _, change := range apidiff.ModuleChanges(moduleOf(after, before), moduleOf(after, after.Types)).Changes {
			if change.Compatible {
				added = append(added, strings.TrimSuffix(strings.TrimPrefix(change.Message, "./"), ": added"))
			} else {
				incompatible = append(incompatible, change.Message)
			}
		}
	}
	slices.Sort(incompatible)
	slices.Sort(added)
	return incompatible, slices.Compact(added), nil
}

// isImportable reports whether another module can import p, which is false for a command, an internal package, and a folder
// that has only tests.
func isImportable(p *packages.Package) bool {
	return p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") && len(p.GoFiles) > 0
}

// moduleOf returns p's module with only one package.
func moduleOf(p *packages.Package, only *types.Package) *apidiff.Module {
	return &apidiff.Module{Path: p.Module.Path, Packages: []*types.Package{only}}
}

// tree holds the packages of a module by their paths below it.
type tree map[string]*packages.Package

// lookup returns nil if the package or the name does not exist.
func (t tree) lookup(path, name string) types.Object {
	if t[path] == nil {
		return nil
	}
	return t[path].Types.Scope().Lookup(name)
}

func load(dir string) (tree, error) {
	// Checking the dependencies' types from source costs far less than compiling the tree for their export data.
	config := &packages.Config{Dir: dir, Mode: packages.LoadAllSyntax | packages.NeedModule, ParseFile: parseDeclarations}
	pkgs, err := packages.Load(config, "./...")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	t := tree{}
	for _, p := range pkgs {
		for _, err := range p.Errors {
			// Soft errors, such as an unused import, follow from the missing function bodies.
			if !slices.ContainsFunc(p.TypeErrors, func(e types.Error) bool { return e.Soft && e.Msg == err.Msg }) {
				return nil, fmt.Errorf("%s: %w", dir, err)
			}
		}
		t[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p
	}
	if len(t) == 0 {
		return nil, fmt.Errorf("%s has no packages", dir)
	}
	return t, nil
}

// parseDeclarations parses a file and drops its function bodies, which are no part of the API and most of the type checker's work.
func parseDeclarations(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
	file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	for _, decl := range file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok {
			fn.Body = nil
		}
	}
	return file, err
}
