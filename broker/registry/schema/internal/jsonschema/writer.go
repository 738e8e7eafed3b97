package jsonschema

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// A compatibility check asks whether the reader's schema accepts every value that the writer's does. This file
// represents the writer's values, and splits them into cases that can be checked one by one. A node is a subschema.
// comparison.spend charges steps to the check's budget, and sets c.err when that is used up.

// conjunction stands for the values that match all of its nodes, which are sorted by id. A node that is itself a
// conjunction, as for allOf, is replaced by its parts (node.all). A check may ignore any node: that only gives the
// writer more values, so it cannot make an incompatible reader pass.
type conjunction []*node

// conjoin returns the conjunction of w and more nodes, which may be nil.
func (c *comparison) conjoin(w conjunction, more ...*node) conjunction {
	c.spend(len(w))
	result := slices.DeleteFunc(slices.Clone(w), (*node).acceptsAll)
	expanded := map[*node]bool{}
	for pending := slices.Clone(more); len(pending) > 0; {
		n := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		c.spend(1)
		switch {
		case n.acceptsAll() || expanded[n]:
		case len(n.all) > 0:
			expanded[n] = true
			pending = append(pending, n.all...)
			if n.hasUnevaluated() {
				result = append(result, n) // A reader with the same keywords needs to find it.
			}
		default:
			result = append(result, n)
		}
	}
	if len(result) == 0 {
		return conjunction{anything}
	}
	slices.SortFunc(result, func(a, b *node) int { return cmp.Compare(a.id, b.id) })
	return slices.Compact(result)
}

func (n *node) hasUnevaluated() bool {
	return !n.unevaluatedProperties.acceptsAll() || !n.unevaluatedItems.acceptsAll()
}

func (w conjunction) key() string {
	var key []byte
	for _, n := range w {
		key = binary.AppendVarint(key, int64(n.id))
	}
	return string(key)
}

func (w conjunction) types() typeSet {
	types := allTypes
	for _, n := range w {
		types &= n.types
	}
	return types
}

func (w conjunction) acceptsAll() bool {
	return len(w) == 1 && w[0] == anything
}

func (w conjunction) has(test func(*node) bool) bool {
	return slices.ContainsFunc(w, test)
}

// collect returns the subschema that the function selects from each node.
func (w conjunction) collect(subschema func(*node) *node) []*node {
	var nodes []*node
	for _, n := range w {
		nodes = append(nodes, subschema(n))
	}
	return nodes
}

// counts returns the intersection of the ranges that rangeOf selects from the nodes, such as minItems to maxItems.
func (w conjunction) counts(rangeOf func(*node) countRange) countRange {
	result := anyCount
	for _, n := range w {
		r := rangeOf(n)
		result = countRange{max(result.min, r.min), min(result.max, r.max)}
	}
	return result
}

// candidates returns a list that includes every value of w, and possibly others. It is valid only if finite is true,
// which is the case if w has an enum, or allows only null and booleans.
func (w conjunction) candidates() (values []any, finite bool) {
	for _, n := range w {
		if n.enum != nil {
			return n.enum.values, true
		}
	}
	return []any{nil, false, true}, w.types()&^(typeNull|typeBoolean) == 0
}

func (w conjunction) requires(name string) bool {
	return w.has(func(n *node) bool { return n.required[name] })
}

func (w conjunction) declares(name string) bool {
	return w.has(func(n *node) bool { return n.properties[name] != nil })
}

// splitUnion returns one conjunction for each branch of w's first union, or none.
func (c *comparison) splitUnion(w conjunction) []conjunction {
	i := slices.IndexFunc(w, func(n *node) bool { return len(n.branches) > 0 })
	if i < 0 {
		return nil
	}
	rest := slices.Concat(w[:i], w[i+1:])
	var cases []conjunction
	for _, branch := range w[i].branches {
		if c.err != nil {
			break
		}
		cases = append(cases, c.conjoin(rest, branch))
	}
	return cases
}

// splitTypes returns one conjunction for each type of w, or none if it has only one.
func (c *comparison) splitTypes(w conjunction) []conjunction {
	names := w.types().names()
	if len(names) < 2 {
		return nil
	}
	var cases []conjunction
	for _, name := range names {
		cases = append(cases, c.conjoin(w, ofType[typesNamed([]string{name})]))
	}
	return cases
}
