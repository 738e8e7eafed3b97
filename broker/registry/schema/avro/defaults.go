package avro

import (
	"fmt"
	"strconv"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// maxDefaultSteps limits the validation of a schema's defaults, which nested unions make exponential.
const maxDefaultSteps = 1 << 21

// checkDefaults checks that each field default in the given record types is a value of the field's type. It applies the
// rules of Avro's Java library: a union's default may match any branch, and any string is a valid default for an enum
// or a fixed. A float or double may have a string such as "NaN", for which JSON has no number.
func checkDefaults(records []*node) error {
	c := defaultChecker{stepsLeft: maxDefaultSteps}
	for _, record := range records {
		for _, f := range record.fields {
			if f.defaultValue == nil || (f.typ.kind.floating() && isNonFinite(f.defaultValue)) {
				continue
			}
			valid := c.valid(f.typ, f.defaultValue)
			if c.stepsLeft < 0 {
				return fmt.Errorf("record %q: field %q: the default is too complex to validate", record.name.simple, f.name)
			}
			if !valid {
				return fmt.Errorf("record %q: field %q: the default %.100s is not a valid %s", record.name.simple, f.name, f.defaultValue, f.typ)
			}
		}
	}
	return nil
}

type defaultChecker struct {
	stepsLeft int
}

// valid reports whether v is a value of the type n. It also returns false once the steps have run out.
func (c *defaultChecker) valid(n *node, v *jsontext.Value) bool {
	c.stepsLeft -= 1 + len(v.Members)
	if c.stepsLeft < 0 {
		return false
	}
	if n.kind == kindUnion {
		for _, branch := range n.branches {
			if c.valid(branch, v) {
				return true
			}
		}
		return false
	}
	if v.Kind != jsonKinds[n.kind] {
		return false
	}
	switch n.kind {
	case kindInt, kindLong:
		_, ok := parseInteger(n.kind, v.Text)
		return ok
	case kindArray, kindMap:
		return c.validElements(n.element, v)
	case kindRecord:
		return c.validRecord(n, v)
	}
	return true
}

func (c *defaultChecker) validElements(element *node, v *jsontext.Value) bool {
	for _, item := range v.Items {
		if !c.valid(element, item) {
			return false
		}
	}
	for _, m := range v.Members {
		if !c.valid(element, m.Value) {
			return false
		}
	}
	return true
}

// validRecord requires v to have every field of n that has no default of its own. It ignores unknown members.
func (c *defaultChecker) validRecord(n *node, v *jsontext.Value) bool {
	required := 0
	for _, m := range v.Members {
		f := n.field(m.Name)
		if f == nil {
			continue
		}
		if !c.valid(f.typ, m.Value) {
			return false
		}
		if f.defaultValue == nil {
			required++
		}
	}
	return required == n.requiredFields
}

// hasDefaultSymbol reports whether an enum has a symbol to read in place of an unknown one.
func hasDefaultSymbol(enum *node) bool {
	if enum.defaultSymbol == nil {
		return false
	}
	_, ok := enum.index[enum.defaultSymbol.Text]
	return ok
}

// unquoteNumber converts the default "1.5" of a float or a double to 1.5, as Java does.
func unquoteNumber(v *jsontext.Value) *jsontext.Value {
	f, err := strconv.ParseFloat(v.Text, 64)
	if err != nil || !finite(f) {
		return v
	}
	return &jsontext.Value{Kind: jsontext.Number, Text: formatDouble(f)}
}
