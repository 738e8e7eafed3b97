package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/registry/registryhttp"
)

// serveRegistry makes the fixture serve the routes of pawl.registry.listen, and returns the HTTP server's log.
func (f *fixture) serveRegistry() *bytes.Buffer {
	log := &bytes.Buffer{}
	s := newSite(f.broker, Config{}, newAuthority(f.broker), slog.New(slog.NewTextHandler(log, nil)))
	f.handler = s.service("registry", registryhttp.ContentType, s.registryHandler())
	f.t.Cleanup(s.close)
	return log
}

// callRegistry makes a request, written "METHOD /path body", and checks its status and a part of its body.
func (f *fixture) callRegistry(request string, status int, text string, opts ...option) string {
	f.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	w := f.do(method, path, body, append([]option{header("Content-Type", registryhttp.ContentType)}, opts...)...)
	if w.Code != status || !strings.Contains(w.Body.String(), text) || w.Header().Get("Content-Type") != registryhttp.ContentType {
		f.t.Errorf("%.200s: got %d %.600s, want %d with %s", request, w.Code, w.Body, status, text)
	}
	return w.Body.String()
}

// submitting returns the body that submits a schema, with further JSON fields.
func submitting(text string, fields ...string) string {
	return "{" + strings.Join(append(fields, fmt.Sprintf(`"schema":%q`, text)), ",") + "}"
}

func avroRecord(fields ...string) string {
	return `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + "]}"
}

func TestRegistryAPI(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.serveRegistry()
	const a, b, optionalB = `{"name":"a","type":"int"}`, `{"name":"b","type":"int"}`, `{"name":"b","type":"int","default":0}`
	const reference, proto = `"references":[{"name":"R","subject":"t-value","version":1}]`, `"schemaType":"PROTOBUF"`
	const imported = `{ "type": "record", "name": "R", "fields": [{"name":"a","type":"int","default":"invalid"}] }`
	for _, step := range []struct {
		request string
		status  int
		text    string
	}{
		{"GET /subjects/", 200, "[]"},
		{"GET /associations/resources/-/t", 404, `"error_code":404`},
		{"PATCH /subjects", 405, `"error_code":405`},
		{"POST /subjects/t-value/versions?normalize=False " + submitting(avroRecord(a)), 200, `"id":1`},
		{"POST /subjects/a%2Fb.proto/versions " + submitting(" "+avroRecord(a)), 200, `"subject":"a/b.proto","version":1,"id":1`},
		{"POST /subjects/t-value/versions " + submitting(avroRecord(a, b)), 409, `READER_FIELD_MISSING_DEFAULT_VALUE at \"R.b\"`},
		{"POST /compatibility/subjects/t-value/versions/latest?verbose=true " + submitting(avroRecord(a, b)), 200, `false,"messages":["READER`},
		{"POST /subjects/t-value/versions " + submitting(avroRecord(a, optionalB)), 200, `"version":2,"id":2`},
		{"POST /subjects/t-value " + submitting(avroRecord(a)), 200, `"version":1`},
		{"POST /subjects/t-value " + submitting(`"int"`), 404, "40403"},
		{"POST /subjects/t-value/versions " + submitting("{"), 422, "42201"},
		{"POST /subjects/t-value/versions " + submitting(strings.Repeat(" ", 600_000)), 422, "42209"},
		{"POST /subjects/t-value/versions " + submitting(strings.Repeat(" ", 3<<20)), 413, "larger than 2097152 bytes"},
		{"GET /subjects/t-value/versions/0", 422, "42202"},
		{"GET /subjects/:.other:s/versions", 422, "42208"},
		{"GET /subjects?deleted=yes", 400, "boolean"},
		{"GET /schemas?latestOnly=true&subjectPrefix=t", 200, `[{"subject":"t-value","version":2`},
		{"GET /schemas/ids/1/subjects", 200, `["a/b.proto","t-value"]`},

		{"GET /config/t-value", 404, "40408"},
		{`PUT /config/t-value {"compatibility":"backward_transitive"}`, 200, `{"compatibility":"BACKWARD_TRANSITIVE"}`},
		{"POST /subjects/t-value/versions " + submitting(avroRecord(a, b)), 409, "the writer is version 1"},
		{`PUT /config/t-value {"compatibility":"FORWARD"}`, 200, ""},
		{"POST /subjects/t-value/versions " + submitting(avroRecord(b)), 409, "the reader is version 2"},
		{`PUT /config {"validateRules":true}`, 422, "42203"},
		{`PUT /config/other {"alias":"t-value"}`, 200, ""},
		{"GET /subjects/other/versions", 200, "[1,2]"},

		{"POST /subjects/list/versions " + submitting(`{"type":"array","items":"R"}`, reference), 200, `"id":3`},
		{"GET /subjects/t-value/versions/1/referencedby", 200, "[3]"},
		{"DELETE /subjects/t-value", 422, "42206"},
		{"DELETE /subjects/list?permanent=true", 404, "40405"},
		{"DELETE /subjects/list", 200, "[1]"},
		{"GET /schemas/ids/3/schema", 200, `{"type":"array"`},
		{"DELETE /subjects/list?permanent=true", 200, "[1]"},
		{"GET /schemas/ids/3", 404, "40403"},
		{"GET /schemas/ids/1?fetchMaxId=true", 200, `"maxId":3`},
		{"GET /v1/metadata/version", 200, `"commitId"`},

		{`PUT /mode/old {"mode":"IMPORT"}`, 200, "IMPORT"},
		{"POST /subjects/old/versions " + submitting(imported, `"id":50,"version":7,"ruleSet":{"domainRules":[]},"guid":"00000000-0000-0000-0000-0000000000aa"`), 200, `"id":50`},
		{"DELETE /mode/old", 200, "IMPORT"},
		{"GET /schemas/guids/00000000-0000-0000-0000-0000000000aa", 200, fmt.Sprintf(`"ruleSet":{"domainRules":[]},"schema":%q`, imported)},
		{"POST /subjects/old/versions " + submitting(strings.ReplaceAll(imported, " ", "")), 200, `"version":7,"id":50`},
		{"POST /subjects/new/versions " + submitting(imported), 422, "42201"},

		{"POST /subjects/p/versions " + submitting(`syntax = "proto3"; message M { int32 a = 1; }`, proto), 200, `"id":51`},
	} {
		f.callRegistry(step.request, step.status, step.text)
	}
	var descriptor struct{ Schema string }
	f.check(json.Unmarshal([]byte(f.callRegistry("GET /schemas/ids/51?format=serialized", 200, "")), &descriptor))
	if strings.Contains(descriptor.Schema, "message") {
		t.Errorf("not a descriptor: %s", descriptor.Schema)
	}
	f.callRegistry("POST /subjects/p "+submitting(descriptor.Schema, proto), 200, `"id":51`)
	f.callRegistry("POST /subjects/p/versions "+submitting(descriptor.Schema, proto), 200, descriptor.Schema)
	f.callRegistry(`POST /subjects/p/versions {"schema":{"type":"string"}}`, 400, "schema has a JSON object; want a string")
	f.callRegistry(`POST /subjects/q/versions {"type":"string"}`, 422, "in the field schema")
	f.callRegistry("POST /subjects/q/versions "+submitting("message M {}"), 422, "set schemaType")
	f.callRegistry("DELETE /subjects/p", 403, "40301", header("Sec-Fetch-Site", "cross-site"))
	f.callRegistry("GET /subjects", 403, "40301", host("rebound.example"))
}

