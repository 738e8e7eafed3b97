package jsonschema

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// The tests write JSON with single quotes.
const (
	draft4    = `'$schema':'http://json-schema.org/draft-04/schema#',`
	draft6    = `'$schema':'http://json-schema.org/draft-06/schema#',`
	draft2019 = `'$schema':'https://json-schema.org/draft/2019-09/schema',`
	draft2020 = `'$schema':'https://json-schema.org/draft/2020-12/schema',`
)

func doubleQuoted(text string) string {
	return strings.ReplaceAll(text, "'", `"`)
}

// source takes the imports as pairs of a name and a text.
func source(text string, imports ...string) schema.Source {
	s := schema.Source{Format: schema.JSON, Text: doubleQuoted(text)}
	for i := 0; i < len(imports); i += 2 {
		s.Imports = append(s.Imports, schema.Import{Name: imports[i], Text: doubleQuoted(imports[i+1])})
	}
	return s
}

func mustParse(t interface{ Fatalf(string, ...any) }, text string, imports ...string) *Schema {
	s, err := Parse(source(text, imports...))
	if err != nil {
		t.Fatalf("%s: %v", clip(text, 500), err)
	}
	return s.(*Schema)
}

func wantError(t *testing.T, err, sentinel error, part string) {
	t.Helper()
	if !errors.Is(err, sentinel) || !strings.Contains(err.Error(), part) {
		t.Errorf("got error %v, want %q with %q", err, sentinel, part)
	}
}

// repeat joins n copies of template with commas. In copy i, $I is i and $J is i+1.
func repeat(n int, template string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.NewReplacer("$I", fmt.Sprint(i), "$J", fmt.Sprint(i+1)).Replace(template)
	}
	return strings.Join(parts, ",")
}

func TestText(t *testing.T) {
	s := mustParse(t, "{ 'type' : 'object',\n 'properties': {'z': {'maximum': 1.50}, 'a<': true}, 'required': ['z', 'a<'] }")
	if want := doubleQuoted(`{'type':'object','properties':{'z':{'maximum':1.50},'a<':true},'required':['z','a<']}`); s.Text() != want {
		t.Errorf("Text is %s, want %s", s.Text(), want)
	}
	if want := doubleQuoted(`{'properties':{'a<':true,'z':{'maximum':1.50}},'required':['z','a<'],'type':'object'}`); s.NormalizedText() != want {
		t.Errorf("NormalizedText is %s, want %s", s.NormalizedText(), want)
	}
}

func TestParseRejects(t *testing.T) {
	for _, test := range []struct{ text, want string }{
		{``, "malformed JSON"},
		{`{} {}`, "malformed JSON"},
		{`'string'`, "an object or a boolean"},
		{`{'type':'text'}`, "/type"},
		{`{'properties':{'a':{'minLength':-1}}}`, "/properties/a/minLength"},
		{`{'multipleOf':0}`, "/multipleOf"},
		{`{'pattern':'[a'}`, "missing closing ]"},
		{`{'$ref':'#/definitions/absent'}`, "not found"},
		{`{'$ref':'other.json'}`, "not among the schema's references"},
		{`{'$schema':'http://json-schema.org/draft-03/schema#'}`, "supported drafts"},
		{`{'$id':'urn:shop:order','items':{'$ref':'other.json'}}`, "not among the schema's references"},
		{`{'$ref':'#/x` + strings.Repeat("%2Fnot", maxUnusualSteps) + `'}`, "unknown keyword"},
		{`{'enum':[` + strings.Repeat("0,", maxValues) + `0]}`, "values, and the limit is 100000"},
		{`{'$ref':'#'}`, "leads back to itself"},
		{`{'properties':{'a':{'anyOf':[{'not':{'$ref':'#/properties/a'}}]}}}`, "leads back to itself"},
		{`{'maximum':1e999999999}`, "exponent"},
		{`{'minimum':1e-99999999999999999999999}`, "exponent"},
		{`{'const':` + strings.Repeat("9", 401) + `}`, "400 characters"},
		{`{'maxLength':18446744073709551615}`, "64 bits"},
		{strings.Repeat(`{'not':`, 101) + `true` + strings.Repeat(`}`, 101), "levels deep"},
		{`{'title':'` + strings.Repeat("x", schema.MaxTextBytes) + `'}`, "bytes, and the limit"},
		{`{'allOf':[` + repeat(maxSubschemas, `{}`) + `]}`, "objects and booleans"},
		{`{'allOf':[` + repeat(maxTargets+1, `{'$id':'s$I'}`) + `]}`, "distinct $ref values"},
		{`{'properties':{'` + strings.Repeat("x", 100_000) + `':{'allOf':[` + repeat(200, `{}`) + `]}}}`, "paths"},
		{`{'enum':[` + repeat(1000, `[$I]`) + `]}`, "in enums"},
		{`{'pattern':'` + strings.Repeat("x", maxPatternBytes+1) + `'}`, "4096"},
		{`{'allOf':[` + repeat(200, `{'pattern':'$Ix{1000}'}`) + `]}`, "instructions"},
		{`{'$ref':'#/definitions/0','definitions':{` + repeat(300, `'$I':{'$ref':'#/definitions/$J'}`) + `,'300':{}}}`, "steps long"},
	} {
		t.Run(test.want, func(t *testing.T) {
			_, err := Parse(source(test.text))
			wantError(t, err, schema.ErrInvalid, test.want)
		})
	}
}

