package jsonschema

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/big"
	"slices"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// The JSON Schema library validates values, but cannot compare schemas or limit its own work. So a compiled schema is
// converted to a graph of nodes, on which this package checks compatibility and computes the cost of a validation.

// node is a subschema in a form that is the same for all drafts. It is one of four kinds:
//
//   - a conjunction, whose values match every node in the field all, and the unevaluated keywords if it has them;
//   - a union, whose values match one of its branches;
//   - an opaque node, whose meaning is unknown;
//   - a leaf, which has the other keywords.
//
// Nodes can form cycles, but every cycle descends into a property or an item.
type node struct {
	// id is unique within a schema. The shared nodes of types have negative ids.
	id int
	// compiled validates what the node accepts. It is nil in an opaque node.
	compiled *library.Schema
	// types includes the type of every value that the node accepts.
	types typeSet
	// declaredTypes are those of the type keyword. The library rejects the others at once.
	declaredTypes typeSet
	// signature is a hash of the node's own constraints, and children lists its subschemas in a fixed order, with nil
	// for an absent one. Two nodes with the same signature and pairwise equal children accept the same values.
	signature [sha256.Size]byte
	children  []*node
	// height is the length of the longest chain of in-place subschemas that starts with the node.
	height int

	// all has the subschemas of $ref and allOf, a union each for anyOf and oneOf, and a leaf for the rest.
	all                                     []*node
	unevaluatedProperties, unevaluatedItems *node

	branches []*node
	// exclusive is set for oneOf.
	exclusive bool

	// opaque says what cannot be evaluated.
	opaque string

	// The remaining fields are the keywords of a leaf. condition and otherwise stand for "if" and "else".

	// enum has the values of enum or const, or is nil.
	enum                            *enum
	not, condition, then, otherwise *node

	minimum, maximum bound
	multipleOf       *big.Rat

	length  countRange
	pattern *pattern
	// format is the name of a format that validation asserts.
	format string

	itemCount, containsCount countRange
	uniqueItems              bool
	prefixItems              []*node
	// additionalItems applies after prefixItems.
	additionalItems, contains *node

	propertyCount                       countRange
	required                            map[string]bool
	properties                          map[string]*node
	patternProperties                   []patternProperty
	additionalProperties, propertyNames *node
	dependentRequired                   map[string][]string
	dependentSchemas                    map[string]*node
	// defaulted has the properties that have a default.
	defaulted map[string]bool
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// bound is a minimum or a maximum. Its value is nil if there is none.
type bound struct {
	value     *big.Rat
	exclusive bool
}

// The directions of a bound. Each is the result of Cmp between a tighter bound and a looser one.
const (
	lowerBound = 1
	upperBound = -1
)

// countRange includes both of its ends, like the keywords that it stands for.
type countRange struct {
	min, max int
}

var anyCount = countRange{0, math.MaxInt}

func newNode(id int, compiled *library.Schema) *node {
	return &node{
		id: id, compiled: compiled, types: allTypes, declaredTypes: allTypes,
		length: anyCount, itemCount: anyCount, containsCount: anyCount, propertyCount: anyCount,
	}
}

// opaqueNode returns a node for something that cannot be evaluated. sourceDigest is the hash of the whole schema and
// its imports, so opaque nodes are equal only if they come from identical schemas.
func opaqueNode(what string, sourceDigest [sha256.Size]byte) *node {
	n := newNode(0, nil)
	n.opaque = what
	n.signature = sha256.Sum256(sourceDigest[:])
	return n
}

// ofType has the nodes that constrain only the type.
var ofType = func() map[typeSet]*node {
	nodes := map[typeSet]*node{}
	add := func(types typeSet, compiled *library.Schema) {
		n := newNode(-1-int(types), compiled)
		n.types, n.declaredTypes = types, types
		n.seal()
		nodes[types] = n
	}
	add(0, &library.Schema{Bool: new(false)})
	add(allTypes, &library.Schema{Bool: new(true)})
	for _, t := range typeNames {
		var types library.Types
		types.Add(t.name)
		add(t.types, &library.Schema{Types: &types})
	}
	return nodes
}()

// The schemas true and false.
var anything, nothing = ofType[allTypes], ofType[0]

// seal computes signature and children from the other fields.
func (n *node) seal() {
	n.children = []*node{
		n.unevaluatedProperties, n.unevaluatedItems, n.not, n.condition, n.then, n.otherwise,
		n.additionalItems, n.contains, n.additionalProperties, n.propertyNames,
	}
	n.children = append(append(append(n.children, n.all...), n.branches...), n.prefixItems...)
	h := sha256.New()
	fmt.Fprintln(h, uint8(n.types), len(n.all), len(n.branches), len(n.prefixItems), n.exclusive, n.uniqueItems, n.format,
		n.length, n.itemCount, n.containsCount, n.propertyCount,
		n.minimum.value, n.minimum.exclusive, n.maximum.value, n.maximum.exclusive, n.multipleOf)
	fmt.Fprintf(h, "%q %q %q %q\n", sortedKeys(n.required), sortedKeys(n.properties), sortedKeys(n.dependentSchemas), n.dependentRequired)
	for _, named := range []map[string]*node{n.properties, n.dependentSchemas} {
		for _, name := range sortedKeys(named) {
			n.children = append(n.children, named[name])
		}
	}
	for _, p := range n.patternProperties {
		fmt.Fprintf(h, "patternProperties %q\n", p.pattern.text)
		n.children = append(n.children, p.schema)
	}
	if n.pattern != nil {
		fmt.Fprintf(h, "pattern %q\n", n.pattern.text)
	}
	if n.enum != nil {
		fmt.Fprintf(h, "enum %q\n", sortedKeys(n.enum.keys))
	}
	h.Sum(n.signature[:0])
	hasChild := slices.ContainsFunc(n.children, func(child *node) bool { return child != nil })
	if !hasChild {
		n.children = nil
	}
}

// acceptsAll reports whether n is nil or has no constraint.
func (n *node) acceptsAll() bool {
	return n == nil || n.signature == anything.signature && n.children == nil
}

// inPlace returns the subschemas that apply to the same value as n.
func (n *node) inPlace() []*node {
	var nodes []*node
	for _, child := range []*node{n.not, n.condition, n.then, n.otherwise} {
		if child != nil {
			nodes = append(nodes, child)
		}
	}
	for _, child := range n.dependentSchemas {
		nodes = append(nodes, child)
	}
	return append(append(nodes, n.all...), n.branches...)
}

// item returns the subschema for an index of an array, or nil.
func (n *node) item(index int) *node {
	if index < len(n.prefixItems) {
		return n.prefixItems[index]
	}
	return n.additionalItems
}
