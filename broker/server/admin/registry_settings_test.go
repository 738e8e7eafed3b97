package admin

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func newRegistryFixture(t *testing.T) *fixture {
	f := newFixture(t, "PLAINTEXT", nil)
	f.serveRegistry()
	return f
}

// registerSchema is callRegistry for a registration.
func (f *fixture) registerSchema(subject, body string, status int, text string) {
	f.t.Helper()
	f.callRegistry("POST /subjects/"+subject+"/versions "+body, status, text)
}

// withProperty returns the field of a submission for metadata with one property.
func withProperty(name, value string) string {
	return fmt.Sprintf(`"metadata":{"properties":{%q:%q}}`, name, value)
}

func TestRegistryCompatibilityLevels(t *testing.T) {
	f := newRegistryFixture(t)
	union := func(types string) string { return submitting(`["` + strings.ReplaceAll(types, " ", `","`) + `"]`) }
	// A union reads those that have a subset of its types. The levels accept different sets of these candidates.
	const first, second = "null int", "null string"
	const neither, wider, widest, narrower, narrowest = "boolean", "null string boolean", "null int string", "string", "null"
	const reordered = "string null"
	for level, accepted := range map[string][]string{
		"NONE":                {neither, wider, widest, narrower, narrowest, reordered},
		"BACKWARD":            {wider, widest, reordered},
		"BACKWARD_TRANSITIVE": {widest},
		"FORWARD":             {narrower, narrowest, reordered},
		"FORWARD_TRANSITIVE":  {narrowest},
		"FULL":                {reordered},
		"FULL_TRANSITIVE":     {},
	} {
		f.callRegistry("PUT /config/"+level+` {"compatibility":"NONE"}`, 200, "")
		f.registerSchema(level, union(first), 200, `"version":1`)
		f.registerSchema(level, union(second), 200, `"version":2`)
		f.callRegistry(fmt.Sprintf(`PUT /config/%s {"compatibility":%[1]q}`, level), 200, level)
		for _, candidate := range []string{neither, wider, widest, narrower, narrowest, reordered} {
			want := slices.Contains(accepted, candidate)
			f.callRegistry("POST /compatibility/subjects/"+level+"/versions "+union(candidate), 200, fmt.Sprintf(`"is_compatible":%t`, want))
			if !want {
				f.registerSchema(level, union(candidate), 409, "at the level "+level)
			}
		}
	}
	f.callRegistry("DELETE /subjects/FULL_TRANSITIVE/versions/1", 200, "1")
	f.registerSchema("FULL_TRANSITIVE", union(reordered), 200, `"version":3`)
}

func TestRegistryCompatibilityPolicy(t *testing.T) {
	f := newRegistryFixture(t)
	object := func(properties string) string {
		return submitting(`{"type":"object","properties":{`+properties+"}}", `"schemaType":"JSON"`)
	}
	const a, b = `"a":{"type":"string"}`, `"b":{"type":"string"}`
	f.registerSchema("s", object(a), 200, "")
	f.registerSchema("s", object(a+","+b), 409, "OPEN_CONTENT_MODEL")
	f.callRegistry(`PUT /config {"compatibilityPolicy":"LAX"}`, 422, "42203")
	f.callRegistry(`PUT /config {"compatibilityPolicy":"LENIENT","compatibility":"FULL"}`, 200, "LENIENT")
	f.callRegistry("GET /config/s?defaultToGlobal=true", 200, `"compatibilityPolicy":"LENIENT"`)
	f.registerSchema("s", object(a+","+b), 200, `"version":2`)
	f.registerSchema("s", object(b), 200, `"version":3`)
	f.registerSchema("s", object(`"b":{"type":"number"}`), 409, "$.b")
	f.callRegistry(`PUT /config/s {"compatibilityPolicy":"STRICT"}`, 200, "STRICT")
	f.registerSchema("s", object(`"c":{"type":"string"}`), 409, "OPEN_CONTENT_MODEL")

	f.registerSchema("avro", submitting(`"int"`), 200, "")
	f.registerSchema("avro", submitting(`"string"`), 409, "TYPE_MISMATCH")
}

