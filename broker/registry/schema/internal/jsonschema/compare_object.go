package jsonschema

import "slices"

// This file is the part of the compatibility check (compare.go) that compares objects. It uses these terms:
//   - A node is a subschema. A nil node accepts every value, and the node called nothing is the schema false.
//   - The writer is a conjunction: a list of nodes that its values must all match. c.conjoin builds one. If its types()
//     is 0, it allows no value.
//   - A property is covered if a node declares it or matches it by a pattern, so additionalProperties does not apply.
//   - A pattern cannot be evaluated if it needs a feature such as backreferences. Its field compiled is then nil.
//   - c.policy selects the unsafe changes that pass. exact permits none, strict permits requiring a property that has a
//     default, and lenient also permits adding and removing optional properties.
//   - c.spend charges work to the comparison's budget, and sets c.err when that is used up.

// checkObject returns the reasons why the reader r rejects objects that the writer w allows. It compares properties in
// three groups: those that either side declares by name, the others that match a pattern of the reader, and the rest.
//
// The kinds of problem name a schema's content model. That is open if undeclared properties may have any value, closed
// if they are forbidden, and otherwise partially open.
func (c *comparison) checkObject(r *node, w conjunction) problems {
	found := checkCounts(r, w, "Properties", func(n *node) countRange { return n.propertyCount })
	found.add(c.checkRequired(r, w))
	names := c.declaredNames(append(conjunction{r}, w...))
	for _, name := range names {
		if c.err != nil || len(found) == maxProblems {
			return found
		}
		if propertyProblems := c.checkProperty(r, w, name); len(propertyProblems) > 0 {
			found.add(propertyProblems.under(propertyStep(name)))
		}
	}
	for _, p := range r.patternProperties {
		found.add(c.checkPatternProperty(p, w).under("[/" + clip(p.pattern.text, maxQuoteBytes) + "/]"))
	}
	found.add(c.checkAdditionalProperties(r, w).under(".*"))
	found.add(c.checkPropertyNames(r, w))
	found.add(c.checkDependencies(r, w))
	return found
}

// spendOnName charges for sorting a name and for looking it up in each node of w.
func (c *comparison) spendOnName(name string, w conjunction) {
	c.spend((2 + len(w)) * (1 + len(name)/64))
}

