package registryhttp

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/registryhttp/schemas"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// maxBodyBytes leaves room for the escapes in the largest schema.
const maxBodyBytes = 4 * schema.MaxTextBytes

// request is one call of the schema registry's HTTP API.
type request struct {
	ctx   context.Context
	http  *http.Request
	query url.Values
	view  *schemas.View // the registry, restricted by the caller's ACLs
}

// parameterType returns the JSON type of a query parameter.
func parameterType(name string) string {
	switch name {
	case "offset", "limit":
		return "integer"
	case "subjectPrefix", "subject", "format", "key", "value":
		return "string"
	}
	return "boolean"
}

// checkQuery validates the named query parameters, so that the methods flag and number can read them without errors.
func (r *request) checkQuery(names []string) error {
	for _, name := range names {
		value, kind := r.query.Get(name), parameterType(name)
		_, notNumber := strconv.ParseInt(value, 10, 32)
		isBoolean := strings.EqualFold(value, "true") || strings.EqualFold(value, "false")
		switch {
		case value == "":
		case kind == "integer" && notNumber != nil, kind == "boolean" && !isBoolean:
			return access.Errorf(http.StatusBadRequest, "The parameter %s is %.64q; it must be of type %s", name, value, kind)
		case name == "format" && value != serialized:
			return access.Errorf(http.StatusBadRequest, "The format %.64q is not supported; only %s is", value, serialized)
		}
	}
	return nil
}

func (r *request) flag(name string) bool { return strings.EqualFold(r.query.Get(name), "true") }

func (r *request) number(name string) int {
	n, _ := strconv.Atoi(r.query.Get(name))
	return n
}

// paged applies offset and limit. The result is not nil, so that it encodes as a list.
func paged[T any](r *request, all []T) []T {
	all = all[min(max(r.number("offset"), 0), len(all)):]
	if limit := r.number("limit"); limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...)
}

// coded returns an error with one of Confluent's error codes.
func coded(code rw.Code, format string, args ...any) error {
	return access.CodedErrorf(int(code), format, args...)
}

// unqualified removes the name of the default context from a subject. A context is a namespace of subjects in
// Confluent's API, written as a prefix between colons. pawl has only the default one.
func unqualified(subject string) string { return strings.TrimPrefix(subject, ":.:") }

// prefix returns subjectPrefix, in which ":*:" stands for all contexts.
func (r *request) prefix() string {
	return strings.TrimPrefix(unqualified(r.query.Get("subjectPrefix")), ":*:")
}

// scope returns the subject in the path, without resolving an alias. If the path has none, as in /config, it returns
// registrywire.Global, which stands for the whole registry.
func (r *request) scope() string { return unqualified(r.http.PathValue("subject")) }

// subject returns the route's subject, or the one for which it is an alias.
func (r *request) subject() (string, error) {
	if err := rw.CheckSubject(r.scope()); err != nil {
		return "", coded(rw.InvalidSubject, "%v", err)
	}
	return r.view.Dealias(r.ctx, r.scope())
}

// subjectAndVersion is like subject, and also returns the version in the path, or 0 if there is none.
func (r *request) subjectAndVersion() (string, int32, error) {
	text := r.http.PathValue("version")
	version, err := strconv.ParseInt(text, 10, 32)
	switch {
	case text == "":
	case strings.EqualFold(text, "latest") || version == schema.LatestVersion:
		version = schema.LatestVersion
	case err != nil || version < 1:
		return "", 0, coded(rw.InvalidVersion, "The specified version %.64q is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\"", text)
	}
	subject, err := r.subject()
	return subject, int32(version), err
}

func (r *request) id() (schema.ID, error) {
	id, err := strconv.ParseInt(r.http.PathValue("id"), 10, 32)
	if err != nil {
		return 0, coded(rw.SchemaNotFound, "Schema %.64q not found", r.http.PathValue("id"))
	}
	return schema.ID(id), nil
}

// decode reads the JSON body. It ignores unknown fields, since clients send back what other registries have returned.
func (r *request) decode(body any) error {
	text, err := access.ReadText(r.http.Body)
	if err == nil {
		err = json.Unmarshal(text, body)
	}
	if err != nil {
		return access.Errorf(http.StatusBadRequest, "Invalid body: %v", access.ExplainJSON(err))
	}
	return nil
}
