// Command apicheck compares the exported API of two source trees of a module. It
// exits with 1 if the second is incompatible with the first, and with 2 if it
// cannot load either.
//
// The rules are apidiff's, with three exceptions: a type may move to another package
// if it leaves an alias, an internal package may move, and the constants listed in growableConstants may grow.
package main

import (
	"cmp"
	"fmt"
	"go/types"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: apicheck RELEASED_DIR CURRENT_DIR")
		os.Exit(2)
	}
	changes, err := incompatibleChanges(os.Args[1], os.Args[2], growableConstants)
	if err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(2)
	}
	if len(changes) > 0 {
		fmt.Fprintf(os.Stderr, "incompatible with the released API:\n%s\n", strings.Join(changes, "\n"))
		os.Exit(1)
	}
	fmt.Println("compatible with the released API")
}

// incompatibleChanges returns the incompatible changes to the importable packages of the release. It permits
// the exceptions by rewriting the loaded type information (updateGrownConstants and movedType.alignNames) before
// apidiff sees it. counts names the constants that may grow, as in growableConstants.
func incompatibleChanges(releasedDir, currentDir string, counts []string) (changes []string, err error) {
	released, releasedErr := load(releasedDir)
	current, currentErr := load(currentDir)
	if err := cmp.Or(releasedErr, currentErr); err != nil {
		return nil, err
	}
	updateGrownConstants(released, current, counts)
	moves := findMoves(released, current)
	for path, before := range released {
		// No program can import a command, an internal package, or a folder that has only tests.
		if before.Name == "main" || strings.Contains(before.PkgPath+"/", "/internal/") || len(before.GoFiles) == 0 {
			continue
		}
		after := current[path]
		if after == nil {
			changes = append(changes, fmt.Sprintf("package %s: removed", before.PkgPath))
			continue
		}
		for _, m := range moves {
			m.alignNames(before.Types)
		}
		for _, change := range apidiff.ModuleChanges(moduleOf(before), moduleOf(after)).Changes {
			if !change.Compatible {
				changes = append(changes, change.Message)
			}
		}
	}
	slices.Sort(changes)
	return changes, nil
}

func moduleOf(p *packages.Package) *apidiff.Module {
	return &apidiff.Module{Path: p.Module.Path, Packages: []*types.Package{p.Types}}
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
	pkgs, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.LoadSyntax | packages.NeedModule}, "./...")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	t := tree{}
	for _, p := range pkgs {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("%s: %w", dir, p.Errors[0])
		}
		t[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p
	}
	if len(t) == 0 {
		return nil, fmt.Errorf("%s has no packages", dir)
	}
	return t, nil
}