func (c *comparison) declaredNames(nodes []*node) []string {
	var names []string
	for _, n := range nodes {
		for name := range n.properties {
			c.spendOnName(name, nil)
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *comparison) checkRequired(r *node, w conjunction) problems {
	var found problems
	for _, name := range sortedKeys(r.required) {
		c.spendOnName(name, w)
		if c.err != nil || len(found) == maxProblems {
			break
		}
		usesDefault := r.defaulted[name] && c.policy != exact
		if !w.requires(name) && !usesDefault {
			missing := problemf("REQUIRED_ATTRIBUTE_ADDED",
				"the reader requires this property and has no default for it, but the writer does not require it")
			found.add(missing.under(propertyStep(name)))
		}
	}
	return found
}

// matchesName reports whether p matches a property name. It is false for a pattern that cannot be evaluated.
func (c *comparison) matchesName(p *pattern, name string) bool {
	c.spend(p.matchCost(name))
	return c.err == nil && p.MatchString(name)
}

// writerProperty returns what the writer is known to guarantee for a property.
func (c *comparison) writerProperty(w conjunction, name string) conjunction {
	c.spendOnName(name, w)
	var schemas []*node
	for _, n := range w {
		property, covered := n.properties[name]
		schemas = append(schemas, property)
		for _, p := range n.patternProperties {
			matches := c.matchesName(p.pattern, name)
			if matches {
				schemas = append(schemas, p.schema)
			}
			covered = covered || matches || p.pattern.compiled == nil
		}
		if !covered {
			schemas = append(schemas, n.additionalProperties)
		}
	}
	return c.conjoin(nil, schemas...)
}

// checkProperty compares a property that the reader or the writer declares.
func (c *comparison) checkProperty(r *node, w conjunction, name string) problems {
	written := c.writerProperty(w, name)
	property, covered := r.properties[name]
	found := slices.Clone(c.check(property, written))
	if len(found) > 0 && !w.declares(name) {
		found = c.addedProperty(found, written)
	}
	for _, p := range r.patternProperties {
		matches := c.matchesName(p.pattern, name)
		covered = covered || matches
		// A pattern that cannot be evaluated may match. If the writer has it too, checkPatternProperty compares the two.
		mayMatch := p.pattern.compiled == nil && !w.has(func(n *node) bool { return c.patternSchema(n, p.pattern) != nil })
		if matches || mayMatch {
			found.add(c.check(p.schema, written))
		}
	}
	if covered {
		return found
	}
	found.add(c.removedProperty(r, written, w.requires(name)))
	return found
}

// addedProperty explains the problems of a property that only the reader declares.
func (c *comparison) addedProperty(details problems, written conjunction) problems {
	if !written.acceptsAll() {
		found := problemf("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
			"only the reader declares this property, and it rejects values that the writer's additionalProperties or patternProperties allow")
		found.add(details)
		return found
	}
	if c.policy == lenient {
		return nil
	}
	return problemf("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
		"only the reader declares this property, and the writer allows any value for it because its additionalProperties is not false")
}

// removedProperty compares a property of the writer with the reader's additionalProperties.
func (c *comparison) removedProperty(r *node, written conjunction, required bool) problems {
	details := c.check(r.additionalProperties, written)
	if len(details) == 0 {
		return nil
	}
	if r.additionalProperties != nothing {
		found := problemf("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
			"only the writer declares this property, and the reader's additionalProperties rejects some of its values")
		found.add(details)
		return found
	}
	if c.policy == lenient && !required {
		return nil
	}
	return problemf("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
		"only the writer declares this property, and the reader's additionalProperties is false")
}

// patternSchema returns the subschema that n has for the same pattern, or nil.
func (c *comparison) patternSchema(n *node, p *pattern) *node {
	c.spend(1 + len(n.patternProperties))
	for _, other := range n.patternProperties {
		if other.pattern.text == p.text {
			return other.schema
		}
	}
	return nil
}

// checkPatternProperty compares the undeclared properties that match a pattern of the reader.
func (c *comparison) checkPatternProperty(p patternProperty, w conjunction) problems {
	if c.err != nil {
		return nil
	}
	same := w.collect(func(n *node) *node { return c.patternSchema(n, p.pattern) })
	if slices.ContainsFunc(same, func(n *node) bool { return n != nil }) {
		return c.check(p.schema, c.conjoin(nil, same...))
	}
	return c.checkUndeclared(p.schema, w, p.pattern.excludes)
}

// checkAdditionalProperties compares the undeclared properties that match no pattern of the reader.
func (c *comparison) checkAdditionalProperties(r *node, w conjunction) problems {
	details := c.checkUndeclared(r.additionalProperties, w, func(p *pattern) bool { return c.patternSchema(r, p) != nil })
	if len(details) == 0 {
		return nil
	}
	if r.additionalProperties == nothing {
		return problemf("ADDITIONAL_PROPERTIES_REMOVED", "the reader's additionalProperties is false, but the writer allows undeclared properties")
	}
	found := problemf("ADDITIONAL_PROPERTIES_NARROWED",
		"the reader's additionalProperties rejects values that the writer allows for undeclared properties")
	found.add(details)
	return found
}

// checkUndeclared checks that r accepts the values of the writer's undeclared properties. It is enough that one node of
// w guarantees that: r must accept that node's additionalProperties, and each of its patternProperties that is not
// irrelevant.
func (c *comparison) checkUndeclared(r *node, w conjunction, irrelevant func(*pattern) bool) problems {
	var found problems
	for _, n := range w {
		found = slices.Clone(c.check(r, c.conjoin(nil, n.additionalProperties)))
		for _, p := range n.patternProperties {
			c.spend(1)
			if c.err == nil && !irrelevant(p.pattern) {
				found.add(c.check(r, c.conjoin(nil, p.schema)))
			}
		}
		if len(found) == 0 {
			return nil
		}
	}
	return found
}

// checkPropertyNames checks that the reader's propertyNames accepts all names that the writer's does, or else each
// declared name of a writer that allows no others.
func (c *comparison) checkPropertyNames(r *node, w conjunction) problems {
	if r.propertyNames == nil {
		return nil
	}
	names := c.conjoin(conjunction{ofType[typeString]}, w.collect(func(n *node) *node { return n.propertyNames })...)
	if c.reads(r.propertyNames, names) {
		return nil
	}
	mayBeRejected := func(name string) bool {
		accepted, _ := c.accepts(r.propertyNames, name)
		return !accepted
	}
	for _, n := range w {
		closed := n.additionalProperties == nothing && len(n.patternProperties) == 0
		if closed && !slices.ContainsFunc(c.declaredNames([]*node{n}), mayBeRejected) {
			return nil
		}
	}
	return problemf("PROPERTY_NAMES_NARROWED", "the reader's propertyNames rejects names that the writer may allow")
}

// checkDependencies checks the reader's dependentRequired and dependentSchemas, for the properties that the writer
// allows.
func (c *comparison) checkDependencies(r *node, w conjunction) problems {
	var found problems
	for _, name := range sortedKeys(r.dependentRequired) {
		c.spendOnName(name, w)
		if c.err != nil || c.writerProperty(w, name).types() == 0 {
			continue
		}
		found.add(c.checkDependentRequired(r, w, name))
	}
	for _, name := range sortedKeys(r.dependentSchemas) {
		if c.err != nil || c.writerProperty(w, name).types() == 0 {
			continue
		}
		writerSchemas := w.collect(func(n *node) *node { return n.dependentSchemas[name] })
		details := c.check(r.dependentSchemas[name], c.conjoin(w, writerSchemas...))
		if len(details) > 0 {
			narrowed := problemf("DEPENDENCY_SCHEMA_NARROWED", "with this property the reader applies a schema that rejects values of the writer")
			found.add(narrowed.under(propertyStep(name)))
			found.add(details)
		}
	}
	return found
}

// checkDependentRequired reports the first property that the reader requires together with name, and the writer does not.
func (c *comparison) checkDependentRequired(r *node, w conjunction, name string) problems {
	guaranteed := map[string]bool{name: true}
	for _, n := range w {
		for _, other := range n.dependentRequired[name] {
			c.spendOnName(other, nil)
			guaranteed[other] = true
		}
	}
	for _, other := range r.dependentRequired[name] {
		c.spendOnName(other, w)
		if c.err == nil && !guaranteed[other] && !w.requires(other) {
			missing := problemf("DEPENDENCY_ARRAY_EXTENDED", "with this property the reader also requires %s, but the writer does not", quote(other))
			return missing.under(propertyStep(name))
		}
	}
	return nil
}
