package registryhttp

// This file rejects, by name, the parts of Confluent's API that pawl lacks. docs/applications/schema-registry.md lists them.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

const tagFeature = "edits of schema tags"

// missingFeatures names features by the first segment of their routes.
var missingFeatures = map[string]string{
	"associations": "associations",
	"catalog":      "the catalog and its tags",
	"contexts":     "contexts",
	"dek-registry": "encryption keys (DEKs and KEKs)",
	"exporters":    "exporters",
}

// notFound responds to a path without a route. Serializers probe some, and continue only after a 404.
func notFound(w http.ResponseWriter, r *http.Request) {
	root, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	feature := missingFeatures[root]
	if root == "subjects" && strings.HasSuffix(rest, "/tags") {
		feature = tagFeature
	}
	reason := "/openapi.json lists the routes"
	if feature != "" {
		reason = feature + " are not supported"
	}
	access.WriteServiceError(w, access.Errorf(http.StatusNotFound, "HTTP 404 Not Found: %s", reason))
}

// checkSupported rejects the parts of a URL that would change Confluent's response.
func (r *request) checkSupported() error {
	for _, name := range []string{"aliases", "associationType", "findTags", "lifecycle", "recursive", "resourceType", "ruleType"} {
		if value := r.query.Get(name); value != "" && !strings.EqualFold(value, "false") {
			return access.Errorf(http.StatusBadRequest, "The parameter %s is not supported", name)
		}
	}
	return cmp.Or(checkContext(r.scope()), checkContext(r.prefix()), checkContext(unqualified(r.query.Get("subject"))))
}

// checkContext rejects a subject of another context, in which the same id would mean another schema.
func checkContext(subject string) error {
	if strings.HasPrefix(subject, ":.") {
		return coded(rw.InvalidSubject, "%v", rw.CheckSubject(subject))
	}
	return nil
}

// tagEdits are the fields of a registration that rewrite the tags in a schema's text.
type tagEdits struct {
	SchemaTagsToAdd, SchemaTagsToRemove []struct{}
	PropagateSchemaTags                 bool
}

func (t tagEdits) check() error {
	if len(t.SchemaTagsToAdd)+len(t.SchemaTagsToRemove) > 0 || t.PropagateSchemaTags {
		return access.Errorf(http.StatusUnprocessableEntity, "schemaTagsToAdd, schemaTagsToRemove and propagateSchemaTags: %s are not supported", tagFeature)
	}
	return nil
}

// configChange is the body of a PUT of a configuration.
type configChange struct {
	configBody
	unsupported []string // the other fields, without those that ask for nothing
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *configChange) UnmarshalJSON(text []byte) error {
	if len(text) > 2*rw.MaxJSONBytes { // bounds the memory of fields
		return fmt.Errorf("a configuration may have at most %d bytes", rw.MaxJSONBytes)
	}
	var fields map[string]any
	err := cmp.Or(json.Unmarshal(text, &c.configBody), json.Unmarshal(text, &fields))
	for name, value := range fields {
		_, known := reflect.TypeFor[configBody]().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
		object, isObject := value.(map[string]any)
		isDefault := value == nil || value == "" || isObject && len(object) == 0 || name == "validateRules" && value == false
		if !known && !isDefault {
			c.unsupported = append(c.unsupported, name)
		}
	}
	slices.Sort(c.unsupported)
	return err
}
