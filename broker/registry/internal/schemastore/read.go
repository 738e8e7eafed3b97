package schemastore

// This file has the operations that only read. The constants of rw.Op document their requests and responses. A listing
// returns one page, which continues from the cursor req.After, and sets res.More if another page follows. res.Digest
// is a hash of all versions and settings, by which a client can tell whether its pages describe the same state.
//
// The store's tables are sorted, and from(key, within) yields the rows from key on for as long as within accepts them.
// A version is live unless it is soft-deleted.

import (
	"iter"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func (s *store) readSchemas(req *rw.Request, res *result) error {
	size := 0
	for _, id := range req.IDs {
		if size >= rw.PageBytes || len(res.Schemas) == rw.PageEntries {
			res.More = true
			break
		}
		found, err := s.schema(id)
		if err != nil {
			return err
		}
		res.Schemas = append(res.Schemas, found)
		size += found.Size()
	}
	return nil
}

func (s *store) readByGUID(req *rw.Request, res *result) error {
	guid := req.Schema.GUID
	for found := range s.byGUID.from(&rw.Schema{GUID: guid}, func(row *rw.Schema) bool { return row.GUID == guid }) {
		res.Schemas = []rw.Schema{*found}
		return nil
	}
	return rw.Errorf(rw.SchemaNotFound, "Schema not found")
}

// visibleVersions returns the versions of a subject, with or without the deleted ones. It fails if there are none.
func (s *store) visibleVersions(subject string, includeDeleted bool) ([]rw.Version, error) {
	versions := s.versionsOf(subject)
	if !includeDeleted {
		versions = rw.Live(versions)
	}
	if len(versions) == 0 {
		return nil, rw.NoSuchSubject(subject)
	}
	return versions, nil
}

// findVersion returns a version by its number. schema.LatestVersion prefers a live one.
func (s *store) findVersion(subject string, number int32, includeDeleted bool) (rw.Version, error) {
	if v, ok := s.versions.get(rw.Version{Subject: subject, Version: number}); ok && (includeDeleted || !v.Deleted) {
		return v, nil
	}
	versions, err := s.visibleVersions(subject, includeDeleted)
	if err != nil {
		return rw.Version{}, err
	}
	if number != schema.LatestVersion {
		return rw.Version{}, rw.Errorf(rw.VersionNotFound, "Version %d not found.", number)
	}
	if live := rw.Live(versions); len(live) > 0 {
		versions = live
	}
	return versions[len(versions)-1], nil
}

func (s *store) readVersion(req *rw.Request, res *result) error {
	v, err := s.findVersion(req.Subject, req.Version, req.Deleted)
	if err != nil {
		return err
	}
	found, err := s.schema(v.ID)
	res.Versions, res.Schemas = []rw.Version{v}, []rw.Schema{found}
	return err
}

// lookup finds the newest version of the subject whose schema matches the request's content.
func (s *store) lookup(req *rw.Request, res *result) error {
	versions, err := s.visibleVersions(req.Subject, req.Deleted)
	if err != nil {
		return err
	}
	for _, v := range slices.Backward(versions) {
		if found, err := s.schema(v.ID); err == nil && found.Matches(req.Schema.Content) {
			res.Versions, res.Schemas = []rw.Version{v}, []rw.Schema{found}
			return nil
		}
	}
	return rw.Errorf(rw.SchemaNotFound, "Schema not found")
}

// page returns the first rows that fill a page, and whether there are more.
func page[T interface{ Size() int }](rows iter.Seq[T]) (list []T, more bool) {
	size := 0
	for row := range rows {
		if size >= rw.PageBytes || len(list) == rw.PageEntries {
			return list, true
		}
		list = append(list, row)
		size += row.Size()
	}
	return list, false
}

// after filters out the cursor's own row, which the previous page has returned.
func after(cursor rw.Version, rows iter.Seq[rw.Version]) iter.Seq[rw.Version] {
	return func(yield func(rw.Version) bool) {
		for v := range rows {
			if rw.CompareVersions(v, cursor) != 0 && !yield(v) {
				return
			}
		}
	}
}

// listVersions lists the versions of the subjects that begin with req.Subject.
func (s *store) listVersions(req *rw.Request, res *result) {
	start := req.After
	if start.Subject < req.Subject {
		start = rw.Version{Subject: req.Subject}
	}
	rows := s.versions.from(start, func(v rw.Version) bool { return strings.HasPrefix(v.Subject, req.Subject) })
	res.Versions, res.More = page(after(start, rows))
	res.Digest = s.digest
}

// listUses lists the versions that have one schema.
func (s *store) listUses(req *rw.Request, res *result) error {
	start := req.After
	start.ID = req.Schema.ID
	rows := s.uses.from(start, func(v rw.Version) bool { return v.ID == start.ID })
	res.Versions, res.More = page(after(start, rows))
	_, err := s.schema(start.ID)
	return err
}

// listReferrers lists the ids of the schemas that reference one version, and that a live version uses.
func (s *store) listReferrers(req *rw.Request, res *result) error {
	target, err := s.findVersion(req.Subject, req.Version, true /* includeDeleted */)
	if err != nil {
		return err
	}
	target.ID = req.After.ID // the referrer at which the page starts
	for r := range s.referrersOf(target) {
		if len(res.IDs) == rw.PageEntries {
			res.More = true
			break
		}
		if _, live := first(s.usesOf(r.ID), isLive); live && r.ID > req.After.ID {
			res.IDs = append(res.IDs, r.ID)
		}
	}
	return nil
}

func (s *store) listSchemas(req *rw.Request, res *result) {
	res.Schemas, res.More = page(func(yield func(rw.Schema) bool) {
		for row := range s.schemas.from(&rw.Schema{ID: req.After.ID}, always) {
			if row.ID > req.After.ID && !yield(*row) {
				return
			}
		}
	})
}

func (s *store) listSettings(req *rw.Request, res *result) {
	res.Settings, res.More = page(s.settings.from(rw.Settings{Subject: req.After.Subject}, always))
	res.Digest = s.digest
}
