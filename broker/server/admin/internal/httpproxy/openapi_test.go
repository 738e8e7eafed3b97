package httpproxy_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/pawlbroker/pawl/broker/server/admin/internal/httpproxy"
)

// description is the OpenAPI description, prepared for checking responses.
type description struct {
	patterns []string
	mux      *http.ServeMux
	mu       sync.Mutex
	compiler *jsonschema.Compiler
}

var loadDescription = sync.OnceValues(func() (*description, error) {
	var document struct {
		Paths map[string]map[string]any
	}
	if err := json.Unmarshal(httpproxy.OpenAPI, &document); err != nil {
		return nil, err
	}
	d := &description{mux: http.NewServeMux(), compiler: jsonschema.NewCompiler()}
	for path, item := range document.Paths {
		delete(item, "parameters")
		for method := range item {
			pattern := strings.ToUpper(method) + " " + path
			d.patterns = append(d.patterns, pattern)
			d.mux.Handle(pattern, http.NotFoundHandler())
		}
	}
	whole, err := jsonschema.UnmarshalJSON(bytes.NewReader(httpproxy.OpenAPI))
	if err != nil {
		return nil, err
	}
	return d, d.compiler.AddResource("urn:openapi", whole)
})

// checkDescribed fails unless the description has a response's status and content type, and its body fits the schema.
func checkDescribed(t *testing.T, resp *http.Response, body []byte) {
	t.Helper()
	if resp.Request.Method == http.MethodHead {
		return // it has no body
	}
	d, err := loadDescription()
	check(t, err)
	escape := func(name string) string { return url.PathEscape(strings.ReplaceAll(name, "/", "~1")) }
	location := "/components/responses/Error"
	if resp.StatusCode < 300 {
		_, pattern := d.mux.Handler(resp.Request)
		method, path, _ := strings.Cut(pattern, " ")
		location = "/paths/" + escape(path) + "/" + strings.ToLower(method) + "/responses/" + strconv.Itoa(resp.StatusCode)
	}
	if resp.StatusCode != http.StatusNoContent {
		location += "/content/" + escape(resp.Header.Get("Content-Type")) + "/schema"
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	schema, err := d.compiler.Compile("urn:openapi#" + location)
	check(t, err)
	if resp.StatusCode != http.StatusNoContent {
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
		check(t, err)
		check(t, schema.Validate(value))
	}
}

func TestOpenAPIHasTheRoutes(t *testing.T) {
	d, err := loadDescription()
	check(t, err)
	described, served := slices.Sorted(slices.Values(d.patterns)), slices.Sorted(slices.Values(httpproxy.Routes()))
	if !slices.Equal(described, served) {
		t.Errorf("described: %q\nserved: %q", described, served)
	}
}
