// Package jsonschema implements JSON Schema, drafts 4 to 2020-12. docs/reference/schemas.md states its
// rules and limits.
//
// A library compiles schemas and validates values, but neither compares schemas nor limits its own
// work. This package therefore converts the compiled schema to a graph of nodes, on which it compares
// schemas and computes the cost of a validation before the library runs it.
package jsonschema

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// Schema is a parsed JSON Schema.
type Schema struct {
	text           string
	normalizedText string
	root           *node
	memory         *memory.Allowance
}

// Parse returns a *Schema. With source.Lenient, JSON that does not compile is accepted as a schema
// that validates no value and is compatible only with itself.
func Parse(source schema.Source) (schema.Schema, error) {
	s, err := parse(source)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", schema.ErrInvalid, clip(err.Error(), maxMessageBytes))
	}
	return s, nil
}

func parse(source schema.Source) (*Schema, error) {
	if err := checkSizes(source); err != nil {
		return nil, err
	}
	if err := source.Memory.Peak(3 * jsontext.Count([]byte(source.Text)).TreeBytes()); err != nil {
		return nil, err
	}
	tree, err := jsontext.Parse([]byte(source.Text), schema.MaxDepth)
	if err != nil {
		return nil, err
	}
	if !tree.Is(jsontext.Object) && !tree.Is(jsontext.Bool) {
		return nil, fmt.Errorf("a JSON Schema is an object or a boolean, but this is of type %s", tree.Kind)
	}
	s := &Schema{text: tree.String(), normalizedText: tree.Sorted().String()}
	digest := sha256.Sum256([]byte(s.normalizedText))
	for _, imported := range source.Imports {
		digest = sha256.Sum256(fmt.Appendf(nil, "%x %q %s", digest, imported.Name, imported.Text))
	}
	s.root, err = compile(s.text, source.Imports, digest, source.Memory)
	if err != nil && source.Lenient {
		s.root = opaqueNode("a schema that does not compile ("+clip(err.Error(), maxMessageBytes)+")", digest)
		return s, nil
	}
	return s, err
}

func checkSizes(source schema.Source) error {
	if len(source.Text) > schema.MaxTextBytes {
		return fmt.Errorf("the schema has %d bytes, and the limit is %d", len(source.Text), schema.MaxTextBytes)
	}
	if len(source.Imports) > schema.MaxReferences {
		return fmt.Errorf("the schema has %d references, and the limit is %d", len(source.Imports), schema.MaxReferences)
	}
	totalBytes := len(source.Text)
	for _, imported := range source.Imports {
		totalBytes += len(imported.Text)
	}
	if totalBytes > schema.MaxTotalBytes {
		return fmt.Errorf("the schema and its references have %d bytes, and the limit is %d", totalBytes, schema.MaxTotalBytes)
	}
	return nil
}

// Within implements schema.Schema.
func (s *Schema) Within(a *memory.Allowance) schema.Schema {
	limited := *s
	limited.memory = a
	return &limited
}

// In returns s, since the format has one notation.
func (s *Schema) In(schema.Notation) schema.Schema { return s }

// Text returns the schema without white space, with its keys in their original order.
func (s *Schema) Text() string { return s.text }

// NormalizedText is like Text, with the keys of every object sorted.
func (s *Schema) NormalizedText() string { return s.normalizedText }

// FieldNames returns the properties that the top-level object declares, also through $ref, allOf, anyOf and oneOf.
func (s *Schema) FieldNames() (names []string) {
	visited := map[*node]bool{}
	var visit func(*node)
	visit = func(n *node) {
		if n == nil || visited[n] {
			return
		}
		visited[n] = true
		names = append(names, slices.Sorted(maps.Keys(n.properties))...)
		for _, part := range slices.Concat(n.all, n.branches) {
			visit(part)
		}
	}
	visit(s.root)
	return names
}

// CheckReads returns the reasons why a consumer with this schema, the reader, cannot read what a producer wrote with
// writer. It applies the STRICT compatibility policy, which is the default.
func (s *Schema) CheckReads(writer schema.Schema) []schema.Incompatibility {
	return s.checkReads(writer, strict)
}

// CheckReadsLenient applies the LENIENT compatibility policy. It also lets the reader add a property
// to an open content model, and lack an optional property in a closed one.
func (s *Schema) CheckReadsLenient(writer schema.Schema) []schema.Incompatibility {
	return s.checkReads(writer, lenient)
}

func (s *Schema) checkReads(writer schema.Schema, p policy) []schema.Incompatibility {
	w, ok := writer.(*Schema)
	if !ok {
		return []schema.Incompatibility{{Kind: "FORMAT_CHANGED", Path: rootPath, Reason: "the writer is not a JSON Schema"}}
	}
	return compare(s.root, w.root, p)
}

// Encode validates value and removes its white space.
func (s *Schema) Encode(value []byte, message string) ([]byte, error) {
	if message != "" {
		return nil, errors.New("only Protobuf schemas have message types")
	}
	if err := s.Validate(value); err != nil {
		return nil, err
	}
	if err := s.memory.Charge(2 * len(value)); err != nil {
		return nil, err
	}
	return jsontext.AppendCompact(nil, value), nil
}

// Decode removes the white space of payload. It does not validate, because a reader needs no schema to read JSON, and
// the writer's validator may have had other rules.
func (s *Schema) Decode(payload []byte, maxBytes int) ([]byte, error) {
	value, err := s.compact(payload)
	if err != nil {
		return nil, err
	}
	if len(value) > maxBytes {
		return nil, fmt.Errorf("the decoded value is longer than %d bytes", maxBytes)
	}
	return value, nil
}

func (s *Schema) compact(value []byte) ([]byte, error) {
	if !utf8.Valid(value) {
		return nil, fmt.Errorf("%w: JSON is not valid UTF-8", schema.ErrMismatch)
	}
	if err := s.memory.Charge(2 * len(value)); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := json.Compact(&out, value); err != nil {
		return nil, fmt.Errorf("%w: malformed JSON: %w", schema.ErrMismatch, err)
	}
	return bytes.Clone(out.Bytes()), nil // without the room for the white space
}

// Validate checks that payload is JSON that matches the schema. A payload also fails if checking it
// would exceed the work limit for its length, or needs a keyword that cannot be evaluated.
func (s *Schema) Validate(payload []byte) error {
	if err := s.root.validate(payload, s.memory); err != nil {
		return fmt.Errorf("%w: %s", schema.ErrMismatch, clip(err.Error(), maxMessageBytes))
	}
	return nil
}

// The lengths to which messages are shortened, and the users' names and values inside them.
const (
	maxMessageBytes = 600
	maxQuoteBytes   = 100
)

// clip shortens s in the middle, since a message often ends with its reason.
func clip(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxBytes/2]+"..."+s[len(s)-maxBytes/2:], "")
}

func quote(s string) string {
	return fmt.Sprintf("%q", clip(s, maxQuoteBytes))
}
