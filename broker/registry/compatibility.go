package registry

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"fmt"
	"slices"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// This file checks a new schema, the candidate, against the registered versions of its subject. Besides the
// compatibility level, three options of the subject affect the check:
//   - OptionGroup names a property of the schemas' metadata. Schemas with the same value of it form a compatibility
//     group, and are compared only with each other.
//   - OptionPolicy may be LENIENT, which relaxes the rules for JSON Schema.
//   - OptionValidateFields forbids the field names that the metadata reserves (checkReserved).

// maxProblems and maxProblemRunes bound the reasons that one check reports.
const maxProblems, maxProblemRunes = 20, 2000

// AllVersions makes Check compare with the versions that a registration would.
const AllVersions = 0

// Check returns the reasons why a schema is incompatible with one version of its subject, with schema.LatestVersion, or
// with AllVersions.
func (c *Client) Check(ctx context.Context, s Submission, version int32) (problems []string, err error) {
	cand, err := c.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	if cand.registerErr != nil {
		return nil, cand.registerErr
	}
	versions := rw.Live(cand.state.Versions)
	switch version {
	case AllVersions:
	case schema.LatestVersion:
		versions = versions[max(len(versions)-1, 0):]
	default:
		versions = slices.DeleteFunc(versions, func(v rw.Version) bool { return v.Version != version })
		if len(versions) == 0 {
			return nil, rw.Errorf(rw.VersionNotFound, "Version %d not found.", version)
		}
	}
	// A candidate without metadata inherits that of the latest version, which may decide its group.
	if err := c.inherit(ctx, cand); err != nil {
		return nil, err
	}
	return c.compare(ctx, cand, versions)
}

// compare returns the reasons why the candidate cannot follow versions.
func (c *Client) compare(ctx context.Context, cand *candidate, versions []rw.Version) ([]string, error) {
	problems, err := c.checkReserved(ctx, cand, versions)
	if err == nil && len(problems) == 0 {
		problems, err = c.checkLevel(ctx, cand, versions)
	}
	if n := len(problems); n > maxProblems {
		problems = append(problems[:maxProblems], fmt.Sprintf("and %d more", n-maxProblems))
	}
	return problems, err
}

// isInGroupOf reports whether the candidate is in a schema's compatibility group. Without OptionGroup all schemas are.
func (cand *candidate) isInGroupOf(other rw.Schema) bool {
	group := cand.settings.Option(OptionGroup)
	return group == "" || property(other.Metadata, group) == property(cand.content.Metadata, group)
}

// checkLevel checks the candidate against the last of versions in its group, or at a transitive level against all of
// them. It returns the problems with the newest version that has any.
func (c *Client) checkLevel(ctx context.Context, cand *candidate, versions []rw.Version) (problems []string, err error) {
	level, group := cand.settings.Compatibility, cand.settings.Option(OptionGroup)
	if level == None {
		return nil, nil
	}
	versions = slices.Clone(versions)
	slices.Reverse(versions)
	if !level.isTransitive() && group == "" {
		versions = versions[:min(len(versions), 1)]
	}
	err = c.EachSchema(ctx, idsOf(versions), func(i int, old rw.Schema) (err error) {
		if !cand.isInGroupOf(old) {
			return nil
		}
		problems, err = c.compareWith(ctx, cand, Registered{versions[i], old})
		if err == nil && (len(problems) > 0 || !level.isTransitive()) {
			return errFound // stops EachSchema
		}
		return err
	})
	if err != nil && err != errFound {
		return nil, err
	}
	return problems, nil
}

func (c *Client) compareWith(ctx context.Context, cand *candidate, old Registered) (problems []string, err error) {
	level, name := cand.settings.Compatibility, fmt.Sprint("version ", old.Version.Version)
	if old.Schema.Format != cand.content.Format {
		return []string{fmt.Sprintf("the new schema has the type %s, and %s has %s", cand.content.Format, name, old.Schema.Format)}, nil
	}
	parsed, err := c.ParseStored(ctx, old.Schema.Content)
	if errors.Is(err, schema.ErrInvalid) {
		return []string{fmt.Sprintf("%s cannot be compared: %v", name, err)}, nil
	}
	if err != nil {
		return nil, err
	}
	report := func(reader, writer string, found []schema.Incompatibility) {
		for _, p := range found {
			problems = append(problems, fmt.Sprintf("%s at %.*q: %.*s (the reader is %s, the writer is %s)",
				p.Kind, maxProblemRunes, p.Path, maxProblemRunes, p.Reason, reader, writer))
		}
	}
	if level.isBackward() {
		report("the new schema", name, cand.settings.checkReads(cand.parsed, parsed))
	}
	if level.isForward() {
		report(name, "the new schema", cand.settings.checkReads(parsed, cand.parsed))
	}
	return problems, nil
}

// lenientReader is a schema whose format has other rules under the lenient policy.
type lenientReader interface {
	CheckReadsLenient(writer schema.Schema) []schema.Incompatibility
}

// checkReads compares two schemas under the subject's policy.
func (s Settings) checkReads(reader, writer schema.Schema) []schema.Incompatibility {
	if lenient, ok := reader.(lenientReader); ok && s.Option(OptionPolicy) == lenientPolicy {
		return lenient.CheckReadsLenient(writer)
	}
	return reader.CheckReads(writer)
}
