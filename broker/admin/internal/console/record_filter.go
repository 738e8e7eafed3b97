package console

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/internal/registry/schema"
	"github.com/pawlbroker/pawl/internal/registry/schema/jsontext"
)

// This file parses and evaluates the conditions that filter records by field, such as customer.country=DE.

const (
	maxConditions     = 8
	maxConditionBytes = 1024
)

// operators has the longer operators before their prefixes.
var operators = []string{"!=", "<=", ">=", "=", "<", ">", "~"}

// condition compares a field of a record with a constant.
type condition struct {
	part     string   // key, value or header
	path     []string // member names from the root of the key or value; or only the name of the header
	operator string
	operand  string
}

// parseCondition parses FIELD OPERATOR OPERAND. A field that does not start with key, value or header is one
// of the value.
func parseCondition(text string) (condition, error) {
	if len(text) > maxConditionBytes {
		return condition{}, fmt.Errorf("want at most %d bytes", maxConditionBytes)
	}
	at := max(strings.IndexAny(text, "!<>=~"), 0) // without an operator, field is empty
	field, rest := strings.TrimSpace(text[:at]), text[at:]
	i := slices.IndexFunc(operators, func(op string) bool { return strings.HasPrefix(rest, op) })
	if field == "" || i < 0 {
		return condition{}, errors.New("want a field, one of = != < <= > >= ~ and a value, as in customer.country=DE")
	}
	c := condition{part: "value", path: strings.Split(field, "."), operator: operators[i]}
	c.operand = strings.TrimSpace(rest[len(c.operator):])
	if strings.HasPrefix(c.operand, "=") {
		return condition{}, fmt.Errorf("unknown operator %s=; quote a value that starts with =", c.operator)
	}
	// The operand may be quoted as a JSON string.
	if quoted, err := jsontext.Parse([]byte(c.operand), 1); err == nil && quoted.Is(jsontext.String) {
		c.operand = quoted.Text
	}
	switch first := c.path[0]; {
	case slices.Contains(c.path, ""):
		return condition{}, fmt.Errorf("field %q has an empty name", field)
	case first == "header" && len(c.path) == 1:
		return condition{}, errors.New("want the name of a header, as in header.source=checkout")
	case first == "header":
		c.part, c.path = first, []string{strings.Join(c.path[1:], ".")}
	case first == "key" || first == "value":
		c.part, c.path = first, c.path[1:]
	}
	return c, nil
}

func (q *query) conditionsParam(name string) (conditions []condition) {
	if len(q.Values[name]) > maxConditions {
		q.reject("%s: want at most %d conditions", name, maxConditions)
		return nil
	}
	for _, text := range q.Values[name] {
		c, err := parseCondition(text)
		if err != nil {
			q.reject("%s: %v", name, err)
		}
		conditions = append(conditions, c)
	}
	return conditions
}

// fields is a key or a value, parsed for conditions.
type fields struct {
	root *jsontext.Value
	// wrapsUnions is set for Avro, whose JSON wraps the value of a union in an object named for its branch.
	wrapsUnions bool
}

// parseFields parses data as JSON. Anything else is a single string.
func parseFields(data []byte) fields {
	if data == nil {
		return fields{root: &jsontext.Value{Kind: jsontext.Null, Text: "null"}}
	}
	// The limit bounds the memory of the tree. Wrapped unions double the depth of a value.
	if len(data) <= maxDecodedBytes {
		if root, err := jsontext.Parse(data, 2*schema.MaxDepth); err == nil {
			return fields{root: root}
		}
	}
	return fields{root: &jsontext.Value{Kind: jsontext.String, Text: string(data)}}
}

// holdsIn reports whether the condition holds for a scalar at its path. In an array any element may match.
func (c condition) holdsIn(f fields) bool {
	return c.holdsAt(f.root, c.path, f.wrapsUnions)
}

// holdsAt evaluates the condition for what path leads to from v.
func (c condition) holdsAt(v *jsontext.Value, path []string, wrapsUnions bool) bool {
	switch {
	case v.Is(jsontext.Array):
		return slices.ContainsFunc(v.Items, func(item *jsontext.Value) bool { return c.holdsAt(item, path, wrapsUnions) })
	case !v.Is(jsontext.Object):
		return len(path) == 0 && c.holdsFor(v)
	case len(path) > 0 && v.Get(path[0]) != nil:
		return c.holdsAt(v.Get(path[0]), path[1:], wrapsUnions)
	case wrapsUnions && len(v.Members) == 1: // the path need not name the branch of a union
		return c.holdsAt(v.Members[0].Value, path, wrapsUnions)
	}
	return false
}

// holdsFor compares a scalar with the operand.
func (c condition) holdsFor(scalar *jsontext.Value) bool {
	// The string "007" differs from 7. But strings are ordered as numbers if possible, since Protobuf's JSON
	// quotes 64-bit integers.
	order, numeric := compareNumbers(scalar.Text, c.operand)
	equal := scalar.Text == c.operand || (scalar.Is(jsontext.Number) && numeric && order == 0)
	if !numeric {
		order = strings.Compare(scalar.Text, c.operand)
	}
	// Null has no order, and a numeric operand is ordered only against a number.
	_, operandIsNumber := compareNumbers(c.operand, "0")
	ordered := !scalar.Is(jsontext.Null) && numeric == operandIsNumber
	switch c.operator {
	case "=":
		return equal
	case "!=":
		return !equal
	case "~":
		return strings.Contains(strings.ToLower(scalar.Text), strings.ToLower(c.operand))
	case "<":
		return ordered && order < 0
	case "<=":
		return ordered && order <= 0
	case ">":
		return ordered && order > 0
	}
	return ordered && order >= 0
}

// compareNumbers compares two numbers, exactly if both are 64-bit integers. It returns false unless both texts
// are numbers.
func compareNumbers(a, b string) (order int, ok bool) {
	intA, errA := strconv.ParseInt(a, 10, 64)
	intB, errB := strconv.ParseInt(b, 10, 64)
	if errA == nil && errB == nil {
		return cmp.Compare(intA, intB), true
	}
	floatA, errA := strconv.ParseFloat(a, 64)
	floatB, errB := strconv.ParseFloat(b, 64)
	return cmp.Compare(floatA, floatB), errA == nil && errB == nil
}
