package registryhttp

// This file has the routes below /subjects and /compatibility.

import (
	"github.com/pawlbroker/pawl/internal/registry"
	rw "github.com/pawlbroker/pawl/internal/registry/registrywire"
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
	latest, err := r.view.Subjects(r.ctx, r.prefix(), true)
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
	var body schemaBody
	err := r.decode(&body)
	for i := range body.References {
		body.References[i].Subject = unqualified(body.References[i].Subject)
	}
	return registry.Submission{Subject: subject, Content: body.content(), Normalize: r.flag("normalize")}, body, err
}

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
		return r.respondWith(r.view.Register(r.ctx, s))
	case body.GUID != "" && !validGUID:
		return nil, coded(rw.InvalidSchema, "Invalid guid %.64q", body.GUID)
	}
	return r.respondWith(r.view.Import(r.ctx, subject, max(body.Version, 0), rw.Schema{ID: body.ID, GUID: guid, Content: s.Content}))
}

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
