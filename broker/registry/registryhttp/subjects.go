package registryhttp

// This file has the routes below /subjects and /compatibility. A handler returns the body of its response. It reaches
// the registry through r.view, which applies the caller's ACLs.

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

type compatibilityBody struct {
	IsCompatible bool     `json:"is_compatible"`
	Messages     []string `json:"messages,omitzero"`
}

func numbersOf(versions []rw.Version) (numbers []int32) {
	for _, v := range versions {
		numbers = append(numbers, v.Version)
	}
	return numbers
}

func listSubjects(r *request) (any, error) {
	const includeDeleted = true // r.selected then applies the query parameters deleted and deletedOnly
	latest, err := r.view.Subjects(r.ctx, r.prefix(), includeDeleted)
	return paged(r, subjectsOf(r.selected(latest))), err
}

func listVersions(r *request) (any, error) {
	subject, err := r.subject()
	if err != nil {
		return nil, err
	}
	versions, err := r.view.Versions(r.ctx, subject, r.flag("deleted") || r.flag("deletedOnly"))
	return paged(r, numbersOf(r.selected(versions))), err
}

func getVersion(r *request) (any, error) {
	subject, version, err := r.subjectAndVersion()
	if err != nil {
		return nil, err
	}
	return r.respondWith(r.view.Version(r.ctx, subject, version, r.flag("deleted")))
}

// getByMetadata pairs the repeated parameters key and value by position.
func getByMetadata(r *request) (any, error) {
	keys, values := r.query["key"], r.query["value"]
	if len(keys) != len(values) {
		return nil, access.Errorf(http.StatusBadRequest, "The parameters key and value must come in pairs")
	}
	var properties []rw.Option
	for i, key := range keys {
		properties = append(properties, rw.Option{Name: key, Value: values[i]})
	}
	subject, err := r.subject()
	if err != nil {
		return nil, err
	}
	return r.respondWith(r.view.LatestWithMetadata(r.ctx, subject, properties, r.flag("deleted")))
}

func listReferrers(r *request) (any, error) {
	subject, version, err := r.subjectAndVersion()
	if err != nil {
		return nil, err
	}
	ids, err := r.view.ReferencedBy(r.ctx, subject, version)
	return paged(r, ids), err
}

// submission reads the schema that a request submits for a subject.
func (r *request) submission(subject string) (registry.Submission, schemaBody, error) {
	var body struct {
		schemaBody
		tagEdits
	}
	err := r.decode(&body)
	err = cmp.Or(err, body.tagEdits.check())
	// Clients may prefix a subject with ":.:", Confluent's name for the default namespace.
	for i := range body.References {
		body.References[i].Subject = unqualified(body.References[i].Subject)
		err = cmp.Or(err, checkContext(body.References[i].Subject))
	}
	// Python's client caches the response, and expects the schema in the form that it sent. So respond to a base64
	// file descriptor as if the query had asked for that format.
	if body.SchemaType == schema.Protobuf && isBase64(body.Schema) {
		r.query.Set("format", serialized)
	}
	return registry.Submission{Subject: subject, Content: body.content(), Normalize: r.flag("normalize")}, body.schemaBody, err
}

// isBase64 tells a file descriptor from a .proto file, which is never valid base64.
func isBase64(text string) bool {
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	return err == nil && len(decoded) > 0
}

// withHint adds the field that is probably missing to the error about an invalid schema.
func withHint(err error, body schemaBody) error {
	switch {
	case rw.CodeOf(err) != rw.InvalidSchema:
		return err
	case body.Schema == "":
		return coded(rw.InvalidSchema, "%v; give its text as a string in the field schema", err)
	case body.SchemaType == "" && !json.Valid([]byte(body.Schema)):
		return coded(rw.InvalidSchema, "%v; unless it is Avro, set schemaType to PROTOBUF or JSON", err)
	}
	return err
}

// register adds a schema to a subject. A body with an id is an import, which keeps that id.
func register(r *request) (any, error) {
	subject, err := r.subject()
	if err != nil {
		return nil, err
	}
	s, body, err := r.submission(subject)
	guid, validGUID := parseGUID(body.GUID)
	switch {
	case err != nil:
		return nil, err
	case body.ID <= 0 && body.Version > 0:
		return nil, coded(rw.NotPermitted, "A schema can choose its version only together with its id, in import mode")
	case body.ID <= 0:
		found, err := r.view.Register(r.ctx, s)
		return r.respondWith(found, withHint(err, body))
	case body.GUID != "" && !validGUID:
		return nil, coded(rw.InvalidSchema, "Invalid guid %.64q", body.GUID)
	}
	return r.respondWith(r.view.Import(r.ctx, subject, max(body.Version, 0), rw.Schema{ID: body.ID, GUID: guid, Content: s.Content}))
}

// lookup finds the version of a subject that has the submitted schema.
func lookup(r *request) (any, error) {
	subject, err := r.subject()
	if err != nil {
		return nil, err
	}
	s, _, err := r.submission(subject)
	if err != nil {
		return nil, err
	}
	return r.respondWith(r.view.Lookup(r.ctx, s, r.flag("deleted")))
}

// check tests the compatibility of the submitted schema, without registering it.
func check(r *request) (any, error) {
	subject, version, err := r.subjectAndVersion() // without a version it is registry.AllVersions
	if err != nil {
		return nil, err
	}
	s, _, err := r.submission(subject)
	if err != nil {
		return nil, err
	}
	problems, err := r.view.Check(r.ctx, s, version)
	body := compatibilityBody{IsCompatible: len(problems) == 0}
	if r.flag("verbose") {
		body.Messages = append([]string{}, problems...)
	}
	return body, err
}

func deleteSubject(r *request) (any, error) {
	subject, err := r.subject()
	if err != nil {
		return nil, err
	}
	versions, err := r.view.DeleteSubject(r.ctx, subject, r.flag("permanent"))
	return numbersOf(versions), err
}

func deleteVersion(r *request) (any, error) {
	subject, version, err := r.subjectAndVersion()
	if err != nil {
		return nil, err
	}
	return r.view.DeleteVersion(r.ctx, subject, version, r.flag("permanent"))
}