func TestRegistryNormalizes(t *testing.T) {
	f := newRegistryFixture(t)
	for format, texts := range map[string]struct{ sorted, unsorted string }{
		"AVRO":     {`{"type":"int","a":1,"b":2}`, `{"type":"int","b":2,"a":1}`},
		"JSON":     {`{"title":"t","type":"string"}`, `{"type":"string","title":"t"}`},
		"PROTOBUF": {`syntax = "proto3"; message M { bool a = 1; bool b = 2; }`, `syntax = "proto3"; message M { bool b = 2; bool a = 1; }`},
	} {
		schemaType := fmt.Sprintf(`"schemaType":%q`, format)
		sorted, unsorted := submitting(texts.sorted, schemaType), submitting(texts.unsorted, schemaType)
		f.callRegistry("POST /subjects/"+format+"/versions?normalize=true "+unsorted, 200, `"version":1`)
		f.callRegistry("POST /subjects/"+format+" "+sorted, 200, `"version":1`)
		f.callRegistry("POST /subjects/"+format+" "+unsorted, 404, "40403")
		f.callRegistry("POST /subjects/"+format+"?normalize=true "+unsorted, 200, `"version":1`)
		f.callRegistry("PUT /config/"+format+` {"normalize":true}`, 200, "")
		f.registerSchema(format, unsorted, 200, `"version":1`)
		f.callRegistry("PUT /config/"+format+` {"normalize":false}`, 200, "")
		f.registerSchema(format, unsorted, 200, `"version":2`)
	}
}

func TestRegistryMergesMetadata(t *testing.T) {
	f := newRegistryFixture(t)
	f.callRegistry(`PUT /config {"defaultMetadata":{"properties":{"a":"default","b":"default","c":"default"},"sensitive":["b"]}}`, 200, "")
	f.callRegistry(`PUT /config/s {"overrideMetadata":{"properties":{"c":"override"}}}`, 200, "")
	const own = `"metadata":{"tags":{"f":["PII"]},"properties":{"b":"own","c":"own","confluent:version":"1"},"sensitive":["a"]}`
	const merged, rules = `{"tags":{"f":["PII"]},"properties":{"a":"default","b":"own","c":"override"`, `"ruleSet":{"domainRules":[]}`
	f.registerSchema("s", submitting(`"int"`, own, rules), 200, merged+`,"confluent:version":"1"},"sensitive":["a","b"]}`)
	f.registerSchema("s", submitting(`"int"`, own, rules), 200, `"version":1`)
	f.registerSchema("s", submitting(`"int"`), 200, `"version":1`)
	f.registerSchema("s", submitting(`"long"`), 200, merged+`},"sensitive":["a","b"]},`+rules)
	f.registerSchema("s", submitting(`"long"`, withProperty("a", "new")), 200, `"metadata":{"properties":{"a":"new","b":"default","c":"override"}`)
	f.callRegistry("GET /subjects/s/versions", 200, "[1,2,3]")
	f.registerSchema("s", submitting(`"long"`, `"metadata":{"unknown":1}`), 422, "42201")
}

func TestRegistryCompatibilityGroups(t *testing.T) {
	f := newRegistryFixture(t)
	f.callRegistry(`PUT /config/s {"compatibilityGroup":"major"}`, 200, "")
	f.registerSchema("s", submitting(`"int"`, withProperty("major", "1")), 200, `"version":1`)
	f.registerSchema("s", submitting(`"string"`), 409, "version 1") // it inherits the group
	f.registerSchema("s", submitting(`"string"`, withProperty("major", "2")), 200, `"version":2`)
	f.registerSchema("s", submitting(`"bytes"`, withProperty("major", "1")), 409, "version 1")
	f.registerSchema("s", submitting(`"long"`, withProperty("major", "1")), 200, `"version":3`)
	f.callRegistry(`PUT /config/s {"compatibility":"FULL_TRANSITIVE"}`, 200, "")
	f.registerSchema("s", submitting(`"bytes"`, withProperty("major", "2")), 200, `"version":4`)
}

func TestRegistryValidatesReservedFields(t *testing.T) {
	f := newRegistryFixture(t)
	reserving := func(names string) string { return withProperty("confluent:reserved", names) }
	record := avroRecord(`{"name":"a","type":"int"}`)
	f.registerSchema("unchecked", submitting(record, reserving("a")), 200, "")
	f.callRegistry(`PUT /config {"validateFields":true,"compatibility":"NONE"}`, 200, `"validateFields":true`)
	f.registerSchema("primitive", submitting(`"int"`, reserving("a")), 200, "")
	for format, text := range map[string]string{
		"AVRO":     record,
		"JSON":     `{"allOf":[{"properties":{"a":{}}}]}`,
		"PROTOBUF": `syntax = "proto3"; message M { bool a = 1; }`,
	} {
		schemaType := fmt.Sprintf(`"schemaType":%q`, format)
		f.registerSchema(format, submitting(text, schemaType, reserving("x, a")), 409, "conflicts with the reserved field a")
		f.registerSchema(format, submitting(text, schemaType, reserving("x")), 200, `"version":1`)
		f.registerSchema(format, submitting(text, schemaType, reserving("y")), 409, "reserved field x removed")
		f.registerSchema(format, submitting(text, schemaType, reserving("x,y")), 200, `"version":2`)
	}
}

