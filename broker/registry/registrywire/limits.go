package registrywire

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const (
	// MaxNameBytes limits the size of a subject, or of the name of a reference.
	MaxNameBytes = 1024
	// MaxJSONBytes limits the size of a schema's metadata, of its rules, and of one configuration.
	MaxJSONBytes = 64 << 10
	// MaxVersions limits the number of versions of a subject, including the soft-deleted ones.
	MaxVersions = 10_000
	// A page of a list ends once it has PageBytes, or PageEntries.
	PageBytes, PageEntries = 1 << 20, 4096

	maxOptions = 32
)

// Size returns about the length of the encoded content.
func (c Content) Size() int {
	size := 48 + len(c.Text) + len(c.Metadata) + len(c.RuleSet)
	for _, r := range c.References {
		size += 8 + len(r.Name) + len(r.Subject)
	}
	return size
}

// Size returns about the length of the encoded version.
func (v Version) Size() int { return 16 + len(v.Subject) }

// Size returns about the length of the encoded settings.
func (s Settings) Size() int {
	size := 32 + len(s.Subject)
	for _, o := range s.Config {
		size += 8 + len(o.Name) + len(o.Value)
	}
	return size
}

// CheckSubject returns an error unless subject is a legal name.
func CheckSubject(subject string) error {
	switch {
	case subject == "" || len(subject) > MaxNameBytes:
		return Errorf(InvalidSubject, "The subject has %d bytes; it must have 1 to %d", len(subject), MaxNameBytes)
	case !utf8.ValidString(subject) || strings.ContainsFunc(subject, unicode.IsControl):
		return Errorf(InvalidSubject, "The subject %q is not printable UTF-8", subject)
	case strings.HasPrefix(subject, ":."):
		return Errorf(InvalidSubject, "The subject %q names a context; only the default context is supported", subject)
	}
	return nil
}

// Check returns an error unless the content is within the limits. It does not parse anything.
func (c Content) Check() error {
	switch {
	case c.Format != schema.Avro && c.Format != schema.Protobuf && c.Format != schema.JSON:
		return Errorf(InvalidSchema, "Invalid schema type %.64q; it must be AVRO, JSON or PROTOBUF", c.Format)
	case c.Text == "":
		return Errorf(InvalidSchema, "Invalid schema: it is empty")
	case len(c.Text) > schema.MaxTextBytes:
		return Errorf(SchemaTooLarge, "The schema has %d bytes; the limit is %d", len(c.Text), schema.MaxTextBytes)
	case max(len(c.Metadata), len(c.RuleSet)) > MaxJSONBytes:
		return Errorf(SchemaTooLarge, "The metadata and the ruleSet may each have at most %d bytes", MaxJSONBytes)
	case len(c.References) > schema.MaxReferences:
		return Errorf(InvalidSchema, "Invalid schema: it has %d references; the limit is %d", len(c.References), schema.MaxReferences)
	}
	for _, r := range c.References {
		if r.Name == "" || len(r.Name) > MaxNameBytes || CheckSubject(r.Subject) != nil {
			return Errorf(InvalidSchema, "Invalid schema: the reference %.256q needs a name and a subject of 1 to %d bytes", r.Name, MaxNameBytes)
		}
	}
	return nil
}

// Check returns an error unless the settings are legal. It does not know the meaning of options.
func (s Settings) Check() error {
	if s.Subject != Global {
		if err := CheckSubject(s.Subject); err != nil {
			return err
		}
	}
	switch s.Mode {
	case "", ReadWrite, ReadOnly, ReadOnlyOverride, Import:
	default:
		return Errorf(InvalidMode, "Invalid mode %.64q; it must be READWRITE, READONLY, READONLY_OVERRIDE or IMPORT", s.Mode)
	}
	if len(s.Config) > maxOptions || s.Size() > MaxJSONBytes {
		return Errorf(InvalidConfig, "A configuration may have at most %d options and %d bytes", maxOptions, MaxJSONBytes)
	}
	return nil
}
