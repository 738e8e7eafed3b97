package jsonschema

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file converts a schema that the library has compiled to a graph of nodes, on which the package compares schemas
// and computes the cost of a validation. A node is a subschema in a form that is the same for all drafts:
//   - A conjunction matches a value if all its parts (node.all) do. The parts come from $ref, allOf, anyOf and oneOf.
//   - A union is one anyOf or oneOf, and has branches.
//   - A leaf has the remaining keywords, such as type and properties, whose subschemas are nodes again.
//   - An opaque node stands for a subschema whose meaning is unknown.

// maxInPlaceDepth limits a chain of in-place subschemas: those that apply to the same value as their parent, as with
// $ref and allOf, rather than to a property or an item of it.
const maxInPlaceDepth = 200

// graphBuilder converts the library's compiled schemas to nodes, and adjusts them for validation.
type graphBuilder struct {
	// anchors counts the declarations of each dynamic anchor.
	anchors  map[string]int
	digest   [sha256.Size]byte // of the schema's text and imports; opaque nodes are compared by it
	bySchema map[*library.Schema]*node
	nodes    []*node
}

// buildGraph converts a compiled schema to nodes, and returns the root. It takes two passes, because references can
// form cycles: the first creates and links the nodes, and the second (finish) computes what depends on a node's parts.
func buildGraph(compiled *library.Schema, anchors map[string]int, digest [sha256.Size]byte, a *memory.Allowance) (*node, error) {
	b := graphBuilder{anchors: anchors, digest: digest, bySchema: map[*library.Schema]*node{}}
	root := b.node(compiled)
	const bytesPerNode = 6000 // with its compiled schema, which may be a part of a metaschema
	if err := a.Charge(bytesPerNode * len(b.nodes)); err != nil {
		return nil, err
	}
	heights := map[*node]int{}
	for _, n := range b.nodes {
		if err := finish(n, heights); err != nil {
			return nil, err
		}
		if n.compiled != nil {
			replaceItems(n.compiled)
		}
	}
	return root, nil
}

// finish derives the JSON types that n accepts from its parts or branches, and then seals n, which computes the
// signature by which nodes are compared. It fails for a cycle or a long chain of in-place subschemas. heights has the
// length of the longest such chain from each finished node, and 0 for a node in progress.
func finish(n *node, heights map[*node]int) error {
	height, visited := heights[n]
	if visited && height == 0 {
		return errors.New("a $ref leads back to itself without descending into a property or an item")
	}
	// Opaque nodes are already complete, and so are the predefined nodes, which have negative ids.
	if visited || n.id < 0 || n.opaque != "" {
		return nil
	}
	heights[n] = 0
	for _, child := range n.inPlace() {
		if err := finish(child, heights); err != nil {
			return err
		}
		height = max(height, heights[child])
	}
	if height >= maxInPlaceDepth {
		return fmt.Errorf("a chain of $ref, allOf, anyOf, oneOf, not and if is more than %d steps long", maxInPlaceDepth)
	}
	heights[n], n.height = height+1, height+1
	for _, part := range n.all {
		n.types &= part.types
	}
	for _, branch := range n.branches {
		n.types |= branch.types
	}
	n.seal()
	return nil
}

func (b *graphBuilder) add(compiled *library.Schema) *node {
	n := newNode(len(b.nodes), compiled)
	if compiled.Types != nil {
		n.declaredTypes = typesNamed(compiled.Types.ToStrings())
	}
	b.nodes = append(b.nodes, n)
	return n
}

