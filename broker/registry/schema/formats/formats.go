// Package formats parses a schema of any format, within the limits of package schema.
package formats

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/avro"
	"github.com/pawlbroker/pawl/broker/registry/schema/internal/jsonschema"
	"github.com/pawlbroker/pawl/broker/registry/schema/protobuf"
)

// Parse parses src with the parser of its format. An empty format means Avro.
func Parse(src schema.Source) (schema.Schema, error) {
	if err := checkLimits(src); err != nil {
		return nil, fmt.Errorf("%w: %w", schema.ErrInvalid, err)
	}
	const baseBytes = 4 << 10
	if err := src.Memory.Charge(schema.ParseFactor * (baseBytes + TotalBytes(src))); err != nil {
		return nil, err
	}
	switch src.Format {
	case schema.Avro, "":
		return avro.Parse(src)
	case schema.Protobuf:
		return protobuf.Parse(src)
	case schema.JSON:
		return jsonschema.Parse(src)
	}
	return nil, fmt.Errorf("%w: unknown schema type %.40q; use AVRO, PROTOBUF or JSON", schema.ErrInvalid, src.Format)
}

// TotalBytes returns the size of a schema together with its imports.
func TotalBytes(src schema.Source) int {
	total := len(src.Text)
	for _, imported := range src.Imports {
		total += len(imported.Text)
	}
	return total
}

func checkLimits(src schema.Source) error {
	if len(src.Text) > schema.MaxTextBytes {
		return fmt.Errorf("the schema has %d bytes, and the limit is %d", len(src.Text), schema.MaxTextBytes)
	}
	if len(src.Imports) > schema.MaxReferences {
		return fmt.Errorf("the schema references %d schemas, directly or not, and the limit is %d", len(src.Imports), schema.MaxReferences)
	}
	if total := TotalBytes(src); total > schema.MaxTotalBytes {
		return fmt.Errorf("the schema and its references have %d bytes, and the limit is %d", total, schema.MaxTotalBytes)
	}
	names := map[string]bool{}
	for _, imported := range src.Imports {
		if len(imported.Text) > schema.MaxTextBytes {
			return fmt.Errorf("reference %.100q has %d bytes, and the limit is %d", imported.Name, len(imported.Text), schema.MaxTextBytes)
		}
		if names[imported.Name] {
			return fmt.Errorf("two references are named %.100q", imported.Name)
		}
		names[imported.Name] = true
	}
	return nil
}