func TestImportLimits(t *testing.T) {
	s := source(`{}`)
	s.Imports = make([]schema.Import, schema.MaxReferences+1)
	_, err := Parse(s)
	wantError(t, err, schema.ErrInvalid, "257 references")
	_, err = Parse(source(`{}`, "big", strings.Repeat(" ", schema.MaxTotalBytes)))
	wantError(t, err, schema.ErrInvalid, "its references have")

	half := `'examples':[` + repeat(maxSubschemas/2, `{}`) + `]`
	_, err = Parse(source(`{'$ref':'half',`+half+`}`, "half", `{`+half+`}`))
	wantError(t, err, schema.ErrInvalid, "objects and booleans")
}

func TestImports(t *testing.T) {
	const count = `{'type':'integer','definitions':{'n':{'type':'integer'}}}`
	for _, test := range []struct {
		text    string
		imports []string
	}{
		{`{'$ref':'count.json'}`, []string{"count.json", count}},
		{`{'$ref':'./count.json#/definitions/n'}`, []string{"count.json", count}},
		{`{'$ref':'urn:shop:count'}`, []string{"urn:shop:count", count}},
		{`{'$ref':'https://shop.invalid/count'}`, []string{"https://shop.invalid/count", count}},
		{`{'$id':'https://shop.invalid/a/b','allOf':[{'$ref':'count'}]}`, []string{"https://shop.invalid/a/count", count}},
		{`{'$id':'https://shop.invalid/a/b','allOf':[{'$ref':'../count.json'}]}`, []string{"../count.json", count}},
		{`{'$id':'urn:shop:order','allOf':[{'$ref':'count.json'}]}`, []string{"count.json", count}},
		{`{'$id':'urn:shop:order','allOf':[{'$ref':'#/definitions/c'}],'definitions':{'c':{'$ref':'count.json'}}}`, []string{"count.json", count}},
		{`{'$ref':'lib/outer.json'}`, []string{"count.json", count, "lib/outer.json", `{'$ref':'count.json'}`}},
	} {
		s := mustParse(t, test.text, test.imports...)
		if s.Validate([]byte(`1`)) != nil || s.Validate([]byte(`"x"`)) == nil {
			t.Errorf("%s does not apply its import", test.text)
		}
	}
	_, err := Parse(source(`{'$ref':'count.json'}`, "count.json", `{'type':1}`))
	wantError(t, err, schema.ErrInvalid, `in "count.json"`)
	_, err = Parse(source(`{'$ref':'https://shop.invalid/count.json'}`, "count.json", count))
	wantError(t, err, schema.ErrInvalid, "not among")
}

func TestReferencesReadNoFileOrURL(t *testing.T) {
	const valid = `{"$schema":"http://json-schema.org/draft-07/schema#"}`
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, valid)
	}))
	defer server.Close()
	dir := t.TempDir()
	path := filepath.Join(dir, "local.json")
	if err := os.WriteFile(path, []byte(valid), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for _, address := range []string{"file://" + path, path, "local.json", server.URL + "/remote.json"} {
		for _, template := range []string{`{'$ref':'%s'}`, `{'$schema':'%s'}`, `{` + draft2020 + `'$dynamicRef':'%s'}`, `{'$id':'%sx','not':{'$ref':'local.json'}}`} {
			text := fmt.Sprintf(template, address)
			for _, s := range []schema.Source{source(text), source(`{'$ref':'outer'}`, "outer", text)} {
				_, err := Parse(s)
				wantError(t, err, schema.ErrInvalid, "never read")
				s.Lenient = true
				stored, err := Parse(s)
				if err != nil {
					t.Fatal(err)
				}
				wantError(t, stored.Validate([]byte(`1`)), schema.ErrMismatch, "never read")
			}
		}
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("the server got %d requests", n)
	}
}

