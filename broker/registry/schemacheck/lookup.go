package schemacheck

import (
	"errors"
	"fmt"
	"slices"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
)

// A lookup reads from the registry a schema that a produced record names by id or GUID, so that the record can be
// validated. It sends one request at a time:
//
//  1. OpSchemas or OpSchemaByGUID reads the schema that a record names, called the root.
//  2. OpSubject lists the versions of the topic's subject, one of which must have the root. If none has its id, but it
//     was named by GUID, OpLookup searches the subject for its content.
//  3. OpVersion reads each schema that the root references, directly or not, depth first. Those are its imports.
//
// The result is a resolved, which has either the schema or the reason to reject the records that name it. A method that
// returns a nil *resolved has set the next request instead. registry.Client assembles a schema and its imports in the
// same way, but it blocks, and so cannot run on the event loop.
type lookup struct {
	key     topicSchema
	subject string
	request rw.Request // the one to send, or the one in flight

	root       rw.Schema
	imports    []schema.Import
	stack      []referrer // the path of the depth-first walk, from the root
	visited    []string   // the names of the imports, including those on the stack
	totalBytes int
}

// A referrer is a schema with the references that remain to be read.
type referrer struct {
	schema.Import
	remaining []rw.Reference
}

func newLookup(key topicSchema) lookup {
	l := lookup{key: key, subject: serde.Value.Subject(key.topic)}
	if key.ref.Key {
		l.subject = serde.Key.Subject(key.topic)
	}
	if key.ref.ByGUID {
		l.request = rw.Request{Op: rw.OpSchemaByGUID, Schema: rw.Schema{GUID: key.ref.GUID}}
	} else {
		l.request = rw.Request{Op: rw.OpSchemas, IDs: []schema.ID{schema.ID(key.ref.ID)}}
	}
	return l
}

// step takes the outcome of l.request. It returns the result, or nil if l.request is the next one to send. An error
// means that the registry could not be read, not that the schema is unusable.
func (l *lookup) step(resp rw.Response, err error) (*resolved, error) {
	op := l.request.Op
	switch notFound := errors.Is(err, schema.ErrNotFound); {
	case notFound && op == rw.OpVersion:
		rejection := fmt.Errorf("it references version %d of subject %q, which does not exist", l.request.Version, l.request.Subject)
		return &resolved{rejection: rejection}, nil
	case notFound:
		return l.notRegistered(), nil
	case err != nil:
		return nil, err
	case op != rw.OpSubject && len(resp.Schemas) != 1:
		return nil, rw.ErrMalformed
	}
	switch op {
	case rw.OpSubject:
		return l.checkVersions(resp.State.Versions), nil
	case rw.OpLookup:
		if resp.Schemas[0].GUID != l.root.GUID {
			return l.notRegistered(), nil
		}
		return l.visit("", l.root), nil
	case rw.OpVersion:
		requestedName := l.visited[len(l.visited)-1]
		return l.visit(requestedName, resp.Schemas[0]), nil
	default: // OpSchemas or OpSchemaByGUID
		l.root = resp.Schemas[0]
		l.request = rw.Request{Op: rw.OpSubject, Subject: l.subject}
		return nil, nil
	}
}

// heldBytes returns the size of the texts that have been read.
func (l *lookup) heldBytes() int { return max(l.totalBytes, len(l.root.Text)) }

func (l *lookup) notRegistered() *resolved {
	return &resolved{rejection: fmt.Errorf("not registered under subject %s", l.subject)}
}

// checkVersions continues the lookup if a live version of the subject has the schema.
func (l *lookup) checkVersions(versions []rw.Version) *resolved {
	switch {
	case slices.ContainsFunc(versions, func(v rw.Version) bool { return v.ID == l.root.ID && !v.Deleted }):
		return l.visit("", l.root)
	case l.key.ref.ByGUID: // a schema that was copied from another registry may be in the subject under another id
		l.request = rw.Request{Op: rw.OpLookup, Subject: l.subject, Schema: rw.Schema{Content: l.root.Content}}
		return nil
	}
	return l.notRegistered()
}

// visit takes the root or a referenced schema. It requests the next reference, even if that version is soft-deleted, or
// returns the result if none is left. In l.imports, each schema follows those that it depends on. Of several references
// with one name, the first is used.
func (l *lookup) visit(name string, s rw.Schema) *resolved {
	l.totalBytes += len(s.Text)
	if len(l.visited) > schema.MaxReferences || l.totalBytes > schema.MaxTotalBytes {
		return &resolved{rejection: fmt.Errorf("it exceeds %d references or %d bytes", schema.MaxReferences, schema.MaxTotalBytes)}
	}
	l.stack = append(l.stack, referrer{schema.Import{Name: name, Text: s.Text}, s.References})
	for {
		top := &l.stack[len(l.stack)-1]
		switch {
		case len(top.remaining) > 0:
			next := top.remaining[0]
			top.remaining = top.remaining[1:]
			if !slices.Contains(l.visited, next.Name) {
				l.visited = append(l.visited, next.Name)
				l.request = rw.Request{Op: rw.OpVersion, Subject: next.Subject, Version: next.Version, Deleted: true}
				return nil
			}
		case len(l.stack) > 1: // all references of this import have been read
			l.imports = append(l.imports, top.Import)
			l.stack = l.stack[:len(l.stack)-1]
		default: // so have those of the root
			// The schema is already registered, so Lenient accepts flaws that older registries have allowed.
			return newResolved(schema.Source{Format: l.root.Format, Text: l.root.Text, Imports: l.imports, Lenient: true})
		}
	}
}
