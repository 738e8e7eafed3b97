//go:build interop

package oracle

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// avroType is the generator's model of a type. All uses of a named type share one.
type avroType struct {
	kind string
	// children are an array's items, a map's values or a union's branches.
	children []*avroType
	// attributes are JSON members that do not affect compatibility.
	attributes []string

	name, space   string
	aliases       []string
	fields        []*field
	symbols       []string
	defaultSymbol string
	size          int
	imported      bool
}

type field struct {
	name       string
	typ        *avroType
	hasDefault bool
	aliases    []string
	attributes []string
}

func (t *avroType) fullName() string {
	switch {
	case t.name == "":
		return t.kind
	case t.space == "":
		return t.name
	}
	return t.space + "." + t.name
}

var (
	primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}
	fieldNames = []string{"a", "b", "c", "d", "e", "größe"}
	symbols    = []string{"A", "B", "C", "D", "E"}

	logicalTypes = map[string][]string{
		"int":    {`"logicalType":"date"`, `"logicalType":"time-millis"`},
		"long":   {`"logicalType":"timestamp-millis"`, `"logicalType":"timestamp-micros"`, `"logicalType":"unknown"`},
		"string": {`"logicalType":"uuid"`, `"avro.java.string":"String"`},
		"bytes":  {`"logicalType":"decimal","precision":9,"scale":2`, `"scale":4,"precision":5,"logicalType":"decimal"`},
		"fixed":  {`"logicalType":"decimal","precision":2`, `"logicalType":"duration"`},
	}
	// Java 1.12.1 throws a NullPointerException for a property with an integer beyond 64 bits, so there is none.
	attributes = []string{
		`"doc":"<b> \"é\" \u001f\t\/ 😀"`, `"doc":""`, `"doc":7`, `"connect.name":"x.Y"`, `"order":"descending"`, `"order":"Ascending"`,
		`"meta":{"z":[1.50,-0,1e3,12345678.9,0.0001,-0.0],"a":null,"z2":9007199254740993}`, `"flag":true`,
	}
)

// generator builds and mutates one schema.
type generator struct {
	*rand.Rand
	// spaces are the namespaces of records. Java cannot refer from inside a namespace to an
	// enclosing record without one, so either all records have one or none has.
	spaces []string
	named  []*avroType
}

func pick[T any](r *rand.Rand, choices []T) T {
	return choices[r.IntN(len(choices))]
}

func (g *generator) oneIn(n int) bool {
	return g.IntN(n) == 0
}

// generatePair returns a schema and a mutation of it. A few percent of the schemas are invalid.
func generatePair(seed, index uint64) [2]schema.Source {
	var pair [2]schema.Source
	for i := range pair {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 2*index))}
		g.spaces = pick(g.Rand, [][]string{{""}, {"shop"}, {"shop", "com.example"}})
		root := g.root()
		if i == 1 {
			g.Rand = rand.New(rand.NewPCG(seed, 2*index+1))
			for range 1 + g.IntN(2) {
				g.mutate(&root)
			}
		}
		pair[i] = g.write(root)
	}
	return pair
}

func (g *generator) root() *avroType {
	if g.oneIn(5) {
		return g.anyType(3)
	}
	return g.record(3)
}

func (g *generator) anyType(depth int) *avroType {
	switch choice := g.IntN(12); {
	case choice < 2 && len(g.named) > 0:
		return pick(g.Rand, g.named)
	case choice == 2:
		return g.enum()
	case choice == 3:
		t := g.define("fixed")
		t.size = 1 + g.IntN(3)
		return t
	case depth == 0 || choice < 7:
		return g.decorate(&avroType{kind: pick(g.Rand, primitives)})
	case choice == 7:
		return g.decorate(&avroType{kind: pick(g.Rand, []string{"array", "map"}), children: []*avroType{g.anyType(depth - 1)}})
	case choice < 10:
		return g.record(depth - 1)
	}
	union := &avroType{kind: "union"}
	for range 1 + g.IntN(4) {
		g.addBranch(union, g.anyType(depth-1))
	}
	return union
}

// addBranch rarely makes the union invalid.
func (g *generator) addBranch(union, branch *avroType) {
	repeated := slices.ContainsFunc(union.children, func(t *avroType) bool { return t.fullName() == branch.fullName() })
	if (!repeated && branch.kind != "union") || g.oneIn(50) {
		union.children = slices.Insert(union.children, g.IntN(len(union.children)+1), branch)
	}
}

func (g *generator) decorate(t *avroType) *avroType {
	t.attributes = g.someAttributes()
	if choices := logicalTypes[t.kind]; choices != nil && g.oneIn(3) {
		t.attributes = append(t.attributes, pick(g.Rand, choices))
	}
	return t
}

func (g *generator) someAttributes() []string {
	var some []string
	for g.oneIn(5) {
		some = append(some, pick(g.Rand, attributes))
	}
	return some
}

func (g *generator) define(kind string) *avroType {
	t := g.decorate(&avroType{kind: kind, name: fmt.Sprint("T", len(g.named)), space: pick(g.Rand, g.spaces)})
	if len(g.named) > 0 && g.oneIn(4) {
		// A namesake in another namespace lets several branches of a union match.
		if other := pick(g.Rand, g.named); other.space != "" && t.space != "" {
			t.name, t.space = other.name, fmt.Sprint("n", len(g.named))
		}
	} else if kind != "record" && g.oneIn(8) {
		t.space = ""
	}
	t.imported = kind != "record" && g.oneIn(6)
	g.named = append(g.named, t)
	return t
}

func (g *generator) enum() *avroType {
	t := g.define("enum")
	t.symbols = slices.Clone(symbols[:1+g.IntN(4)])
	if g.oneIn(2) {
		t.defaultSymbol = t.symbols[0]
	}
	return t
}

func (g *generator) record(depth int) *avroType {
	t := g.define("record")
	for _, name := range fieldNames[:g.IntN(5)] {
		t.fields = append(t.fields, g.field(name, depth))
	}
	return t
}

func (g *generator) field(name string, depth int) *field {
	return &field{name: name, typ: g.anyType(depth), hasDefault: g.oneIn(2), attributes: g.someAttributes()}
}
