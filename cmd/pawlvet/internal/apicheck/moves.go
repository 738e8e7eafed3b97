package main

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// move is a type that is now defined in another package than in the release, usually with an alias left
// under the released name.
//
// apidiff compares the fields and methods of two types only if both belong to the package that it is
// comparing, and otherwise requires equal qualified names. So undo edits the type information of both trees,
// to make a moved type belong where the release had it.
type move struct {
	current  *types.TypeName   // the definition in the current tree
	released []*types.TypeName // the released definition behind each of names; they differ if types were merged
	names    []releasedName    // the released names, aliases included, that now denote the type
}

// releasedName is a type name that the release declares. before is its package in the released tree, and
// after the corresponding package in the current tree.
type releasedName struct {
	name          string
	before, after *types.Package
}

// findMoves returns the types that have moved to another package since the release.
func findMoves(released, current tree) (moves []*move) {
	// First group all released type names by the current type that they denote, whether it has moved or not.
	byType := map[*types.TypeName]*move{}
	for _, path := range slices.Sorted(maps.Keys(released)) {
		pkg, now := released[path].Types, current.successor(released, path)
		for _, name := range pkg.Scope().Names() {
			before, after := definedType(pkg.Scope().Lookup(name)), definedType(current.lookup(now, name))
			// Skip names that are not defined types in both trees, and aliases of types from other modules.
			if before == nil || after == nil || !released.defines(before) {
				continue
			}
			m := byType[after.Obj()]
			if m == nil {
				m = &move{current: after.Obj()}
				byType[after.Obj()], moves = m, append(moves, m)
			}
			m.released = append(m.released, before.Obj())
			m.names = append(m.names, releasedName{name, pkg, current[now].Types})
			// apidiff cannot match a generic type with a generic alias of it. So in both trees such an alias
			// is overwritten with a name for the generic type itself.
			for obj, t := range map[types.Object]*types.Named{pkg.Scope().Lookup(name): before, current.lookup(now, name): after} {
				if alias := obj.(*types.TypeName); alias.IsAlias() && t.TypeParams().Len() > 0 {
					*alias = *types.NewTypeName(alias.Pos(), alias.Pkg(), name, t)
				}
			}
		}
	}
	// Keep a type only if one of its names is outside the package that now defines it, or is in a package
	// whose path has changed.
	return slices.DeleteFunc(moves, func(m *move) bool {
		return !slices.ContainsFunc(m.names, func(n releasedName) bool { return n.after != m.current.Pkg() || n.before.Path() != n.after.Path() })
	})
}

// successor returns the current path of a released package. An internal package may have moved, since
// users cannot import it: its successor is the one new package, if exactly one exists, that has all its
// exported types.
func (t tree) successor(released tree, path string) string {
	if t[path] != nil || !strings.Contains("/"+path+"/", "/internal/") {
		return path
	}
	scope := released[path].Types.Scope()
	// Drop the packages that the release already had, and those that lack one of the exported types.
	candidates := slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(other string) bool {
		return released[other] != nil || slices.ContainsFunc(scope.Names(), func(name string) bool {
			return token.IsExported(name) && definedType(scope.Lookup(name)) != nil && t.lookup(other, name) == nil
		})
	})
	if len(candidates) != 1 {
		return path
	}
	return candidates[0]
}

// defines reports whether a type is defined in one of the tree's packages.
func (t tree) defines(named *types.Named) bool {
	for _, p := range t {
		if p.Types == named.Obj().Pkg() {
			return true
		}
	}
	return false
}

// definedType returns the defined type that obj is another name for, or nil. An
// alias of a generic type must pass on its type parameters unchanged.
func definedType(obj types.Object) *types.Named {
	if _, ok := obj.(*types.TypeName); !ok {
		return nil
	}
	named, ok := types.Unalias(obj.Type()).(*types.Named)
	if !ok {
		return nil
	}
	if alias, ok := obj.Type().(*types.Alias); ok {
		if alias.TypeParams().Len() != named.TypeArgs().Len() {
			return nil
		}
		for i := range alias.TypeParams().Len() {
			if named.TypeArgs().At(i) != alias.TypeParams().At(i) {
				return nil
			}
		}
	}
	return named.Origin()
}

// undo hides the move from apidiff, by rewriting the type information so that the type has the same
// qualified name in both trees. before is the released package being compared; a name in it is preferred.
func (m *move) undo(before *types.Package) {
	if n := m.names[0]; n.before.Path() != n.after.Path() { // an internal package has moved
		*m.released[0] = *types.NewTypeName(m.released[0].Pos(), n.after, n.name, m.released[0].Type())
		return
	}
	// home is the name that the type gets in both trees: one in the package being compared, or else the
	// first. The objects are overwritten in place, so that all references to them change too.
	home := m.names[max(0, slices.IndexFunc(m.names, func(n releasedName) bool { return n.before == before }))]
	for _, obj := range m.released {
		*obj = *types.NewTypeName(obj.Pos(), home.before, home.name, obj.Type())
	}
	*m.current = *types.NewTypeName(m.current.Pos(), home.after, home.name, m.current.Type())
}
