// Package avro implements Avro schemas for the schema registry. It prints schemas and judges their compatibility as
// Apache Avro's Java library does. docs/schema-avro.md has the rules.
//
// The package has its own schema tree and codec, because github.com/twmb/avro rejects schemas that
// registries hold, and cannot limit the size of a decoded value. The tests compare the two codecs.
package avro

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/schema"
	"github.com/pawlbroker/pawl/internal/schema/jsontext"
)

type avroSchema struct {
	root *node
	text string // the stored text: root as printed by format, which the registry keeps in place of the source
}

// Parse parses an Avro schema. The caller enforces the limits on the size of src.
func Parse(src schema.Source) (schema.Schema, error) {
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
	if len(text) > schema.MaxTextBytes {
		return nil, fmt.Errorf("%w: its stored form has %d bytes, and the limit is %d", schema.ErrInvalid, len(text), schema.MaxTextBytes)
	}
	if err := jsontext.CheckDepth(text, schema.MaxDepth); err != nil {
		return nil, fmt.Errorf("%w: with each type defined at its first use, %w", schema.ErrInvalid, err)
	}
	return &avroSchema{root: root, text: string(text)}, nil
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
