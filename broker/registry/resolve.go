package registry

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// This file turns a stored schema into a parser's input. The registry stores an rw.Content, which has the text and
// names other schemas by subject and version. A parser needs a schema.Source, which includes the texts of all those
// schemas as imports. The Source is marked Lenient, because a stored schema may be one that only older registries
// accept.

// ByID implements schema.Resolver.
func (c *Client) ByID(ctx context.Context, id schema.ID) (schema.Source, error) {
	s, err := c.Schema(ctx, id)
	if err != nil {
		return schema.Source{}, err
	}
	return c.Source(ctx, s.Content)
}

// ByGUID implements schema.Resolver.
func (c *Client) ByGUID(ctx context.Context, guid schema.GUID) (schema.ID, schema.Source, error) {
	s, err := c.SchemaByGUID(ctx, guid)
	if err != nil {
		return 0, schema.Source{}, err
	}
	source, err := c.Source(ctx, s.Content)
	return s.ID, source, err
}

// ByVersion implements schema.Resolver.
func (c *Client) ByVersion(ctx context.Context, subject string, version int32) (schema.ID, schema.Source, error) {
	const includeDeleted = false
	found, err := c.Version(ctx, subject, version, includeDeleted)
	if err != nil {
		return 0, schema.Source{}, err
	}
	source, err := c.Source(ctx, found.Schema.Content)
	return found.Schema.ID, source, err
}

// Source returns the parser's input for a stored content.
func (c *Client) Source(ctx context.Context, content rw.Content) (schema.Source, error) {
	source, _, err := c.resolve(ctx, content)
	return source, err
}

// resolve fetches the schemas that content references, directly or not. It also returns the version that each direct
// reference names.
func (c *Client) resolve(ctx context.Context, content rw.Content) (schema.Source, []rw.Version, error) {
	r := resolution{client: c, totalBytes: len(content.Text), source: schema.Source{Format: content.Format, Text: content.Text, Lenient: true}}
	var targets []rw.Version
	for _, ref := range content.References {
		const direct = true
		target, err := r.visit(ctx, ref, direct)
		if err != nil {
			return schema.Source{}, nil, err
		}
		targets = append(targets, target)
	}
	return r.source, targets, nil
}

// resolution is a depth-first walk of references.
type resolution struct {
	client     *Client
	source     schema.Source
	visited    []string // the names of the imports, including those that are still being resolved
	totalBytes int
}

// visit adds a referenced schema to the imports, after those that it references itself, and returns its version. Of
// several references with one name only the first is imported, as in other registries. The version of a later one is
// looked up only if direct is set, which marks the references of the root schema.
func (r *resolution) visit(ctx context.Context, ref rw.Reference, direct bool) (rw.Version, error) {
	visited := slices.Contains(r.visited, ref.Name)
	if visited && !direct {
		return rw.Version{}, nil
	}
	const includeDeleted = true
	target, err := r.client.Version(ctx, ref.Subject, ref.Version, includeDeleted)
	switch {
	case errors.Is(err, schema.ErrNotFound):
		return rw.Version{}, invalidf("the reference %q names version %d of subject '%s', which does not exist", ref.Name, ref.Version, ref.Subject)
	case err != nil:
		return rw.Version{}, err
	case target.Schema.Format != r.source.Format:
		return rw.Version{}, invalidf("the reference %q has the type %s, not %s", ref.Name, target.Schema.Format, r.source.Format)
	case visited:
		return target.Version, nil
	}
	r.visited = append(r.visited, ref.Name)
	r.totalBytes += len(target.Schema.Text)
	if len(r.visited) > schema.MaxReferences || r.totalBytes > schema.MaxTotalBytes {
		return rw.Version{}, invalidf("with all that it references, it exceeds %d references or %d bytes", schema.MaxReferences, schema.MaxTotalBytes)
	}
	for _, next := range target.Schema.References {
		if _, err := r.visit(ctx, next, false); err != nil {
			return rw.Version{}, err
		}
	}
	r.source.Imports = append(r.source.Imports, schema.Import{Name: ref.Name, Text: target.Schema.Text})
	return target.Version, nil
}

func invalidf(format string, args ...any) error {
	return rw.Errorf(rw.InvalidSchema, "Invalid schema: "+format, args...)
}

// ParseStored parses a stored content.
func (c *Client) ParseStored(ctx context.Context, content rw.Content) (schema.Schema, error) {
	source, err := c.Source(ctx, content)
	if err != nil {
		return nil, err
	}
	return c.parse(source)
}

// parse calls c.Parse, and gives the error for an invalid schema the API's code InvalidSchema.
func (c *Client) parse(source schema.Source) (schema.Schema, error) {
	parsed, err := c.Parse(source)
	if errors.Is(err, schema.ErrInvalid) {
		return nil, rw.Errorf(rw.InvalidSchema, "Invalid %s schema: %s", source.Format, strings.TrimPrefix(err.Error(), schema.ErrInvalid.Error()+": "))
	}
	return parsed, err
}
