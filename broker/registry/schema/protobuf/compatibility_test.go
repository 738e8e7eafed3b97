package protobuf

import (
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestCheckReads(t *testing.T) {
	m := func(body string) string { return proto3 + "message M {" + body + "}" }
	m2 := func(body string) string { return proto2 + "message M {" + body + "}" }
	const types = "message A {} message B {} enum E { X = 0; }"
	for _, test := range []struct{ name, writer, reader, want string }{
		{"add a message", m(""), m("message N {}") + "message O {}", ""},
		{"reorder messages", m("") + "message O {}", proto3 + "message O {} message M {}", ""},
		{"remove a message", m("") + "message O {}", m(""), "MESSAGE_REMOVED O"},
		{"remove a nested message", m("message N {}"), m(""), "MESSAGE_REMOVED M.N"},
		{"package", m("M m = 1;") + "package a;", m("M m = 1;") + "package b;", "PACKAGE_CHANGED package"},
		{"add, remove and rename fields", m("int32 a = 1; bool b = 2;"), m("int32 z = 1; string b = 3;"), ""},
		{"change enums", m("E e = 1; enum E { X = 0; Y = 1; }"), m("F e = 1; enum F { Z = 0; }"), ""},
		{"nested field", m("message N { int32 a = 1; }") + "package p;", m("message N { float b = 1; }") + "package p;", "FIELD_SCALAR_KIND_CHANGED M.N.b"},
		{"message to bytes", m(types + "A a = 1;"), m(types + "bytes a = 1;"), "FIELD_KIND_CHANGED M.a"},
		{"enum to message", m(types + "E a = 1;"), m(types + "A a = 1;"), "FIELD_KIND_CHANGED M.a"},
		{"another message", m(types + "A a = 1;"), m(types + "B a = 1;"), "FIELD_NAMED_TYPE_CHANGED M.a"},
		{"group to message", m2("optional group G = 1 {}"), m2("optional G g = 1; message G {}"), "FIELD_KIND_CHANGED M.g"},
		{"rename a map", m("map<int32, string> a = 1;"), m("map<int64, bytes> b = 1;"), ""},
		{"remove a map", m("map<int32, string> a = 1;"), m(""), ""},
		{"map key", m("map<int32, bool> a = 1;"), m("map<string, bool> a = 1;"), "FIELD_SCALAR_KIND_CHANGED M.a"},
		{"map value", m(types + "map<bool, A> a = 1;"), m(types + "map<bool, B> a = 1;"), "FIELD_NAMED_TYPE_CHANGED M.a"},
		{"map to list", m(types + "map<bool, A> a = 1;"), m(types + "repeated A a = 1;"), "FIELD_KIND_CHANGED M.a"},
		{"repeat a number", m("int32 a = 1;"), m("repeated int32 a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED M.a"},
		{"single enum", m(types + "repeated E a = 1;"), m(types + "E a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED M.a"},
		{"repeat a string or message", m("string a = 1; repeated M b = 2;"), m("repeated string a = 1; M b = 2;"), ""},
		{"optional keyword", m("int32 a = 1; optional int32 b = 2;"), m("optional int32 a = 1;"), ""},
		{"syntax", m2("optional int32 a = 1;"), m("int32 a = 1;"), ""},
		{"add required", m2(""), m2("required int32 a = 1;"), "REQUIRED_FIELD_ADDED M.a"},
		{"make required", m2("optional string a = 1;"), m2("required string a = 1;"), "REQUIRED_FIELD_ADDED M.a"},
		{"remove required", m2("required int32 a = 1;"), m2(""), "REQUIRED_FIELD_REMOVED M.a"},
		{"required in an edition", m2("required int32 a = 1;"),
			`edition = "2023"; message M { int32 a = 1 [features.field_presence = LEGACY_REQUIRED]; }`, ""},
		{"add to a oneof", m("oneof o { bool a = 1; }"), m("oneof o { bool a = 1; bool b = 2; }"), ""},
		{"remove from a oneof", m("oneof o { bool a = 1; bool b = 2; }"), m("oneof o { bool a = 1; }"), "ONEOF_FIELD_REMOVED M.b"},
		{"remove a whole oneof", m("oneof o { bool a = 1; bool b = 2; }"), m("bool a = 1;"), ""},
		{"rename a oneof", m("oneof o { bool a = 1; bool b = 2; }"), m("oneof p { bool a = 1; bool b = 2; }"), ""},
		{"one field into a new oneof", m("bool a = 1;"), m("oneof o { bool a = 1; bool b = 2; }"), ""},
		{"two fields into a new oneof", m("bool a = 1; optional bool b = 2;"), m("oneof o { bool a = 1; bool b = 2; }"), "MULTIPLE_FIELDS_MOVED_TO_ONEOF M.b"},
		{"merge oneofs", m("oneof p { bool a = 1; } oneof q { bool b = 2; }"), m("oneof o { bool a = 1; bool b = 2; }"), "MULTIPLE_FIELDS_MOVED_TO_ONEOF M.b"},
		{"into an existing oneof", m("oneof o { bool a = 1; } bool b = 2;"), m("oneof o { bool a = 1; bool b = 2; }"), "FIELD_MOVED_TO_EXISTING_ONEOF M.b"},
		{"type in a oneof", m("oneof o { bool a = 1; }"), m("oneof o { string a = 1; }"), "FIELD_SCALAR_KIND_CHANGED M.a"},
	} {
		var got []string
		for _, found := range mustParse(t, test.reader).CheckReads(mustParse(t, test.writer)) {
			got = append(got, found.Kind+" "+found.Path)
		}
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestScalarFamilies(t *testing.T) {
	families := []string{"int32 int64 uint32 uint64 bool E", "sint32 sint64", "string bytes", "fixed32 sfixed32", "fixed64 sfixed64", "float", "double"}
	schemas, familyOf := map[string]*Schema{}, map[string]int{}
	for i, members := range families {
		for name := range strings.FieldsSeq(members) {
			schemas[name] = mustParse(t, proto3+"enum E { X = 0; } message M {"+name+" a = 1; }")
			familyOf[name] = i
		}
	}
	for r, reader := range schemas {
		for w, writer := range schemas {
			if found := reader.CheckReads(writer); (len(found) == 0) != (familyOf[r] == familyOf[w]) {
				t.Errorf("reader %s, writer %s: got %v", r, w, found)
			}
		}
	}
}

func TestCheckReadsFollowsReferences(t *testing.T) {
	version := func(idType string) *Schema {
		return mustParse(t, proto3+`import "user.proto"; message M { x.User user = 1; }`,
			schema.Import{Name: "user.proto", Text: proto3 + "package x; message User { User boss = 1; " + idType + " id = 2; }"})
	}
	want := []schema.Incompatibility{{
		Kind: "FIELD_SCALAR_KIND_CHANGED", Path: "x.User.id", Reason: "field 2 is string in the reader and int32 in the writer",
	}}
	if got := version("string").CheckReads(version("int32")); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMessagesMayChangeTheirPackage(t *testing.T) {
	importing := func(pkg, idType string) *Schema {
		return mustParse(t, proto3+`import "user.proto"; message M { `+pkg+".User user = 1; }",
			schema.Import{Name: "user.proto", Text: proto3 + "package " + pkg + "; message User { " + idType + " id = 1; }"})
	}
	writer, inlined := importing("x", "int32"), mustParse(t, proto3+"message M { User user = 1; } message User { int32 id = 1; }")
	if got := append(importing("y", "int32").CheckReads(writer), inlined.CheckReads(writer)...); len(got) > 0 {
		t.Errorf("got %v", got)
	}
	if got := importing("y", "string").CheckReads(writer); len(got) != 1 || got[0].Path != "y.User.id" {
		t.Errorf("with another field type: got %v", got)
	}
}
