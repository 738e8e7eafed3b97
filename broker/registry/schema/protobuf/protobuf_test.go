package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const (
	proto2 = `syntax = "proto2"; `
	proto3 = `syntax = "proto3"; `
)

var examples = []string{"proto2", "proto3", "editions", "shadowing"}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func example(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".proto"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func mustParse(t testing.TB, text string, imports ...schema.Import) *Schema {
	t.Helper()
	parsed, err := Parse(schema.Source{Format: schema.Protobuf, Text: text, Imports: imports})
	if err != nil {
		t.Fatalf("%v in:\n%.2000s", err, text)
	}
	return parsed.(*Schema)
}

// serialize turns a FileDescriptorProto in text format into base64.
func serialize(t testing.TB, text string) string {
	t.Helper()
	file := new(descriptorpb.FileDescriptorProto)
	if err := prototext.Unmarshal([]byte(text), file); err != nil {
		t.Fatal(err)
	}
	encoded, err := proto.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(encoded)
}

// numbered repeats a format with the numbers from 1 to count.
func numbered(count int, format string) string {
	var out strings.Builder
	for i := range count {
		fmt.Fprintf(&out, format, i+1)
	}
	return out.String()
}

// checkForms checks that each form of a schema parses to the same schema.
func checkForms(t *testing.T, s *Schema) {
	t.Helper()
	for _, form := range []string{s.Text(), s.Serialized()} {
		again := mustParse(t, form)
		if again.Text() != s.Text() || again.NormalizedText() != s.NormalizedText() {
			t.Fatalf("got:\n%s\nwant:\n%s", again.Text(), s.Text())
		}
	}
	normalized := mustParse(t, s.NormalizedText())
	if normalized.Text() != s.NormalizedText() || normalized.NormalizedText() != s.NormalizedText() {
		t.Fatalf("got:\n%s\nwant:\n%s", normalized.NormalizedText(), s.NormalizedText())
	}
	if !samePositions(s.file.Messages(), normalized.file.Messages()) {
		t.Fatalf("normalization moved a message:\n%s", s.NormalizedText())
	}
	if found := append(s.CheckReads(normalized), normalized.CheckReads(s)...); len(found) > 0 {
		t.Fatalf("incompatible with its normalized form: %v", found)
	}
}

func TestExamplesPrintAsWritten(t *testing.T) {
	for _, name := range examples {
		t.Run(name, func(t *testing.T) {
			want := example(t, name)
			s := mustParse(t, "// a comment {\n"+strings.Join(strings.Fields(want), " \n\t"))
			if s.Text() != want {
				t.Fatalf("got:\n%s", s.Text())
			}
			checkForms(t, s)
		})
	}
}

func TestSameText(t *testing.T) {
	const withMap = proto3 + `package p; message M { map<string, N> by_id = 1; message N {} }`
	for name, texts := range map[string][2]string{
		"default syntax": {`message M {}`, proto2 + `message M {}`},
		"type names":     {proto3 + `package p; message M { M m = 1; }`, proto3 + `package p; message M { .p.M m = 0x1; }`},
		"options": {
			proto3 + `message M { int32 a_b = 1 [json_name = 'aB']; } option go_package = "g"; option java_package = "j";`,
			proto3 + `option java_package = "j"; option go_package = "g"; message M { int32 a_b = 1; }`},
		"explicit map entry": {withMap, proto3 + `package p; message M { repeated .p.M.ByIdEntry by_id = 1;
			message ByIdEntry { option map_entry = true; string key = 1; .p.M.N value = 2; } message N {} }`},
		"descriptor": {withMap, serialize(t, `name: "dir/m.proto" package: "p" syntax: "proto3" message_type { name: "M"
			field { name: "by_id" number: 1 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".p.M.ByIdEntry" }
			nested_type { name: "ByIdEntry" options { map_entry: true }
				field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
				field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".p.M.N" } }
			nested_type { name: "N" } }`)},
	} {
		a, b := mustParse(t, texts[0]), mustParse(t, texts[1])
		if a.Text() != b.Text() || a.Serialized() != b.Serialized() {
			t.Errorf("%s: got\n%s\nand\n%s", name, a.Text(), b.Text())
		}
	}
}

func TestNormalization(t *testing.T) {
	const date, money = `import "google/type/date.proto";`, `import "google/type/money.proto";`
	for _, test := range []struct {
		name, a, b string
		same       bool
	}{
		{"imports", date + money, money + date, true},
		{"fields", `message M { int32 a = 1; oneof o { int32 b = 2; int32 d = 4; } int32 c = 3; }`,
			`message M { int32 c = 3; oneof o { int32 d = 4; int32 b = 2; } int32 a = 1; }`, true},
		{"maps", `message M { map<bool, bool> a = 1; message N {} map<bool, bool> b = 2; }`,
			`message M { map<bool, bool> b = 2; message N {} map<bool, bool> a = 1; }`, true},
		{"enums", `enum E { A = 0; B = 1; C = 2; } enum F { D = 0; }`, `enum F { D = 0; } enum E { A = 0; C = 2; B = 1; }`, true},
		{"reservations", `message M { reserved 1 to 3; reserved "a", "b"; }`, `message M { reserved "b", "a"; reserved 3, 1, 2; }`, true},
		{"services", `message M {} service S { rpc A(M) returns (M); rpc B(M) returns (M); } service T {}`,
			`message M {} service T {} service S { rpc B(M) returns (M); rpc A(M) returns (M); }`, true},
		{"messages", `message A {} message B {}`, `message B {} message A {}`, false},
		{"position after a map", `message M { map<bool, bool> a = 1; message N {} }`, `message M { message N {} map<bool, bool> a = 1; }`, false},
	} {
		a, b := mustParse(t, proto3+test.a), mustParse(t, proto3+test.b)
		if a.Text() == b.Text() || (a.NormalizedText() == b.NormalizedText()) != test.same {
			t.Errorf("%s: got\n%s\nand\n%s", test.name, a.NormalizedText(), b.NormalizedText())
		}
		checkForms(t, b)
	}
}

func TestBuiltinImports(t *testing.T) {
	text := proto3 + `import "google/protobuf/api.proto"; import "google/protobuf/type.proto";`
	for name := range builtinDeclarations {
		text += fmt.Sprintf("import %q;", name)
	}
	checkForms(t, mustParse(t, text+`message M { google.type.Money price = 1; google.protobuf.Api api = 2; }`))
	mustParse(t, proto3+`import "confluent/types/decimal.proto"; message M { confluent.type.Decimal d = 1; }`)
	checkForms(t, mustParse(t, `edition = "2023"; import "google/protobuf/java_features.proto"; import "google/protobuf/go_features.proto";
		option features.(pb.java).legacy_closed_enum = true; option features.(pb.go).legacy_unmarshal_json_enum = true; message M {}`))
}

func TestMetaOptionsNeedNoImport(t *testing.T) {
	const message = `message M { int32 a = 1 [(confluent.field_meta) = { params: [{ value: "int16", key: "connect.type" }] }]; }`
	implicit, explicit := mustParse(t, proto3+message), mustParse(t, proto3+`import "confluent/meta.proto";`+message)
	if implicit.Text() != explicit.Text() {
		t.Errorf("got:\n%s", implicit.Text())
	}
}

func TestReferences(t *testing.T) {
	base := schema.Import{Name: "x/base.proto", Text: mustParse(t, proto3+`package x; message Base { int32 id = 1; }`).Serialized()}
	relay := schema.Import{Name: "relay.proto", Text: proto3 + `import public "x/base.proto";`}
	date := schema.Import{Name: "google/type/date.proto", Text: proto3 + `package google.type; message Date { string iso = 1; }`}
	s := mustParse(t, proto3+`import "relay.proto"; import "google/type/date.proto"; message M { x.Base base = 1; google.type.Date date = 2; }`,
		base, relay, date)
	checkRoundTrip(t, s, "", `{"base":{"id":3},"date":{"iso":"2026"}}`)
	if again := mustParse(t, s.Serialized(), base, relay, date); again.Text() != s.Text() {
		t.Errorf("got:\n%s", again.Text())
	}
}

func TestLenientDropsUnknownOptions(t *testing.T) {
	source := schema.Source{Text: proto3 + `message M { int32 a = 1 [(missing.option) = 1, unheard_of = 2, deprecated = true]; }`}
	if _, err := Parse(source); err == nil {
		t.Fatal("a new schema with an unknown option was accepted")
	}
	source.Lenient = true
	s, err := Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(s.Text(), "int32 a = 1 [deprecated = true];") {
		t.Errorf("got:\n%s", s.Text())
	}
}

func TestInvalidSchemas(t *testing.T) {
	existing, err := filepath.Abs("testdata/proto3.proto")
	if err != nil {
		t.Fatal(err)
	}
	var diamonds []schema.Import
	for i := range 60 {
		diamonds = append(diamonds, schema.Import{Name: fmt.Sprint(i + 1), Text: proto3 + numbered(i, `import public "%d";`)})
	}
	large := make([]schema.Import, 9)
	for i := range large {
		large[i].Text = strings.Repeat(" ", schema.MaxTextBytes)
	}
	long := strings.Repeat("N", 300)
	const withOption = proto3 + `import "google/protobuf/descriptor.proto"; message R { R r = 1; } extend google.protobuf.FileOptions { R r = 5000; }`
	for _, test := range []struct {
		name, text, want string
		imports          []schema.Import
	}{
		{"empty", " \n", "empty", nil},
		{"syntax error", proto3 + "\nmessage M { int32 = 1; }", "line 2, column 19: syntax error", nil},
		{"Avro", `{"type":"string"}`, "syntax error", nil},
		{"a word", "nonsense", "neither a .proto file nor a file descriptor", nil},
		{"unknown type", proto3 + `message M { N n = 1; }`, "unknown type N", nil},
		{"same number", proto3 + `message M { int32 a = 1; int32 b = 1; }`, "same tag 1", nil},
		{"edition", `edition = "2024"; export message M {}`, `edition "2024" is not supported`, nil},
		{"edition of a descriptor", serialize(t, `syntax: "editions" edition: EDITION_2024`), `edition "2024" is not supported`, nil},
		{"text in a descriptor's name", serialize(t, `message_type { name: "A {} message B" }`), "invalid nested name", nil},
		{"oneof index", serialize(t, `message_type { name: "M" field { name: "a" number: 1 type: TYPE_BOOL oneof_index: 4 } }`), "oneof index", nil},
		{"uninterpreted option", serialize(t, `name: "a" options { uninterpreted_option { aggregate_value: "a {" } }`), "uninterpreted", nil},
		{"false map entry", proto3 + `message M { repeated E e = 1; message E { option map_entry = true; } }`, "invalid map", nil},
		{"relative file", proto3 + `import "testdata/proto3.proto";`, "add a reference", nil},
		{"absolute file", proto3 + fmt.Sprintf("import %q;", existing), "add a reference", nil},
		{"bad import", proto3 + `import "a";`, `import "a": line 1`, []schema.Import{{Name: "a", Text: "message {"}}},
		{"cycle", proto3 + `import "a";`, "cycle", []schema.Import{{Name: "a", Text: `import "a";`}}},
		{"size", strings.Repeat(";", schema.MaxTextBytes+1), "the limit is 524288", nil},
		{"total size", proto3, "the limit is 4194304", large},
		{"references", proto3, "257 references", make([]schema.Import, schema.MaxReferences+1)},
		{"nested messages", strings.Repeat("message M {", 40000), "nested more than 100", nil},
		{"32 messages", strings.Repeat("message M {", 32) + strings.Repeat("}", 32), "nesting depth", nil},
		{"braces after a string", `option a = '"//'; option b = ` + strings.Repeat("{a", 40000), "nested more than 100", nil},
		{"option path", withOption + "option (r)" + strings.Repeat(" . r", 40000) + " = {};", "nested more than 100", nil},
		{"nested descriptor", serialize(t, "message_type {"+strings.Repeat("nested_type {", 200)+strings.Repeat("}", 201)), "recursion", nil},
		{"long name", "message " + long + long + " {}", "longer than 512", nil},
		{"long full name", "message " + long + " { message " + long + " {} }", "longer than 512", nil},
		{"fields", proto3 + "message M {" + numbered(maxMembers+1, "bool f%d = %[1]d;") + "}", "more than 5000", nil},
		{"tokens", strings.Repeat(";", maxTokens/2) + `import "a";`, "150000 tokens", []schema.Import{{Name: "a", Text: strings.Repeat(";", maxTokens/2)}}},
		{"declarations", numbered(8000, "message M%d{}") + `import "a";`, "15000 declarations", []schema.Import{{Name: "a", Text: numbered(8000, "message N%d{}")}}},
		{"oneof", proto3 + "message M { oneof o {" + numbered(maxOneofFields+1, "bool f%d = %[1]d;") + "}}", "more than 1000", nil},
		{"imports", numbered(maxImports+1, `import "%d";`), "513 imports", nil},
		{"option values", withOption + "option (r) = {" + strings.Repeat("r {}", maxOptionValues) + "};", "more than 20000 values", nil},
		{"copied options", "message M { extensions " + numbered(999, "%d,") + `1000 [(a) = "` + long + `"]; }`, "more than 20000 values", nil},
		{"public imports", proto3 + `import "60"; message M { N n = 1; }`, "lookups", diamonds},
		{"formatted size", proto3 + strings.Repeat("message M {", 30) + numbered(5000, "message N%d{}") + strings.Repeat("}", 30), "once formatted", nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := Parse(schema.Source{Text: test.text, Imports: test.imports})
			if !errors.Is(err, schema.ErrInvalid) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range examples {
		f.Add(example(f, name))
	}
	f.Fuzz(checkAnyText)
}

func FuzzParseDescriptor(f *testing.F) {
	for _, name := range examples {
		encoded, err := base64.StdEncoding.DecodeString(mustParse(f, example(f, name)).Serialized())
		if err != nil {
			f.Fatal(err)
		}
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, encoded []byte) { checkAnyText(t, base64.StdEncoding.EncodeToString(encoded)) })
}

func checkAnyText(t *testing.T, text string) {
	s, err := Parse(schema.Source{Text: text})
	if err == nil {
		checkForms(t, s.(*Schema))
	} else if !errors.Is(err, schema.ErrInvalid) {
		t.Fatal(err)
	}
}

func BenchmarkParse(b *testing.B) {
	for name, text := range map[string]string{
		"typical":  example(b, "proto3"),
		"fields":   proto3 + numbered(2, "message M%d {"+numbered(maxMembers, "M1 f%d = %[1]d;")+"}"),
		"messages": proto3 + numbered(maxDeclarations, "message M%d{}"),
		"options":  proto3 + `import "confluent/meta.proto";` + strings.Repeat(`option (confluent.file_meta).tags = "";`, 9000),
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				mustParse(b, text)
			}
		})
	}
}

