package layers

import "strings"

// allowedImports returns the entry of importTable that applies to a package: a space-separated list of
// packages, or the wildcard anyImport. ok is false if the package needs an entry and has none.
//
// A package under X/internal with no entry of its own may import X and whatever X may. Those under
// broker/internal must have an entry, since broker imports nearly everything.
func allowedImports(name string) (entry string, ok bool) {
	if entry, ok = importTable[name]; ok {
		return entry, true
	}
	parent, ok := internalParent(name)
	if !ok || parent == "broker" {
		return "", false
	}
	entry, _ = allowedImports(parent)
	if entry == anyImport {
		return entry, true
	}
	return entry + " " + parent, true
}

// isInternalTo reports whether imp is under X/internal, has no table entry, and
// importer is X or below X.
func isInternalTo(imp, importer string) bool {
	_, listed := importTable[imp]
	parent, ok := internalParent(imp)
	return !listed && ok && within(importer, parent)
}

// internalParent returns X for a package under X/internal.
func internalParent(name string) (parent string, ok bool) {
	i := strings.LastIndex(name+"/", "/internal/")
	if i < 0 {
		return "", false
	}
	return name[:i], true
}