// node converts a subschema, which the library gives as a *Schema, a bool or nil.
func (b *graphBuilder) node(subschema any) *node {
	s, _ := subschema.(*library.Schema)
	if s != nil && s.Bool != nil {
		subschema = *s.Bool
	}
	switch {
	case subschema == true:
		return anything
	case subschema == false:
		return nothing
	case s == nil:
		return nil
	}
	if n, ok := b.bySchema[s]; ok {
		return n
	}
	n := b.add(s)
	b.bySchema[s] = n
	if s.Ref != nil && s.DraftVersion < 2019 {
		// These drafts ignore the siblings of $ref, but the library compiles a few.
		s.Const, s.Contains, s.PropertyNames, s.If, s.Then, s.Else = nil, nil, nil, nil, nil, nil
	}
	replaceKeywords(s) // moves enum, const and uniqueItems to s.Extensions, as linear-time implementations
	n.all = b.parts(s)
	// A leaf treats unevaluatedProperties and unevaluatedItems as additionalProperties and additionalItems. That is
	// wrong if other subschemas can evaluate properties or items too, so such a schema becomes a conjunction.
	hasUnevaluated := s.UnevaluatedProperties != nil || s.UnevaluatedItems != nil
	seesAnnotations := s.If != nil || s.Contains != nil || len(s.DependentSchemas)+len(s.Dependencies) > 0
	if len(n.all) == 0 && !(hasUnevaluated && seesAnnotations) {
		b.fillLeaf(n)
		return n
	}
	b.fillConjunction(n)
	return n
}

// fillConjunction completes a conjunction. It keeps the unevaluated keywords, and gets one more part: a leaf with
// the keywords that its other parts do not cover.
func (b *graphBuilder) fillConjunction(n *node) {
	s := n.compiled
	rest := *s
	rest.Ref, rest.AllOf, rest.AnyOf, rest.OneOf = nil, nil, nil, nil
	rest.UnevaluatedProperties, rest.UnevaluatedItems = nil, nil
	if s.Ref == nil || s.DraftVersion >= 2019 {
		leaf := b.add(&rest)
		b.fillLeaf(leaf)
		n.all = append(n.all, leaf)
	}
	n.unevaluatedProperties, n.unevaluatedItems = b.node(s.UnevaluatedProperties), b.node(s.UnevaluatedItems)
}

func (b *graphBuilder) list(schemas []*library.Schema) []*node {
	var nodes []*node
	for _, s := range schemas {
		nodes = append(nodes, b.node(s))
	}
	return nodes
}

// parts converts the keywords that make s a conjunction.
func (b *graphBuilder) parts(s *library.Schema) []*node {
	var parts []*node
	if !b.resolveDynamicRefs(s) {
		n := opaqueNode("a $dynamicRef or $recursiveRef whose anchor is declared more than once", b.digest)
		n.id = len(b.nodes)
		b.nodes = append(b.nodes, n)
		parts = append(parts, n)
	}
	if s.Ref != nil {
		parts = append(parts, b.node(s.Ref))
	}
	parts = append(parts, b.list(s.AllOf)...)
	if len(s.AnyOf) > 0 {
		parts = append(parts, b.union(&library.Schema{AnyOf: s.AnyOf}))
	}
	if len(s.OneOf) > 0 {
		parts = append(parts, b.union(&library.Schema{OneOf: s.OneOf}))
	}
	return parts
}

func (b *graphBuilder) union(s *library.Schema) *node {
	n := b.add(s)
	n.types = 0 // finish adds those of the branches.
	n.exclusive = len(s.OneOf) > 1
	n.branches = b.list(slices.Concat(s.AnyOf, s.OneOf))
	return n
}

// resolveDynamicRefs turns the dynamic references of s into static ones. It reports whether that kept
// their meaning, which it does if each has only one possible target.
func (b *graphBuilder) resolveDynamicRefs(s *library.Schema) bool {
	static := true
	if target := s.RecursiveRef; target != nil {
		static = !target.RecursiveAnchor || b.anchors[recursiveAnchor] == 1
		s.AllOf = append(s.AllOf, target)
	}
	if ref := s.DynamicRef; ref != nil {
		dynamic := ref.Anchor != "" && ref.Anchor == ref.Ref.DynamicAnchor
		static = static && (!dynamic || b.anchors[ref.Anchor] == 1)
		s.AllOf = append(s.AllOf, ref.Ref)
	}
	s.RecursiveRef, s.DynamicRef = nil, nil
	return static
}

