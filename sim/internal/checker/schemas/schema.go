package schemas

import (
	"fmt"
	"slices"
	"strings"
)

// BaseSubject is the only subject that schemas reference. Its schemas have no Type.
const BaseSubject = "base"

// Schema is an Avro record from a family so small that the model decides compatibility without a parser.
type Schema struct {
	// Type is that of the field "value": int, long or string. Without one the record is named Base.
	Type string
	// Required adds an int field without a default.
	Required bool
	// Variant names an int field with a default. It changes the schema's identity but not its compatibility.
	Variant int
	// BaseVersion, if not 0, adds an optional field whose type is that version of BaseSubject.
	BaseVersion int32
}

// Text returns the schema in the form that the registry stores.
func (s Schema) Text() string {
	name := "Base"
	fields := []string{fmt.Sprintf(`{"name":"variant%d","type":"int","default":0}`, s.Variant)}
	if s.Type != "" {
		name = "Event"
		fields = append(fields, fmt.Sprintf(`{"name":"value","type":%q}`, s.Type))
	}
	if s.Required {
		fields = append(fields, `{"name":"required","type":"int"}`)
	}
	if s.BaseVersion != 0 {
		fields = append(fields, `{"name":"base","type":["null","Base"],"default":null}`)
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

// Content is what a read returns of a schema.
type Content struct {
	Text        string
	BaseVersion int32
}

func (s Schema) content() Content { return Content{s.Text(), s.BaseVersion} }

// reads applies Avro's schema resolution: a reader needs each of its fields that has no default, and may widen an int.
func (s Schema) reads(writer Schema) bool {
	typeMatches := s.Type == writer.Type || s.Type == "long" && writer.Type == "int"
	return typeMatches && (writer.Required || !s.Required)
}

// compatible reports whether added may follow a subject's live schemas, which are in order, at a compatibility level.
func compatible(level string, added Schema, live []Schema) bool {
	direction, transitive := strings.CutSuffix(level, "_TRANSITIVE")
	if !transitive {
		live = live[max(len(live)-1, 0):]
	}
	backward, forward := direction == "BACKWARD" || direction == "FULL", direction == "FORWARD" || direction == "FULL"
	return !slices.ContainsFunc(live, func(old Schema) bool {
		return backward && !added.reads(old) || forward && !old.reads(added)
	})
}
