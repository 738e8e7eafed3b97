package formats

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestDispatch(t *testing.T) {
	for format, text := range map[schema.Format]string{
		"":              `"string"`,
		schema.Avro:     `"string"`,
		schema.Protobuf: `syntax = "proto3"; message M {}`,
		schema.JSON:     `{"type":"string"}`,
	} {
		s, err := Parse(schema.Source{Format: format, Text: text})
		if err != nil {
			t.Fatalf("%q: %v", format, err)
		}
		if _, err := s.Encode([]byte("1"), ""); !errors.Is(err, schema.ErrMismatch) {
			t.Errorf("%q: encoding a number returns %v", format, err)
		}
	}
}

func TestLimits(t *testing.T) {
	padded := func(sizeBytes int) string { return `"int"` + strings.Repeat(" ", sizeBytes-len(`"int"`)) }
	imports := func(count, sizeBytes int) schema.Source {
		src := schema.Source{Text: `"int"`}
		for i := range count {
			src.Imports = append(src.Imports, schema.Import{Name: fmt.Sprint(i), Text: padded(sizeBytes)})
		}
		return src
	}
	for _, src := range []schema.Source{{Text: padded(schema.MaxTextBytes)}, imports(schema.MaxReferences, 5)} {
		if _, err := Parse(src); err != nil {
			t.Errorf("at the limit: %v", err)
		}
	}
	for want, src := range map[string]schema.Source{
		"the schema has 524289 bytes":    {Text: padded(schema.MaxTextBytes + 1)},
		"references 257 schemas":         imports(schema.MaxReferences+1, 5),
		"references have 4194309 bytes":  imports(8, schema.MaxTextBytes),
		`reference "0" has 524289 bytes`: imports(1, schema.MaxTextBytes+1),
		`two references are named "a"`:   {Imports: []schema.Import{{Name: "a"}, {Name: "a"}}},
		`unknown schema type "XML"`:      {Format: "XML"},
	} {
		if _, err := Parse(src); !errors.Is(err, schema.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
