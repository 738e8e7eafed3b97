package console

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for the browser's zone, since a container may have no zone files

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/broker/registry/schema/protobuf"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
)

// This file parses and evaluates the conditions that filter records by field, such as customer.country=DE.

const (
	maxConditions     = 8
	maxConditionBytes = 1024
)

// operators has the longer operators before their prefixes.
var operators = []string{"!=", "<=", ">=", "=", "<", ">", "~"}

var (
	// quotedCondition matches the start of a text, up to the end of its first operand, if that is in double quotes.
	quotedCondition = regexp.MustCompile(`^[^!<>=~]*[!<>=~]+\s*"(?:[^"\\]|\\.)*"`)
	// mistakenOperator matches what other languages have for an operator.
	mistakenOperator = regexp.MustCompile(`^(?:[!<>=~]=\s*=|[=~]\s*=|[<>]\s+=|=[<>~]|<>)`)
	// furtherCondition matches an operand that goes on to another condition, as in "paid or total>5".
	furtherCondition = regexp.MustCompile(`[\s&|,;][\w.]+\s*(?:[<>=~]|!=)`)
	// arrayIndex matches the subscript in items[0] or items[*].
	arrayIndex = regexp.MustCompile(`\[[\d*]*\]`)
	// mistakenTime matches a year, a date such as 20260301, or Unix seconds. Beside a date or a timestamp, such an
	// operand is hardly meant as the stored number.
	mistakenTime = regexp.MustCompile(`^(?:(?:19|2\d)\d\d(?:\d\d){0,2}|\d{10})$`)
)

// condition compares a field of a record with a constant.
type condition struct {
	field    string   // as the user wrote it
	part     string   // key, value or header
	path     []string // member names from the root of the key or value; or only the name of the header
	operator string
	operand  string
	zone     *time.Location // of an operand that is a time without a zone

	// The other fields say how the condition fitted the records so far.
	examined bool   // there was a record
	found    bool   // a record had a scalar at path
	compared bool   // the operand fitted the type of such a scalar
	mismatch string // from compare, if it did not fit one
}

// splitConditions splits a text at each && that is not inside a quoted operand.
func splitConditions(text string) (conditions []string) {
	for {
		quoted := quotedCondition.FindString(text)
		first, rest, found := strings.Cut(text[len(quoted):], "&&")
		conditions = append(conditions, quoted+first)
		if !found {
			return conditions
		}
		text = rest
	}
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
	c := condition{field: field, zone: time.UTC, part: "value", path: strings.Split(field, "."), operator: operators[i]}
	if mistaken := mistakenOperator.FindString(rest); mistaken != "" {
		return condition{}, fmt.Errorf("unknown operator %s; write = to test for equality, or one of != < <= > >= ~, "+
			"and put a value that starts with an operator in double quotes", mistaken)
	}
	var err error
	if c.operand, err = parseOperand(strings.TrimSpace(rest[len(c.operator):])); err != nil {
		return condition{}, err
	}
	switch first := c.path[0]; {
	case slices.Contains(c.path, ""):
		return condition{}, fmt.Errorf("field %q has an empty name", field)
	case first == "header" && len(c.path) == 1:
		return condition{}, errors.New("want the name of a header, as in header.source=checkout")
	case first == "header":
		c.part, c.path = first, []string{strings.Join(c.path[1:], ".")}
	case arrayIndex.MatchString(field):
		return condition{}, fmt.Errorf("a field takes no index; write %s, which matches any element", arrayIndex.ReplaceAllString(field, ""))
	case first == "key" || first == "value":
		c.part, c.path = first, c.path[1:]
	}
	return c, nil
}

// parseOperand parses a JSON string or bare text. It rejects bare text that was probably meant as syntax, since that would
// silently match nothing.
func parseOperand(text string) (string, error) {
	switch {
	case strings.HasPrefix(text, `"`):
		quoted, err := jsontext.Parse([]byte(text), 1)
		if err != nil {
			return "", fmt.Errorf("%s is not one JSON string; conditions are joined by &&", text)
		}
		return quoted.Text, nil
	case strings.IndexAny(text, "'`‘“") == 0:
		return "", fmt.Errorf(`%s: want double quotes or none, as in status="paid"`, text)
	case furtherCondition.MatchString(text) || strings.Contains(text, "||"):
		return "", fmt.Errorf("%s: conditions can be joined only by &&; if that is one value, put it in double quotes", text)
	}
	return text, nil
}

