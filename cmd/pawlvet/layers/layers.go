// Package layers enforces the module's import rules. A package may import only the
// packages that its entry in table.go lists.
//
// The core (the storage and broker trees) may also use only a few third-party packages.
// The hosts, which are the packages that run the core with real I/O, are exempt from that.
package layers

import (
	"fmt"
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

// Check returns a finding for every import that the table does not allow, every package
// that it does not list, and every entry without a package.
func Check(pkgs []Package) []string {
	var findings []string
	found := map[string]bool{}
	for _, p := range pkgs {
		name := Name(p.Path)
		found[name] = true
		entry, ok := allowedImports(name)
		if !ok {
			findings = append(findings, fmt.Sprintf(
				"%s: not in the import table: add the line %q to cmd/pawlvet/layers/table.go, or put the code in a listed package",
				name, name+": "+strings.Join(moduleImports(p.Imports), " ")))
		} else if entry != anyImport {
			allowed := strings.Fields(entry)
			for _, imp := range moduleImports(p.Imports) {
				if !slices.Contains(allowed, imp) && !isInternalTo(imp, name) {
					findings = append(findings, fmt.Sprintf(
						"%s imports %s: not allowed by the import table; move the shared code to a lower layer, use an interface, or (if the design changes) edit cmd/pawlvet/layers/table.go",
						name, imp))
				}
			}
		}
		findings = append(findings, checkForbidden(name, p)...)
	}
	return append(findings, checkUnusedEntries(found)...)
}

// checkForbidden applies the rules that override the table: those in forbiddenImports, some of which also apply to
// tests, and the limit on third-party imports of the core (coreTrees, except for hostPackages).
func checkForbidden(name string, p Package) (findings []string) {
	for _, r := range forbiddenImports {
		if !within(name, r.tree) {
			continue
		}
		for _, imp := range moduleImports(p.Imports) {
			if within(imp, r.target) {
				findings = append(findings, fmt.Sprintf("%s imports %s: forbidden: %s", name, imp, r.reason))
			}
		}
		for _, imp := range moduleImports(p.TestImports) {
			if r.includeTests && within(imp, r.target) {
				findings = append(findings, fmt.Sprintf("a test of %s imports %s: forbidden: %s", name, imp, r.reason))
			}
		}
	}
	for _, tree := range coreTrees {
		if !within(name, tree) || slices.ContainsFunc(hostPackages, func(host string) bool { return within(name, host) }) {
			continue
		}
		for _, imp := range p.Imports {
			if isThirdParty(imp) && !slices.ContainsFunc(coreDependencies, func(d string) bool { return within(imp, d) }) {
				findings = append(findings, fmt.Sprintf(
					"%s imports %s: not a dependency of the core; use it in a host, in workloads or in cmd", name, imp))
			}
		}
	}
	return findings
}

// checkUnusedEntries reports table entries for packages that no longer exist. It does nothing unless
// the whole module was loaded.
func checkUnusedEntries(found map[string]bool) (findings []string) {
	if !found["broker"] || !found["storage"] || !found["sim"] {
		return nil
	}
	for name := range importTable {
		if !found[name] {
			findings = append(findings, fmt.Sprintf("%s: in the import table, but not in the module: remove its line from cmd/pawlvet/layers/table.go", name))
		}
	}
	slices.Sort(findings)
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
