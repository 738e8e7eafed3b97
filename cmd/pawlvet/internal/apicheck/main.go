// Command apicheck compares the exported API of two source trees of a module. It
// exits with 1 if the second is incompatible with the first, and with 2 if it
// cannot load either.
package main

import (
	"cmp"
	"fmt"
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
	changes, err := incompatibleChanges(os.Args[1], os.Args[2])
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

func incompatibleChanges(releasedDir, currentDir string) (changes []string, err error) {
	released, releasedErr := load(releasedDir)
	current, currentErr := load(currentDir)
	if err := cmp.Or(releasedErr, currentErr); err != nil {
		return nil, err
	}
	for _, change := range apidiff.ModuleChanges(released, current).Changes {
		if !change.Compatible {
			changes = append(changes, change.Message)
		}
	}
	slices.Sort(changes)
	return changes, nil
}

// load returns the packages in dir that another module can import.
func load(dir string) (*apidiff.Module, error) {
	pkgs, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.LoadTypes | packages.NeedModule}, "./...")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	module := &apidiff.Module{}
	for _, p := range pkgs {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("%s: %w", dir, p.Errors[0])
		}
		if p.Name != "main" && !strings.Contains(p.PkgPath+"/", "/internal/") {
			module.Path, module.Packages = p.Module.Path, append(module.Packages, p.Types)
		}
	}
	if len(module.Packages) == 0 {
		return nil, fmt.Errorf("%s has no importable packages", dir)
	}
	return module, nil
}
