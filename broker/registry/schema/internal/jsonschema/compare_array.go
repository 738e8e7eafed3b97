package jsonschema

import "fmt"

// This file is the part of the compatibility check (compare.go) that compares arrays. A node is a subschema, and the
// node called nothing is the schema false. The writer is a conjunction: a list of nodes that its values must all match.
// c.conjoin(nil, nodes...) builds one.

// checkArray returns the reasons why the reader r rejects arrays that the writer w allows.
func (c *comparison) checkArray(r *node, w conjunction) problems {
	itemCount := func(n *node) countRange { return n.itemCount }
	found := checkCounts(r, w, "Items", itemCount)
	if r.uniqueItems && !w.has(func(n *node) bool { return n.uniqueItems }) {
		found.add(problemf("UNIQUE_ITEMS_ADDED", "the reader requires unique items, but the writer does not"))
	}
	found.add(c.checkContains(r, w))

	// Compare the items by index. A schema has a subschema for each index of its prefix (a tuple), and one for the rest.
	writerPrefix := 0
	for _, n := range w {
		writerPrefix = max(writerPrefix, len(n.prefixItems))
	}
	// The index after both tuples stands for all later ones.
	rest := max(writerPrefix, len(r.prefixItems))
	maxItems := w.counts(itemCount).max
	for i := 0; i <= rest && i < maxItems && c.err == nil; i++ {
		item := c.conjoin(nil, w.collect(func(n *node) *node { return n.item(i) })...)
		if item.types() == 0 {
			break // The writer allows no value at this index, so its arrays end here.
		}
		itemProblems := c.check(r.item(i), item)
		if len(itemProblems) == 0 {
			continue
		}
		// If an item was added or removed, report that instead of the details.
		step := fmt.Sprintf("[%d]", i)
		switch {
		case i == rest:
			step = "[*]"
			if r.additionalItems == nothing {
				itemProblems = problemf("ADDITIONAL_ITEMS_REMOVED",
					"the reader accepts at most %d items, but the writer allows more", len(r.prefixItems))
			}
		case i >= writerPrefix && item.acceptsAll():
			itemProblems = problemf("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "the reader constrains this item, but the writer allows any value for it")
		case i >= len(r.prefixItems) && r.additionalItems == nothing:
			itemProblems = problemf("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", "the writer has this item, but the reader allows no additional items")
		}
		found.add(itemProblems.under(step))
	}
	return found
}

// checkContains checks that the writer's arrays have enough, and few enough, items that match the reader's "contains".
// The writer guarantees the minimum if it requires as many items of a subschema that is no wider. It guarantees the
// maximum if it allows no more items of a subschema that is no narrower.
//
// c.reads(a, b) reports whether a accepts every value of b. c.readsExactly does so without the exceptions that the
// compatibility policy permits.
func (c *comparison) checkContains(r *node, w conjunction) problems {
	enough := r.containsCount.min == 0 || w.has(func(n *node) bool {
		return n.containsCount.min >= r.containsCount.min && c.reads(r.contains, c.conjoin(nil, n.contains))
	})
	fewEnough := r.containsCount.max == anyCount.max || w.has(func(n *node) bool {
		return n.containsCount.max <= r.containsCount.max && c.readsExactly(n.contains, r.contains)
	})
	if enough && fewEnough {
		return nil
	}
	return problemf("CONTAINS_NARROWED", `the reader's "contains" rejects arrays that the writer may allow`)
}
