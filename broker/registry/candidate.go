package registry

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"fmt"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Submission is a schema as a user has written it, for one subject. An empty format means Avro, and a reference may
// name schema.LatestVersion. One with metadata or rules but no text has the schema of the latest version.
type Submission struct {
	Subject string
	rw.Content
	// Normalize asks for the normalized text, as the option of that name does.
	Normalize bool
}

// candidate is a schema to register, look up or check: a parsed Submission, with the state of its subject at that time.
type candidate struct {
	subject   string
	content   rw.Content // as it would be stored, but without the metadata and rules that inherit adds
	parsed    schema.Schema
	normalize bool
	targets   []rw.Version // the version that each of content.References names
	// registerErr, if set, is why the schema may be looked up but not registered: it parses only leniently, or references a
	// deleted version.
	registerErr error

	state    rw.SubjectState
	settings Settings
}

// checkContent makes the checks that need no parser, and returns the content with its defaults.
func checkContent(subject string, content rw.Content) (rw.Content, error) {
	content.Format = cmp.Or(content.Format, schema.Avro)
	content.References = slices.Clone(content.References)
	if err := cmp.Or(rw.CheckSubject(subject), content.Check()); err != nil {
		return content, err
	}
	var metadataErr, rulesErr error
	content.Metadata, metadataErr = compactObject("metadata", content.Metadata)
	content.RuleSet, rulesErr = compactObject("ruleSet", content.RuleSet)
	return content, cmp.Or(metadataErr, rulesErr)
}

// resolveAndPin fetches what a new content references, as resolve does. It also replaces schema.LatestVersion in
// content.References, in place, with the actual version.
func (c *Client) resolveAndPin(ctx context.Context, content rw.Content) (schema.Source, []rw.Version, error) {
	source, targets, err := c.resolve(ctx, content)
	for i, target := range targets {
		content.References[i].Version = target.Version
	}
	return source, targets, err
}

// prepare reads a submission's subject and references, and parses it into a candidate.
func (c *Client) prepare(ctx context.Context, s Submission) (*candidate, error) {
	state, err := c.Subject(ctx, s.Subject)
	if err != nil {
		return nil, err
	}
	s.Text = strings.TrimPrefix(s.Text, "\ufeff") // the byte order mark of a file that the client has read
	keepsSchema := s.Text == "" && (hasFields(s.Metadata) || hasFields(s.RuleSet))
	if keepsSchema {
		latest, err := c.latestSchema(ctx, state)
		if err != nil {
			return nil, err
		}
		s.Format, s.Text, s.References = latest.Format, latest.Text, latest.References
	}
	content, err := checkContent(s.Subject, s.Content)
	if err != nil {
		return nil, err
	}
	source, targets, err := c.resolveAndPin(ctx, content)
	if err != nil {
		return nil, err
	}
	cand := &candidate{subject: s.Subject, content: content, targets: targets, state: state, settings: settingsOf(state)}
	cand.normalize = s.Normalize || cand.settings.Option(OptionNormalize) == "true"
	source.ExplicitMapEntries = cand.settings.Option(OptionExplicitMapEntries) == "true"

	// A new schema must parse strictly by default. One that parses only leniently may still match a stored version.
	isAvro := content.Format == schema.Avro
	source.Lenient = keepsSchema || isAvro && cand.settings.Option(OptionValidateNew) == "false"
	cand.parsed, cand.registerErr = c.parse(source)
	if cand.registerErr != nil {
		source.Lenient = true
		cand.parsed, err = c.parse(source)
		if err != nil {
			return nil, cand.registerErr
		}
		if isAvro {
			cand.registerErr = fmt.Errorf("%w; to accept it, set %s to false in the subject's config", cand.registerErr, OptionValidateNew)
		}
	}
	if i := slices.IndexFunc(targets, func(v rw.Version) bool { return v.Deleted }); i >= 0 {
		cand.registerErr = invalidf("it references version %d of subject '%s', which is deleted", targets[i].Version, targets[i].Subject)
	}
	cand.content.Text = cand.textOf(cand.parsed)
	// Merge the submitted metadata with the default and override metadata that are configured for the subject.
	if content.Metadata != "" {
		cand.content.Metadata, err = withConfigured(content.Metadata, cand.settings)
	}
	return cand, cmp.Or(err, cand.content.Check())
}

