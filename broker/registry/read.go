package registry

// This file has the client's read operations. A long list takes several requests, each of which returns one page. Each
// page is linearizable, but a list of several pages is not a snapshot.
//
// A version of a subject names its schema by id, and is called a use of that schema. A version is live unless it is
// soft-deleted.

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"slices"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Schema returns the schema with an id.
func (c *Client) Schema(ctx context.Context, id schema.ID) (found rw.Schema, err error) {
	err = c.EachSchema(ctx, []schema.ID{id}, func(_ int, s rw.Schema) error {
		found = s
		return nil
	})
	return found, err
}

// EachSchema calls visit(i, s) with the schema s of each ids[i], and stops at the first error. It keeps only one page
// in memory.
func (c *Client) EachSchema(ctx context.Context, ids []schema.ID, visit func(int, rw.Schema) error) error {
	for next := 0; next < len(ids); {
		wanted := ids[next:min(len(ids), next+rw.PageEntries)]
		resp, err := c.call(ctx, rw.Request{Op: rw.OpSchemas, IDs: wanted})
		if err != nil {
			return err
		}
		if len(resp.Schemas) == 0 || len(resp.Schemas) > len(wanted) {
			return rw.ErrMalformed
		}
		for _, s := range resp.Schemas {
			if err := visit(next, s); err != nil {
				return err
			}
			next++
		}
	}
	return nil
}

// MaxID returns the highest id that has ever been used.
func (c *Client) MaxID(ctx context.Context) (schema.ID, error) {
	versions, err := c.ListVersions(ctx, "")
	if err != nil {
		return 0, err
	}
	highest := slices.Max(append(idsOf(versions), 0))
	// A higher id belongs to a schema that was registered just now, or whose versions were all permanently deleted. The
	// latter have lost their text, so this list is cheap to read.
	later, err := c.listSchemas(ctx, highest)
	if len(later) > 0 {
		highest = later[len(later)-1].ID
	}
	return highest, err
}

// SchemaByGUID returns the schema with a GUID.
func (c *Client) SchemaByGUID(ctx context.Context, guid schema.GUID) (rw.Schema, error) {
	resp, err := c.call(ctx, rw.Request{Op: rw.OpSchemaByGUID, Schema: rw.Schema{GUID: guid}})
	if err != nil {
		return rw.Schema{}, err
	}
	if len(resp.Schemas) != 1 {
		return rw.Schema{}, rw.ErrMalformed
	}
	return resp.Schemas[0], nil
}

// Version returns one version of a subject with its schema. version may be schema.LatestVersion. A soft-deleted version
// is found only if deleted is set.
func (c *Client) Version(ctx context.Context, subject string, version int32, deleted bool) (Registered, error) {
	return c.callForVersion(ctx, rw.Request{Op: rw.OpVersion, Subject: subject, Version: version, Deleted: deleted})
}

// Subject returns the state of a subject, which has no versions if the subject does not exist.
func (c *Client) Subject(ctx context.Context, subject string) (rw.SubjectState, error) {
	resp, err := c.call(ctx, rw.Request{Op: rw.OpSubject, Subject: subject})
	return resp.State, err
}

// Versions returns the versions of a subject, with or without the soft-deleted ones. It fails if there are none.
func (c *Client) Versions(ctx context.Context, subject string, deleted bool) ([]rw.Version, error) {
	state, err := c.Subject(ctx, subject)
	if !deleted {
		state.Versions = rw.Live(state.Versions)
	}
	if err == nil && len(state.Versions) == 0 {
		err = rw.NoSuchSubject(subject)
	}
	return state.Versions, err
}

// LatestWithMetadata returns the newest version of a subject whose metadata has all of the properties.
func (c *Client) LatestWithMetadata(ctx context.Context, subject string, properties []rw.Option, deleted bool) (found Registered, err error) {
	versions, err := c.Versions(ctx, subject, deleted)
	if err != nil {
		return Registered{}, err
	}
	slices.Reverse(versions)
	err = c.EachSchema(ctx, idsOf(versions), func(i int, s rw.Schema) error {
		if !hasProperties(s.Metadata, properties) {
			return nil
		}
		found = Registered{versions[i], s}
		return errFound
	})
	if err == errFound {
		return found, nil
	}
	return Registered{}, cmp.Or(err, rw.Errorf(rw.SchemaNotFound, "Schema not found: no version of subject '%s' has that metadata", subject))
}

// ListVersions returns the versions, also the soft-deleted ones, of the subjects that begin with prefix.
func (c *Client) ListVersions(ctx context.Context, prefix string) ([]rw.Version, error) {
	versions, _, err := c.listVersions(ctx, rw.Request{Op: rw.OpListVersions, Subject: prefix})
	return versions, err
}

// Subjects returns the latest live version of each subject that begins with prefix. With deleted, a subject without
// live versions is represented by its latest soft-deleted one.
func (c *Client) Subjects(ctx context.Context, prefix string, deleted bool) ([]rw.Version, error) {
	versions, err := c.ListVersions(ctx, prefix)
	if !deleted {
		versions = rw.Live(versions)
	}
	return Latest(versions), err
}

// Latest reduces ordered versions to the latest of each subject, and prefers a live one.
func Latest(versions []rw.Version) (latest []rw.Version) {
	for _, v := range versions {
		switch n := len(latest); {
		case n == 0 || latest[n-1].Subject != v.Subject:
			latest = append(latest, v)
		case !v.Deleted || latest[n-1].Deleted:
			latest[n-1] = v
		}
	}
	return latest
}

// Uses returns the versions that use the schema id, including the soft-deleted ones.
func (c *Client) Uses(ctx context.Context, id schema.ID) ([]rw.Version, error) {
	versions, _, err := c.listVersions(ctx, rw.Request{Op: rw.OpListUses, Schema: rw.Schema{ID: id}})
	return versions, err
}

// listVersions reads all pages of a list of versions. It also returns each page's digest, a hash of all the registry's
// versions and settings, from which the caller can tell whether they changed between pages.
func (c *Client) listVersions(ctx context.Context, req rw.Request) (versions []rw.Version, digests []uint64, err error) {
	for {
		resp, err := c.call(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		versions, digests = append(versions, resp.Versions...), append(digests, resp.Digest)
		if !resp.More || len(resp.Versions) == 0 {
			return versions, digests, nil
		}
		req.After = versions[len(versions)-1]
	}
}

// ReferencedBy returns the ids of the schemas that reference a version and have a live version themselves.
func (c *Client) ReferencedBy(ctx context.Context, subject string, version int32) (ids []schema.ID, err error) {
	req := rw.Request{Op: rw.OpListReferrers, Subject: subject, Version: version}
	for {
		resp, err := c.call(ctx, req)
		if err != nil {
			return nil, err
		}
		ids = append(ids, resp.IDs...)
		if !resp.More || len(resp.IDs) == 0 {
			return ids, nil
		}
		req.After.ID = slices.Max(resp.IDs)
	}
}

// HasUse reports whether any version that uses the schema id satisfies wanted. It stops reading at the first match.
func (c *Client) HasUse(ctx context.Context, id schema.ID, wanted func(rw.Version) bool) (bool, error) {
	req := rw.Request{Op: rw.OpListUses, Schema: rw.Schema{ID: id}}
	for {
		resp, err := c.call(ctx, req)
		found := slices.ContainsFunc(resp.Versions, wanted)
		if found || !resp.More || len(resp.Versions) == 0 {
			return found, err
		}
		req.After = resp.Versions[len(resp.Versions)-1]
	}
}
