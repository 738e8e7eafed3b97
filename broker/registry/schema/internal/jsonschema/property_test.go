package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"testing"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

type object = map[string]any

// generator makes schemas and values from a small alphabet, so that they often match. It leaves out
// the two changes that pass by convention: defaults, and branches of oneOf that overlap.
type generator struct {
	*rand.Rand
	// mutateAt is the number of draws until one is altered. It makes a similar schema from the same seed.
	mutateAt int
}

func (g *generator) draw(n int) int {
	result := g.IntN(n)
	g.mutateAt--
	if g.mutateAt == 0 {
		return (result + 1) % n
	}
	return result
}

func (g *generator) pick(options ...any) any { return options[g.draw(len(options))] }

func (g *generator) name() string { return g.pick("a", "b", "ab").(string) }

func (g *generator) value(depth int) any {
	if depth == 0 || g.draw(2) == 0 {
		return g.pick(nil, true, false, 0, 1, 2, 3, 1.5, "", "a", "b", "ab", "bab")
	}
	items, members := []any{}, object{}
	for range g.draw(4) {
		item := g.value(depth - 1)
		items, members[g.name()] = append(items, item), item
	}
	return g.pick(items, members)
}

func (g *generator) schema(depth int) object {
	s := object{}
	for range 1 + g.draw(3) {
		if depth > 0 && g.draw(3) > 0 {
			g.addApplicator(s, depth-1)
		} else {
			g.addAssertion(s)
		}
	}
	return s
}

func (g *generator) addAssertion(s object) {
	switch g.draw(8) {
	case 0, 1:
		s["type"] = g.pick("null", "boolean", "integer", "number", "string", "array", "object", []string{"string", "integer"})
	case 2:
		s["enum"] = []any{g.value(1), g.value(0)}
	case 3:
		s[g.pick("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf").(string)] = g.pick(0.5, 1, 2)
	case 4:
		s[g.pick("min", "max").(string)+g.pick("Length", "Items", "Properties", "Contains").(string)] = g.draw(3)
	case 5:
		s["pattern"], s["uniqueItems"] = g.pick("^a", "b$"), g.pick(true, false)
	case 6:
		s["required"] = []string{g.name()}
	case 7:
		s["dependentRequired"] = object{g.name(): []string{g.name()}}
	}
}

func (g *generator) addApplicator(s object, depth int) {
	member := func() any { return g.pick(g.schema(depth), g.schema(depth), object{"$ref": "#"}, true, false) }
	switch g.draw(10) {
	case 0, 1:
		s["properties"], s["additionalProperties"] = object{g.name(): member(), g.name(): member()}, false
	case 2:
		s["properties"] = object{g.name(): member()}
	case 3:
		s["patternProperties"] = object{g.pick("^a", "^b", "b$").(string): member()}
	case 4:
		s[g.pick("additionalProperties", "items", "contains", "propertyNames", "unevaluatedProperties", "unevaluatedItems").(string)] = member()
	case 5:
		s["prefixItems"], s["items"] = []any{member(), member()}[:1+g.draw(2)], member()
	case 6:
		s[g.pick("allOf", "anyOf").(string)] = []any{g.schema(depth), g.schema(depth)}
	case 7:
		s["oneOf"] = []any{object{"type": "object", "allOf": []any{g.schema(depth)}}, object{"type": g.pick("number", "string")}}
	case 8:
		s["if"], s[g.pick("then", "else").(string)] = g.schema(0), g.schema(depth)
	case 9:
		if g.draw(2) == 0 {
			s["not"] = g.schema(depth)
		} else {
			s["dependentSchemas"] = object{g.name(): g.schema(depth)}
		}
	}
}