func TestRegistryAuditsChanges(t *testing.T) {
	f, _ := newSecureFixture(t)
	log := f.serveRegistry()
	for _, step := range []struct {
		user, request string
		status        int
		line          string // a part of the only line, or "" for none
	}{
		{"admin", "POST /subjects/s/versions " + submitting(`"int"`), 200, `resource=s detail="register version=1 id=1" result=OK`},
		{"admin", "POST /subjects/s/versions " + submitting(`"int"`), 200, ""},
		{"admin", "GET /subjects/s/versions/1", 200, ""},
		{"admin", "POST /subjects/s/versions " + submitting(`"string"`), 409, `result="Schema being registered is incompatible`},
		{"admin", `PUT /config {"compatibility":"FULL"}`, 200, `resource_type=CLUSTER resource=kafka-cluster detail="set compatibility=FULL" result=OK`},
		{"admin", `PUT /config/s {"defaultMetadata":{"properties":{"p":"secret"}}}`, 200, `detail="set defaultMetadata=..." result=OK`},
		{"admin", "DELETE /config/s", 200, `resource_type=SUBJECT resource=s detail="delete config" result=OK`},
		{"admin", `PUT /mode/old {"mode":"IMPORT"}`, 200, `resource=old detail="set mode=IMPORT" result=OK`},
		{"admin", "POST /subjects/old/versions " + submitting(`"null"`, `"id":9`), 200, `detail="import version=1 id=9" result=OK`},
		{"alice", "DELETE /subjects/s", 403, "resource_type=TOPIC resource=s"},
		{"admin", "DELETE /subjects/s/versions/latest", 200, `detail="delete version=1 permanent=false" result=OK`},
		{"admin", "DELETE /subjects/s?permanent=true", 200, `detail="delete permanent=true" result=OK`},
	} {
		log.Reset()
		f.callRegistry(step.request, step.status, "", as(step.user))
		got := log.String()
		ok := got == ""
		if step.line != "" {
			ok = strings.Count(got, "\n") == 1 && strings.Contains(got, step.line) && strings.Contains(got, "User:"+step.user)
		}
		if !ok {
			t.Errorf("%s: logged %q, want %q", step.request, got, step.line)
		}
	}
}

func TestRegistryFindsAndRegistersMetadata(t *testing.T) {
	f := newRegistryFixture(t)
	const lookup = "GET /subjects/s/metadata?key=major&value="
	onlyMetadata := "{" + withProperty("major", "2") + "}"
	f.callRegistry(lookup+"1", 404, "40401")
	f.registerSchema("s", onlyMetadata, 422, "42201")
	f.registerSchema("s", submitting(`{"type":"integer"}`, `"schemaType":"JSON","metadata":{"properties":{"major":"1","a":"b"}}`), 200, "")
	f.registerSchema("s", submitting(`{"type":"number"}`, `"schemaType":"JSON"`, withProperty("major", "1")), 200, "")
	f.registerSchema("s", `{"metadata":null}`, 422, "42201")
	for range 2 {
		f.registerSchema("s", onlyMetadata, 200, `"version":3`)
	}
	f.callRegistry(lookup+"2", 200, "number")
	f.callRegistry(lookup+"1", 200, `"version":2`)
	f.callRegistry(lookup+"1&key=a&value=b", 200, `"version":1`)
	f.callRegistry(lookup+"2&key=a&value=", 404, "40403")
	f.callRegistry(lookup+"1&key=a", 400, "pairs")
	f.callRegistry("DELETE /subjects/s/versions/2", 200, "")
	f.callRegistry(lookup+"1", 200, `"version":1`)
	f.callRegistry(lookup+"1&deleted=true", 200, `"version":2`)
}

