package registry

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"fmt"
	"slices"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Snapshot is the whole registry at one instant. Its lists are in order, and Schemas includes the retired ids,
// those of permanently deleted schemas.
type Snapshot struct{ rw.Entries }

// Pages returns the snapshot in encoded parts of at most 3 MiB. An empty registry has none.
func (s Snapshot) Pages() (pages [][]byte) {
	for _, e := range s.split() {
		pages = append(pages, e.Encode())
	}
	return pages
}

// AddPage appends the next of the parts that Pages has returned.
func (s *Snapshot) AddPage(page []byte) error {
	e, err := rw.DecodeEntries(page)
	s.Schemas = append(s.Schemas, e.Schemas...)
	s.Versions = append(s.Versions, e.Versions...)
	s.Settings = append(s.Settings, e.Settings...)
	return err
}

// split returns the pages in the order in which they can be restored.
func (s Snapshot) split() (pages []rw.Entries) {
	for _, part := range paginate(s.Schemas) {
		pages = append(pages, rw.Entries{Schemas: part})
	}
	for _, part := range paginate(s.Versions) {
		pages = append(pages, rw.Entries{Versions: part})
	}
	for _, part := range paginate(s.Settings) {
		pages = append(pages, rw.Entries{Settings: part})
	}
	return pages
}

func paginate[T interface{ Size() int }](rows []T) (pages [][]T) {
	start, size := 0, 0
	for i, row := range rows {
		size += row.Size()
		if size >= rw.PageBytes || i+1-start == rw.PageEntries || i+1 == len(rows) {
			pages = append(pages, rows[start:i+1])
			start, size = i+1, 0
		}
	}
	return pages
}

// Dump returns a snapshot from some instant during the call. It does not block writes, and starts again if one
// interferes.
func (c *Client) Dump(ctx context.Context) (s Snapshot, err error) {
	err = c.repeat(ctx, func() (err error) {
		s, err = c.dump(ctx)
		return err
	})
	return s, err
}

// dump makes one attempt at a snapshot. If a write interferes, it fails with rw.Stale, on which Client.repeat retries.
//
// It reads the versions and settings first. Each of their pages has a digest, a hash of all versions and settings at
// that moment, so equal digests mean that the pages describe one state. The schemas, which are most of the bytes, are
// immutable, so reading them later conflicts only with a permanent deletion.
func (c *Client) dump(ctx context.Context) (Snapshot, error) {
	changed := rw.Errorf(rw.Stale, "The registry keeps changing while it is read")
	versions, digests, err := c.listVersions(ctx, rw.Request{Op: rw.OpListVersions})
	if err != nil {
		return Snapshot{}, err
	}
	settings, moreDigests, err := c.listSettings(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	if len(slices.Compact(append(digests, moreDigests...))) > 1 {
		return Snapshot{}, changed
	}
	schemas, err := c.listSchemas(ctx, 0)
	if err != nil {
		return Snapshot{}, err
	}
	if err := checkNoLostSchemas(versions, schemas); err != nil {
		return Snapshot{}, err
	}
	if complete := retireUnused(schemas, versions); !complete {
		return Snapshot{}, changed
	}
	return Snapshot{rw.Entries{Schemas: schemas, Versions: versions, Settings: settings}}, nil
}

// retireUnused clears the content of each schema that no element of versions uses, such as one that was registered
// after the versions were read. Only its id stays reserved. retireUnused returns false if a schema that is used has
// been permanently deleted in the meantime.
func retireUnused(schemas []rw.Schema, versions []rw.Version) (complete bool) {
	needed := map[schema.ID]bool{}
	for _, v := range versions {
		needed[v.ID] = true
	}
	for i, s := range schemas {
		if !needed[s.ID] {
			schemas[i] = s.Retire()
		} else if !s.Retired() {
			delete(needed, s.ID)
		}
	}
	return len(needed) == 0
}

// checkNoLostSchemas returns an error if a version's schema id is missing from schemas. Even a permanent deletion
// leaves the id listed, so this means data loss, and a retry would not help.
func checkNoLostSchemas(versions []rw.Version, schemas []rw.Schema) error {
	for _, v := range versions {
		if _, found := slices.BinarySearchFunc(schemas, v.ID, func(s rw.Schema, id schema.ID) int { return cmp.Compare(s.ID, id) }); !found {
			return fmt.Errorf("version %d of subject %q has schema id %d, which the registry's log has lost; delete that version permanently",
				v.Version, v.Subject, v.ID)
		}
	}
	return nil
}

func (c *Client) listSettings(ctx context.Context) (settings []rw.Settings, digests []uint64, err error) {
	req := rw.Request{Op: rw.OpListSettings}
	for {
		resp, err := c.call(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		settings, digests = append(settings, resp.Settings...), append(digests, resp.Digest)
		if !resp.More || len(resp.Settings) == 0 {
			return settings, digests, nil
		}
		req.After.Subject = settings[len(settings)-1].Subject + "\x00" // the next possible subject
	}
}

// listSchemas returns the schemas with an id above after, including the retired ones.
func (c *Client) listSchemas(ctx context.Context, after schema.ID) (schemas []rw.Schema, err error) {
	req := rw.Request{Op: rw.OpListSchemas, After: rw.Version{ID: after}}
	for {
		resp, err := c.call(ctx, req)
		if err != nil {
			return nil, err
		}
		schemas = append(schemas, resp.Schemas...)
		if !resp.More || len(resp.Schemas) == 0 {
			return schemas, nil
		}
		req.After.ID = schemas[len(schemas)-1].ID
	}
}

// Restore adds what the registry lacks of a snapshot, and changes nothing that it has. It fails with
// registrywire.NotPermitted if an id or a version means something else there. It is not atomic, but is safe to repeat,
// and it looks for conflicts before it writes. With validateOnly it does only that.
func (c *Client) Restore(ctx context.Context, s Snapshot, validateOnly bool) error {
	err := c.restorePages(ctx, s, true)
	if err == nil && !validateOnly {
		err = c.restorePages(ctx, s, false)
	}
	if err != nil {
		return fmt.Errorf("restore the schemas: %w", err)
	}
	return nil
}

func (c *Client) restorePages(ctx context.Context, s Snapshot, validateOnly bool) error {
	pages := s.split()
	// The highest id goes first, so that no registration during the restore takes an id of the snapshot.
	slices.Reverse(pages[:len(paginate(s.Schemas))])
	for _, page := range pages {
		if _, err := c.call(ctx, rw.Request{Op: rw.OpRestore, Entries: page, ValidateOnly: validateOnly}); err != nil {
			return err
		}
	}
	return nil
}
