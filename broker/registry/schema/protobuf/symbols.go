package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// keywords are the words that a parser may take for syntax if a type name begins with one. Such a name is printed with
// more qualification.
var keywords = strings.Fields(`
	bool bytes double fixed32 fixed64 float int32 int64 sfixed32 sfixed64 sint32 sint64 string uint32 uint64
	enum export extend extensions group local map message oneof option optional repeated required reserved stream`)

// symbolTable is the set of declarations and packages of a file and its imports. The printer uses
// it to spell each name in one way, however the source spelled it.
type symbolTable map[symbol]bool

type symbol struct {
	scope protoreflect.FullName
	name  protoreflect.Name
}

func newSymbolTable(files *protoregistry.Files) symbolTable {
	table := symbolTable{}
	files.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for name := file.Package(); name != ""; name = name.Parent() {
			table[symbol{name.Parent(), name.Name()}] = true
		}
		_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
			table[symbol{d.FullName().Parent(), d.FullName().Name()}] = true
			return nil
		})
		return true
	})
	return table
}

// typeName returns the name by which the declaration from refers to the type target. In the same package, the name is
// relative to the innermost scope that the two share, unless it is shadowed: pkg.A.B refers to pkg.A.C as "C".
func (t symbolTable) typeName(target, from protoreflect.Descriptor) string {
	name, scope := target.FullName(), from.FullName()
	if target.ParentFile().Package() == from.ParentFile().Package() {
		shared := scope
		for shared != "" && !strings.HasPrefix(string(name), string(shared)+".") {
			shared = shared.Parent()
		}
		relative := strings.TrimPrefix(string(name[len(shared):]), ".")
		if t.resolvesIn(relative, scope, shared) {
			return relative
		}
	}
	return t.fullName(name, scope)
}

// fullName spells a full name inside scope, with a leading dot only if it needs one.
func (t symbolTable) fullName(name, scope protoreflect.FullName) string {
	if t.resolvesIn(string(name), scope, "") {
		return string(name)
	}
	return "." + string(name)
}

// resolvesIn reports whether name, which is relative to the enclosing scope outer, keeps its meaning when it is written
// in scope. Protobuf looks up a name's first component from the innermost scope outwards, so no scope on the way to
// outer may declare that component. Nor may it be a keyword.
func (t symbolTable) resolvesIn(name string, scope, outer protoreflect.FullName) bool {
	first, _, _ := strings.Cut(name, ".")
	for ; scope != outer; scope = scope.Parent() {
		if t[symbol{scope, protoreflect.Name(first)}] {
			return false
		}
	}
	return !slices.Contains(keywords, first)
}