func TestLenientSourceKeepsWhatDoesNotCompile(t *testing.T) {
	parseStored := func(text string) schema.Schema {
		s := source(text)
		s.Lenient = true
		stored, err := Parse(s)
		if err != nil {
			t.Fatal(err)
		}
		return stored
	}
	const text = `{"required":true}`
	stored := parseStored(text)
	if stored.Text() != text {
		t.Errorf("Text is %s", stored.Text())
	}
	wantError(t, stored.Validate([]byte(`{}`)), schema.ErrMismatch, "does not compile")
	wantProblems(t, stored.CheckReads(parseStored(text)), "")
	wantProblems(t, stored.CheckReads(parseStored(`{"required":false}`)), "KEYWORD_NOT_COMPARABLE $")
	wantProblems(t, mustParse(t, `{}`).CheckReads(stored), "")
	wantProblems(t, mustParse(t, `{'type':'object'}`).CheckReads(stored), "TYPE_NARROWED $")
}

func TestValidate(t *testing.T) {
	for _, test := range []struct{ text, valid, invalid, want string }{
		{`{'properties':{'a':{'items':{'type':'integer'}}}}`, `{'a':[1.0]}`, `{'a':[1,'x','y']}`, "/a/1"},
		{`{'items':[{'type':'null'}],'additionalItems':{'type':'integer'}}`, `[null,1]`, `[null,1,null]`, "/2"},
		{`{'items':{'type':'null'},'additionalItems':false}`, `[null]`, `[1]`, "/0"},
		{`{` + draft2020 + `'allOf':[{'items':{'type':'null'}}],'unevaluatedItems':false}`, `[null]`, `[1]`, "/0"},
		{`{'required':['a']}`, `{'a':null}`, `{}`, "missing property"},
		{`{` + draft4 + `'minimum':1,'exclusiveMinimum':true}`, `2`, `1`, "exclusiveMinimum"},
		{`{` + draft6 + `'const':{'a':[10],'b':0}}`, `{'b':-0.0,'a':[1e1]}`, `{'a':[-10],'b':0}`, "enum"},
		{`{'enum':['x',1.5,null]}`, `150e-2`, `'1.5'`, "must be one of"},
		{`{'enum':[1,2],'const':2}`, `2`, `1`, "must be"},
		{`{'uniqueItems':true}`, `[1,-1,'1',[[]],[[],[]]]`, `[{'a':1,'b':2},0,{'b':2.0,'a':1}]`, "0 and 2"},
		{`{'$ref':'#/definitions/a','const':1,'definitions':{'a':{'type':'integer'}}}`, `2`, `2.5`, "want integer"},
		{`{'format':'date'}`, `'2020-02-29'`, `'2021-02-29'`, "date"},
		{`{'format':'regex'}`, `'a(?=b)'`, `'('`, "regex"},
		{`{'pattern':'^\\u00e9\\\\u0041$'}`, `'é\\u0041'`, `'éA'`, "does not match"},
		{`{'properties':{'a':{'pattern':'(?<!x)y'}}}`, `{'b':'y'}`, `{'a':'y'}`, "cannot be checked"},
		{`{'not':{'pattern':'(a)\\1','type':'string'}}`, `1`, `'aa'`, "cannot be checked"},
		{`{'pattern':'(?i)[B-\\uffff]'}`, `1`, `'b'`, "cannot be checked"},
		{`{` + draft2019 + `'$recursiveAnchor':true,'type':'array','items':{'$recursiveRef':'#'}}`, `[[]]`, `[[1]]`, "/0/0"},
		{`{` + draft2020 + `'$dynamicAnchor':'n','type':'array','items':{'$dynamicRef':'#n'}}`, `[[]]`, `[[1]]`, "/0/0"},
		{`{` + draft2020 + `'$dynamicAnchor':'n','items':{'$id':'i','$dynamicAnchor':'n','items':{'$dynamicRef':'#n'}}}`, `[[]]`, `[[1]]`, "more than once"},
		{`{` + draft2020 + `'prefixItems':[{'type':'null'}],'items':false}`, `[null]`, `[null,1]`, "/1"},
		{`{` + draft2020 + `'allOf':[{'properties':{'a':true}}],'unevaluatedProperties':false}`, `{'a':1}`, `{'b':1}`, "/b"},
		{`{'$ref':'http://json-schema.org/draft-07/schema#'}`, `{'type':'null'}`, `{'type':1}`, "/type"},
		{`{'format':'date-time'}`, `'2026-01-02T00:00:00Z'`, `'2026-01-02T00:00:00'`, "date-time"},
		{`{` + draft2020 + `'type':'string','format':'date-time'}`, `'2026-01-02T00:00:00'`, `1`, "want string"},
		{`true`, `1e400`, `[1e401]`, "exponent"},
		{`true`, `[]`, strings.Repeat("[", 101) + strings.Repeat("]", 101), "levels deep"},
		{`true`, ` 1 `, `1 2`, "malformed"},
		{`true`, `'é'`, "'\xff'", "UTF-8"},
	} {
		t.Run(test.text, func(t *testing.T) {
			s := mustParse(t, test.text)
			if err := s.Validate([]byte(doubleQuoted(test.valid))); err != nil {
				t.Error(err)
			}
			wantError(t, s.Validate([]byte(doubleQuoted(test.invalid))), schema.ErrMismatch, test.want)
		})
	}
}

