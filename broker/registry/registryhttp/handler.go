// Package registryhttp serves the schema registry's HTTP API, which is Confluent's.
package registryhttp

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/registryhttp/schemas"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

// requestTimeout is less than the server's write timeout, so that the client gets the error.
const requestTimeout = 30 * time.Second

// route is one operation of the API. The OpenAPI description is generated from the routes.
type route struct {
	method, path string
	summary      string
	query        string // the names of the parameters, separated by spaces
	// body and response have the types of the JSON values. body is nil if there is none.
	body, response any
	serve          func(*request) (any, error)
}

// stream is a result of route.serve that writes its own response. If it fails before its first write, the error is the
// response. If it fails later, it returns errIncomplete.
type stream func(http.ResponseWriter) error

// routes lists the API. The columns are method, path, summary, query parameters, body, response and handler.
func routes(clusterID string) []route {
	const version = "/subjects/{subject}/versions/{version}"
	const page = " offset limit" // the parameters of a paged list
	constant := func(v any) func(*request) (any, error) { return func(*request) (any, error) { return v, nil } }
	cluster := map[string]any{"scope": map[string]any{
		"path":     []string{},
		"clusters": map[string]string{"kafka-cluster": clusterID, "schema-registry-cluster": "schema-registry"},
	}}
	all := []route{
		{"GET", "/", "Check that the server runs", "", nil, struct{}{}, constant(struct{}{})},
		{"GET", "/contexts", "List the contexts; there is only the default", "", nil, []string{}, constant([]string{"."})},
		{"GET", "/v1/metadata/id", "Get the cluster id", "", nil, map[string]any{}, constant(cluster)},
		{"GET", "/v1/metadata/version", "Get pawl's version", "", nil, versionBody{}, constant(buildVersion())},
		{"GET", "/schemas", "List versions with their schemas", "subjectPrefix deleted latestOnly" + page, nil, []schemaBody{}, listSchemas},
		{"GET", "/schemas/types", "List the formats", "", nil, []string{}, constant([]schema.Format{schema.Avro, schema.JSON, schema.Protobuf})},
		{"GET", "/schemas/ids/{id}", "Get a schema by its id", "format subject fetchMaxId", nil, schemaBody{}, getByID},
		{"GET", "/schemas/ids/{id}/schema", "Get only the text of a schema", "format subject", nil, "", textOf(getByID)},
		{"GET", "/schemas/ids/{id}/subjects", "List the subjects that have a schema", "deleted" + page, nil, []string{}, listSubjectsOfID},
		{"GET", "/schemas/ids/{id}/versions", "List the versions that have a schema", "deleted" + page, nil, []subjectVersion{}, listVersionsOfID},
		{"GET", "/schemas/guids/{guid}", "Get a schema by its GUID", "format", nil, schemaBody{}, getByGUID},
		{"GET", "/subjects", "List the subjects", "subjectPrefix deleted deletedOnly" + page, nil, []string{}, listSubjects},
		{"POST", "/subjects/{subject}", "Look up the version that has a schema", "normalize deleted format", schemaBody{}, schemaBody{}, lookup},
		{"DELETE", "/subjects/{subject}", "Delete all versions", "permanent", nil, []int32{}, deleteSubject},
		{"GET", "/subjects/{subject}/metadata", "Get the newest version that has some metadata", "key value deleted format", nil, schemaBody{}, getByMetadata},
		{"GET", "/subjects/{subject}/versions", "List the versions", "deleted deletedOnly" + page, nil, []int32{}, listVersions},
		{"POST", "/subjects/{subject}/versions", "Register a schema, or import it with its id", "normalize format", schemaBody{}, schemaBody{}, register},
		{"GET", version, "Get a version", "deleted format", nil, schemaBody{}, getVersion},
		{"DELETE", version, "Delete a version", "permanent", nil, int32(0), deleteVersion},
		{"GET", version + "/schema", "Get only the text of a version", "deleted format", nil, "", textOf(getVersion)},
		{"GET", version + "/referencedby", "List the ids of the schemas that reference a version", page, nil, []int32{}, listReferrers},
		{"POST", "/compatibility/subjects/{subject}/versions", "Check a schema as a registration would", "normalize verbose", schemaBody{}, compatibilityBody{}, check},
		{"POST", "/compatibility" + version, "Check a schema against one version", "normalize verbose", schemaBody{}, compatibilityBody{}, check},
	}
	all = append(all, settingsRoutes("", "the global", "")...)
	all = append(all, settingsRoutes("/{subject}", "a subject's", "defaultToGlobal")...)
	getOpenAPI := func(*request) (any, error) { return describe(routes(clusterID)), nil }
	return append(all, route{"GET", "/openapi.json", "Get this description", "", nil, map[string]any{}, getOpenAPI})
}

