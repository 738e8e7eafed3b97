// Package avro implements Avro schemas for the schema registry. It prints schemas and judges their compatibility as
// Apache Avro's Java library does. docs/reference/schemas.md has the rules.
//
// The package has its own schema tree and codec, because github.com/twmb/avro rejects schemas that
// registries hold, and cannot limit the size of a decoded value. The tests compare the two codecs.
package avro

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

type avroSchema struct {
	root *node
	text string // the stored text: root as printed by format, which the registry keeps in place of the source

	memory   *memory.Allowance
	notation schema.Notation
}

// Parse parses an Avro schema. The caller enforces the limits on the size of src.
func Parse(src schema.Source) (schema.Schema, error) {
	if err := src.Memory.Charge(parseBytes(src)); err != nil {
		return nil, err
	}
	types := map[name]*node{}
	for _, imported := range src.Imports {
		// An import is a schema that src references. It is already stored, so flaws that older registries accepted,
		// such as an invalid default, are tolerated.
		p := parser{types: types, lenient: true, imported: true}
		if _, err := p.parse(imported.Text); err != nil {
			return nil, fmt.Errorf("%w: reference %.100q: %w", schema.ErrInvalid, imported.Name, err)
		}
	}
	p := parser{types: types, lenient: src.Lenient}
	root, err := p.parse(src.Text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", schema.ErrInvalid, err)
	}

	// The stored text must parse again, but it can be longer and deeper than the source.
	text := format(root, false) // not normalized
	if err := src.Memory.Charge(schema.ParseFactor * len(text)); err != nil {
		return nil, err
	}
	if len(text) > schema.MaxTextBytes {
		return nil, fmt.Errorf("%w: its stored form has %d bytes, and the limit is %d", schema.ErrInvalid, len(text), schema.MaxTextBytes)
	}
	if err := jsontext.CheckDepth(text, schema.MaxDepth); err != nil {
		return nil, fmt.Errorf("%w: with each type defined at its first use, %w", schema.ErrInvalid, err)
	}
	return &avroSchema{root: root, text: string(text)}, nil
}

// parseBytes is the charge for parsing. Defaults and properties keep their part of the JSON tree.
func parseBytes(src schema.Source) int {
	keptBytes := func(text string) int {
		c := jsontext.Count(blankComments(text))
		return 2*c.Bytes + 104*c.Members + 320*max(c.Values-c.Members, 0)
	}
	total := keptBytes(src.Text)
	for _, imported := range src.Imports {
		total += keptBytes(imported.Text)
	}
	return schema.ParseFactor * total
}

func (s *avroSchema) Within(a *memory.Allowance) schema.Schema {
	limited := *s
	limited.memory = a
	return &limited
}

func (s *avroSchema) In(notation schema.Notation) schema.Schema {
	changed := *s
	changed.notation = notation
	return &changed
}

func (s *avroSchema) Text() string {
	return s.text
}

// FieldNames returns the names of the top-level record's fields.
func (s *avroSchema) FieldNames() (names []string) {
	if !s.root.kind.named() {
		return nil
	}
	for _, f := range s.root.fields {
		names = append(names, f.name)
	}
	return names
}

func (s *avroSchema) NormalizedText() string {
	return string(format(s.root, true))
}
