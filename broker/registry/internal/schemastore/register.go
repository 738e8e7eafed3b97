package schemastore

import (
	"cmp"
	"math"
	"slices"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// register adds a version to a subject. The client has checked its compatibility, against the subject's state in
// req.Expected and the referenced schemas in req.IDs. If either has changed since, the request is rejected as stale.
func (s *store) register(req *rw.Request, res *result) error {
	state := s.stateOf(req.Subject)
	if err := cmp.Or(rw.CheckSubject(req.Subject), req.Schema.Check()); err != nil {
		return err
	}
	if !state.Equal(req.Expected) || !s.referencesHave(req.Schema.References, req.IDs) {
		return rw.Errorf(rw.Stale, "Subject '%s' or a reference has changed during the registration", req.Subject)
	}
	// The mode is checked only for an unchanged subject. A changed one may have gained this very schema, and
	// registering a schema again succeeds in every mode.
	if err := state.CheckMode(rw.ReadWrite); err != nil {
		return err
	}
	stored, known := s.withContent(req.Schema.Content)
	if !known {
		id, err := s.newID(res)
		if err != nil {
			return err
		}
		stored = req.Schema
		stored.ID = id
	}
	return s.addVersion(state, rw.Version{Subject: req.Subject, ID: stored.ID}, stored, res)
}

// referencesHave reports whether each reference names a live version with the id at its position.
func (s *store) referencesHave(references []rw.Reference, ids []schema.ID) bool {
	return slices.EqualFunc(references, ids, func(r rw.Reference, id schema.ID) bool {
		v, ok := s.versions.get(rw.Version{Subject: r.Subject, Version: r.Version})
		return ok && !v.Deleted && v.ID == id
	})
}

// importVersion adds a version with the id that another registry has given it.
func (s *store) importVersion(req *rw.Request, res *result) error {
	state := s.stateOf(req.Subject)
	if err := cmp.Or(rw.CheckSubject(req.Subject), req.Schema.Check(), state.CheckMode(rw.Import), s.checkID(req.Schema)); err != nil {
		return err
	}
	if req.Version < 0 {
		return rw.Errorf(rw.InvalidVersion, "The version %d is not positive", req.Version)
	}
	for _, r := range req.Schema.References {
		if _, ok := s.versions.get(rw.Version{Subject: r.Subject, Version: r.Version}); !ok {
			return rw.Errorf(rw.InvalidSchema, "Invalid schema: the reference %q names version %d of subject '%s', which does not exist", r.Name, r.Version, r.Subject)
		}
	}
	stored, err := s.schema(req.Schema.ID)
	if err != nil {
		stored = req.Schema
	}
	v := rw.Version{Subject: req.Subject, Version: req.Version, ID: stored.ID, Imported: true}
	if old, exists := s.versions.get(v); exists {
		res.Versions, res.Schemas = []rw.Version{old}, []rw.Schema{stored}
		return checkSameID(old, v)
	}
	return s.addVersion(state, v, stored, res)
}

func checkSameID(old, added rw.Version) error {
	if old.ID != added.ID {
		return rw.Errorf(rw.NotPermitted, "Version %d of subject '%s' already has schema id %d, not %d", old.Version, old.Subject, old.ID, added.ID)
	}
	return nil
}

// addVersion writes v, and its schema if that is new. A version without a number gets the next one, unless a live
// version has its id already.
func (s *store) addVersion(state rw.SubjectState, v rw.Version, stored rw.Schema, res *result) error {
	if v.Version == 0 {
		if same, ok := first(slices.Values(state.Versions), func(old rw.Version) bool { return old.ID == v.ID && !old.Deleted }); ok {
			res.Versions, res.Schemas = []rw.Version{same}, []rw.Schema{stored}
			return nil
		}
		highest := int32(0)
		if n := len(state.Versions); n > 0 {
			highest = state.Versions[n-1].Version
		}
		if highest == math.MaxInt32 {
			return rw.Errorf(rw.NotPermitted, "Subject '%s' has used the highest version", v.Subject)
		}
		v.Version = highest + 1
	}
	if len(state.Versions) >= rw.MaxVersions {
		return tooManyVersions(v.Subject)
	}
	if err := s.checkSubjectRoom(v.Subject, stored); err != nil && !v.Imported {
		return err
	}
	if _, err := s.schema(stored.ID); err != nil {
		res.write(schemaRecord(stored))
	}
	res.write(versionRecord(v))
	res.Versions, res.Schemas = []rw.Version{v}, []rw.Schema{stored}
	return s.checkRoom(stored.Size() + v.Size()) // after an error, the records in res are discarded
}

func tooManyVersions(subject string) error {
	return rw.Errorf(rw.NotPermitted, "Subject '%s' has reached the limit of %d versions; delete some permanently", subject, rw.MaxVersions)
}
