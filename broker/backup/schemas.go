package backup

// This file copies the schema registry to the store, and restores it.

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// hasRegistry reports whether the registry's topic exists, whatever the ACLs on it.
func (c *client) hasRegistry() (bool, error) {
	topics, err := c.admin().ListResources(kmsg.ConfigResourceTypeTopic)
	return slices.Contains(topics, metadata.Schemas), err
}

// readRegistry calls read, unless the cluster has no registry. The backup of such a cluster
// therefore needs no permission to read schemas.
func (c *client) readRegistry(read func(context.Context, *registry.Client) error) error {
	exists, err := c.hasRegistry()
	if err == nil && exists {
		err = clustermeta.UseRegistry(c.admin(), read)
	}
	return wrapf(err, "read the schemas in topic %s", metadata.Schemas)
}

// checkMayReadSchemas finds a missing permission before the records are copied.
func (c *client) checkMayReadSchemas() error {
	return c.readRegistry(func(ctx context.Context, r *registry.Client) error {
		_, err := r.Settings(ctx, registrywire.Global)
		return err
	})
}

// addSchemas stores the registry's contents and lists them in a manifest. It must run after the backup's end offsets
// (the cut) have been read, so that it finds the schema of every record in the backup.
func (c *creation) addSchemas(m *Manifest) error {
	c.meter.beginStep("copying schemas", 0)
	var snapshot registry.Snapshot
	err := c.env.retry(kclient.Retriable, func() error {
		topo, err := c.client.connect()
		if err != nil {
			return err
		}
		// The cluster may have been restarted on empty disks since the cut.
		if err := c.checkNotWiped(topo); err != nil {
			return err
		}
		return c.client.readRegistry(func(ctx context.Context, r *registry.Client) (err error) {
			snapshot, err = r.Dump(ctx)
			return err
		})
	})
	if err != nil {
		return err
	}
	m.Schemas, err = c.repository.putSchemas(c.id, snapshot)
	return err
}

// putSchemas stores a snapshot as part of the backup id. It returns nil for an empty one.
func (r repository) putSchemas(id string, snapshot registry.Snapshot) (*Schemas, error) {
	pages := snapshot.Pages()
	if len(pages) == 0 {
		return nil, nil
	}
	stored := &Schemas{Count: countSchemas(snapshot)}
	for i, data := range pages {
		page := Page{Key: fmt.Sprintf("%s%s/schemas-%d", chunkPrefix, id, i+1), Bytes: int64(len(data)), SHA256: checksum(data)}
		if err := r.put(page.Key, data); err != nil {
			return nil, err
		}
		stored.Pages = append(stored.Pages, page)
	}
	return stored, nil
}

// countSchemas returns the number of schemas that are not retired. A retired schema has been permanently deleted,
// and remains only so that its id is not reused.
func countSchemas(snapshot registry.Snapshot) (n int) {
	for _, s := range snapshot.Schemas {
		if !s.Retired() {
			n++
		}
	}
	return n
}

// LoadSchemas returns the verified schemas of a backup. The snapshot is empty if the backup has none.
func LoadSchemas(env *Env, m *Manifest) (registry.Snapshot, error) {
	var snapshot registry.Snapshot
	for _, page := range m.pages() {
		data, err := repository{env}.getChunk(page)
		if err != nil {
			return registry.Snapshot{}, err
		}
		if err := snapshot.AddPage(data); err != nil {
			return registry.Snapshot{}, fmt.Errorf("%w: %s: %v", objstore.ErrCorrupt, page.Key, err)
		}
	}
	// Check that every version has its schema. The registry would notice a missing one only partway through a restore.
	present := map[schema.ID]bool{}
	for _, s := range snapshot.Schemas {
		present[s.ID] = !s.Retired()
	}
	for _, v := range snapshot.Versions {
		if !present[v.ID] {
			return registry.Snapshot{}, fmt.Errorf("%w: version %d of subject %q lacks its schema %d", objstore.ErrCorrupt, v.Version, v.Subject, v.ID)
		}
	}
	return snapshot, nil
}

// selectSchemas sets r.schemas. A restore of some topics has all schemas and versions, since any record may use any
// of them, but leaves the registry's configuration and modes alone.
func (r *restoration) selectSchemas() (err error) {
	switch {
	case r.options.SkipSchemas:
		return nil
	case r.options.OnlySchemas && r.manifest.Schemas == nil:
		return fmt.Errorf("backup %s has no schemas; see pawl backup list", r.manifest.ID)
	}
	r.schemas, err = LoadSchemas(r.env, r.manifest)
	if isDamage(err) {
		return fmt.Errorf("the schemas are damaged: %w; pawl backup verify finds an intact backup, and --skip-schemas restores the rest of this one", err)
	}
	if !r.options.isWhole() && !r.options.OnlySchemas {
		r.schemas.Settings = nil
	}
	return err
}

func (r *restoration) hasSchemas() bool {
	return len(r.schemas.Schemas) > 0 || len(r.schemas.Settings) > 0
}

// checkSchemas returns an error if the cluster cannot take the schemas. It changes nothing.
func (r *restoration) checkSchemas() error {
	if !r.hasSchemas() {
		return nil
	}
	// Nothing conflicts with a registry that does not exist, and the check would create its topic.
	exists, err := r.client.hasRegistry()
	if err != nil || !exists {
		return err
	}
	const validateOnly = true
	if err := r.writeSchemas(validateOnly); err != nil {
		return err
	}
	return r.client.readRegistry(func(ctx context.Context, c *registry.Client) error {
		current, err := c.ListVersions(ctx, "")
		r.stayDeleted, _ = split(registrywire.Live(r.schemas.Versions), func(v registrywire.Version) bool {
			i, found := slices.BinarySearchFunc(current, v, registrywire.CompareVersions)
			return found && current[i].Deleted
		})
		return err
	})
}

// countRestoredSchemas leaves out the schemas that only versions in r.stayDeleted have.
func (r *restoration) countRestoredSchemas() int {
	versions := map[schema.ID]int{}
	for _, v := range registrywire.Live(r.schemas.Versions) {
		versions[v.ID]++
	}
	n := countSchemas(r.schemas)
	for _, v := range r.stayDeleted {
		if versions[v.ID]--; versions[v.ID] == 0 {
			n--
		}
	}
	return n
}

func (r *restoration) schemaWarnings() (warnings []string) {
	for _, v := range r.stayDeleted {
		warnings = append(warnings, advice.Sprintf("not restored: version %d of subject %q, which is soft-deleted here; "+
			"to bring it back, run `pawl schema delete %[2]s --version %[1]d --permanent`, and repeat the restore", v.Version, v.Subject))
	}
	return warnings
}

func (r *restoration) restoreSchemas(*topology) error {
	r.meter.beginStep("restoring schemas", 0)
	const validateOnly = false
	return r.writeSchemas(validateOnly)
}

func (r *restoration) writeSchemas(validateOnly bool) error {
	err := clustermeta.UseRegistry(r.client.admin(), func(ctx context.Context, c *registry.Client) error { return c.Restore(ctx, r.schemas, validateOnly) })
	if registrywire.CodeOf(err) == registrywire.NotPermitted {
		advice := "restore into a cluster whose registry is empty, or, if no stored record uses this registry's ids, " +
			"reset it with pawl topic delete " + metadata.Schemas + " --force --brokers TARGET"
		if !r.options.OnlySchemas {
			advice += "; with --skip-schemas, the restored records may be decoded with the wrong schemas"
		}
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}