func marshal(t *testing.T, value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// generate returns a schema, and the library's unmodified compilation of it.
func generate(t *testing.T, seed uint64, mutateAt int) (*Schema, *library.Schema) {
	g := generator{rand.New(rand.NewPCG(seed, 1)), mutateAt}
	document := g.schema(2)
	document["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	text := marshal(t, document)
	decoded, err := library.UnmarshalJSON(bytes.NewReader(text))
	compiler := library.NewCompiler()
	compiler.UseLoader(nil)
	if err := errors.Join(err, compiler.AddResource(baseURL, decoded)); err != nil {
		t.Fatal(err)
	}
	return mustParse(t, string(text)), compiler.MustCompile(baseURL)
}

func TestCompatibleReaderAcceptsTheWritersValues(t *testing.T) {
	const seeds = 600
	g := generator{Rand: rand.New(rand.NewPCG(0, 2))}
	var changed, checked int
	for seed := range uint64(seeds) {
		a, reference := generate(t, seed, 0)
		b, _ := generate(t, seed, 1+g.IntN(30))
		aReads, bReads := len(a.CheckReads(b)) == 0, len(b.CheckReads(a)) == 0
		if a.Text() == b.Text() {
			if !aReads {
				t.Fatalf("seed %d: %s does not read itself", seed, a.Text())
			}
			continue
		}
		if aReads || bReads {
			changed++
		}
		for range 60 {
			value := g.value(2)
			payload := marshal(t, value)
			aValid, bValid := a.Validate(payload) == nil, b.Validate(payload) == nil
			decoded, _ := decode(payload)
			if aValid != (reference.Validate(decoded) == nil) {
				t.Fatalf("seed %d: the library disagrees about %s under %s", seed, payload, a.Text())
			}
			if aReads && bValid || bReads && aValid {
				checked++
				if aValid != bValid {
					t.Fatalf("seed %d: %s\na (reads b %t, valid %t) %s\nb (reads a %t, valid %t) %s", seed, payload, aReads, aValid, a.Text(), bReads, bValid, b.Text())
				}
			}
		}
	}
	if changed < seeds/10 || checked < seeds {
		t.Errorf("only %d compatible changes and %d values were checked", changed, checked)
	}
}

var fuzzSchemas = []string{
	`{"properties":{"a":{"$ref":"#"},"b":{"enum":[1,"x"]}},"required":["a"],"additionalProperties":false}`,
	`{"oneOf":[{"type":"string","pattern":"^a+$","format":"regex"},{"items":[{"multipleOf":0.5}],"uniqueItems":true,"type":"array"}]}`,
	doubleQuoted(`{` + draft2020 + `'$dynamicAnchor':'n','if':{'contains':{'$dynamicRef':'#n'}},'else':{'$ref':'i'},'unevaluatedItems':false}`),
	doubleQuoted(`{` + draft4 + `'id':'x','dependencies':{'a':['b'],'c':{'not':{'minimum':1e3}}},'patternProperties':{'(?=a)':{}}}`),
}

func parseFuzzed(t *testing.T, text string) schema.Schema {
	s, err := Parse(schema.Source{Text: text, Imports: []schema.Import{{Name: "i", Text: `{"maxLength":3}`}}})
	if err != nil && !errors.Is(err, schema.ErrInvalid) {
		t.Fatalf("%v does not wrap ErrInvalid", err)
	}
	return s
}

func FuzzParseAndCompare(f *testing.F) {
	for i, text := range fuzzSchemas {
		f.Add(text, fuzzSchemas[(i+1)%len(fuzzSchemas)])
		f.Add(text, text)
	}
	f.Fuzz(func(t *testing.T, text, otherText string) {
		s := parseFuzzed(t, text)
		if s == nil {
			return
		}
		again := parseFuzzed(t, s.Text())
		if again == nil || again.Text() != s.Text() || again.NormalizedText() != s.NormalizedText() {
			t.Fatalf("%s does not parse to itself", s.Text())
		}
		wantProblems(t, s.CheckReads(again), "")
		if other := parseFuzzed(t, otherText); other != nil && len(s.CheckReads(other)) > maxProblems {
			t.Fatal("too many problems")
		}
	})
}

func FuzzDecode(f *testing.F) {
	for _, text := range fuzzSchemas {
		f.Add(text, []byte(`{"a": {"b": 1e0}}`))
		f.Add(text, []byte(`[1.5, "aa"]`))
	}
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		s := parseFuzzed(t, text)
		if s == nil {
			return
		}
		value, err := s.Decode(payload, len(payload))
		if err != nil {
			wantError(t, err, schema.ErrMismatch, "")
			return
		}
		valid := s.Validate(value) == nil
		if encoded, err := s.Encode(value, ""); (err == nil) != valid || valid && !bytes.Equal(encoded, value) {
			t.Fatalf("%s encodes to %s, %v", value, encoded, err)
		}
	})
}
