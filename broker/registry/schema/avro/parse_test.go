package avro

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// q lets tests write JSON with single quotes.
func q(text string) string {
	return strings.ReplaceAll(text, "'", `"`)
}

// record returns the text of a record type.
func record(name string, fields ...string) string {
	return q(fmt.Sprintf(`{'type':'record','name':'%s','fields':[%s]}`, name, strings.Join(fields, ",")))
}

// repeat returns a comma-separated list.
func repeat(count int, item func(i int) string) string {
	items := make([]string, count)
	for i := range items {
		items[i] = item(i)
	}
	return strings.Join(items, ",")
}

func mustParse(t testing.TB, text string) schema.Schema {
	t.Helper()
	s, err := Parse(schema.Source{Text: q(text)})
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s
}

func wantError(t *testing.T, err, sentinel error, want string) {
	t.Helper()
	if !errors.Is(err, sentinel) || !strings.Contains(err.Error(), q(want)) {
		t.Errorf("got error %v, want %q", err, q(want))
	}
}

var printedSchemas = []struct{ source, text string }{
	{` { 'type' : 'string' } `, `'string'`},
	{"// licence\n{'type':/* a */'int','url':'http://x/*'}//", `{'type':'int','url':'http://x/*'}`},
	{`{'z':1.50,'type':'long','size':3,'a':[1e10,-0,2e-3]}`, `{'type':'long','z':1.5,'a':[1.0E10,0,0.002]}`},
	{
		`{'aliases':['a.Old','b.Old'],'p':1,'fields':[{'p':2,'aliases':['g','g'],'order':'IGNORE','default':'1','doc':'d','type':'float','name':'f'}],'doc':'r','name':'a.R','type':'record'}`,
		`{'type':'record','name':'R','namespace':'a','doc':'r','fields':[{'name':'f','type':'float','doc':'d','default':1.0,'order':'ignore','aliases':['g'],'p':2}],'p':1,'aliases':['Old','b.Old']}`,
	},
	{
		record("a.R", `{'name':'f','type':['a.R','E']}`, `{'name':'g','type':{'type':'enum','name':'E','namespace':'','symbols':['X'],'default':'X'}}`),
		`{'type':'record','name':'R','namespace':'a','fields':[{'name':'f','type':['R',{'type':'enum','name':'E','namespace':'','symbols':['X'],'default':'X'}]},{'name':'g','type':'E'}]}`,
	},
	{
		`[{'type':'fixed','name':'F','size':1},{'type':'array','items':{'type':'fixed','name':'F','doc':'again','size':1}}]`,
		`[{'type':'fixed','name':'F','size':1},{'type':'array','items':'F'}]`,
	},
}

func TestText(t *testing.T) {
	for _, c := range printedSchemas {
		if got := mustParse(t, c.source).Text(); got != q(c.text) {
			t.Errorf("%s\n got %s\nwant %s", c.source, got, q(c.text))
		}
	}
}

func TestNormalizedText(t *testing.T) {
	a := mustParse(t, `{'type':'fixed','name':'n.F','size':1,'y':{'b':1,'a':2},'x':1,'aliases':['B','A']}`)
	b := mustParse(t, `{'type':'fixed','name':'F','namespace':'n','size':1,'x':1,'y':{'a':2,'b':1},'aliases':['n.A','B']}`)
	if a.Text() == b.Text() || a.NormalizedText() != b.NormalizedText() {
		t.Errorf("texts %s and %s are normalized to %s and %s", a.Text(), b.Text(), a.NormalizedText(), b.NormalizedText())
	}
}

func TestInvalidSchemas(t *testing.T) {
	for _, c := range []struct {
		text, want string
		lenientOK  bool
	}{
		{``, "malformed JSON", false},
		{`'int' /*`, "malformed JSON", false},
		{`7`, "a type must be", false},
		{`'file:///etc/a.avsc'`, "is not defined", false},
		{`{'type':'array'}`, "'items' is missing", false},
		{`['int',['long']]`, "another union", false},
		{`['int',{'type':'int','logicalType':'date'}]`, "contains 'int' twice", false},
		{`{'type':'fixed','name':'F','size':-1}`, "'size' must be", false},
		{`{'type':'enum','name':'E','symbols':['A','A']}`, "'A' occurs twice", false},
		{record("int"), "primitive", false},
		{record(strings.Repeat("n", 2000)), "longer than 1024 bytes", false},
		{record("R", `{'name':'f','type':`+record("R")+`}`), "two different definitions", false},
		{record("R", `{'name':'f','type':'int','order':'up'}`), "record 'R': field 'f': 'order'", false},
		{strings.Repeat("[", 1e5), "100 levels", false},
		{record("R-1"), "must consist of letters", true},
		{record("a-b.R"), "namespace 'a-b'", true},
		{record("R", `{'name':'f','type':'int','default':null}`), "field 'f': the default null is not a valid int", true},
		{record("R", `{'name':'f','type':'int','default':2147483648}`), "not a valid int", true},
		{`{'type':'enum','name':'E','symbols':['A'],'default':'B'}`, "not one of the symbols", true},
	} {
		_, err := Parse(schema.Source{Text: q(c.text)})
		wantError(t, err, schema.ErrInvalid, c.want)
		if _, err := Parse(schema.Source{Text: q(c.text), Lenient: true}); (err == nil) != c.lenientOK {
			t.Errorf("%.100s: a lenient parse returns %v", c.text, err)
		}
	}
}

