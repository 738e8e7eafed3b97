//go:build interop

package oracle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// writer writes a model as a source, choosing at random among equivalent spellings.
type writer struct {
	*generator
	source  schema.Source
	defined map[*avroType]bool
	// open are the records whose fields are being written.
	open []*avroType
}

func (g *generator) write(root *avroType) schema.Source {
	w := writer{generator: g, defined: map[*avroType]bool{}}
	w.source.Lenient = g.oneIn(10)
	w.source.Text = w.typeText(root, "")
	return w.source
}

func member(name string, value any) string {
	text, _ := json.Marshal(value)
	return fmt.Sprintf("%q:%s", name, text)
}

func (w *writer) object(members []string, attributes []string) string {
	members = append(members, attributes...)
	shuffle(w.generator, members)
	return "{" + strings.Join(members, pick(w.Rand, []string{",", ", ", ",\n\t", ",/* comment */"})) + "}"
}

func (w *writer) typeText(t *avroType, space string) string {
	// Unlike Java, package avro does not validate the names in a referenced schema.
	validNames := !strings.Contains(t.name+strings.Join(t.aliases, ""), invalidSuffix)
	if t.imported && validNames && !w.defined[t] {
		w.source.Imports = append(w.source.Imports, schema.Import{Name: t.fullName(), Text: w.definition(t, "")})
	}
	switch {
	case w.defined[t] && t.space == space && w.oneIn(2):
		return `"` + t.name + `"`
	case w.defined[t]:
		return `"` + t.fullName() + `"`
	case t.name != "":
		return w.definition(t, space)
	case t.kind == "union":
		var branches []string
		for _, branch := range t.children {
			branches = append(branches, w.typeText(branch, space))
		}
		return "[" + strings.Join(branches, ",") + "]"
	case t.kind == "array":
		return w.object([]string{`"type":"array"`, `"items":` + w.typeText(t.children[0], space)}, t.attributes)
	case t.kind == "map":
		return w.object([]string{`"type":"map"`, `"values":` + w.typeText(t.children[0], space)}, t.attributes)
	case len(t.attributes) > 0 || w.oneIn(5):
		return w.object([]string{member("type", t.kind)}, t.attributes)
	}
	return `"` + t.kind + `"`
}

func (w *writer) definition(t *avroType, space string) string {
	w.defined[t] = true
	members := []string{member("type", t.kind)}
	switch {
	case t.space == space && w.oneIn(2):
		members = append(members, member("name", t.name))
	case t.space != "" && w.oneIn(2):
		members = append(members, member("name", t.fullName()))
	default:
		members = append(members, member("name", t.name), member("namespace", t.space))
	}
	if t.aliases != nil {
		members = append(members, member("aliases", t.aliases))
	}
	switch t.kind {
	case "fixed":
		members = append(members, member("size", t.size))
	case "enum":
		members = append(members, member("symbols", t.symbols))
		if t.defaultSymbol != "" {
			members = append(members, member("default", t.defaultSymbol))
		}
	case "record":
		var fields []string
		w.open = append(w.open, t)
		for _, f := range t.fields {
			fields = append(fields, w.fieldText(f, t.space))
		}
		w.open = w.open[:len(w.open)-1]
		members = append(members, `"fields":[`+strings.Join(fields, ",")+"]")
	}
	return w.object(members, t.attributes)
}

func (w *writer) fieldText(f *field, space string) string {
	members := []string{member("name", f.name), `"type":` + w.typeText(f.typ, space)}
	if f.aliases != nil {
		members = append(members, member("aliases", f.aliases))
	}
	if value, ok := w.value(f.typ, nil); ok && f.hasDefault && !w.breaksJava(f, value) {
		if w.oneIn(100) || (w.source.Lenient && w.oneIn(4)) {
			value = pick(w.Rand, []string{`null`, `"1"`, `1.5`, `4294967296`, `[]`, `[1]`})
		}
		members = append(members, `"default":`+value)
	}
	return w.object(members, f.attributes)
}

// breaksJava reports whether a default has an object that could be a value of an open record.
// Java 1.12.1 fails to validate that: "Schema fields not set yet".
func (w *writer) breaksJava(f *field, value string) bool {
	isOpen := func(place **avroType) bool { return slices.Contains(w.open, *place) }
	return strings.Contains(value, "{") && slices.ContainsFunc(uses(&f.typ, nil), isOpen)
}

var sampleValues = map[string][]string{
	"null": {`null`}, "boolean": {`true`}, "int": {`0`, `-7`}, "long": {`9007199254740993`},
	"float": {`1`, `0.10`, `2.5e-5`}, "double": {`1E7`, `-3.25`, `100.0`},
	"bytes": {`"\u00ff\u0000"`}, "string": {`""`, `"é\n"`}, "fixed": {`"ab"`}, "enum": {`"A"`},
	"array": {`[]`}, "map": {`{}`},
}

// value returns a default for t, unless it would contain one of the enclosing records.
func (w *writer) value(t *avroType, enclosing []*avroType) (string, bool) {
	switch {
	case slices.Contains(enclosing, t) || (t.kind == "union" && len(t.children) == 0):
		return "", false
	case t.kind == "union":
		return w.value(pick(w.Rand, t.children), enclosing)
	case t.kind == "record":
		var members []string
		for _, f := range t.fields {
			value, ok := w.value(f.typ, append(enclosing, t))
			if !ok {
				return "", false
			}
			members = append(members, `"`+f.name+`":`+value)
		}
		return w.object(members, nil), true
	case t.kind == "array" && w.oneIn(2):
		value, ok := w.value(t.children[0], enclosing)
		return "[" + value + "]", ok
	case t.kind == "map" && w.oneIn(2):
		value, ok := w.value(t.children[0], enclosing)
		return `{"k":` + value + "}", ok
	}
	return pick(w.Rand, sampleValues[t.kind]), true
}
