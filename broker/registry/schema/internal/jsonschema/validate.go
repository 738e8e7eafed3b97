package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	library "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// Work is counted in steps. A step is about one map lookup.
const (
	// visitSteps is the cost of applying one subschema to one value.
	visitSteps = 8
	// A payload may take baseSteps, stepsPerByte for each byte, and extraStepsPerByte for each of its
	// first extraBytes.
	baseSteps         = 400_000
	stepsPerByte      = 12
	extraStepsPerByte = 128
	extraBytes        = 32 << 10
	// maxExplainedSteps limits the validations for which the library collects every error.
	maxExplainedSteps = 1_000_000
)

// The memory that the library takes to validate a decoded value.
const (
	// bytesPerVisit is for the errors of one subschema, if they have no details.
	bytesPerVisit = 200
	// bytesPerExplainedStep is for errors with details.
	bytesPerExplainedStep = 80
	// bytesPerLevel is for the stack.
	bytesPerLevel = 4 << 10
	// bytesPerSetEntry is for an item or a property in a set, such as that of the unevaluated ones.
	bytesPerSetEntry = 64
)

var errTooComplex = errors.New("checking it exceeds the work limit; simplify the schema's nested allOf, anyOf and oneOf, or its patterns")

// validate checks a payload against n. It first computes the cost with a meter, and runs the library only if that is
// within the limit for the payload's size. Only a cheap validation reports where the mismatch is.
func (n *node) validate(payload []byte, a *memory.Allowance) error {
	if err := a.Charge(decodedBytes(payload)); err != nil {
		return err
	}
	value, err := decode(payload)
	if err != nil {
		return err
	}
	limit := baseSteps + stepsPerByte*len(payload) + extraStepsPerByte*min(len(payload), extraBytes)
	m := meter{stepsLeft: limit}
	errorBytes := m.visit(n, value, 0)
	if m.err != nil {
		return m.err
	}
	if err := a.Charge(errorBytes + bytesPerLevel*m.maxDepth); err != nil {
		return err
	}
	if n.matches(value) {
		return nil
	}
	steps := limit - m.stepsLeft
	explanationBytes := bytesPerExplainedStep*steps + 16*len(payload) // a message can quote the value
	if steps > maxExplainedSteps || a.PeakBytes()+explanationBytes > memory.MaxBytes {
		return errors.New("the value is too large for the mismatch to be located")
	}
	if err := a.Charge(explanationBytes); err != nil {
		return err
	}
	return firstCause(n.compiled.Validate(value))
}

// matches reports whether n accepts a value whose cost has been metered. It validates against the negation of n,
// because inside "not" the library does not collect the details of errors.
func (n *node) matches(value any) bool {
	negation := library.Schema{Not: n.compiled}
	return negation.Validate(value) != nil
}

// firstCause reduces the library's tree of errors, whose order is random, to its first location.
func firstCause(err error) error {
	tree, ok := errors.AsType[*library.ValidationError](err)
	if !ok {
		return err
	}
	first := firstLeaf(tree)
	return &library.ValidationError{InstanceLocation: first.InstanceLocation, ErrorKind: first.ErrorKind}
}

func firstLeaf(tree *library.ValidationError) *library.ValidationError {
	switch tree.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
	default:
		return tree
	}
	if len(tree.Causes) == 0 {
		return tree
	}
	var leaves []*library.ValidationError
	for _, cause := range tree.Causes {
		leaves = append(leaves, firstLeaf(cause))
	}
	return slices.MinFunc(leaves, func(a, b *library.ValidationError) int {
		return cmp.Or(slices.Compare(a.InstanceLocation, b.InstanceLocation), slices.Compare(a.ErrorKind.KeywordPath(), b.ErrorKind.KeywordPath()))
	})
}

// meter computes an upper bound of the library's work for a value, because a running validation
// cannot be stopped. It applies every subschema that the library might, but evaluates only types
// and the names of properties.
type meter struct {
	stepsLeft int
	memory    *memory.Allowance // charged for the steps of a comparison; nil for a validation
	maxDepth  int               // of subschemas
	// err is set when the steps run out or a keyword cannot be evaluated. It ends the walk.
	err error
}

func (m *meter) spend(steps int) {
	m.stepsLeft -= steps
	if (m.stepsLeft < 0 || m.memory.Charge(bytesPerComparisonStep*steps) != nil) && m.err == nil {
		m.err = errTooComplex
	}
}