func TestRegistryEvolvesSchemasWithLaxNames(t *testing.T) {
	f := newRegistryFixture(t)
	record := func(field string) string { return strings.Replace(avroRecord(field), `"R"`, `"eu-db.shop.R"`, 1) }
	f.callRegistry(`PUT /mode/s {"mode":"IMPORT"}`, 200, "")
	f.registerSchema("s", submitting(record(""), `"id":7`), 200, "")
	f.callRegistry("DELETE /mode/s", 200, "")
	f.registerSchema("s", "{"+withProperty("a", "b")+"}", 200, `"version":2`)
	evolved := submitting(record(`{"name":"a","type":"int","default":0}`))
	f.registerSchema("s", evolved, 422, "set validateNewSchemas to false")
	f.callRegistry(`PUT /config/s {"validateNewSchemas":false}`, 200, "")
	f.callRegistry("GET /config/s", 200, `"validateNewSchemas":false`)
	f.registerSchema("s", evolved, 200, `"version":3`)
	f.registerSchema("s", submitting(record(`{"name":"b","type":"int"}`)), 409, "")
	f.registerSchema("other", evolved, 422, "42201")
}

func TestRegistryDeclaresMapEntriesOnRequest(t *testing.T) {
	f := newRegistryFixture(t)
	const text, format = `syntax = "proto3"; message M { map<bool, bool> m = 1; message N {} }`, `"schemaType":"PROTOBUF"`
	f.registerSchema("s", submitting(text, format), 200, `"id":1`)
	f.callRegistry(`PUT /config {"explicitMapEntries":true}`, 200, "")
	f.callRegistry("GET /config", 200, `"explicitMapEntries":true`)
	f.registerSchema("s", submitting(text, format), 200, `"id":2`)
	f.callRegistry("GET /schemas/ids/1/schema", 200, "map<bool, bool> m")
	f.callRegistry("GET /schemas/ids/2/schema", 200, "option map_entry = true;")

	f.callRegistry(`PUT /mode/imported {"mode":"IMPORT"}`, 200, "")
	f.registerSchema("imported", submitting(text, format, `"id":7`), 200, "")
	f.callRegistry("DELETE /mode/imported", 200, "")
	f.registerSchema("imported", submitting(text, format), 200, `"id":7`)
}

func TestRegistryNamesUnsupportedFeatures(t *testing.T) {
	f := newRegistryFixture(t)
	manual, err := os.ReadFile("../../../docs/applications/schema-registry.md")
	f.check(err)
	f.registerSchema("s", submitting(`"int"`, `"propagateSchemaTags":false,"ts":1`), 200, "")
	f.callRegistry(`PUT /config {"validateRules":false,"defaultRuleSet":{},"aliasForDeks":null}`, 200, "")
	f.callRegistry(`PUT /config {"compatability":"FULL"}`, 422, "not supported: compatability")
	f.callRegistry("GET /schemas/ids/1?subject=:.:s&aliases=False", 200, "int")
	for _, c := range []struct {
		request string
		status  int
		name    string
	}{
		{"GET /contexts/.qa/subjects", 404, "contexts"},
		{"GET /schemas/ids/1?subject=:.qa:s", 422, "context"},
		{"GET /subjects?subjectPrefix=:.qa:", 422, "context"},
		{"GET /config/:.qa:", 422, "context"},
		{"POST /subjects/s " + submitting(`"R"`, `"references":[{"name":"R","subject":":.qa:r","version":1}]`), 422, "context"},
		{"POST /subjects/s/versions/1/tags {}", 404, "schema tags"},
		{"POST /subjects/s/versions " + submitting(`"int"`, `"schemaTagsToAdd":[{"tags":["PII"]}]`), 422, "schemaTagsToAdd"},
		{"GET /schemas/ids/1?findTags=*", 400, "findTags"},
		{"GET /catalog/v1/types/tagdefs", 404, "catalog"},
		{"GET /exporters", 404, "exporters"},
		{"GET /dek-registry/v1/keks", 404, "encryption keys"},
		{"GET /associations/resources/-/t", 404, "associations"},
		{`PUT /config/s {"aliasForDeks":"t"}`, 422, "aliasForDeks"},
		{`PUT /config/s {"defaultRuleSet":{"domainRules":[{}]}}`, 422, "defaultRuleSet"},
		{`PUT /mode {"mode":"FORWARD"}`, 422, "FORWARD"},
	} {
		f.callRegistry(c.request, c.status, c.name)
		if _, listed, _ := strings.Cut(string(manual), "## Differences"); !strings.Contains(listed, c.name) {
			t.Errorf("the manual does not list %s", c.name)
		}
	}
}
