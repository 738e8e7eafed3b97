package registryhttp

// This file has the routes below /schemas, and the JSON form of a schema. A handler reads the registry through r.view,
// which applies the caller's ACLs. It returns a value to encode as JSON, or a stream, a function that writes the
// response itself.

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// serialized is the value of the parameter format that asks for a Protobuf file descriptor.
const serialized = "serialized"

// schemaBody is a schema in requests and responses.
type schemaBody struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int32           `json:"version,omitempty"`
	ID         schema.ID       `json:"id,omitempty"`
	GUID       string          `json:"guid,omitempty"`
	SchemaType schema.Format   `json:"schemaType,omitempty"`
	References []rw.Reference  `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Schema     string          `json:"schema"`
	Deleted    bool            `json:"deleted,omitempty"`
	MaxID      schema.ID       `json:"maxId,omitempty"`
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func (b schemaBody) content() rw.Content {
	return rw.Content{
		Format:     b.SchemaType,
		Text:       b.Schema,
		References: b.References,
		Metadata:   string(b.Metadata),
		RuleSet:    string(b.RuleSet),
	}
}

func bodyOf(found registry.Registered) schemaBody {
	v, s := found.Version, found.Schema
	return schemaBody{
		Subject: v.Subject, Version: v.Version, Deleted: v.Deleted, ID: s.ID, SchemaType: s.Format, Schema: s.Text, References: s.References,
		GUID:     fmt.Sprintf("%x-%x-%x-%x-%x", s.GUID[:4], s.GUID[4:6], s.GUID[6:8], s.GUID[8:10], s.GUID[10:]),
		Metadata: json.RawMessage(s.Metadata), RuleSet: json.RawMessage(s.RuleSet),
	}
}

func parseGUID(text string) (guid schema.GUID, ok bool) {
	decoded, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	copy(guid[:], decoded)
	return guid, err == nil && len(decoded) == len(guid)
}

// respondWith returns a schema in the format that the request asks for, unless err is set.
func (r *request) respondWith(found registry.Registered, err error) (schemaBody, error) {
	if err == nil && r.query.Get("format") == serialized {
		found.Schema.Text, err = r.view.Serialized(r.ctx, found.Schema.Content)
	}
	return bodyOf(found), err
}

// textOf turns a handler that returns a schemaBody into one that responds with only the schema's text.
func textOf(get func(*request) (any, error)) func(*request) (any, error) {
	return func(r *request) (any, error) {
		body, err := get(r)
		return stream(func(w http.ResponseWriter) error {
			io.WriteString(w, body.(schemaBody).Schema) // fails only if the client has gone
			return nil
		}), err
	}
}

// getByID returns the schema with an id. The parameter subject only selects a context, which checkSupported has checked.
func getByID(r *request) (any, error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	s, err := r.view.Schema(r.ctx, id)
	body, err := r.respondWith(registry.Registered{Schema: s}, err)
	if err == nil && r.flag("fetchMaxId") {
		body.MaxID, err = r.view.MaxID(r.ctx)
	}
	return body, err
}

func getByGUID(r *request) (any, error) {
	guid, ok := parseGUID(r.http.PathValue("guid"))
	if !ok {
		return nil, coded(rw.SchemaNotFound, "Schema %.64q not found", r.http.PathValue("guid"))
	}
	s, err := r.view.SchemaByGUID(r.ctx, guid)
	return r.respondWith(registry.Registered{Schema: s}, err)
}

// selected applies the parameters deleted and deletedOnly.
func (r *request) selected(versions []rw.Version) []rw.Version {
	deleted, deletedOnly := r.flag("deleted"), r.flag("deletedOnly")
	return slices.DeleteFunc(versions, func(v rw.Version) bool {
		if deletedOnly {
			return !v.Deleted
		}
		return v.Deleted && !deleted
	})
}

// uses returns the selected versions that have the schema whose id is in the path.
func (r *request) uses() ([]rw.Version, error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	versions, err := r.view.Uses(r.ctx, id)
	return r.selected(versions), err
}

func subjectsOf(versions []rw.Version) (subjects []string) {
	for _, v := range versions {
		subjects = append(subjects, v.Subject)
	}
	return slices.Compact(subjects)
}

func listSubjectsOfID(r *request) (any, error) {
	versions, err := r.uses()
	return paged(r, subjectsOf(versions)), err
}

func listVersionsOfID(r *request) (any, error) {
	versions, err := r.uses()
	var list []subjectVersion
	for _, v := range versions {
		list = append(list, subjectVersion{v.Subject, v.Version})
	}
	return paged(r, list), err
}

// errIncomplete means that a response has failed after its first bytes.
var errIncomplete = errors.New("incomplete response")

// listSchemas streams its response, which can be as large as the registry.
func listSchemas(r *request) (any, error) {
	versions, err := r.view.ListVersions(r.ctx, r.prefix())
	versions = r.selected(versions)
	if r.flag("latestOnly") {
		versions = registry.Latest(versions)
	}
	versions = paged(r, versions)
	if err != nil || len(versions) == 0 {
		return []schemaBody{}, err
	}
	return stream(func(w http.ResponseWriter) error {
		return r.writeSchemas(w, versions)
	}), nil
}

// writeSchemas writes the schemas of one or more versions as a JSON array.
func (r *request) writeSchemas(w io.Writer, versions []rw.Version) error {
	started := false
	err := r.view.EachSchema(r.ctx, versions, func(found registry.Registered) error {
		separator := "["
		if started {
			separator = ","
		}
		started = true
		io.WriteString(w, separator) // Encode reports a failure
		return json.NewEncoder(w).Encode(bodyOf(found))
	})
	switch {
	case err != nil && started:
		return errIncomplete
	case err != nil:
		return err
	}
	io.WriteString(w, "]\n")
	return nil
}