// visit charges for applying n, which may be nil, and its subschemas to a value. It returns the most memory that
// node.matches holds for that.
func (m *meter) visit(n *node, value any, depth int) (bytes int) {
	if n == nil || m.err != nil {
		return 0
	}
	if n.opaque != "" { // n uses something that pawl cannot evaluate
		m.err = fmt.Errorf("it cannot be checked against %s", n.opaque)
		return 0
	}
	m.maxDepth = max(m.maxDepth, depth)
	m.spend(visitSteps + depth/4) // Each error holds a copy of its path.
	m.spend(breadth(value))
	bytes = bytesPerVisit
	if n.declaredTypes&typeOf(value) == 0 {
		return bytes
	}
	if n.enum != nil || n.uniqueItems {
		m.spendOnKey(value)
	}
	for _, child := range n.inPlace() { // the subschemas for the same value, such as those of allOf and not
		bytes += m.visit(child, value, depth+1)
	}
	switch value := value.(type) {
	case json.Number:
		bytes += 2 * bytesPerVisit // each of its bounds can fail
	case string:
		m.visitString(n, value)
		if n.format != "" {
			bytes += 20 * len(value) // some formats split the string
		}
	case []any:
		bytes += m.visitArray(n, value, depth)
	case map[string]any:
		bytes += m.visitObject(n, value, depth)
	}
	return bytes
}

func (m *meter) visitArray(n *node, items []any, depth int) (bytes int) {
	unevaluated := n.compiled.UnevaluatedItems != nil
	if unevaluated || n.uniqueItems {
		bytes = bytesPerSetEntry * len(items) * n.height
	}
	largest := 0 // of the items at whose first error the validation stops
	for i := 0; i < len(items) && m.err == nil; i++ {
		itemBytes := m.visit(n.item(i), items[i], depth+1)
		if unevaluated || i < len(n.prefixItems) {
			bytes += itemBytes
		} else {
			largest = max(largest, itemBytes)
		}
		bytes += m.visit(n.contains, items[i], depth+1) + m.visit(n.unevaluatedItems, items[i], depth+1)
	}
	return bytes + largest
}

// breadth is the cost of one pass over a value, without its members.
func breadth(value any) int {
	switch value := value.(type) {
	case json.Number:
		_, exponent := splitExponent(value)
		return visitSteps + len(value) + max(exponent, -exponent)/2
	case string:
		return len(value) / 16
	case []any:
		return len(value)
	case map[string]any:
		return 2 * len(value)
	}
	return 0
}

// spendOnKey charges for computing valueKey, the canonical form by which enum and uniqueItems compare values.
func (m *meter) spendOnKey(value any) {
	if m.err != nil {
		return
	}
	m.spend(2 + 2*breadth(value))
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			m.spendOnKey(item)
		}
	case map[string]any:
		for name, member := range value {
			m.spend(len(name) / 8)
			m.spendOnKey(member)
		}
	}
}

func (m *meter) visitString(n *node, value string) {
	if n.pattern != nil {
		m.spendOnPattern(n.pattern, value)
	}
	if n.format == "regex" {
		m.spend(2 * visitSteps * parseSize(value))
	} else if n.format != "" {
		m.spend(visitSteps + len(value))
	}
}

func (m *meter) spendOnPattern(p *pattern, value string) {
	m.spend(p.matchCost(value))
	if p.compiled == nil && m.err == nil {
		m.err = fmt.Errorf("it cannot be checked against the pattern %s, which needs more than RE2 syntax and lookahead, or is too large", quote(p.text))
	}
}

func (m *meter) visitObject(n *node, object map[string]any, depth int) (bytes int) {
	m.spend(len(n.required) + len(n.dependentRequired) + len(n.dependentSchemas))
	for _, names := range n.dependentRequired {
		m.spend(len(names))
	}
	bytes = bytesPerVisit * len(n.dependentRequired)
	unevaluated := n.compiled.UnevaluatedProperties != nil
	largest := 0 // of the members at whose first error the validation stops
	for name, member := range object {
		if m.err != nil {
			return 0
		}
		m.spend(len(name) / 64)
		property, covered := n.properties[name]
		memberBytes := m.visit(property, member, depth+1)
		for _, p := range n.patternProperties {
			m.spendOnPattern(p.pattern, name)
			if m.err == nil && p.pattern.MatchString(name) {
				covered = true
				memberBytes += m.visit(p.schema, member, depth+1)
			}
		}
		if !covered {
			memberBytes += m.visit(n.additionalProperties, member, depth+1)
		}
		if unevaluated {
			bytes += bytesPerSetEntry*n.height + memberBytes + m.visit(n.unevaluatedProperties, member, depth+1)
		} else {
			largest = max(largest, memberBytes)
		}
		if n.propertyNames != nil {
			bytes += 3 * m.visit(n.propertyNames, name, depth+1) // these errors always have details
		}
	}
	return bytes + largest
}
