package jsonschema

import (
	"context"
	"encoding/json"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file decides compatibility: whether a reader's schema accepts every value that a writer's schema allows.
// Throughout, r is one subschema of the reader, and w is the writer's subschemas that all apply to the same value
// (a conjunction). checkNode takes r apart:
//
//   - If w contains a subschema equal to r, there is nothing to prove.
//   - If w has finitely many values, each is validated against r.
//   - If r has parts ($ref, allOf), each must accept w. If it has branches (anyOf, oneOf), one must.
//   - Otherwise r is a leaf, and w must imply each of its keywords.
//
// Where that is not enough, w is split into cases, by the branches of a union or by type, and each case is checked.
// All work is charged to a budget of steps (spend), and c.err is set when that runs out.

const (
	maxComparisonSteps = 8_000_000
	maxComparisonDepth = 5_000
	// pairSteps is the cost of comparing and caching one pair of subschemas.
	pairSteps = 32
	// bytesPerComparisonStep is the charge for the results that a comparison keeps.
	bytesPerComparisonStep = 16
)

// policy says which changes pass although the reader may reject some of the writer's values.
type policy uint8

const (
	// exact permits none. It applies where a subschema is negated.
	exact policy = iota
	// strict permits requiring a property that has a default, and overlapping branches of oneOf.
	strict
	// lenient also permits adding and removing optional properties whether or not the object allows additional ones.
	lenient
)

// comparison tries to prove that a reader accepts every value of a writer. What it cannot prove is
// a problem.
type comparison struct {
	meter
	policy policy
	depth  int
	// results caches the problems of each goal. A goal that is still being checked is entered without problems. A
	// recursive schema that reaches it again thus assumes that it holds, and is compatible unless another part fails.
	results map[goal]problems
	// proven lists the goals that have no problems so far, in the order in which they began. Each may rest on the
	// assumption about an earlier one that is still being checked.
	proven     []goal
	equalities map[nodePair]bool
}

// goal identifies a pair to compare, as a key of comparison.results. writer is a conjunction.key, which consists of
// node ids. Those are unique only within one schema, and under "not" the two schemas swap roles. The key is still
// unambiguous, because the ids are always from the schema that reader is not from.
type goal struct {
	reader *node
	writer string
	policy policy
}

func compare(reader, writer *node, p policy) []schema.Incompatibility {
	var found problems
	err := memory.Run(context.Background(), func(a *memory.Allowance) error {
		c := comparison{
			meter: meter{stepsLeft: maxComparisonSteps, memory: a}, policy: p,
			results: map[goal]problems{}, equalities: map[nodePair]bool{},
		}
		found = c.check(reader, c.conjoin(nil, writer))
		return c.err
	})
	if err != nil {
		found = problemf("SCHEMA_TOO_COMPLEX",
			"comparing the reader with the writer exceeds the work limit; simplify their nested allOf, anyOf and oneOf")
	}
	return found.incompatibilities()
}

// check returns the reasons why r, which may be nil, rejects values of w. The result has no meaning
// once c.err is set.
func (c *comparison) check(r *node, w conjunction) problems {
	c.spend(1 + len(w))
	if c.err != nil || r.acceptsAll() || w.types() == 0 { // without types, w allows no value
		return nil
	}
	g := goal{reader: r, writer: w.key(), policy: c.policy}
	if found, known := c.results[g]; known {
		return found
	}
	if c.depth == maxComparisonDepth {
		c.err = errTooComplex
		return nil
	}
	c.spend(pairSteps)
	start := len(c.proven)
	c.results[g] = nil
	c.proven = append(c.proven, g)
	c.depth++
	found := c.checkNode(r, w)
	c.depth--
	if len(found) > 0 {
		c.spend(visitSteps * len(found))
		// The goals proven since g began may have assumed that g holds, so forget them.
		for _, dependent := range c.proven[start:] {
			delete(c.results, dependent)
		}
		c.proven = c.proven[:start]
		c.results[g] = found
	}
	return found
}

// reads reports whether r provably accepts every value of w.
func (c *comparison) reads(r *node, w conjunction) bool {
	return len(c.check(r, w)) == 0
}

// readsExactly is like reads for one writer's node, under the exact policy.
func (c *comparison) readsExactly(r, w *node) bool {
	outer := c.policy
	c.policy = exact
	result := c.reads(r, c.conjoin(nil, w))
	c.policy = outer
	return result
}

// checkCases checks r against each of the cases into which a writer was split.
func (c *comparison) checkCases(r *node, cases []conjunction) problems {
	var found problems
	for _, w := range cases {
		found.add(c.check(r, w))
		if len(found) == maxProblems {
			break
		}
	}
	return found
}

func (c *comparison) hasEqual(w conjunction, r *node) bool {
	c.spend(len(w))
	return w.has(func(n *node) bool { return c.equal(r, n) })
}

func (c *comparison) checkNode(r *node, w conjunction) problems {
	if c.hasEqual(w, r) {
		return nil
	}
	if found, decided := c.checkValues(r, w); decided {
		return found
	}
	switch {
	case r.opaque != "": // r uses something that pawl cannot evaluate
		return problemf("KEYWORD_NOT_COMPARABLE", "the reader has %s, so it can read only an identical schema", r.opaque)
	case len(r.all) > 0:
		return c.checkConjunction(r, w)
	case len(r.branches) > 0:
		return c.checkUnion(r, w)
	}
	found := c.checkLeaf(r, w)
	if len(found) == 0 {
		return nil
	}
	if cases := c.splitUnion(w); len(cases) > 0 {
		return c.checkCases(r, cases)
	}
	return found
}

// checkValues decides by validation if the writer has a finite list of values.
func (c *comparison) checkValues(r *node, w conjunction) (found problems, decided bool) {
	values, finite := w.candidates()
	if !finite {
		return nil, false
	}
	for _, value := range values {
		accepted, known := c.accepts(r, value)
		if !known {
			return nil, false
		}
		// The candidates may include values that the writer itself rejects. Those do not count.
		if accepted || w.has(func(n *node) bool { return c.rejects(n, value) }) {
			continue
		}
		kind := "ENUM_ARRAY_NARROWED"
		if r.types&typeOf(value) == 0 {
			kind = typeChange(r.types, w.types())
		}
		c.spendOnKey(value)
		text, _ := json.Marshal(value) // It was decoded from JSON.
		return problemf(kind, "the writer allows the value %s, which the reader rejects", clip(string(text), maxQuoteBytes)), true
	}
	return nil, true
}

// accepts validates a value against n, and charges the work to the comparison. known is false if the budget has run out
// or a keyword cannot be evaluated.
func (c *comparison) accepts(n *node, value any) (accepted, known bool) {
	m := meter{stepsLeft: c.stepsLeft}
	m.visit(n, value, 0)
	c.spend(c.stepsLeft - m.stepsLeft + visitSteps)
	if m.err != nil || c.err != nil {
		return false, false
	}
	return n.matches(value), true
}

func (c *comparison) rejects(n *node, value any) bool {
	accepted, known := c.accepts(n, value)
	return known && !accepted
}

func (c *comparison) checkConjunction(r *node, w conjunction) problems {
	var found problems
	for _, part := range r.all {
		found.add(c.check(part, w))
	}
	limitsObjects := !r.unevaluatedProperties.acceptsAll() && w.types()&typeObject != 0
	limitsArrays := !r.unevaluatedItems.acceptsAll() && w.types()&typeArray != 0
	if limitsObjects || limitsArrays {
		found.add(problemf("KEYWORD_NOT_COMPARABLE",
			"the reader combines unevaluatedProperties or unevaluatedItems with other subschemas, and differs from the writer"))
	}
	return found
}

// checkUnion checks a reader's anyOf or oneOf. If no branch accepts w, it includes the problems of the branch with the
// fewest.
func (c *comparison) checkUnion(r *node, w conjunction) problems {
	// A oneOf (exclusive) rejects a value that matches two branches, which is possible if they share a type. That is
	// tolerated unless the policy is exact, or the writer has an anyOf in place of the oneOf.
	if r.exclusive && branchesShareType(r, w.types()) {
		isAnyOf := func(n *node) bool { return len(n.branches) > 1 && !n.exclusive }
		isOneOf := func(n *node) bool { return n.exclusive }
		if c.policy == exact || w.has(isAnyOf) && !w.has(isOneOf) {
			return problemf("COMBINED_TYPE_CHANGED", "the reader's oneOf rejects a value that matches several branches, which the writer may allow")
		}
	}
	if cases := c.splitUnion(w); len(cases) > 0 {
		return c.checkCases(r, cases)
	}
	// Looking for an unchanged branch first keeps large unions cheap.
	for _, branch := range r.branches {
		for len(branch.all) == 1 && !branch.hasUnevaluated() { // unwrap a plain $ref
			c.spend(1)
			branch = branch.all[0]
		}
		if c.hasEqual(w, branch) {
			return nil
		}
	}
	var closest problems
	for _, branch := range r.branches {
		if branch.types&w.types() == 0 {
			continue
		}
		found := c.check(branch, w)
		if len(found) == 0 {
			return nil
		}
		if closest == nil || len(found) < len(closest) {
			closest = found
		}
	}
	if cases := c.splitTypes(w); len(cases) > 0 {
		return c.checkCases(r, cases)
	}
	found := problemf("SUM_TYPE_NARROWED", "no branch of the reader's anyOf or oneOf accepts all of the writer's %s values", w.types())
	found.add(closest)
	return found
}

func branchesShareType(union *node, among typeSet) bool {
	var seen typeSet
	for _, branch := range union.branches {
		if seen&branch.types&among != 0 {
			return true
		}
		seen |= branch.types
	}
	return false
}

func typeChange(reader, writer typeSet) string {
	if reader&writer != 0 {
		return "TYPE_NARROWED"
	}
	return "TYPE_CHANGED"
}

// checkLeaf checks the types of a reader without parts or branches, and then its keywords for each type that both sides
// allow.
func (c *comparison) checkLeaf(r *node, w conjunction) problems {
	var found problems
	if w.types()&^r.types != 0 {
		found = problemf(typeChange(r.types, w.types()), "the reader accepts %s, but the writer allows %s", r.types, w.types())
	} else if r.enum != nil {
		found = problemf("ENUM_ARRAY_NARROWED", "the reader accepts only the values of its enum or const, but the writer allows others")
	}
	shared := w.types() & r.types
	if shared&typeNumber != 0 {
		found.add(c.checkNumber(r, w))
	}
	if shared&typeString != 0 {
		found.add(checkString(r, w))
	}
	if shared&typeArray != 0 {
		found.add(c.checkArray(r, w))
	}
	if shared&typeObject != 0 {
		found.add(c.checkObject(r, w))
	}
	found.add(c.checkNot(r, w))
	found.add(c.checkConditional(r, w))
	return found
}

// checkNot requires the writer to exclude at least what the reader excludes.
func (c *comparison) checkNot(r *node, w conjunction) problems {
	excludesAsMuch := func(n *node) bool { return n.not != nil && c.readsExactly(n.not, r.not) }
	if r.not == nil || r.not.types&w.types() == 0 || w.has(excludesAsMuch) {
		return nil
	}
	return problemf("NOT_TYPE_EXTENDED", `the reader's "not" excludes values that the writer may allow`)
}

// checkConditional checks the reader's "then" and "else". Each must accept all of w, unless the writer has the same
// "if", in which case its own "then" and "else" narrow w first.
func (c *comparison) checkConditional(r *node, w conjunction) problems {
	if r.condition == nil {
		return nil
	}
	whenTrue, whenFalse := w, w
	for _, n := range w {
		if c.equal(r.condition, n.condition) {
			whenTrue = c.conjoin(whenTrue, n.condition, n.then)
			whenFalse = c.conjoin(whenFalse, n.otherwise)
		}
	}
	var details problems
	details.add(c.check(r.then, whenTrue))
	details.add(c.check(r.otherwise, whenFalse))
	if len(details) == 0 {
		return nil
	}
	found := problemf("CONDITIONAL_NARROWED", `the reader's "if", "then" and "else" reject values that the writer may allow`)
	found.add(details)
	return found
}
