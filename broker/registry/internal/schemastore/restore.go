package schemastore

import (
	"errors"
	"fmt"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// restore handles one page of a backup's entries: schemas, versions of subjects, and settings. It adds to res a record
// for each entry that the registry lacks, so it is safe to repeat. The schema of a version must have been restored by
// an earlier request. With ValidateOnly it makes the checks but leaves no records.
func (s *store) restore(req *rw.Request, res *result) error {
	e := req.Entries
	if n := len(e.Schemas) + len(e.Versions) + len(e.Settings); n > rw.PageEntries {
		return fmt.Errorf("%d entries to restore; the limit is %d", n, rw.PageEntries)
	}
	if err := s.restoreSchemas(e.Schemas, res); err != nil {
		return err
	}
	if err := s.restoreVersions(e.Versions, req.ValidateOnly, res); err != nil {
		return err
	}
	for _, settings := range e.Settings {
		if err := settings.Check(); err != nil {
			return err
		}
		if _, exists := s.settings.get(settings); !exists {
			res.write(settingsRecord(settings))
		}
	}
	// The new entries must fit the registry's size limit. rowBytes is the overhead of each in memory.
	addedBytes := 0
	for _, r := range res.records {
		addedBytes += rowBytes + len(r.Value)
	}
	if req.ValidateOnly {
		res.records = nil
	}
	// Sizes are estimates, so the backup of a full registry needs some slack.
	return s.checkRoom(addedBytes - rw.PageBytes)
}

// errUnordered rejects a page that could have one key twice.
var errUnordered = errors.New("the entries to restore are not in ascending order")

// restoreSchemas writes the schemas that the registry lacks, or has only as retired ones. A schema is retired once its
// last version is permanently deleted: it loses its content, but keeps its id from being reused. An id that the
// registry has given to a different schema is an error.
func (s *store) restoreSchemas(schemas []rw.Schema, res *result) error {
	for i, added := range schemas {
		if i > 0 && added.ID <= schemas[i-1].ID {
			return errUnordered
		}
		if added.Retired() {
			added = added.Retire()
		} else if err := added.Check(); err != nil {
			return err
		}
		if err := s.checkID(added); err != nil {
			return err
		}
		if old, exists := s.schemas.get(&added); !exists || old.Retired() && !added.Retired() {
			res.write(schemaRecord(added))
		}
	}
	return nil
}

func (s *store) restoreVersions(versions []rw.Version, validateOnly bool, res *result) error {
	count := 0 // the versions of the current subject, with those added so far
	for i, v := range versions {
		if v.Version <= 0 || i > 0 && rw.CompareVersions(versions[i-1], v) >= 0 {
			return errUnordered
		}
		if err := rw.CheckSubject(v.Subject); err != nil {
			return err
		}
		if i == 0 || v.Subject != versions[i-1].Subject {
			count = len(s.versionsOf(v.Subject))
		}
		if old, exists := s.versions.get(v); exists {
			if err := checkSameID(old, v); err != nil {
				return err
			}
			continue
		}
		// In a validation the schema may be missing, since the earlier requests have written nothing.
		if _, err := s.schema(v.ID); err != nil && !validateOnly {
			return err
		}
		count++
		if count > rw.MaxVersions {
			return tooManyVersions(v.Subject)
		}
		res.write(versionRecord(v))
	}
	return nil
}
