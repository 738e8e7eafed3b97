package jsonschema

type nodePair struct {
	a, b *node
}

// equal reports whether two subschemas have the same keywords, apart from annotations.
func (c *comparison) equal(a, b *node) bool {
	if a == nil || b == nil || a.signature != b.signature {
		return a == b
	}
	assumed := map[nodePair]bool{}
	if !c.equalAssuming(a, b, assumed, 0) {
		return false
	}
	for pair := range assumed {
		c.equalities[pair] = true
	}
	return true
}

// equalAssuming takes the pairs that it has already met as equal, which ends cycles.
func (c *comparison) equalAssuming(a, b *node, assumed map[nodePair]bool, depth int) bool {
	c.spend(1)
	if a == nil || b == nil {
		return a == b
	}
	pair := nodePair{a, b}
	if result, known := c.equalities[pair]; known {
		return result
	}
	if assumed[pair] {
		return true
	}
	if a.signature != b.signature || len(a.children) != len(b.children) || depth > maxComparisonDepth || c.err != nil {
		return false
	}
	c.spend(visitSteps)
	assumed[pair] = true
	for i := range a.children {
		if !c.equalAssuming(a.children[i], b.children[i], assumed, depth+1) {
			c.equalities[pair] = false
			return false
		}
	}
	return true
}
