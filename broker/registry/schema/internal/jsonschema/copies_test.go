package jsonschema

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestEqualCopiesMayShareAnID(t *testing.T) {
	const draft4, draft2020 = `'$schema':'http://json-schema.org/draft-04/schema#',`, `'$schema':'https://json-schema.org/draft/2020-12/schema',`
	for _, c := range []struct{ root, copied, ref string }{
		{"", `{'$id':'/place','type':'string'}`, "/place"},
		{"", `{'$id':'/place#','type':'string'}`, "#/properties/before"},
		{`'$id':'https://example.com/event',`, `{'$id':'place','allOf':[{'$ref':'#/definitions/a'}],'definitions':{'a':{'$id':'name','type':'string'}}}`, "name"},
		{"", `{'$id':'urn:shop:place','type':'string'}`, "urn:shop:place"},
		{"", `{'$id':'#place','type':'string'}`, "#place"},
		{draft4, `{'id':'/place','type':'string'}`, "/place"},
		{draft2020, `{'$id':'/place','$anchor':'a','type':'string'}`, "/place#a"},
		{draft2020, `{'$anchor':'place','type':'string'}`, "#place"},
		{`'x-note':{'$id':'%'},`, `{'$id':'/place','type':'string'}`, "/place"},
		{draft2020 + `'$defs':{'a':{'$dynamicAnchor':'a','type':'string'},'b':{'$dynamicRef':'#a'}},`, `{'$id':'/place','type':'string'}`, "#/$defs/b"},
	} {
		s := mustParse(t, `{`+c.root+`'properties':{'before':`+c.copied+`,'after':`+c.copied+`,'later':`+c.copied+`,'other':{'$ref':'`+c.ref+`'}}}`)
		for _, name := range []string{"before", "after", "later", "other"} {
			if err := s.Validate([]byte(`{"` + name + `":"x"}`)); err != nil {
				t.Errorf("%s: %v", c.copied, err)
			}
			wantError(t, s.Validate([]byte(`{"`+name+`":1}`)), schema.ErrMismatch, "want string")
		}
		if strings.Contains(s.Text(), "copy") {
			t.Errorf("the stored text has changed: %s", s.Text())
		}
	}
}

func TestValueOfAnUnknownKeywordIsNotACopy(t *testing.T) {
	const place = `{'$id':'#place','type':'string'}`
	s := mustParse(t, `{'note':`+place+`,'properties':{'a':`+place+`,'b':{'$ref':'#place'}}}`)
	wantError(t, s.Validate([]byte(`{"b":1}`)), schema.ErrMismatch, "want string")
}

func TestDifferentSubschemasMayNotShareAnID(t *testing.T) {
	_, err := Parse(schema.Source{Text: `{"properties":{"before":{"$id":"/place","type":"string"},"after":{"$id":"/place","type":"number"}}}`})
	wantError(t, err, schema.ErrInvalid, "duplicate id")
}