func (cand *candidate) textOf(parsed schema.Schema) string {
	if cand.normalize {
		return parsed.NormalizedText()
	}
	return parsed.Text()
}

// Lookup returns the newest version of s.Subject whose schema is the submitted one. If deleted is set, it also
// considers soft-deleted versions.
func (c *Client) Lookup(ctx context.Context, s Submission, deleted bool) (Registered, error) {
	cand, err := c.prepare(ctx, s)
	if err != nil {
		return Registered{}, err
	}
	return c.find(ctx, cand, deleted)
}

// errFound is returned by a visitor of EachSchema to stop early.
var errFound = errors.New("found")

// find is Lookup for a candidate. It first asks the schema coordinator, the broker that stores the registry, which
// compares texts byte for byte. That can miss an imported version, whose text another registry has formatted. So find
// then parses the imported versions, newest first, and compares them itself.
func (c *Client) find(ctx context.Context, cand *candidate, deleted bool) (Registered, error) {
	req := rw.Request{Op: rw.OpLookup, Subject: cand.subject, Schema: rw.Schema{Content: cand.content}, Deleted: deleted}
	found, notFound := c.callForVersion(ctx, req)
	if rw.CodeOf(notFound) != rw.SchemaNotFound {
		return found, notFound
	}
	imported := slices.DeleteFunc(slices.Clone(cand.state.Versions), func(v rw.Version) bool {
		return !v.Imported || (v.Deleted && !deleted)
	})
	slices.Reverse(imported)
	err := c.EachSchema(ctx, idsOf(imported), func(i int, stored rw.Schema) error {
		same, err := c.isSpellingOf(ctx, cand, stored.Content)
		if same {
			found = Registered{imported[i], stored}
			return errFound
		}
		return err
	})
	if err == errFound {
		return found, nil
	}
	return Registered{}, cmp.Or(err, notFound)
}

// isSpellingOf reports whether an imported content differs from the candidate's at most in its formatting.
func (c *Client) isSpellingOf(ctx context.Context, cand *candidate, stored rw.Content) (bool, error) {
	// Compare everything but the text first, which needs no parsing.
	respelled := stored
	respelled.Text = cand.content.Text
	// Merging a single layer only brings the metadata into pawl's own format.
	if m, err := mergeMetadata(stored.Metadata); err == nil {
		respelled.Metadata = m.String()
	}
	if !respelled.Matches(cand.content) {
		return false, nil
	}
	var parsed schema.Schema
	source, err := c.Source(ctx, stored)
	if err == nil {
		source.ExplicitMapEntries = cand.settings.Option(OptionExplicitMapEntries) == "true"
		parsed, err = c.parse(source)
	}
	if errors.Is(err, schema.ErrInvalid) {
		return false, nil
	}
	return err == nil && cand.textOf(parsed) == cand.content.Text, err
}

func idsOf(versions []rw.Version) []schema.ID {
	ids := make([]schema.ID, len(versions))
	for i, v := range versions {
		ids[i] = v.ID
	}
	return ids
}

// latestSchema returns the schema of the latest live version, or the zero value.
func (c *Client) latestSchema(ctx context.Context, state rw.SubjectState) (rw.Schema, error) {
	live := rw.Live(state.Versions)
	if len(live) == 0 {
		return rw.Schema{}, nil
	}
	return c.Schema(ctx, live[len(live)-1].ID)
}

// inherit completes the candidate's metadata and rules, from the latest live version and from the configuration.
func (c *Client) inherit(ctx context.Context, cand *candidate) error {
	own := &cand.content
	latest, err := c.latestSchema(ctx, cand.state)
	if err != nil {
		return err
	}
	own.RuleSet = cmp.Or(own.RuleSet, latest.RuleSet)
	if own.Metadata != "" {
		return nil
	}
	inherited, _ := parseMetadata(latest.Metadata) // unknown fields are an error, but the known ones are decoded
	delete(inherited.Properties, versionProperty)  // "confluent:version" describes only its own version
	own.Metadata, err = withConfigured(inherited.String(), cand.settings)
	return err
}
