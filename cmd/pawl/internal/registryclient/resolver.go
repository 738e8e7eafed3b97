package registryclient

import (
	"context"
	"fmt"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Resolver is a schema.Resolver that asks a registry. It caches nothing.
type Resolver struct{ Client *Client }

// ByID implements schema.Resolver.
func (r Resolver) ByID(ctx context.Context, id schema.ID) (schema.Source, error) {
	s, err := r.Client.SchemaByID(ctx, id)
	if err != nil {
		return schema.Source{}, resolveError(err)
	}
	return r.source(ctx, s)
}

// ByGUID implements schema.Resolver. The id is 0 if the registry omits it.
func (r Resolver) ByGUID(ctx context.Context, guid schema.GUID) (schema.ID, schema.Source, error) {
	s, err := r.Client.SchemaByGUID(ctx, fmt.Sprintf("%x-%x-%x-%x-%x", guid[:4], guid[4:6], guid[6:8], guid[8:10], guid[10:]))
	if err != nil {
		return 0, schema.Source{}, resolveError(err)
	}
	source, err := r.source(ctx, s)
	return s.ID, source, err
}

// ByVersion implements schema.Resolver. It does not find soft-deleted versions.
func (r Resolver) ByVersion(ctx context.Context, subject string, version int32) (schema.ID, schema.Source, error) {
	const includeDeleted = false
	s, err := r.Client.Version(ctx, subject, version, includeDeleted)
	if err != nil {
		return 0, schema.Source{}, resolveError(err)
	}
	source, err := r.source(ctx, s)
	return s.ID, source, err
}

func resolveError(err error) error {
	if IsNotFound(err) {
		return fmt.Errorf("%w: %v", schema.ErrNotFound, err)
	}
	return err
}

// source converts s to a parser's input. It fetches every schema that s references, directly or not, and lists each
// after those that it depends on.
func (r Resolver) source(ctx context.Context, s Schema) (schema.Source, error) {
	if s.Text == "" {
		return schema.Source{}, &Error{text: fmt.Sprintf("the response of %s has no schema: check that this is the address of a schema registry", r.Client)}
	}
	source := schema.Source{Format: s.Format(), Text: s.Text, Lenient: true}
	seen := map[string]bool{} // by name; this also ends a cycle
	totalBytes := len(s.Text)
	var visit func([]Reference) error
	visit = func(references []Reference) error {
		for _, ref := range references {
			if seen[ref.Name] {
				continue
			}
			seen[ref.Name] = true
			if len(seen) > schema.MaxReferences {
				return fmt.Errorf("%w: it has more than %d references", schema.ErrInvalid, schema.MaxReferences)
			}
			// A reference by number still resolves after a soft deletion. The latest version is never a deleted one.
			includeDeleted := ref.Version != schema.LatestVersion
			imported, err := r.Client.Version(ctx, ref.Subject, ref.Version, includeDeleted)
			if err != nil {
				return fmt.Errorf("reference %q: %w", ref.Name, resolveError(err))
			}
			totalBytes += len(imported.Text)
			if totalBytes > schema.MaxTotalBytes {
				return fmt.Errorf("%w: with its references it is larger than %d bytes", schema.ErrInvalid, schema.MaxTotalBytes)
			}
			if err := visit(imported.References); err != nil {
				return err
			}
			source.Imports = append(source.Imports, schema.Import{Name: ref.Name, Text: imported.Text})
		}
		return nil
	}
	err := visit(s.References)
	return source, err
}
