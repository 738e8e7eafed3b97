// Package layers enforces the module's import rules. A package may import only from its
// own layer and from lower ones. table.go has the layers, and the stricter rules of some packages.
//
// No two top-level folders import each other, and internal imports no other. Tests are exempt from
// that, since those of broker and storage use the simulator's disk.
//
// The core (the storage, broker and internal trees) may also use only a few third-party packages.
// The hosts, which are the packages that run the core with real I/O, are exempt from that.
package layers

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Module is the module whose imports are checked.
const Module = "github.com/pawlbroker/pawl"

// Package is one package of the module and what it imports, as import paths.
type Package struct {
	Path        string
	Imports     []string
	TestImports []string
}

// Name returns a package's path below the module.
func Name(path string) string { return strings.TrimPrefix(strings.TrimPrefix(path, Module), "/") }

const tableFile = "cmd/pawlvet/internal/layers/table.go"

// Check returns a finding for every import that the rules do not allow, every package
// without a layer, and every pattern without a package.
func Check(pkgs []Package) (findings []string) {
	var names []string
	for _, p := range pkgs {
		name := Name(p.Path)
		names = append(names, name)
		findings = slices.Concat(findings, checkLayer(name, p), checkChecker(name, p), checkForbidden(name, p), checkThirdParty(name, p))
	}
	return slices.Concat(findings, checkTopLevel(pkgs), checkUnusedPatterns(names))
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(name string) int {
	index, longest := -1, 0
	for i, l := range layers {
		for pattern := range strings.FieldsSeq(l.patterns) {
			if pattern == name {
				return i
			}
			if matches(pattern, name) && len(pattern) > longest {
				index, longest = i, len(pattern)
			}
		}
	}
	return index
}

func matches(pattern, name string) bool {
	tree, isTree := strings.CutSuffix(pattern, "/...")
	return pattern == name || isTree && within(name, tree)
}

func checkLayer(name string, p Package) (findings []string) {
	own := layerOf(name)
	if own < 0 {
		return []string{fmt.Sprintf("%s: in no layer: add it to %s", name, tableFile)}
	}
	for _, imp := range moduleImports(p.Imports) {
		if other := layerOf(imp); other > own {
			findings = append(findings, fmt.Sprintf(
				"%s imports %s: not allowed, since layer %q is below %q; move the shared code down, use an interface, or (if the design changes) edit %s",
				name, imp, layers[own].name, layers[other].name, tableFile))
		}
	}
	return findings
}

func checkChecker(name string, p Package) (findings []string) {
	allowed, ok := checkerImports[name]
	if !ok {
		return nil
	}
	for _, imp := range moduleImports(p.Imports) {
		_, isChecker := checkerImports[imp]
		if !slices.Contains(strings.Fields(allowed), imp) && (isChecker || !within(imp, "sim/internal")) {
			findings = append(findings, fmt.Sprintf("%s imports %s: not allowed by the checker's list in %s", name, imp, tableFile))
		}
	}
	return findings
}

func checkForbidden(name string, p Package) (findings []string) {
	for _, r := range forbiddenImports {
		if !withinExcept(name, r.tree) {
			continue
		}
		for _, imp := range moduleImports(p.Imports) {
			if withinExcept(imp, r.target) {
				findings = append(findings, fmt.Sprintf("%s imports %s: forbidden: %s", name, imp, r.reason))
			}
		}
		for _, imp := range moduleImports(p.TestImports) {
			if r.includeTests && withinExcept(imp, r.target) {
				findings = append(findings, fmt.Sprintf("a test of %s imports %s: forbidden: %s", name, imp, r.reason))
			}
		}
	}
	return findings
}

func checkThirdParty(name string, p Package) (findings []string) {
	hosts := slices.IndexFunc(layers, func(l layer) bool { return l.name == hostLayer })
	isCore := slices.ContainsFunc(coreTrees, func(trees string) bool { return withinExcept(name, trees) })
	if !isCore || layerOf(name) >= hosts {
		return nil
	}
	for _, imp := range p.Imports {
		if isThirdParty(imp) && !withinAny(imp, coreDependencies) {
			findings = append(findings, fmt.Sprintf("%s imports %s: not a dependency of the core; use it in a host, in workloads or in cmd", name, imp))
		}
	}
	return findings
}

// checkTopLevel reports top-level folders that import each other, and imports that leave internal.
func checkTopLevel(pkgs []Package) (findings []string) {
	type edge struct{ from, to string }
	examples := map[edge]string{}
	for _, p := range pkgs {
		name := Name(p.Path)
		for _, imp := range moduleImports(p.Imports) {
			e := edge{topLevel(name), topLevel(imp)}
			if e.from == e.to || examples[e] != "" {
				continue
			}
			examples[e] = name + " imports " + imp
			if e.from == "internal" {
				findings = append(findings, examples[e]+": forbidden: internal imports no other top-level folder")
			} else if back := examples[edge{e.to, e.from}]; back != "" {
				findings = append(findings, fmt.Sprintf("%s, and %s: two top-level folders must not import each other", examples[e], back))
			}
		}
	}
	return findings
}

func topLevel(name string) string {
	folder, _, _ := strings.Cut(name, "/")
	return folder
}

// checkUnusedPatterns reports entries for packages that no longer exist. It does nothing unless the whole module was loaded.
func checkUnusedPatterns(names []string) (findings []string) {
	if !slices.Contains(names, "broker") || !slices.Contains(names, "storage") || !slices.Contains(names, "sim") {
		return nil
	}
	patterns := slices.Sorted(maps.Keys(checkerImports))
	for _, l := range layers {
		patterns = append(patterns, strings.Fields(l.patterns)...)
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(names, func(name string) bool { return matches(pattern, name) }) {
			findings = append(findings, fmt.Sprintf("%s: matches no package: remove it from %s", pattern, tableFile))
		}
	}
	return findings
}

// moduleImports returns the sorted names of the imports that belong to this module.
func moduleImports(imports []string) (names []string) {
	for _, imp := range imports {
		if within(imp, Module) {
			names = append(names, Name(imp))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isThirdParty reports whether an import is a third-party package.
func isThirdParty(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return strings.Contains(first, ".") && !within(imp, Module)
}

// within reports whether a path is tree or below it.
func within(path, tree string) bool { return path == tree || strings.HasPrefix(path, tree+"/") }

// withinExcept reports whether a path is within the first of a list of trees, and within none of the others.
func withinExcept(path, trees string) bool {
	list := strings.Fields(trees)
	return within(path, list[0]) && !withinAny(path, list[1:])
}

func withinAny(path string, trees []string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return within(path, tree) })
}