func TestExplicitMapEntries(t *testing.T) {
	const shifted = `map<string, M> m = 1; message N {}`
	for text, want := range map[string]int{
		proto3 + `message M { message N {} map<bool, bool> m = 1; }`:                                    0,
		proto3 + `message M { ` + shifted + ` map<bool, bool> last = 2; }`:                              2,
		proto2 + `message M { oneof o { group G = 1 { ` + shifted + ` } } }`:                            1,
		proto2 + `message M { map<bool, bool> m = 1; optional group G = 2 {} }`:                         1,
		`edition = "2023"; option features.message_encoding = DELIMITED; message M { ` + shifted + ` }`: 1,
	} {
		explicit, err := parse(schema.Source{Text: text, ExplicitMapEntries: true})
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := strings.Count(explicit.Text(), "option map_entry = true;"); got != want {
			t.Errorf("got %d entries, want %d:\n%s", got, want, explicit.Text())
		}
		plain := mustParse(t, text)
		if mustParse(t, explicit.Text()).Serialized() != plain.Serialized() {
			t.Errorf("%s has another descriptor as:\n%s", text, explicit.Text())
		}
		if explicit.NormalizedText() != plain.NormalizedText() {
			t.Errorf("%s is normalized as:\n%s", text, explicit.NormalizedText())
		}
	}
}
