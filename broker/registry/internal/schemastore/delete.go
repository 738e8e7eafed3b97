package schemastore

// Deletion has two steps. A soft deletion marks a live version as deleted, and its schema stays readable by id. A
// permanent deletion then removes the version. A schema that no version uses any more is retired: only its id, GUID
// and checksum remain, so that the id is never reused.

import (
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func (s *store) deleteVersion(req *rw.Request, res *result) error {
	if err := s.settingsOf(req.Subject).CheckWritable(); err != nil {
		return err
	}
	v, err := s.findVersion(req.Subject, req.Version, true /* includeDeleted */)
	switch {
	case err != nil:
		return err
	case req.Permanent && !v.Deleted:
		return rw.Errorf(rw.VersionNotSoftDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted",
			v.Subject, v.Version)
	case !req.Permanent && v.Deleted:
		return rw.Errorf(rw.VersionSoftDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently",
			v.Subject, v.Version)
	}
	return s.delete([]rw.Version{v}, req.Permanent, res)
}

// deleteSubject deletes all versions. A permanent deletion also removes the subject's settings.
func (s *store) deleteSubject(req *rw.Request, res *result) error {
	state := s.stateOf(req.Subject)
	live := rw.Live(state.Versions)
	switch err := state.CheckWritable(); {
	case err != nil:
		return err
	case len(state.Versions) == 0:
		return rw.NoSuchSubject(req.Subject)
	case req.Permanent && len(live) > 0:
		return rw.Errorf(rw.SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted", req.Subject)
	case req.Permanent:
		res.write(settingsRecord(rw.Settings{Subject: req.Subject})) // empty settings yield a tombstone
		return s.delete(state.Versions, req.Permanent, res)
	case len(live) == 0:
		return rw.Errorf(rw.SubjectSoftDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", req.Subject)
	}
	return s.delete(live, req.Permanent, res)
}

// delete deletes versions of one subject together, and retires the schemas that no version has any more.
//
// A live version blocks the soft deletion of what it references. Any version blocks a permanent deletion, because a
// soft-deleted schema must stay readable by its id.
func (s *store) delete(versions []rw.Version, permanent bool, res *result) error {
	deleting := map[rw.Version]bool{}
	for _, v := range versions {
		deleting[v] = true
	}
	// remains reports whether a version outlasts this deletion, and so still needs its schema and that schema's references.
	remains := func(v rw.Version) bool { return !deleting[v] && (permanent || !v.Deleted) }
	examined := map[schema.ID]bool{}
	for _, v := range versions {
		// r.ID is a schema that references v. It blocks the deletion if a remaining version has that schema.
		for r := range s.referrersOf(rw.Version{Subject: v.Subject, Version: v.Version}) {
			if _, blocked := first(s.usesOf(r.ID), remains); blocked {
				return rw.Errorf(rw.Referenced, "One or more references exist to version %d of subject '%s', such as the schema with id %d",
					v.Version, v.Subject, r.ID)
			}
		}
		if !permanent {
			v.Deleted = true
			res.write(versionRecord(v))
			continue
		}
		res.write(coordination.Record{Key: keyOfVersion(v)}) // a tombstone

		// Retire the version's schema, once, unless another version uses it.
		if examined[v.ID] {
			continue
		}
		examined[v.ID] = true
		old, err := s.schema(v.ID)
		if _, used := first(s.usesOf(v.ID), remains); !used && err == nil {
			res.write(schemaRecord(old.Retire()))
		}
	}
	res.Versions = versions
	return nil
}
