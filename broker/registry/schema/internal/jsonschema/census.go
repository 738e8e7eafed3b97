package jsonschema

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

// This file rejects schemas that the JSON Schema library would take too long to compile. A census walks the decoded
// JSON of each document, and counts what the compiler's time depends on.

// The library's compiler takes quadratic time in each of these, so they are limited before it runs.
// Each limit is for a schema together with the imports that it uses.
const (
	// maxSubschemas limits the objects and booleans, since any of them can be the target of a $ref.
	maxSubschemas = 7_500
	// maxValues limits the JSON values of all types.
	maxValues = 100_000
	// maxTargets limits the distinct $ref values, the anchors and the $id values that name a resource.
	maxTargets = 2_000
	// maxPointerBytes limits the sum of the lengths of the JSON pointers of all values.
	maxPointerBytes = 8 << 20
	// maxComparisons limits the work of checking that the objects and arrays in enums differ.
	maxComparisons = 1_000_000
	// maxUnusualSteps limits how deep a $ref may point below an unusual keyword: $defs, or any other that unusualSteps
	// does not list. The library checks each such target against the metaschema separately, even if they are nested.
	maxUnusualSteps = 12
)

// recursiveAnchor stands for $recursiveAnchor among the names of dynamic anchors, which cannot contain "#".
const recursiveAnchor = "#"

// census counts what the documents of one schema contain. It does not know which objects are
// subschemas, so it errs on the high side.
type census struct {
	values, subschemas, targets, pointerBytes, comparisons int
	depths                                                 int // the sum over all values
	// anchors counts the declarations of each dynamic anchor. buildGraph treats a reference to one as static if there
	// is only one declaration.
	anchors map[string]int
}

func newCensus() *census {
	return &census{anchors: map[string]int{}}
}

// add counts a document, and fails if the totals exceed a limit.
func (c *census) add(document any) error {
	if err := c.visit(document, position{refs: map[string]bool{}}); err != nil {
		return err
	}
	for _, limit := range []struct {
		count, max int
		what       string
	}{
		{c.subschemas, maxSubschemas, "objects and booleans"},
		{c.values, maxValues, "values"},
		{c.targets, maxTargets, "distinct $ref values, $id values and anchors"},
		{c.pointerBytes, maxPointerBytes, "bytes in the paths of their values"},
		{c.comparisons, maxComparisons, "pairs of objects and arrays in enums"},
	} {
		if limit.count > limit.max {
			return fmt.Errorf("the schema and its references have %d %s, and the limit is %d", limit.count, limit.what, limit.max)
		}
	}
	return nil
}

// compileBytes is the charge for compiling the documents. Any value can fail the metaschema, with errors that hold
// its path.
func (c *census) compileBytes() int {
	return 2000*c.subschemas + 600*c.values + 8*c.pointerBytes + 64*c.depths
}

// position describes where in a document a value is.
type position struct {
	key, parentKey string
	depth          int
	// pointerBytes is the length of the value's JSON pointer and of the $id values above it.
	pointerBytes int
	// refs has the $ref values seen in the document.
	refs map[string]bool
}

func (p position) child(key string) position {
	return position{key: key, parentKey: p.key, depth: p.depth + 1, pointerBytes: p.pointerBytes + len(key) + 2, refs: p.refs}
}

func (c *census) visit(value any, at position) error {
	c.values++
	c.depths += at.depth
	c.pointerBytes += at.pointerBytes
	switch value := value.(type) {
	case bool:
		c.subschemas++
		if value && at.key == "$recursiveAnchor" {
			c.anchors[recursiveAnchor]++
		}
	case string:
		return c.countTarget(value, at)
	case json.Number:
		return checkCount(value, at.key)
	case []any:
		return c.visitArray(value, at)
	case map[string]any:
		c.subschemas++
		for _, key := range []string{"$id", "id"} {
			id, _ := value[key].(string)
			resource, _, _ := strings.Cut(id, "#")
			at.pointerBytes += len(resource)
		}
		for key, member := range value {
			if err := c.visit(member, at.child(key)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *census) visitArray(items []any, at position) error {
	valuesBefore, composites := c.values, 0
	for _, item := range items {
		if typeOf(item)&(typeArray|typeObject) != 0 {
			composites++
		}
		if err := c.visit(item, at.child("")); err != nil {
			return err
		}
	}
	// The metaschemas want these arrays free of duplicates, and the library's hash of composite values
	// is easy to make collide.
	mustBeUnique := at.key == "enum" || at.key == "required" || at.key == "type" ||
		at.parentKey == "dependencies" || at.parentKey == "dependentRequired"
	if mustBeUnique {
		c.comparisons += composites * (c.values - valuesBefore)
	}
	return nil
}

// countTarget counts a string if it is a reference, or declares a name that a reference can use.
func (c *census) countTarget(value string, at position) error {
	switch at.key {
	case "$ref", "$dynamicRef", "$recursiveRef":
		if unusualSteps(value) > maxUnusualSteps {
			return fmt.Errorf("%s %s points more than %d levels into $defs or an unknown keyword", at.key, quote(value), maxUnusualSteps)
		}
		if !at.refs[value] {
			at.refs[value] = true
			c.targets++
		}
	case "$id", "id", "$anchor":
		// Generators give every subschema its own pointer as $id, which declares nothing.
		if !strings.HasPrefix(value, "#/") {
			c.targets++
		}
	case "$dynamicAnchor":
		c.anchors[value]++
		c.targets++
	}
	return nil
}

// unusualSteps returns the length of a $ref's JSON pointer from its first unusual keyword on. The usual ones, listed
// below, hold subschemas in every draft. For example, "#/properties/a/$defs/b" has two such steps.
func unusualSteps(ref string) int {
	_, fragment, _ := strings.Cut(ref, "#")
	pointer, _ := url.PathUnescape(fragment) // The library reports a bad escape.
	steps := strings.Split(pointer, "/")[1:]
	for len(steps) > 1 {
		switch steps[0] {
		case "items", "not", "additionalProperties":
			steps = steps[1:]
		case "definitions", "properties", "patternProperties", "allOf", "anyOf", "oneOf":
			steps = steps[2:]
		default:
			return len(steps)
		}
	}
	return 0
}

// checkCount rejects a count that the library would truncate to an unrelated int.
func checkCount(number json.Number, key string) error {
	switch key {
	case "minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties", "minContains", "maxContains":
		_, intErr := number.Int64()
		approximate, _ := number.Float64()
		if intErr != nil && approximate >= 1<<63 {
			return fmt.Errorf("%s is %s, which does not fit in 64 bits", key, clip(string(number), maxQuoteBytes))
		}
	}
	return nil
}