func TestRegistryServesWhatItDescribes(t *testing.T) {
	f := newFixture(t, "PLAINTEXT", nil)
	f.serveRegistry()
	var description struct{ Paths map[string]map[string]any }
	f.check(json.Unmarshal([]byte(f.callRegistry("GET /openapi.json", 200, `"openapi"`)), &description))
	if len(description.Paths) < 20 {
		t.Fatalf("%d paths", len(description.Paths))
	}
	for path, operations := range description.Paths {
		for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
			w := f.do(method, strings.NewReplacer("{version}", "1", "{", "", "}", "").Replace(path), "")
			served := w.Code != http.StatusMethodNotAllowed && !strings.Contains(w.Body.String(), "HTTP 404")
			if described := operations[strings.ToLower(method)] != nil; served != described {
				t.Errorf("%s %s: described %t, got %d %s", method, path, described, w.Code, w.Body)
			}
		}
	}
}

func TestRegistryAppliesTheACLsOfTopics(t *testing.T) {
	f, _ := newSecureFixture(t)
	f.serveRegistry()
	f.callRegistry("POST /subjects/hidden-value/versions "+submitting(avroRecord()), 200, `"id":1`, as("admin"))
	_, err := f.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("own").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite))
	f.check(err)
	f.await("/subjects/own-key/versions", "40401", as("alice"))

	f.callRegistry("GET /subjects", 401, "40101")
	f.callRegistry("GET /associations/resources/-/own", 404, "", as("alice"))
	f.callRegistry("POST /subjects/own-key/versions "+submitting(`"int"`), 200, `"id":2`, as("alice"))
	f.callRegistry("GET /schemas/ids/2", 200, "int", as("alice"))
	sample, err := f.broker.Sample(t.Context(), telemetry.Summary)
	if limits := fmt.Sprint(sample.Limits); !strings.Contains(limits, "schema registry bytes of User:alice") {
		t.Errorf("alice's share is not the largest in %s: %v", limits, err)
	}
	for _, list := range []string{"/subjects", "/schemas"} {
		if body := f.callRegistry("GET "+list, 200, "own-key", as("alice")); strings.Contains(body, "hidden") {
			t.Errorf("%s: %s", list, body)
		}
	}
	f.callRegistry(`PUT /config/own {"alias":"hidden-value"}`, 200, "", as("admin"))
	for _, request := range []string{
		"GET /schemas/ids/1", "GET /schemas/ids/1/subjects", "GET /subjects/hidden-value/versions/1", "GET /subjects/own/versions/1",
		"GET /subjects/hidden-value/metadata",
		"POST /subjects/hidden-value/versions " + submitting(`"int"`),
		"POST /subjects/own-value/versions " + submitting(`["R"]`, `"references":[{"name":"R","subject":"hidden-value","version":1}]`),
		"POST /subjects/own-value/versions " + submitting(`"int"`, `"id":9`),
		"DELETE /subjects/own-key", "DELETE /subjects/own-key/versions/1", "PUT /config/own-key {}", "PUT /mode/own-key {}", "GET /config", "PUT /mode {}",
	} {
		f.callRegistry(request, 403, "40301", as("alice"))
	}
}
