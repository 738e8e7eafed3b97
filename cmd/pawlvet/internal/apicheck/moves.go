package main

import (
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// This file keeps apidiff from reporting a type as changed when it has only moved to another package and left
// an alias behind.
//
// There are two source trees, the released one and the current one. apidiff compares them one package at a
// time. It compares two types by their fields and methods only if both are defined in that package, and
// otherwise requires equal qualified names, which a moved type fails. So findMoves lists the moved types, and
// before each package is compared, movedType.alignNames edits the loaded type information to give such a type
// the same package and name in both trees.

// movedType is a type that the current tree defines in another package than the released tree did. Several
// released names can denote it, so names and released are parallel lists.
type movedType struct {
	current  *types.TypeName   // the definition in the current tree
	released []*types.TypeName // the definition that each of names had in the released tree
	names    []releasedName    // the names in the released tree, aliases included, that now denote current
}

// releasedName is a type name that the release declares. before is its package in the released tree, and
// after the corresponding package in the current tree.
type releasedName struct {
	name          string
	before, after *types.Package
}

// findMoves returns the types that have moved to another package, or were renamed, since the release.
func findMoves(released, current tree) (moves []*movedType) {
	// First group all released type names by the current type that they denote, whether it has moved or not.
	byType := map[*types.TypeName]*movedType{}
	for _, path := range slices.Sorted(maps.Keys(released)) {
		pkg := released[path].Types
		newPath := current.currentPath(released, path)
		for _, name := range pkg.Scope().Names() {
			before, after := definedType(pkg.Scope().Lookup(name)), definedType(current.lookup(newPath, name))
			// Skip names that are not defined types in both trees, and aliases of types from other modules.
			if before == nil || after == nil || !released.defines(before) {
				continue
			}
			m := byType[after.Obj()]
			if m == nil {
				m = &movedType{current: after.Obj()}
				byType[after.Obj()] = m
				moves = append(moves, m)
			}
			m.released = append(m.released, before.Obj())
			m.names = append(m.names, releasedName{name, pkg, current[newPath].Types})
			flattenGenericAlias(pkg.Scope().Lookup(name), before)
			flattenGenericAlias(current.lookup(newPath, name), after)
		}
	}
	return slices.DeleteFunc(moves, func(m *movedType) bool { return !m.hasMoved() })
}

// hasMoved reports whether one of the type's names is outside the package that now defines it, or is in a package
// whose path has changed, or is an alias that a rename has left.
func (m *movedType) hasMoved() bool {
	for _, n := range m.names {
		isRenamed := n.name != m.current.Name() && n.before.Scope().Lookup(m.current.Name()) == nil
		if n.after != m.current.Pkg() || n.before.Path() != n.after.Path() || isRenamed {
			return true
		}
	}
	return false
}

// flattenGenericAlias overwrites obj, if it is an alias of the generic type t, with a name for t itself.
// apidiff cannot match a generic type with a generic alias of it.
func flattenGenericAlias(obj types.Object, t *types.Named) {
	if alias := obj.(*types.TypeName); alias.IsAlias() && t.TypeParams().Len() > 0 {
		*alias = *types.NewTypeName(alias.Pos(), alias.Pkg(), alias.Name(), t)
	}
}

// currentPath returns the path in the current tree t of the package that the released tree has at path. That is
// the same path, unless the package is internal and no longer exists there. Such a package is taken to have
// moved if exactly one new package has all of its exported types.
func (t tree) currentPath(released tree, path string) string {
	if t[path] != nil || !strings.Contains("/"+path+"/", "/internal/") {
		return path
	}
	var candidates []string
	for _, other := range slices.Sorted(maps.Keys(t)) {
		if released[other] == nil && t.hasExportedTypes(other, released[path].Types.Scope()) {
			candidates = append(candidates, other)
		}
	}
	if len(candidates) != 1 {
		return path
	}
	return candidates[0]
}

// hasExportedTypes reports whether the package at path declares the name of every exported type in scope.
func (t tree) hasExportedTypes(path string, scope *types.Scope) bool {
	for _, name := range scope.Names() {
		if token.IsExported(name) && definedType(scope.Lookup(name)) != nil && t.lookup(path, name) == nil {
			return false
		}
	}
	return true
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

// alignNames gives the type the same qualified name in both trees. before is the released package that apidiff is
// about to compare. If the type has a name in that package, alignNames chooses it, so that apidiff compares the
// type's fields and methods.
func (m *movedType) alignNames(before *types.Package) {
	if n := m.names[0]; n.before.Path() != n.after.Path() { // an internal package has moved
		*m.released[0] = *types.NewTypeName(m.released[0].Pos(), n.after, n.name, m.released[0].Type())
		return
	}
	// common is the name that the type gets in both trees: one in the package being compared, or else the
	// first. The objects are overwritten in place, so that all references to them change too.
	common := m.names[0]
	if i := slices.IndexFunc(m.names, func(n releasedName) bool { return n.before == before }); i >= 0 {
		common = m.names[i]
	}
	for _, obj := range m.released {
		*obj = *types.NewTypeName(obj.Pos(), common.before, common.name, obj.Type())
	}
	*m.current = *types.NewTypeName(m.current.Pos(), common.after, common.name, m.current.Type())
}