// settingsRoutes returns the routes of /config and /mode for one scope, the registry or a subject. suffix ends their
// paths, owner names the scope in their summaries, and getQuery has the parameters of GET.
func settingsRoutes(suffix, owner, getQuery string) []route {
	return []route{
		{"GET", "/config" + suffix, "Get " + owner + " configuration", getQuery, nil, configBody{}, getConfig},
		{"PUT", "/config" + suffix, "Change " + owner + " configuration", "", configBody{}, configBody{}, putConfig},
		{"DELETE", "/config" + suffix, "Remove " + owner + " configuration", "", nil, configBody{}, deleteConfig},
		{"GET", "/mode" + suffix, "Get " + owner + " mode", getQuery, nil, modeBody{}, getMode},
		{"PUT", "/mode" + suffix, "Set " + owner + " mode", "force", modeBody{}, modeBody{}, putMode},
		{"DELETE", "/mode" + suffix, "Remove " + owner + " mode", "", nil, modeBody{}, deleteMode},
	}
}

type versionBody struct {
	Version  string `json:"version"`
	CommitID string `json:"commitId"`
}

// buildVersion reads what the go command recorded in the binary.
func buildVersion() (v versionBody) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	v.Version = info.Main.Version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			v.CommitID = s.Value
		}
	}
	return v
}

// Handler returns the API. It must be wrapped in access.Guard.Service, which authenticates the caller.
func Handler(service *schemas.Service, clusterID string) http.Handler {
	mux := http.NewServeMux()
	methods := map[string][]string{} // by pattern
	for _, ro := range routes(clusterID) {
		pattern := ro.path
		if pattern == "/" {
			pattern = "/{$}"
		}
		methods[pattern] = append(methods[pattern], ro.method)
		mux.HandleFunc(ro.method+" "+pattern, func(w http.ResponseWriter, r *http.Request) { ro.handle(service, w, r) })
	}
	// A pattern without a method catches a path's other methods, so that the 405 has the API's error format.
	for pattern, allowed := range methods {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Allow", strings.Join(allowed, ", "))
			access.WriteServiceError(w, access.Errorf(http.StatusMethodNotAllowed, "HTTP 405 Method Not Allowed"))
		})
	}
	mux.HandleFunc("/", notFound)
	return withoutTrailingSlash(mux)
}

// withoutTrailingSlash makes /subjects/ mean /subjects. An escaped slash is a part of a subject, and stays.
func withoutTrailingSlash(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if escaped, ok := strings.CutSuffix(r.URL.EscapedPath(), "/"); ok && escaped != "" {
			r.URL.Path, r.URL.RawPath = strings.TrimSuffix(r.URL.Path, "/"), escaped
		}
		next.ServeHTTP(w, r)
	})
}

func (ro route) handle(service *schemas.Service, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	hold := buffers.NewHold(ctx, access.CallerOf(r).Owner())
	defer hold.Release()
	w, err := hold.Admit(w, r, maxBodyBytes, access.WriteServiceError)
	if err != nil {
		access.WriteServiceError(w, err)
		return
	}
	req := &request{ctx: ctx, http: r, query: r.URL.Query(), view: service.As(access.CallerOf(r))}
	var result any
	err = cmp.Or(req.checkQuery(strings.Fields(ro.query)), req.checkSupported())
	if err == nil {
		result, err = ro.serve(req)
	}
	write, streamed := result.(stream)
	if streamed && err == nil {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		err = write(w)
	}
	switch {
	case errors.Is(err, errIncomplete):
		panic(http.ErrAbortHandler) // the only way to tell the client that the body is truncated
	case err != nil:
		access.WriteServiceError(w, err)
	case !streamed:
		access.WriteServiceJSON(w, http.StatusOK, result)
	}
}
