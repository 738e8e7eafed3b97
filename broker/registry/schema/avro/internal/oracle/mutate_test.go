//go:build interop

package oracle

import (
	"fmt"
	"slices"
)

// invalidSuffix makes a name invalid.
const invalidSuffix = "-invalid"

// uses appends each place that holds a type, visiting a named type's fields once.
func uses(place **avroType, found []**avroType) []**avroType {
	t := *place
	visited := slices.ContainsFunc(found, func(other **avroType) bool { return *other == t })
	found = append(found, place)
	if visited {
		return found
	}
	for i := range t.children {
		found = uses(&t.children[i], found)
	}
	for _, f := range t.fields {
		found = uses(&f.typ, found)
	}
	return found
}

func removeOne[T any](g *generator, items []T) []T {
	if len(items) == 0 {
		return items
	}
	i := g.IntN(len(items))
	return slices.Delete(items, i, i+1)
}

func shuffle[T any](g *generator, items []T) {
	g.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
}

func (g *generator) mutate(root **avroType) {
	place := pick(g.Rand, uses(root, nil))
	t := *place
	switch choice := g.IntN(12); {
	case choice == 0:
		*place = g.anyType(1)
	case choice == 1 && t.kind != "union":
		union := &avroType{kind: "union", children: []*avroType{t}}
		g.addBranch(union, g.anyType(1))
		*place = union
	case choice == 2 && t.kind != "union":
		g.decorate(t)
	case choice < 6 && t.name != "":
		g.rename(t)
	case t.kind == "record":
		g.mutateRecord(t)
	case t.kind == "enum":
		g.mutateEnum(t)
	case t.kind == "fixed":
		t.size = g.IntN(4)
	case t.kind == "union":
		g.mutateUnion(place)
	case t.kind == "array" || t.kind == "map":
		t.kind = pick(g.Rand, []string{"array", "map"})
	case t.kind == "bytes" || t.kind == "string":
		t.kind = pick(g.Rand, []string{"bytes", "string"})
	default:
		t.kind = pick(g.Rand, []string{"int", "long", "float", "double"})
	}
}

func (g *generator) rename(t *avroType) {
	if g.oneIn(3) && t.space != "" {
		t.space = fmt.Sprint("moved", g.Uint32())
		return
	}
	if !g.oneIn(4) {
		t.aliases = append(t.aliases, pick(g.Rand, []string{t.name, t.fullName(), "." + t.name, "other." + t.name}))
	}
	t.name = fmt.Sprint("Renamed", g.Uint32())
	if g.oneIn(20) {
		t.name += invalidSuffix
	}
}

func (g *generator) mutateRecord(t *avroType) {
	name := pick(g.Rand, fieldNames)
	taken := slices.ContainsFunc(t.fields, func(f *field) bool { return f.name == name })
	switch choice := g.IntN(8); {
	case len(t.fields) == 0 || (choice < 3 && !taken):
		t.fields = append(t.fields, g.field(name, 1))
	case choice < 4:
		t.fields = removeOne(g, t.fields)
	case choice == 4:
		shuffle(g, t.fields)
	case choice == 5:
		f := pick(g.Rand, t.fields)
		f.aliases = append(f.aliases, name)
	default:
		f := pick(g.Rand, t.fields)
		if !g.oneIn(4) {
			f.aliases = append(f.aliases, f.name)
		}
		f.name += "2"
	}
}

func (g *generator) mutateEnum(t *avroType) {
	if symbol := pick(g.Rand, symbols); !slices.Contains(t.symbols, symbol) {
		t.symbols = append(t.symbols, symbol)
	} else {
		t.symbols = removeOne(g, t.symbols)
	}
	shuffle(g, t.symbols)
	if g.oneIn(3) || !slices.Contains(t.symbols, t.defaultSymbol) {
		t.defaultSymbol = pick(g.Rand, append([]string{""}, t.symbols...))
	}
}

func (g *generator) mutateUnion(place **avroType) {
	t := *place
	switch choice := g.IntN(4); {
	case choice == 0 || len(t.children) == 0:
		g.addBranch(t, g.anyType(1))
	case choice == 1:
		t.children = removeOne(g, t.children)
	case choice == 2:
		shuffle(g, t.children)
	default:
		*place = pick(g.Rand, t.children)
	}
}