// searchedPart returns what a condition on a key or a value examines. A number is compared with the number that an Avro
// date or time stores. Any other operand is compared with what the page shows.
func (c *condition) searchedPart() searchedPart {
	if _, isDecimal := jsontext.ParseDecimal(c.operand); isDecimal && c.operator != "~" {
		return searchedPart{serde.Part(c.part), schema.Numeric}
	}
	return searchedPart{serde.Part(c.part), schema.Readable}
}

func (q *query) conditionsParam(name string) (conditions []*condition) {
	zone, err := time.LoadLocation(q.Get("zone"))
	if err != nil {
		q.reject("zone: want a name such as Europe/Berlin")
	}
	var texts []string
	for _, joined := range q.Values[name] {
		texts = append(texts, splitConditions(joined)...)
	}
	if len(texts) > maxConditions {
		q.reject("%s: want at most %d conditions", name, maxConditions)
		return nil
	}
	for _, text := range texts {
		c, err := parseCondition(text)
		if err != nil {
			q.reject("%s: %v", name, err)
		}
		c.zone = zone
		conditions = append(conditions, &c)
	}
	return conditions
}

// fields is a key or a value, parsed for conditions.
type fields struct {
	root   *jsontext.Value
	format schema.Format // of the schema that decoded it, if any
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
func (c *condition) holdsIn(f fields) bool { return f.anyAt(f.root, c.path, c.holdsFor) }

// anyAt reports whether a scalar that path leads to from v passes the test.
func (f fields) anyAt(v *jsontext.Value, path []string, test func(*jsontext.Value) bool) bool {
	switch {
	case v.Is(jsontext.Array):
		return slices.ContainsFunc(v.Items, func(item *jsontext.Value) bool { return f.anyAt(item, path, test) })
	case !v.Is(jsontext.Object):
		return len(path) == 0 && test(v)
	case len(path) > 0 && v.Get(path[0]) != nil:
		return f.anyAt(v.Get(path[0]), path[1:], test)
	case len(path) > 0 && f.format == schema.Protobuf: // the path may name a field as the schema does
		field := v.Get(protobuf.JSONName(path[0]))
		return field != nil && f.anyAt(field, path[1:], test)
	case f.format == schema.Avro && len(v.Members) == 1: // the path need not name the branch of a union, which wraps its value
		return f.anyAt(v.Members[0].Value, path, test)
	}
	return false
}

// hasDate reports whether a scalar is a date or a timestamp.
func hasDate(scalar *jsontext.Value) bool {
	_, kind := parseTime(scalar.Text, time.UTC)
	return kind >= date
}

// holdsFor compares a scalar with the operand. Null, and a scalar of another type than the operand, have no order.
func (c *condition) holdsFor(scalar *jsontext.Value) bool {
	c.found = true
	if c.operator == "~" {
		return strings.Contains(strings.ToLower(scalar.Text), strings.ToLower(c.operand))
	}
	if scalar.Is(jsontext.Null) || (c.operand == "null" && !c.isRange()) {
		return !c.isRange() && (scalar.Text == c.operand) == (c.operator == "=")
	}
	order, mismatch := c.compare(scalar)
	if mismatch != "" {
		c.mismatch = mismatch
		return c.operator == "!="
	}
	c.compared = true
	switch c.operator {
	case "=":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}

// checkConditions reports the conditions that did not fit the records which were examined, and returns the fields that
// none of them had. An operand that fitted the type of none is an error, unless there are other pages, which it may fit.
func checkConditions(r *request, conditions []*condition, isOnlyPage bool) (missingFields []string, _ error) {
	for _, c := range conditions {
		switch {
		case c.mismatch != "" && !c.compared && isOnlyPage:
			return nil, badRequest("where: cannot compare %s with %q: the field is %s", c.field, c.operand, c.mismatch)
		case c.mismatch != "":
			r.warn("some records cannot be compared with %q: in them, %s is %s", c.operand, c.field, c.mismatch)
		case c.examined && !c.found:
			missingFields = append(missingFields, c.field)
		}
	}
	return missingFields, nil
}