func (b *graphBuilder) fillLeaf(n *node) {
	s := n.compiled
	n.types = n.declaredTypes
	for _, extension := range s.Extensions {
		switch extension := extension.(type) {
		case *enum:
			n.enum = extension
			n.types &= extension.types
		case uniqueItems:
			n.uniqueItems = true
		}
	}
	n.not, n.condition, n.then, n.otherwise = b.node(s.Not), b.node(s.If), b.node(s.Then), b.node(s.Else)
	n.minimum = tighter(s.Minimum, s.ExclusiveMinimum, lowerBound)
	n.maximum = tighter(s.Maximum, s.ExclusiveMaximum, upperBound)
	n.multipleOf = s.MultipleOf
	n.length = anyCount.with(s.MinLength, s.MaxLength)
	n.pattern, _ = s.Pattern.(*pattern)
	if s.Format != nil {
		n.format = s.Format.Name
	}
	b.fillArray(n, s)
	b.fillObject(n, s)
}

func (b *graphBuilder) fillArray(n *node, s *library.Schema) {
	n.itemCount = anyCount.with(s.MinItems, s.MaxItems)
	switch items := s.Items.(type) {
	case []*library.Schema:
		n.prefixItems, n.additionalItems = b.list(items), b.node(s.AdditionalItems)
	case *library.Schema:
		n.additionalItems = b.node(items)
	default:
		n.prefixItems, n.additionalItems = b.list(s.PrefixItems), b.node(s.Items2020)
	}
	if n.additionalItems == nil {
		n.additionalItems = b.node(s.UnevaluatedItems)
	}
	if s.Contains != nil {
		n.contains = b.node(s.Contains)
		n.containsCount = countRange{1, anyCount.max}.with(s.MinContains, s.MaxContains)
	}
}

func (b *graphBuilder) fillObject(n *node, s *library.Schema) {
	n.propertyCount = anyCount.with(s.MinProperties, s.MaxProperties)
	for _, name := range s.Required {
		put(&n.required, name, true)
	}
	for _, name := range sortedKeys(s.Properties) {
		property := s.Properties[name]
		put(&n.properties, name, b.node(property))
		if property.Default != nil {
			put(&n.defaulted, name, true)
		}
	}
	for expression := range s.PatternProperties {
		n.patternProperties = append(n.patternProperties, patternProperty{pattern: expression.(*pattern)})
	}
	slices.SortFunc(n.patternProperties, func(a, b patternProperty) int { return strings.Compare(a.pattern.text, b.pattern.text) })
	for i, p := range n.patternProperties {
		n.patternProperties[i].schema = b.node(s.PatternProperties[p.pattern])
	}
	n.additionalProperties, n.propertyNames = b.node(s.AdditionalProperties), b.node(s.PropertyNames)
	if n.additionalProperties == nil {
		n.additionalProperties = b.node(s.UnevaluatedProperties)
	}

	b.fillDependencies(n, s)
}

// fillDependencies converts dependentRequired and dependentSchemas, and merges into them the older keyword
// "dependencies", whose entries can be of either kind.
func (b *graphBuilder) fillDependencies(n *node, s *library.Schema) {
	n.dependentRequired = s.DependentRequired
	for _, name := range sortedKeys(s.DependentSchemas) {
		put(&n.dependentSchemas, name, b.node(s.DependentSchemas[name]))
	}
	for _, name := range sortedKeys(s.Dependencies) {
		if names, ok := s.Dependencies[name].([]string); ok {
			put(&n.dependentRequired, name, slices.Concat(n.dependentRequired[name], names))
			continue
		}
		dependency := b.node(s.Dependencies[name])
		if other := n.dependentSchemas[name]; other != nil {
			both := b.add(&library.Schema{AllOf: []*library.Schema{other.compiled, dependency.compiled}})
			both.all = []*node{other, dependency}
			dependency = both
		}
		put(&n.dependentSchemas, name, dependency)
	}
}

// put allocates a map for its first entry, since most nodes need none.
func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

// tighter returns the tighter of an inclusive and an exclusive bound, either of which may be nil. direction is
// lowerBound or upperBound.
func tighter(inclusive, exclusive *big.Rat, direction int) bound {
	if exclusive == nil || inclusive != nil && inclusive.Cmp(exclusive) == direction {
		return bound{value: inclusive}
	}
	return bound{value: exclusive, exclusive: true}
}

func (r countRange) with(minimum, maximum *int) countRange {
	if minimum != nil {
		r.min = *minimum
	}
	if maximum != nil {
		r.max = *maximum
	}
	return r
}
