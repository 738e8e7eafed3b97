package jsonschema

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// wantProblems takes a list of "KIND path", separated by commas.
func wantProblems(t *testing.T, got []schema.Incompatibility, want string) {
	t.Helper()
	var parts []string
	for _, problem := range got {
		parts = append(parts, problem.Kind+" "+problem.Path)
		if !strings.Contains(problem.Reason, "the reader") {
			t.Errorf("the reason %q does not mention the reader", problem.Reason)
		}
	}
	if strings.Join(parts, ", ") != want {
		t.Errorf("got %v, want %q", got, want)
	}
}

const (
	closed  = `'additionalProperties':false`
	text    = `{'type':'string'}`
	integer = `{'type':'integer'}`
	number  = `{'type':'number'}`
)

// TestNarrowing has pairs in which the wide schema reads the narrow one, but not the reverse.
func TestNarrowing(t *testing.T) {
	for _, test := range []struct{ wide, narrow, want string }{
		{`true`, `false`, "TYPE_CHANGED $"},
		{number, integer, "TYPE_NARROWED $"},
		{`{'type':['null','string']}`, text, "TYPE_NARROWED $"},
		{`{}`, `{'minimum':3}`, "MINIMUM_ADDED $"},
		{`{'minimum':3}`, `{'exclusiveMinimum':3}`, "EXCLUSIVE_MINIMUM_INCREASED $"},
		{`{'maximum':3}`, `{` + draft4 + `'maximum':3,'exclusiveMaximum':true}`, "EXCLUSIVE_MAXIMUM_DECREASED $"},
		{`{'maximum':9007199254740993}`, `{'maximum':9007199254740992}`, "MAXIMUM_DECREASED $"},
		{`{'multipleOf':0.1}`, `{'multipleOf':0.3}`, "MULTIPLE_OF_CHANGED $"},
		{`{'minLength':1}`, `{'minLength':2,'maxLength':4}`, "MIN_LENGTH_INCREASED $, MAX_LENGTH_ADDED $"},
		{`{}`, `{'pattern':'^(?!x)'}`, "PATTERN_ADDED $"},
		{`{'pattern':'^(?!x)'}`, `{'pattern':'^(?!x)','format':'email'}`, "FORMAT_ADDED $"},
		{`{'enum':['eur','usd']}`, `{'const':'eur'}`, "ENUM_ARRAY_NARROWED $"},
		{`{'type':'string','maxLength':3}`, `{'enum':['eur','usd']}`, "ENUM_ARRAY_NARROWED $"},
		{`{'type':'boolean'}`, `{'const':true}`, "ENUM_ARRAY_NARROWED $"},

		{`{'items':` + number + `}`, `{'items':` + integer + `}`, "TYPE_NARROWED $[*]"},
		{`{'maxItems':9}`, `{'maxItems':8,'uniqueItems':true}`, "MAX_ITEMS_DECREASED $, UNIQUE_ITEMS_ADDED $"},
		{`{'items':[true]}`, `{'items':[true,` + text + `]}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL $[1]"},
		{`{'items':[true,true],'additionalItems':false}`, `{` + draft2020 + `'prefixItems':[true],'items':false}`, "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL $[1]"},
		{`{'items':[true]}`, `{'items':[true],'additionalItems':false}`, "ADDITIONAL_ITEMS_REMOVED $[*]"},
		{`{'contains':` + number + `}`, `{'contains':` + integer + `}`, "CONTAINS_NARROWED $"},
		{`{` + draft2019 + `'contains':true,'maxContains':3}`, `{` + draft2019 + `'contains':true,'maxContains':2}`, "CONTAINS_NARROWED $"},

		{`{}`, `{'properties':{'a.b':` + text + `}}`, `PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL $["a.b"]`},
		{`{'properties':{'sku':` + text + `},` + closed + `}`, `{` + closed + `}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL $.sku"},
		{`{'additionalProperties':` + number + `}`, `{'properties':{'n':` + integer + `},'additionalProperties':` + number + `}`,
			"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL $.n, TYPE_NARROWED $.n"},
		{`{'properties':{'n':` + number + `},'additionalProperties':` + integer + `}`, `{'additionalProperties':` + integer + `}`,
			"PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL $.n, TYPE_NARROWED $.n"},
		{`{}`, `{` + closed + `}`, "ADDITIONAL_PROPERTIES_REMOVED $.*"},
		{`{}`, `{` + draft2020 + `'unevaluatedProperties':false}`, "ADDITIONAL_PROPERTIES_REMOVED $.*"},
		{`{}`, `{` + draft2020 + `'allOf':[true],'unevaluatedProperties':false}`, "KEYWORD_NOT_COMPARABLE $"},
		{`{'patternProperties':{'^n':` + number + `}}`, `{'patternProperties':{'^n':` + integer + `}}`, "TYPE_NARROWED $[/^n/]"},
		{`{'patternProperties':{'^n':` + number + `,'^s':` + text + `},` + closed + `}`, `{'patternProperties':{'^n':` + number + `},` + closed + `}`,
			"ADDITIONAL_PROPERTIES_REMOVED $.*"},
		{`{}`, `{'required':['sku'],'minProperties':2}`, "MIN_PROPERTIES_ADDED $, REQUIRED_ATTRIBUTE_ADDED $.sku"},
		{`{'propertyNames':{'maxLength':3}}`, `{'propertyNames':{'maxLength':2}}`, "PROPERTY_NAMES_NARROWED $"},
		{`{'dependencies':{'a':['b']}}`, `{` + draft2019 + `'dependentRequired':{'a':['b','c']}}`, "DEPENDENCY_ARRAY_EXTENDED $.a"},
		{`{}`, `{'dependencies':{'a':{'required':['b']}}}`, "DEPENDENCY_SCHEMA_NARROWED $.a, REQUIRED_ATTRIBUTE_ADDED $.b"},

		{`{'oneOf':[` + number + `,` + text + `]}`, `{'oneOf':[` + text + `,` + integer + `]}`, "SUM_TYPE_NARROWED $, TYPE_NARROWED $"},
		{`{'anyOf':[` + text + `,` + integer + `]}`, text, "TYPE_CHANGED $"},
		{`{'anyOf':[{'minimum':1},{'maximum':5}]}`, `{'oneOf':[{'minimum':1},{'maximum':5}]}`, "COMBINED_TYPE_CHANGED $"},
		{`{'allOf':[` + text + `]}`, `{'allOf':[{'maxLength':1},` + text + `]}`, "MAX_LENGTH_ADDED $"},
		{`{'not':` + integer + `}`, `{'not':` + number + `}`, "NOT_TYPE_EXTENDED $"},
		{`{'not':{'required':['a']}}`, `{'not':{'properties':{'a':{'default':1}}}}`, "NOT_TYPE_EXTENDED $"},
		{`{'if':{'minimum':0},'then':{'maximum':9}}`, `{'if':{'minimum':0},'then':{'maximum':8}}`, "CONDITIONAL_NARROWED $, MAXIMUM_DECREASED $"},
		{`{'properties':{'next':{'$ref':'#'},'n':` + number + `}}`, `{'properties':{'next':{'$ref':'#'},'n':` + integer + `}}`, "TYPE_NARROWED $.n"},
	} {
		t.Run(test.narrow, func(t *testing.T) {
			wide, narrow := mustParse(t, test.wide), mustParse(t, test.narrow)
			wantProblems(t, wide.CheckReads(narrow), "")
			wantProblems(t, narrow.CheckReads(wide), test.want)
			wantProblems(t, narrow.CheckReads(mustParse(t, test.narrow)), "")
		})
	}
}

func TestCompatibleInBothDirections(t *testing.T) {
	for _, pair := range [][2]string{
		{`{'title':'a','default':1,'connect.index':0}`, `{'$id':'b','description':'c'}`},
		{`{'type':['null','string']}`, `{'oneOf':[{'type':'null'},` + text + `]}`},
		{`{'anyOf':[{'type':'null'},` + text + `]}`, `{'oneOf':[{'type':'null'},` + text + `]}`},
		{`{'enum':[1,2]}`, `{'oneOf':[{'const':2.0},{'const':1}]}`},
		{`{'type':'string','minimum':1}`, `{'$ref':'#/$defs/s','$defs':{'s':` + text + `}}`},
		{`{'items':{'$ref':'#'},'maxItems':1}`, `{'items':{'items':{'$ref':'#'},'maxItems':1},'maxItems':1}`},
		{`{'properties':{'a':{'default':1}}}`, `{'properties':{'a':{'default':1}},'required':['a']}`},
		{`{` + draft2020 + `'format':'email'}`, `{}`},
		{`{'properties':{'ab':true},` + closed + `}`, `{'properties':{'ab':true},'propertyNames':{'maxLength':2},` + closed + `}`},
	} {
		t.Run(pair[0], func(t *testing.T) {
			a, b := mustParse(t, pair[0]), mustParse(t, pair[1])
			wantProblems(t, a.CheckReads(b), "")
			wantProblems(t, b.CheckReads(a), "")
		})
	}
}

func TestChangeInImport(t *testing.T) {
	const order = `{'properties':{'lines':{'items':{'$ref':'line.json'}}}}`
	writer := mustParse(t, order, "line.json", `{'properties':{'price':{'maximum':10.5}}}`)
	reader := mustParse(t, order, "line.json", `{'properties':{'price':{'maximum':9}}}`)
	want := schema.Incompatibility{Kind: "MAXIMUM_DECREASED", Path: "$.lines[*].price", Reason: "the reader's maximum is 9, but the writer has 10.5"}
	if got := reader.CheckReads(writer); len(got) != 1 || got[0] != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A branch of a union fails after a recursive part of it has passed on the assumption that it would not.
func TestFailedAssumptionIsForgotten(t *testing.T) {
	build := func(last string) *Schema {
		return mustParse(t, `{'properties':{'a':{'anyOf':[{'$ref':'#/$defs/x'},{'type':'object'}]},'b':{'$ref':'#/$defs/y'}},
			'$defs':{'x':{'type':'object','properties':{'y':{'$ref':'#/$defs/y'},'z':`+last+`}},'y':{'items':{'$ref':'#/$defs/x'}}}}`)
	}
	wantProblems(t, build(integer).CheckReads(build(number)), "TYPE_NARROWED $.b[*].z")
}

func TestLenientPolicy(t *testing.T) {
	for _, test := range []struct{ writer, reader, want string }{
		{`{}`, `{'properties':{'a':` + text + `}}`, ""},
		{`{'items':{'properties':{'a':` + text + `},` + closed + `}}`, `{'items':{` + closed + `}}`, ""},
		{`{}`, `{'properties':{'a':` + text + `},'required':['a']}`, "REQUIRED_ATTRIBUTE_ADDED $.a"},
		{`{'properties':{'a':true},'required':['a'],` + closed + `}`, `{` + closed + `}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL $.a"},
		{`{'properties':{'a':` + integer + `}}`, `{'properties':{'a':` + text + `}}`, "TYPE_CHANGED $.a"},
	} {
		writer, reader := mustParse(t, test.writer), mustParse(t, test.reader)
		wantProblems(t, reader.CheckReadsLenient(writer), test.want)
		if len(reader.CheckReads(writer)) == 0 {
			t.Errorf("under the strict policy %s reads %s", test.reader, test.writer)
		}
	}
}

func TestComparisonIsBounded(t *testing.T) {
	for _, keyword := range []string{"allOf", "anyOf"} {
		wide, narrow := mustParse(t, doubling(keyword, number)), mustParse(t, doubling(keyword, integer))
		wantProblems(t, wide.CheckReads(narrow), "")
		if len(narrow.CheckReads(wide)) == 0 {
			t.Errorf("a narrower type below %s passed", keyword)
		}
	}

	// The writer has 2^40 combinations of branches, and only its last union decides.
	unions := repeat(40, `{'anyOf':[{'required':['a$I']},{'required':['b$I']}]}`)
	writer := mustParse(t, `{'allOf':[`+unions+`,{'anyOf':[{'minLength':2},{'minLength':3}]}]}`)
	reader := mustParse(t, `{'minLength':1}`)
	wantProblems(t, reader.CheckReads(writer), "SCHEMA_TOO_COMPLEX $")
	wantProblems(t, reader.CheckReads(mustParse(t, `{'anyOf':[{'minLength':2},{'minLength':3}]}`)), "")
}

func TestLargeSchemasCompare(t *testing.T) {
	events := func(n int, amount string) *Schema {
		return mustParse(t, `{'oneOf':[`+repeat(n, `{'properties':{'kind':{'const':$I},'amount':`+amount+`},'required':['kind']}`)+`]}`)
	}
	wantProblems(t, events(501, integer).CheckReads(events(500, integer)), "")
	wantProblems(t, events(100, number).CheckReads(events(100, integer)), "")

	got := mustParse(t, `{'properties':{`+repeat(1000, `'p$I':`+text)+`}}`).CheckReads(mustParse(t, `{}`))
	if len(got) != maxProblems {
		t.Errorf("got %d problems, want %d", len(got), maxProblems)
	}
}
