package schemacmd

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// versionKey identifies a version of a subject.
type versionKey struct {
	subject string
	version int32
}

func (k versionKey) String() string {
	return fmt.Sprintf("subject %s version %d", terminal.Quote(k.subject), k.version)
}

// storedVersion is a version as a registry has it.
type storedVersion struct {
	registryclient.Schema
	deleted bool // soft-deleted
}

func (v *storedVersion) key() versionKey { return versionKey{v.Subject, v.Version} }

// scope is the config and the mode of a subject, or of the registry. Either may be empty.
type scope struct {
	settings registryclient.Settings
	mode     string
}

// snapshot is the content of a registry's default context. In Confluent's API a context is a namespace of subjects, and
// the default one is named ".". A snapshot is read with many requests, and so is consistent only if the registry does
// not change meanwhile.
type snapshot struct {
	versions []*storedVersion // by subject and version
	byKey    map[versionKey]*storedVersion
	scopes   map[string]scope // of each subject, and of registryclient.Global
	contexts []string         // the other contexts
}

func newSnapshot(versions []*storedVersion, scopes map[string]scope) *snapshot {
	s := &snapshot{versions: versions, scopes: scopes, byKey: map[versionKey]*storedVersion{}}
	for _, v := range versions {
		s.byKey[v.key()] = v
	}
	return s
}

// readSnapshot reads a registry. The API does not list subjects that have a config or mode but no versions, so
// in an import's target it also looks for the subjects of source. source is nil when the source itself is read.
func readSnapshot(ctx context.Context, registry *registryclient.Client, source *snapshot) (*snapshot, error) {
	subjects, err := registry.Subjects(ctx, true)
	if err != nil {
		return nil, err
	}
	contexts, err := registry.Contexts(ctx)
	if err != nil && !isUnsupported(err) {
		return nil, err
	}
	var own []string
	for _, subject := range subjects {
		if name, ok := contextOf(subject); ok {
			contexts = append(contexts, name)
		} else {
			own = append(own, subject)
		}
	}
	versions, err := readVersions(ctx, registry, own)
	if err != nil {
		return nil, err
	}
	own = append(own, registryclient.Global)
	if source != nil {
		for subject := range source.scopes {
			own = append(own, subject)
		}
	}
	slices.Sort(own)
	scopes, err := readScopes(ctx, registry, slices.Compact(own))
	if err != nil {
		return nil, err
	}
	s := newSnapshot(versions, scopes)
	slices.Sort(contexts)
	s.contexts = slices.DeleteFunc(slices.Compact(contexts), func(name string) bool { return name == "." })
	return s, nil
}

// contextOf returns ".name" for a subject of the form ":.name:subject".
func contextOf(subject string) (name string, ok bool) {
	if !strings.HasPrefix(subject, ":.") {
		return "", false
	}
	name, _, ok = strings.Cut(subject[1:], ":")
	return name, ok
}

// isUnsupported reports whether a registry lacks a route, as older ones do for contexts and modes.
func isUnsupported(err error) bool {
	return registryclient.HasStatus(err, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented)
}

func readVersions(ctx context.Context, registry *registryclient.Client, subjects []string) ([]*storedVersion, error) {
	lists, err := fetchAll(ctx, subjects, func(ctx context.Context, subject string) (versions []*storedVersion, err error) {
		all, live, err := registry.Versions(ctx, subject)
		if err != nil {
			return nil, fmt.Errorf("subject %s: %w", terminal.Quote(subject), err)
		}
		for _, version := range all {
			_, isLive := slices.BinarySearch(live, version)
			versions = append(versions, &storedVersion{registryclient.Schema{Subject: subject, Version: version}, !isLive})
		}
		return versions, nil
	})
	if err != nil {
		return nil, err
	}
	return fetchAll(ctx, slices.Concat(lists...), func(ctx context.Context, v *storedVersion) (*storedVersion, error) {
		s, err := registry.Version(ctx, v.Subject, v.Version, true)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.key(), err)
		}
		s.Subject, s.Version = v.Subject, v.Version // an alias responds with another subject
		return &storedVersion{s, v.deleted}, nil
	})
}

func readScopes(ctx context.Context, registry *registryclient.Client, subjects []string) (map[string]scope, error) {
	list, err := fetchAll(ctx, subjects, func(ctx context.Context, subject string) (s scope, err error) {
		if s.settings, err = registry.Settings(ctx, subject); err != nil {
			return s, fmt.Errorf("config of %s: %w", scopeName(subject), err)
		}
		if s.mode, err = registry.Mode(ctx, subject); err != nil && !isUnsupported(err) {
			return s, fmt.Errorf("mode of %s: %w", scopeName(subject), err)
		}
		if s.mode == "" && subject == registryclient.Global {
			s.mode = readWrite
		}
		return s, nil
	})
	if err != nil {
		return nil, err
	}
	scopes := map[string]scope{}
	for i, subject := range subjects {
		scopes[subject] = list[i]
	}
	return scopes, nil
}

func scopeName(subject string) string {
	if subject == registryclient.Global {
		return "the registry"
	}
	return "subject " + terminal.Quote(subject)
}