// ambiguousUnions is a record in which a value nested n deep has 2^n ways to match.
func ambiguousUnions(fields ...string) string {
	b := record("B", `{'name':'n','type':['A','B']}`)
	return record("A", append([]string{`{'name':'n','type':['A',` + b + `]}`}, fields...)...)
}

var nestedValue = strings.Repeat(`{'n':`, 80) + "1" + strings.Repeat("}", 80)

func TestExpensiveSchemas(t *testing.T) {
	_, err := Parse(schema.Source{Text: q(ambiguousUnions(`{'name':'d','type':'A','default':` + nestedValue + `}`))})
	wantError(t, err, schema.ErrInvalid, "too complex")

	forwardChain := repeat(1000, func(i int) string {
		return record(fmt.Sprint("R", i), fmt.Sprintf(`{'name':'f','type':'R%d'}`, (i+1)%1000))
	})
	_, err = Parse(schema.Source{Text: "[" + forwardChain + "]"})
	wantError(t, err, schema.ErrInvalid, "at its first use")

	growing := repeat(100_000, func(int) string { return "1e6" })
	_, err = Parse(schema.Source{Text: q(`{'type':'int','p':[` + growing + `]}`)})
	wantError(t, err, schema.ErrInvalid, "its stored form has")
}

func TestReferences(t *testing.T) {
	src := schema.Source{
		Text: record("shop.Order", `{'name':'to','type':'geo.Address'}`),
		Imports: []schema.Import{
			{Name: "geo.Country", Text: q(`{'type':'enum','name':'geo.Country','symbols':['DE','FR']}`)},
			{Name: "geo.Address", Text: record("geo.Address", `{'name':'country','type':'Country','default':1}`)},
		},
	}
	s, err := Parse(src)
	if err != nil {
		t.Fatal(err)
	}
	if want := q(`{'type':'record','name':'Order','namespace':'shop','fields':[{'name':'to','type':'geo.Address'}]}`); s.Text() != want {
		t.Errorf("got %s", s.Text())
	}
	if payload, err := s.Encode([]byte(`{"to":{"country":"FR"}}`), ""); string(payload) != "\x02" {
		t.Errorf("got %x, %v", payload, err)
	}
	_, err = s.Encode([]byte(`{"to":{}}`), "")
	wantError(t, err, schema.ErrMismatch, "Order.to.country: the field is missing, and its default is invalid")

	src.Imports = src.Imports[1:]
	_, err = Parse(src)
	wantError(t, err, schema.ErrInvalid, "reference 'geo.Address': type 'geo.Country' is not defined")
}

func FuzzParse(f *testing.F) {
	for _, c := range printedSchemas {
		f.Add(q(c.source), false)
		f.Add(q(c.text), true)
	}
	f.Fuzz(func(t *testing.T, text string, lenient bool) {
		s, err := Parse(schema.Source{Text: text, Lenient: lenient})
		if err != nil {
			wantError(t, err, schema.ErrInvalid, "")
			return
		}
		for _, printed := range []string{s.Text(), s.NormalizedText()} {
			again, err := Parse(schema.Source{Text: printed, Lenient: lenient})
			if err != nil {
				t.Fatalf("%s: %v", printed, err)
			}
			if again.Text() != printed || again.NormalizedText() != s.NormalizedText() {
				t.Fatalf("%s prints as %s", printed, again.Text())
			}
			if reasons := again.CheckReads(s); len(reasons) > 0 && reasons[0].Kind != ambiguousFieldAlias {
				t.Fatalf("%s cannot read %s: %v", printed, text, reasons)
			}
		}
	})
}