func TestEncodeAndDecode(t *testing.T) {
	s := mustParse(t, `{'type':'object'}`)
	const spaced, compact = ` { "b": "<a b>", "a": 1.0 }`, `{"b":"<a b>","a":1.0}`
	if got, err := s.Encode([]byte(spaced), ""); err != nil || string(got) != compact {
		t.Errorf("Encode returned %s, %v", got, err)
	}
	if got, err := s.Decode([]byte(spaced), len(compact)); err != nil || string(got) != compact {
		t.Errorf("Decode returned %s, %v", got, err)
	}
	if _, err := s.Decode([]byte(spaced), len(compact)-1); err == nil {
		t.Error("Decode exceeded maxBytes")
	}
	if _, err := s.Encode([]byte(spaced), "Order"); err == nil {
		t.Error("Encode accepted a message type")
	}
	_, err := s.Encode([]byte(`1`), "")
	wantError(t, err, schema.ErrMismatch, "want object")
	_, err = s.Decode([]byte(`{`), 10)
	wantError(t, err, schema.ErrMismatch, "malformed JSON")
	_, err = s.Decode([]byte("\"\xff\""), 10)
	wantError(t, err, schema.ErrMismatch, "UTF-8")
}

func TestDecodeReturnsAnyJSON(t *testing.T) {
	for text, value := range map[string]string{
		`{'format':'date-time'}`:        `"2026-01-02T03:04:05"`,
		`{'pattern':'^(?!tmp)[a-z]+$'}`: `"abc"`,
		`{'type':'object'}`:             `1e999`,
		`true`:                          strings.Repeat("[", 101) + strings.Repeat("]", 101),
	} {
		if got, err := mustParse(t, text).Decode([]byte(value), 1000); string(got) != value {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}

// doubling returns a schema that expands to 2^60 copies of last.
func doubling(keyword, last string) string {
	step := `'$I':{'` + keyword + `':[{'$ref':'#/definitions/$J'},{'$ref':'#/definitions/$J'}]}`
	return `{'$ref':'#/definitions/0','definitions':{` + repeat(60, step) + `,'60':` + last + `}}`
}

func TestValidationIsBounded(t *testing.T) {
	for _, test := range []struct{ text, payload string }{
		{doubling("allOf", `{'type':'string'}`), `1`},
		{doubling("oneOf", `{'type':'string'}`), `1`},
		{`{'allOf':[{'items':{'$ref':'#'}},{'items':{'$ref':'#'}}]}`, strings.Repeat("[", 90) + strings.Repeat("]", 90)},
		{`{'allOf':[` + repeat(50, `{'pattern':'[ab]{900}$I'}`) + `]}`, `"` + strings.Repeat("a", 100_000) + `"`},
		{`{'allOf':[` + repeat(500, `{'uniqueItems':true}`) + `]}`, `[` + repeat(10_000, `$I`) + `]`},
	} {
		wantError(t, mustParse(t, test.text).Validate([]byte(test.payload)), schema.ErrMismatch, "work limit")
	}
}

func TestLargeValuesValidate(t *testing.T) {
	s := mustParse(t, `{'uniqueItems':true,'items':{'properties':{'id':{'type':'integer'},'tag':{'enum':[`+repeat(2000, `'t$I'`)+`]}}}}`)
	items := repeat(15_000, `{"id":$I,"tag":"t1999"}`)
	if err := s.Validate([]byte(`[` + items + `]`)); err != nil {
		t.Error(err)
	}
	wantError(t, s.Validate([]byte(`[`+items+`,{"tag":"t2000"}]`)), schema.ErrMismatch, "")
}
